"""When the old operator holds this one, and what the gate makes of it (MIG-3, MIG-4)."""

import pytest

from nodewright.migration.hold import gate, holders, reason, settles_in
from nodewright.model.migration_hold import NO_MIGRATION_HOLD
from nodewright.model.objects import ObjectMeta
from nodewright.model.reason import Code
from tests.unit.migration.legacy_objects import NEW, nodewright, skyhook


@pytest.mark.parametrize("status", ["in_progress", "erroring", "blocked", "waiting", "unknown", "something-new"])
def test_a_skyhook_that_may_have_something_under_way_holds(status: str) -> None:
    """MIG-3."""
    (found,) = holders([skyhook("busy", status=status), skyhook("done", status="complete")])
    assert (found.name, found.status) == ("busy", status)


@pytest.mark.parametrize("status", ["complete", "paused", "disabled", "", None])
def test_one_at_rest_or_without_a_status_does_not_hold(status: str | None) -> None:
    """MIG-3."""
    assert holders([skyhook(status=status)]) == ()


def test_a_status_that_cannot_be_read_holds() -> None:
    """MIG-3: it reads unknown."""
    odd = skyhook()
    assert holders([type(odd)(odd.metadata, odd.spec, type(odd.spec)(b'{"status": 7}'))])[0].status == "unknown"


def test_the_reason_names_who_holds_and_what_releases_it() -> None:
    """MIG-2, MIG-3: a person can do it; a pause would be refused."""
    many = holders([skyhook(f"s{number:02}", status="blocked") for number in range(12)])
    text = reason(many).text
    assert "s00 (blocked)" in text
    assert "and 2 more" in text
    assert "you delete each listed Skyhook" in reason(many).release
    assert "paused" not in reason(many).release


def test_without_legacy_objects_and_mirrors_the_gate_is_open() -> None:
    """MIG-7: the very same gate, so that nothing is planned anew."""
    assert gate(ObjectMeta(name="own"), holding=(), known=True) is NO_MIGRATION_HOLD


def test_a_hold_lets_nobody_begin_and_stops_those_that_were_mirrored() -> None:
    """MIG-3: what this operator has begun by itself goes on; a mirror stands still, whoever began."""
    holding = holders([skyhook("busy", status="in_progress")])
    own = gate(ObjectMeta(name="own"), holding=holding, known=True)
    assert (own.held is not None, own.stopped, own.untouched) == (True, False, None)
    adopted = nodewright(annotations={f"{NEW}/legacy-migrated-at": "2026-01-01T00:00:00Z"}).metadata
    mirror = gate(adopted, holding=holding, known=True)
    assert (mirror.held is not None, mirror.stopped, mirror.untouched) == (True, True, None)


def test_a_mirror_touches_no_node_before_it_was_adopted_even_when_nothing_holds() -> None:
    """MIG-4: what adoption finds absent was never there."""
    waiting = gate(nodewright().metadata, holding=(), known=True, failure="node n1: refused")
    assert waiting.untouched is not None
    assert waiting.untouched.code is Code.ADOPTION
    assert "node n1: refused" in waiting.untouched.text
    held = gate(nodewright().metadata, holding=holders([skyhook(status="waiting")]), known=True)
    assert held.untouched is not None
    assert held.untouched.code is Code.LEGACY_HOLD


def test_as_long_as_the_legacy_objects_are_unread_everybody_is_held() -> None:
    """MIG-3."""
    assert gate(ObjectMeta(name="own"), holding=(), known=False).held is not None


def test_a_stamp_of_another_name_is_none() -> None:
    """MIG-1."""
    assert gate(nodewright(stamp="other").metadata, holding=(), known=True) is NO_MIGRATION_HOLD


@pytest.mark.parametrize(
    ("age", "status", "waits"),
    [
        (0.0, None, 3.0),
        (2.0, None, 1.0),
        (3.0, None, 0.0),
        (0.0, "complete", 0.0),
        (-2.0, None, 5.0),
        (-3600.0, None, 0.0),
    ],
)
def test_a_skyhook_made_a_moment_ago_is_given_time_to_get_a_status(
    age: float, status: str | None, waits: float
) -> None:
    """MIG-3: an old operator that is there gives it one; a clock that is far off makes nobody wait."""
    made = skyhook(status=status, creation_timestamp="2026-01-01T00:00:00Z")
    assert settles_in([made], 1767225600.0 + age) == waits

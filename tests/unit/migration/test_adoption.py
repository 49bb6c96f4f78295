"""What taking over a node copies (MIG-4), and what pruning removes again (MIG-5)."""

import json
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from nodewright.migration.adoption import adopt
from nodewright.migration.prune import due_at, prune
from nodewright.model.node_plan import NodePlan
from nodewright.model.objects import Node, ObjectMeta
from tests.unit.engine.world import World, package
from tests.unit.migration.legacy_objects import NEW, OLD, node, old_node

STATE = '{"tuning|1.0.0":{"name":"tuning","version":"1.0.0","stage":"config","state":"complete"}}'


def written(before: Node, plan: NodePlan | None, *, keys: bool = True, conditions: bool = True) -> Node:
    """The node after the plan's writes, or after the first of them only."""
    if plan is None:
        return before
    meta, status = before.metadata, {each.type: each.status for each in before.status.conditions}
    annotations: dict[str, str | None] = dict(meta.annotations)
    labels: dict[str, str | None] = dict(meta.labels)
    if plan.patch is not None and keys:
        annotations.update(plan.patch.annotations)
        labels.update(plan.patch.labels)
    if conditions:
        for each in plan.conditions:
            status.pop(each.type, None)
            if each.status is not None:
                status[each.type] = each.status
    return node(
        annotations={key: value for key, value in annotations.items() if value is not None},
        labels={key: value for key, value in labels.items() if value is not None},
        conditions=status,
    )


def test_the_old_operators_own_keys_are_copied_as_they_are() -> None:
    """MIG-4: annotations, label and conditions of the CR, and what belongs to no CR."""
    more = {"cordon_fleet": "true", "drainStart_fleet": "2026-01-01T00:00:00Z", f"autoTaint_{OLD}": "true"}
    before = written(old_node(state=STATE, **more), None)
    before.metadata.labels[f"{OLD}/ignore"] = "true"
    plan = adopt(before, {"fleet"})
    assert plan is not None
    assert plan.patch is not None
    assert plan.patch.annotations == {
        f"{NEW}/nodeState_fleet": STATE,
        f"{NEW}/status_fleet": "complete",
        f"{NEW}/version_fleet": "v0.9",
        f"{NEW}/cordon_fleet": "true",
        f"{NEW}/drainStart_fleet": "2026-01-01T00:00:00Z",
        f"{NEW}/autoTaint_{OLD}": "true",
    }
    assert plan.patch.labels == {f"{NEW}/status_fleet": "complete", f"{NEW}/ignore": "true"}
    assert {(each.type, each.status, each.reason) for each in plan.conditions} == {
        (f"{NEW}/fleet/NotReady", "False", "R"),
        (f"{NEW}/fleet/Erroring", "False", "R"),
    }
    assert plan.patch.unschedulable is None


@pytest.mark.parametrize(
    "key", ["drainBlocked_fleet", "pick_fleet", "nodeState_fleet-b", "nodeState_flee", "runtimeRequiredCordon", "other"]
)
def test_nothing_else_under_the_prefix_is_touched(key: str) -> None:
    """MIG-4: names are matched whole."""
    assert adopt(node(annotations={f"{OLD}/{key}": "x"}, labels={f"{OLD}/{key}": "x"}), {"fleet"}) is None


def test_what_is_there_under_the_new_prefix_stays() -> None:
    """MIG-4: copied where the new ones are absent."""
    before = old_node(state=STATE)
    before.metadata.annotations[f"{NEW}/nodeState_fleet"] = "{}"
    plan = adopt(before, {"fleet"})
    assert plan is not None
    assert plan.patch is not None
    assert set(plan.patch.annotations) == {f"{NEW}/status_fleet", f"{NEW}/version_fleet"}


def test_what_was_uninstalled_since_does_not_come_back_with_the_old_copies() -> None:
    """MIG-4, CHG-11: the NodeWright was deleted with its packages, and is mirrored anew since the Skyhook is still
    there.
    """
    before = written(old_node(state=STATE, cordon_fleet="true"), adopt(old_node(state=STATE), {"fleet"}))
    for key in ("nodeState_fleet", "status_fleet"):  # RTR-2: the version stays on a node that was ever touched
        del before.metadata.annotations[f"{NEW}/{key}"]
    del before.metadata.labels[f"{NEW}/status_fleet"]
    assert adopt(before, {"fleet"}) is None


def test_a_cordon_that_somebody_set_since_is_not_taken_for_the_old_operators() -> None:
    """MIG-4, CHG-11, INT-3: the NodeWright was deleted and is mirrored anew; nor is a node ignored again that somebody
    has released.
    """
    first = node(
        annotations={f"{OLD}/nodeState_fleet": STATE, f"{OLD}/version_fleet": "v1", f"{OLD}/cordon_fleet": "true"},
        labels={f"{OLD}/ignore": "true"},
    )
    before = written(first, adopt(first, {"fleet"}, lasting={"fleet"}))
    del before.metadata.annotations[f"{NEW}/cordon_fleet"]
    del before.metadata.labels[f"{NEW}/ignore"]
    assert adopt(before, {"fleet"}, lasting={"fleet"}) is None


def test_a_nodewright_that_follows_its_skyhook_only_later_has_its_nodes_taken_over() -> None:
    """MIG-1, MIG-4: it was made by hand and waited on the node; then it got `mirrored-from`, as the event
    `MirrorBlocked` says.
    """
    before = old_node(state=STATE)
    before.metadata.annotations.update({f"{NEW}/status_fleet": "waiting", f"{NEW}/version_fleet": "v1"})
    plan = adopt(before, {"fleet"})
    assert plan is not None
    assert plan.patch is not None
    assert plan.patch.annotations == {f"{NEW}/nodeState_fleet": STATE}


def test_state_that_nobody_can_read_is_copied_whole() -> None:
    """MIG-4, LIF-4: the engine then leaves the node alone, which is what keeps it from running anything again."""
    plan = adopt(old_node(state="not json"), {"fleet"})
    assert plan is not None
    assert plan.patch is not None
    assert plan.patch.annotations[f"{NEW}/nodeState_fleet"] == "not json"


def test_a_node_without_old_keys_costs_no_write() -> None:
    """MIG-4."""
    assert adopt(node(annotations={f"{NEW}/nodeState_fleet": "{}"}, conditions={"Ready": "True"}), {"fleet"}) is None


def test_all_crs_of_a_node_are_one_change() -> None:
    """At most two writes a node, however many Skyhooks it had."""
    both = old_node("a")
    both.metadata.annotations.update(old_node("b").metadata.annotations)
    plan = adopt(both, {"a", "b"})
    assert plan is not None
    assert plan.patch is not None
    assert len(plan.patch.annotations) == 6


_keys = st.sampled_from(
    ["nodeState_", "status_", "version_", "cordon_", "drainStart_", "drainBlocked_", "pick_", "autoTaint_"]
)
_names = st.builds(
    lambda prefix, key, cr: f"{prefix}/{key}{cr}", st.sampled_from([OLD, NEW]), _keys, st.sampled_from("abc")
)
_types = st.builds(
    lambda prefix, cr, what: f"{prefix}/{cr}/{what}",
    st.sampled_from([OLD, NEW]),
    st.sampled_from("abc"),
    st.sampled_from(["NotReady", "Erroring"]),
)
_labels = st.sampled_from([f"{prefix}/{key}" for prefix in (OLD, NEW) for key in ("ignore", "status_a", "status_b")])
_values = st.sampled_from(["1", "2", "{}"])
_nodes = st.builds(
    lambda annotations, labels, conditions: node(annotations=annotations, labels=labels, conditions=conditions),
    st.dictionaries(_names, _values, max_size=8),
    st.dictionaries(_labels, _values),
    st.dictionaries(_types, st.sampled_from(["True", "False"]), max_size=4),
)


def facts(of: Node) -> tuple[dict[str, str], dict[str, str], dict[str, str]]:
    return of.metadata.annotations, of.metadata.labels, {each.type: each.status for each in of.status.conditions}


@given(_nodes, st.sets(st.sampled_from("ab"), min_size=1), st.booleans())
def test_cut_off_after_any_write_it_ends_the_same_and_overwrites_nothing(
    before: Node, crs: set[str], first: bool
) -> None:
    """MIG-4: killed between the two writes, and done twice."""
    whole = written(before, adopt(before, crs))
    cut = written(before, adopt(before, crs), keys=first, conditions=not first)
    assert facts(written(cut, adopt(cut, crs))) == facts(whole)
    assert adopt(whole, crs) is None
    for old, new in zip(facts(before), facts(whole), strict=True):
        assert old.items() <= new.items()


@given(_nodes, st.sets(st.sampled_from("abc"), min_size=1), st.booleans(), st.booleans())
def test_pruning_removes_old_copies_only_and_is_done_when_it_was_cut_off_too(
    before: Node, due: set[str], shared: bool, first: bool
) -> None:
    """MIG-5: what this operator has is whole, what belongs to a CR that is not due too."""
    whole = written(before, prune(before, due, shared=shared))
    cut = written(before, prune(before, due, shared=shared), keys=first, conditions=not first)
    assert facts(written(cut, prune(cut, due, shared=shared))) == facts(whole)
    assert prune(whole, due, shared=shared) is None
    for old, new in zip(facts(before), facts(whole), strict=True):
        gone = old.keys() - new.keys()
        assert new.items() <= old.items()
        assert all(key.startswith(f"{OLD}/") for key in gone)
        for key in gone:
            named = [part for part in ("autoTaint_", "ignore") if part in key]
            assert named or any(key.endswith(f"_{cr}") or f"/{cr}/" in key for cr in due)


def test_what_belongs_to_no_cr_goes_with_the_last_of_them() -> None:
    """MIG-5: the old operator may still be put back for the others."""
    before = old_node("a", **{f"autoTaint_{OLD}": "true"})
    before.metadata.annotations.update(old_node("b").metadata.annotations)
    kept = prune(before, {"a"}, shared=False)
    assert kept is not None
    assert kept.patch is not None
    assert f"{OLD}/autoTaint_{OLD}" not in kept.patch.annotations
    unmirrored = prune(before, {"a"}, shared=True)
    assert unmirrored is not None
    assert unmirrored.patch is not None
    assert f"{OLD}/autoTaint_{OLD}" not in unmirrored.patch.annotations
    last = prune(before, {"a", "b"}, shared=True)
    assert last is not None
    assert last.patch is not None
    assert last.patch.annotations[f"{OLD}/autoTaint_{OLD}"] is None


@pytest.mark.parametrize(
    ("text", "due"), [("2026-01-01T00:00:00Z", 1767225660.0), ("soon", None), ("", None), ("2026-01-01", None)]
)
def test_the_old_copies_are_due_so_long_after_the_adoption(text: str, due: float | None) -> None:
    """MIG-5: a time that cannot be read never comes."""
    meta = ObjectMeta(name="fleet", annotations={f"{NEW}/legacy-migrated-at": text})
    assert due_at(meta, 60.0) == due


def entry(version: str, **fields: Any) -> dict[str, Any]:
    return {"name": "tuning", "version": version, "stage": "config", "state": "complete", **fields}


def copied(state: str) -> Any:
    """Node state as it is under the new prefix."""
    plan = adopt(old_node(state=state), {"fleet"})
    assert plan is not None
    assert plan.patch is not None
    return plan.patch.annotations[f"{NEW}/nodeState_fleet"]


@pytest.mark.parametrize(
    ("old", "new"),
    [("1.2", "1.2.0"), ("1", "1.0.0"), ("v1.2.3", "1.2.3"), ("535.104.05", "535.104.5"), ("v1.2-rc1", "1.2.0-rc1")],
)
def test_a_version_that_is_corrected_in_the_new_spec_is_what_the_node_has(old: str, new: str) -> None:
    """MIG-1a, MIG-4: its entry could not be read, and the node read `unknown`: the way out of a refused Skyhook ended
    there.
    """
    state = {f"tuning|{old}": entry(old, own=[1, {"a": None}])}
    assert json.loads(copied(json.dumps(state))) == {f"tuning|{new}": entry(new, own=[1, {"a": None}])}


def test_what_the_old_operator_did_under_the_corrected_version_is_newer() -> None:
    """MIG-1a: the Skyhook was corrected while it was still there."""
    state = {"tuning|1.2.0": entry("1.2.0", state="erroring"), "tuning|1.2": entry("1.2")}
    assert json.loads(copied(json.dumps(state))) == {"tuning|1.2.0": entry("1.2.0", state="erroring")}


@pytest.mark.parametrize(
    "state",
    [
        '{"tuning|1.0.0" : {"version":"1.0.0"}}',
        '{"tuning|latest":{"version":"latest"}}',
        '{"tuning|1.2":{"version":"1.3"}}',
        '{"tuning|1.2":7}',
        '{"tuning|1.2.3.4":{"version":"1.2.3.4"}}',
        "[]",
        "{",
        "\ud800",
        '{"a|1":' + "[" * 100_000,
        '{"a|' + "1" * 100_000 + '":{}}',
    ],
)
def test_all_other_node_state_is_copied_to_the_letter(state: str) -> None:
    """MIG-4."""
    assert copied(state) == state


def test_what_the_old_operator_began_to_install_is_uninstalled_when_asked_for() -> None:
    """MIG-4, CHG-7, CHG-11: its entry read as a note of what is due, and the host kept what was
    there of the package.
    """
    begun, other = entry("1.0.0", stage="apply", state="in_progress"), {**entry("2.0.0"), "name": "other"}
    state = copied(json.dumps({"tuning|1.0.0": begun, "other|2.0.0": other}))
    assert json.loads(state) == {"tuning|1.0.0": {**begun, "generation": 1}, "other|2.0.0": other}
    world = World("n1")
    world.annotate("n1", **{f"{NEW}/nodeState_tuning": state})
    world.cr(packages={"tuning": package(uninstall={"enabled": True, "apply": True})})
    world.run()
    assert [what for what, _ in world.started] == ["n1:tuning-1.0.0:uninstall"]


def test_node_state_without_entries_is_no_malformed_one() -> None:
    """MIG-4, LIF-4: a Go program writes a map that was never made as null; the node was left alone for ever."""
    assert copied("null") == "{}"

"""`explain`, `watch` and `plan` show a constraint that they know nothing about (CLI-10, CLI-12)."""

import json

import pytest

from nodewright.api.status import parse_status
from nodewright.cli.preview.plan import foresee
from nodewright.cli.progress import watch
from nodewright.engine import constraints
from nodewright.manifests.reader import documents_in
from tests.unit.cli.engine_sight import Shown
from tests.unit.engine.test_constraints import LUNCH, lunch
from tests.unit.engine.world import CR_NAME, package

SPEC = {"packages": {"kernel": package()}}


@pytest.fixture
def world(monkeypatch: pytest.MonkeyPatch) -> Shown:
    world = Shown("n1")
    monkeypatch.setattr(constraints, "CONSTRAINTS", [*constraints.CONSTRAINTS, lunch(until=world.now + 3600)])
    world.cr(**SPEC)
    world.settle()
    return world


def test_explain_shows_the_reason_with_its_own_remedy(world: Shown) -> None:
    (held,) = world.explained().held
    assert (held.code, held.text, held.release) == ("LunchBreak", LUNCH.text, LUNCH.release)
    assert held.command == "kubectl get canteens"


def test_watch_shows_the_condition(world: Shown) -> None:
    view = watch.View(CR_NAME, 1, parse_status(world.crs[CR_NAME].published))
    assert f"  Waiting: {LUNCH.text}" in watch.screen(view, watch.Pace(), width=120)
    assert f"waiting: {LUNCH.text}" in watch.sentence(view, watch.Pace())


def test_plan_names_the_held_nodes(world: Shown) -> None:
    manifest = {"kind": "NodeWright", "metadata": {"name": CR_NAME}, "spec": SPEC}
    (document,) = documents_in("fleet.yaml", json.dumps(manifest))
    found = foresee(world.sight(), document)
    assert (found.batches, found.held) == ({}, {"n1": f"LunchBreak: {LUNCH.text}"})

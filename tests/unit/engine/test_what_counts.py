"""The table "What counts" of docs/spec/health.md, row by row.

Each row's event happens to the first nodes. It counts against the change if that stops the rollout, and for the change
if it earns the tolerance for a later failure of node z.
"""

import re
from pathlib import Path

import pytest
from msgspec.structs import replace

from nodewright.api import keys
from nodewright.model.authors import Author
from nodewright.model.health import Phase, dump
from nodewright.model.objects import CORDON_TAINT, Taint
from tests.unit.engine.guarded_world import BROKEN, MARKED, Guarded
from tests.unit.engine.health_world import DRAINS
from tests.unit.engine.world import CR_NAME, SETTINGS
from tests.unit.inspection.test_routine_work import Scripted

SPEC = Path(__file__).parents[3] / "docs/spec/health.md"
TABLE = dict(re.findall(r"^\| (.+) \| (for|against|not at all) \| .+ \|$", SPEC.read_text("utf-8"), re.MULTILINE))
EVENTS = []


def row(text):
    return lambda event: EVENTS.append(pytest.param(text, event, id=event.__name__)) or event


class Trial(Guarded):
    """`others` is the number of further nodes that the event needs to pass."""

    last, others = "z", 0

    def __init__(self, names="a"):
        super().__init__(names + "z")
        self.ignore("z")
        self.add_pod("z", "app")

    def begin(self, seconds=1000, version="1.0.0", **more):
        self.roll(version, **{"count": 3, "soak": "10m", "maxFailedPercent": 100} | more)
        self.wait(seconds)
        return self

    def blip(self, seconds):
        self.gpus("a", 7)
        self.wait(seconds)
        self.gpus("a", 8)
        self.wait(5)

    def stop(self):
        for name in "ab":
            self.boot(name, "old", ready="Unknown")
        self.wait(400)
        return self


class Updated(Scripted):
    last, others = "n2", 0

    def __init__(self, folder, due):
        super().__init__(folder, 2)
        self.due = {*due}

    def begin(self):
        self.apply_updates(health={"maxFailedPercent": 100})
        return self


def counts(world):
    if world.says("Stalled") in ("TooManyFailures", "NodesDownAfterChange"):
        return "against"
    for package in ("driver-1.0.0", "driver-2.0.0", "os-1.0.0"):
        world.outcomes[f"{world.last}:{package}:config"] = "fail"
    world.ignore(world.last, on=False)
    world.wait(30)
    record = world.record()
    assert [each.name for each in record.counted.values()] == [world.last]
    return {0: "not at all", 1: "for"}[record.tolerance - world.others]


@row("It passed its checks and its soak.")
def passed(_):
    return Trial().begin()


@row("It passed its checks and its soak.")
def updated(folder):
    world = Updated(folder, ["n1", "n2"])
    world.ignore("n2")
    return world.begin()


@row("It recovered from a blip, and passed a second soak.")
def blip(_):
    world = Trial().begin(100)
    world.blip(100)
    return world.begin()


ANOTHER = "It passed another fingerprint, image, environment or round."


@row(ANOTHER)
def another_version(_):
    world = Trial().begin()
    world.ignore("a")
    return world.begin(version="2.0.0")


@row(ANOTHER)
def another_image(_):
    return Trial().begin().begin(pkg=DRAINS | {"image": "registry.example/other"})


@row(ANOTHER)
def another_environment(_):
    return Trial().begin().begin(pkg=DRAINS | {"env": [{"name": "A", "value": "b"}]})


@row(ANOTHER)
def another_round(folder):
    world = Updated(folder, ["n1", "n2"]).begin().begin()
    world.due = {"n2"}
    world.order(**{"inspect-now": "1"})
    return world


@row("It passed as a new node.")
def new(_):
    world = Trial()
    taint = Taint(SETTINGS.taint_key, SETTINGS.taint_effect, SETTINGS.taint_value)
    world.change_node("a", taints=(taint,))
    return world.begin(more={"runtimeRequired": True})


@row("A person accepted it.")
def accepted(_):
    world = Trial().begin(10)
    state = replace(world.health("a").entering(Phase.PASSED), accepted=Author(user="admin"))
    world.annotate("a", **{keys.health_key(CR_NAME): dump(state)})
    return world.begin()


@row("It needed no change, or passed under another party's cordon.")
def cordoned(_):
    world = Trial()
    world.change_node("a", unschedulable=True)
    return world.begin()


@row("It needed no change, or passed under another party's cordon.")
def unchanged(folder):
    world = Updated(folder, [])
    world.ignore("n2")
    return world.begin()


@row("It was spared the interrupt that others get.")
def spared(folder):
    world = Updated(folder, ["n1", "n2"])
    world.live = {"n1"}
    world.ignore("n2")
    return world.begin()


@row("A stage failed.")
def stage(_):
    world = Trial()
    world.outcomes["a:driver-1.0.0:apply"] = "fail"
    return world.begin()


@row("A check failed.")
def check(_):
    world = Trial().begin(10)
    world.gpus("a", 7)
    return world.begin()


@row("It had three lapses in its soaks.")
def lapses(_):
    world = Trial().begin(100)
    for _ in range(3):
        world.blip(5)
    return world.begin()


@row("It fails only as it did before, and another node has passed.")
def as_before(_):
    world = Trial("ab")
    world.gpus("a", 0)
    world.others = 1
    return world.begin(2000)


@row("It fails a check that unchanged nodes have begun to fail too.")
def shared(_):
    world = Trial("ab").begin(10, count=1)
    for name in "ab":
        world.gpus(name, 0)
    world.wait(2000)
    world.taint("b", BROKEN)
    return world.begin(10, more={"pacing": "Rolling"})


@row("Its drain timed out.")
def drain(_):
    world = Trial()
    world.add_pod("a", "slow")
    world.slow_pods.add("default/slow")
    return world.begin(more={"drainConfig": {"timeout": "1m"}})


@row("Its stage met an outage before it changed anything.")
def outage(folder):
    world = Updated(folder, ["n1", "n2"])
    world.ignore("n2")
    world.outcomes["n1:os-1.0.0:config"] = "hang"
    world.begin().outcomes.clear()
    world.outages, world.is_up = 1, False
    world.wait(600)
    world.taint("n1", BROKEN)
    world.is_up = True
    return world


def removed(gpus):
    world = Trial().begin(100)
    for step in (lambda: world.gpus("a", gpus), lambda: world.taint("a", MARKED), lambda: world.delete_node("a")):
        step()
        world.wait(5)
    return world


@row("It was suspect, and was then removed.")
def suspect(_):
    return removed(7)


@row("It was healthy when its removal began.")
def planned(_):
    return removed(8)


@row("It went down within an hour of finishing, and is still down or deleted.")
def down(_):
    return Trial("ab").begin().stop()


@row("It rebooted although nobody ordered that, from its soak until an hour after.")
def crashed(_):
    world = Trial("ab").begin(100)
    world.boot("a", "new")
    world.wait(2000)
    world.boot("b", "new")
    return world.begin()


@row("It went down after a cordon or a removal notice.")
def announced(_):
    world = Trial("ab").begin()
    world.change_node("a", unschedulable=True, taints=(replace(CORDON_TAINT, time_added=world.stamp()),))
    world.taint("b", MARKED)
    world.others = 2  # their earlier passes stay
    return world.stop()


@row("It is ignored.")
def ignored(_):
    world = stage(_)
    world.ignore("a")
    return world.begin()


def test_each_row_of_the_table_has_an_event():
    assert {each.values[0] for each in EVENTS} == TABLE.keys()


@pytest.mark.parametrize(("text", "event"), EVENTS)
def test_an_event_counts_as_the_table_says(tmp_path, text, event):
    """UNA-1 to UNA-4, UNA-10, HLT-4 to HLT-7, OTH-2, DAY-6."""
    assert counts(event(tmp_path)) == TABLE[text]

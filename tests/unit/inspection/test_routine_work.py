"""What recurring work waits for, and what it does in an outage of a package source (DAY-3, DAY-6)."""

import pytest

from nodewright.model.objects import ContainerState, ContainerStatus, ContainerTerminated
from tests.unit.engine.health_world import HealthWorld
from tests.unit.engine.world import package
from tests.unit.inspection.fleets import HOUR, IF_NEEDED, REPAIR, SYSCTL, Fleet, packages
from tests.unit.inspection.test_rounds import WEEK, patched  # noqa: F401

UPDATES = {"osUpdates": {}}


class Scripted(Fleet, HealthWorld):
    """Hosts in `due` have an update, which needs no interrupt on those in `live`. `outages` stages meet one."""

    def __init__(self, folder, nodes=1):
        self.due, self.live, self.is_up, self.outages = set(), set(), True, 0
        super().__init__(folder, nodes)

    def apply_updates(self, fields=IF_NEEDED | REPAIR, **spec):
        self.cr(packages=packages(UPDATES, **fields), interruptionBudget={"count": 1}, **spec)
        self.wait(100)

    def _agent(self, pod, container):
        node, mode, code, message = pod["nodeName"], container["args"][0], 0, ""
        if mode == "inspect" and not self.is_up:
            code, message = 2, '{"result":"unknown","message":"the mirror is down"}'
        elif mode == "inspect" and node in self.due:
            code, message = 1, '{"result":"differs","changes":[{"item":"osUpdates[libc]","interrupt":true}]}'
            message = message.replace("true", "false") if node in self.live else message
        elif mode == "config" and self.outages:
            code, self.outages = 69, self.outages - 1
        elif mode == "config":
            self.due.discard(node)
        end = ContainerTerminated(exit_code=code, message=message)
        return ContainerStatus(name=container["name"], state=ContainerState(terminated=end))

    def _end(self, job, **statuses):
        if steps := statuses.get("init_container_statuses"):
            copy = ContainerStatus("init", state=ContainerState(terminated=ContainerTerminated()))
            statuses = {"init_container_statuses": (copy, *steps)}
        super()._end(job, **statuses)


@pytest.mark.parametrize("fields", [IF_NEEDED | REPAIR, {"interrupt": {"type": "reboot"}}])
def test_a_first_rollout_drains_no_node_while_its_inspection_is_unknown(tmp_path, fields):
    """DAY-6."""
    world = Scripted(tmp_path)
    world.due, world.is_up = {"n1"}, False
    world.apply_updates(fields)
    world.wait(HOUR - 200)
    assert (world.cordons, world.reason("Waiting"), world.reason("Stalled")) == ({}, "InspectionFailed", None)
    world.wait(HOUR)
    assert (world.reason("Stalled"), len(world.inspections) < 15) == ("InspectionFailed", True)
    assert "the mirror is down" in world.condition("Stalled")["message"]
    world.is_up = True
    world.wait(1900)
    assert (world.reason("Ready"), world.boots) == ("NodesConverged", {"n1": 1})


@pytest.mark.parametrize("is_first", [True, False])
@pytest.mark.parametrize(("outages", "stalled"), [(3, None), (4, "TooManyFailures")])
def test_a_stage_that_meets_an_outage_is_no_failure_three_times_in_a_row(tmp_path, is_first, outages, stalled):
    """DAY-6."""
    world = Scripted(tmp_path)
    if not is_first:
        world.apply_updates(health={})
    world.due, world.outages = {"n1"}, outages
    world.apply_updates(health={})
    world.wait(2 * HOUR)
    assert (world.cordons, world.reason("Stalled"), bool(world.due)) == ({"n1": 4}, stalled, bool(stalled))


@pytest.mark.parametrize("state", ["idle", "paused", "all", "working", "cordoned"])
def test_only_a_predecessor_that_is_not_idle_holds_a_round(tmp_path, state):
    """DAY-3."""
    world = Scripted(tmp_path)
    world.apply_updates()
    world.outcomes["n1:driver-1.0.0:apply"] = "fail" if state == "cordoned" else "hang"
    driver = package(interrupt={"type": "noop"}) if state == "cordoned" else package()
    budget, order = {"count": int(state in ("working", "cordoned"))}, "all" if state == "all" else "node"
    world.cr("driver", packages={"driver": driver}, priority=1, interruptionBudget=budget, sequencing=order)
    world.order("driver", pause=str(state == "paused").lower())
    world.due = {"n1"}
    world.inspect_now()
    world.wait(30)
    assert world.boots == ({"n1": 1} if state == "idle" else {})


def test_an_idle_predecessor_holds_a_first_rollout_of_recurring_work(tmp_path):
    """DAY-3, ROL-17."""
    world = Scripted(tmp_path)
    world.cr("driver", packages={"driver": package()}, priority=1, interruptionBudget={"count": 0})
    world.apply_updates()
    assert world.plan().outcomes["n1"].reason.code == "Predecessor"


def test_a_node_that_joins_leaves_ready_alone_until_the_next_generation(tmp_path):
    """DAY-3."""
    world, pool = Scripted(tmp_path, 2), {"matchLabels": {"pool": "a"}}
    world.label("n1", pool="a")
    world.apply_updates(nodeSelectors=pool)
    world.maintain(freezes=[{"name": "now", "from": world.stamp()}])
    world.label("n2", pool="a")
    world.restart()
    world.wait(100)
    assert (world.status("n2"), world.reason("Ready")) == ("waiting", "NodesConverged")
    world.apply_updates()
    assert world.reason("Ready") is None


def test_an_interval_longer_than_a_week_misses_no_window(patched):  # noqa: F811
    """DAY-3."""
    world = patched(1, interval=f"{100 * WEEK}s")
    assert (world.week(), world.versions()) == ([1], [1])


@pytest.mark.parametrize(("order", "reason"), [("pause", "Paused"), ("disable", "Disabled")])
def test_an_edit_of_host_that_has_not_run_is_not_ready(tmp_path, order, reason):
    """ROL-21."""
    world = Scripted(tmp_path)
    world.cr(packages=packages(SYSCTL))
    world.run()
    world.order(**{order: "true"})
    world.run()
    assert world.reason("Ready")
    world.cr(packages=packages({"sysctls": {"vm.swappiness": 2}}))
    world.run()
    assert (world.reason("Ready"), world.condition("Ready")["reason"]) == (None, reason)


def test_an_unknown_inspection_does_not_hold_the_dependency_that_writes_its_source(tmp_path):
    """DAY-6."""
    world = Scripted(tmp_path)
    world.is_up = False
    world.cr(packages={"source": package(), **packages(UPDATES, **IF_NEEDED, dependsOn={"source": "1.0.0"})})
    world.wait(100)
    assert ("n1:source-1.0.0:config" in [job for job, _ in world.started], world.cordons) == (True, {})
    world.is_up = True
    world.wait(300)
    assert world.reason("Ready")


def test_a_round_is_not_ready_between_its_batches(tmp_path):
    """DAY-3."""
    world, shown = Scripted(tmp_path, 2), []
    world.apply_updates(health={"soak": "20m"})
    world.wait(HOUR)
    publish = world._publish
    world._publish = lambda cr, status: (shown.append((status["status"], len(world.due))), publish(cr, status))
    world.due = {"n1", "n2"}
    world.inspect_now()
    world.wait(HOUR)
    assert (("complete", 1) in shown, shown[-1]) == (False, ("complete", 0))


def add_driver(world):
    driver = package(interrupt={"type": "reboot"})
    world.cr("driver", packages={"driver": driver}, priority=1, health={"soak": "2m"})
    world.wait(30)


@pytest.mark.parametrize("order", ["pause", "none"])
def test_no_driver_starts_on_a_node_whose_updates_are_half_installed(tmp_path, order):
    """DAY-3."""
    world = Scripted(tmp_path)
    world.apply_updates()
    world.due, world.outcomes["n1:os-1.0.0:config"] = {"n1"}, "hang"
    world.inspect_now()
    world.wait(30)
    world.order(**{order: "true"})
    world.run()
    add_driver(world)
    assert [job for job, _ in world.started if "driver" in job] == []
    world.outcomes.clear()
    world.order(**{order: "false"})
    world.wait(600)
    assert (world.status("n1"), world.status("n1", "driver"), world.cordoned()) == ("complete", "complete", [])


def test_a_driver_that_arrives_in_a_first_update_does_not_turn_an_outage_into_a_failure(tmp_path):
    """DAY-6."""
    world = Scripted(tmp_path)
    world.due, world.outages, world.outcomes["n1:os-1.0.0:apply"] = {"n1"}, 1, "hang"
    world.apply_updates(health={})
    add_driver(world)
    world.outcomes.clear()
    world.wait(HOUR)
    assert (world.reason("Stalled"), world.due, world.cordoned()) == (None, set(), [])

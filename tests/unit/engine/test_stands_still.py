"""What an API server refuses for good is a lasting reason in status, not only an event that expires (ROL-22a, invariant
6).
"""

from typing import Any

import pytest

from nodewright.model.node_plan import JobCreate, JobDelete, JobLogs, JobMark, JobSuspend, JobVerdict, NodePatch
from nodewright.model.objects import Node
from nodewright.model.snapshot import Answer
from nodewright.model.write_key import WriteKey, job_key, node_key
from tests.unit.engine.world import CR_NAME, World, package

KERNEL = {"kernel": package()}


class Denying(World):
    """A cluster where an admission policy refuses writes to the nodes in `nodes`, and Jobs of the packages in
    `packages`.
    """

    denied_nodes: frozenset[str] = frozenset()
    denied_packages: frozenset[str] = frozenset()

    def _refuse(self, key: WriteKey) -> None:
        before = self.refused.get(key)
        self.refused[key] = Answer("denied by policy", self.now, before.count + 1 if before is not None else 1)

    def _patch(self, planned: Node, patch: NodePatch) -> bool:
        if planned.metadata.name not in self.denied_nodes:
            self.refused.pop(node_key(planned.metadata.name), None)
            return super()._patch(planned, patch)
        self._refuse(node_key(planned.metadata.name))
        return False

    def _change_job(self, node: str, step: JobSuspend | JobCreate | JobMark | JobVerdict | JobLogs | JobDelete) -> None:
        if isinstance(step, JobCreate) and step.package in self.denied_packages:
            self._refuse(job_key(step.name))
            return
        if isinstance(step, JobCreate):
            self.refused.pop(job_key(step.name), None)
        super()._change_job(node, step)


def stalled(world: World) -> tuple[Any, Any]:
    found = world.condition("Stalled") or {}
    return found.get("status"), found.get("reason")


def wait(world: World, seconds: int) -> None:
    """Passes, each 10 s after the last, and all that Jobs do meanwhile."""
    for _ in range(seconds // 10):
        world.run()
        world.now += 10


@pytest.mark.parametrize("budget", [{}, {"interruptionBudget": {"count": 1}}])
@pytest.mark.parametrize("what", ["the nodes", "the Jobs", "their pods"])
def test_a_rollout_that_the_api_server_refuses_is_stalled_until_it_does_not(what: str, budget: dict[str, Any]) -> None:
    """ROL-22a, ROL-20a, JOB-15a: it read `in_progress` for ever, and after an hour its events were gone."""
    world = Denying("n1", "n2")
    world.cr(packages=KERNEL, **budget)
    if what == "the nodes":
        world.denied_nodes = frozenset(world.nodes)
    elif what == "the Jobs":
        world.denied_packages = frozenset(KERNEL)
    else:
        world.outcomes = {f"{name}:kernel-1.0.0:apply": "no pod" for name in world.nodes}
    wait(world, 20)
    assert stalled(world) == (None, None)  # a webhook that is restarted stalls nobody
    wait(world, 200)
    assert stalled(world) == ("True", "WritesRefused")
    assert ("denied by policy" if what != "their pods" else "has no pod") in world.condition("Stalled")["message"]  # type: ignore[index]
    world.denied_nodes = world.denied_packages = frozenset()
    world.outcomes = {}
    wait(world, 400)
    assert world.statuses() == {"n1": "complete", "n2": "complete"}
    assert stalled(world) == ("False", "Resolved")


@pytest.mark.parametrize("other", ["another package", "another node"])
def test_it_is_not_stalled_while_something_else_moves(other: str) -> None:
    """ROL-22a: nor between two stages of that."""
    world = Denying("n1", "n2")
    if other == "another node":
        world.denied_nodes = frozenset({"n1"})
        world.outcomes = {"n2:kernel-1.0.0:apply": "hang"}
        world.cr(packages=KERNEL)
    else:
        world.denied_packages = frozenset(KERNEL)
        world.outcomes = {f"{name}:tools-1.0.0:apply": "hang" for name in world.nodes}
        world.cr(packages=KERNEL | {"tools": package()})
    wait(world, 200)
    world.outcomes = {}
    while world.running():
        assert stalled(world) == (None, None)
        world.turn()
        world.settle()
    wait(world, 100)
    assert stalled(world) == ("True", "WritesRefused")


def test_a_job_whose_name_somebody_has_stalls_its_nodewright() -> None:
    """ROL-22a, JOB-9: its nodes read `blocked`, and nothing said why."""
    world = World("n1")
    world.cr(packages=KERNEL)
    (create,) = world.plan().outcomes["n1"].plan.creates
    body = dict(create.body)
    (owner,) = body["metadata"]["ownerReferences"]
    body["metadata"] = {**body["metadata"], "ownerReferences": [{**owner, "uid": "another"}]}
    world.create_job(body)
    world.settle()
    assert (world.status("n1"), stalled(world)) == ("blocked", ("True", "WritesRefused"))
    world.drop(create.name)
    world.run()
    assert (world.status("n1"), stalled(world)) == ("complete", ("False", "Resolved"))


def test_an_ignored_node_that_cannot_be_written_stalls_nobody() -> None:
    """ROL-22a, ROL-2: `NodesIgnored` names it."""
    world = Denying("n1")
    world.denied_nodes = frozenset(world.nodes)
    world.ignore("n1")
    world.cr(packages=KERNEL)
    wait(world, 200)
    assert (world.crs[CR_NAME].published["status"], stalled(world)) == ("blocked", (None, None))

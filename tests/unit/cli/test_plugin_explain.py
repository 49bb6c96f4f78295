"""`explain` (CLI-10): exactly one right reason for each node that is not complete, since when, what releases it, what
to type.
"""

import contextlib
import re
from collections.abc import Mapping
from datetime import UTC, datetime, timedelta
from types import SimpleNamespace
from typing import Any

import pytest

from controller_runtime.transport import NotFound
from nodewright.api import keys
from nodewright.cli.explain import at_work
from nodewright.cli.explain.explain import grouped, release_of
from nodewright.cli.explain.held import Held
from nodewright.cli.output import printer as output
from tests.unit.cli.plugin_world import NAMESPACE, World, entry, state_text

DONE = state_text(entry(run="r1"))


@pytest.fixture
def demo(world: World) -> World:
    """With an operator at work, as its Lease says."""
    world.namespace(NAMESPACE)
    lease(world, seconds_ago=2)
    return world


UNREACHABLE = "node.kubernetes.io/unreachable"


def published(**more: Any) -> dict[str, Any]:
    """The status of a rollout that is under way."""
    return {"rollout": 1, "packageList": "tuning:1.0.0", "status": "in_progress", **more}


def reasons(world: World, line: str = "explain demo") -> dict[str, Mapping[str, Any]]:
    found = world.run(f"{line} -o json")
    assert found.code == 0, found.err
    return {one["node"]: one for one in found.json["nodes"]}


def annotate(world: World, key: str, cr: str = "demo") -> None:
    world.patch(f"/apis/{keys.API_VERSION}/nodewrights/{cr}", {"metadata": {"annotations": {key: "true"}}})


def taint(world: World, node: str, *keys: str) -> None:
    taints = [{"key": key, "value": "broken", "effect": "NoSchedule"} for key in keys or ("gpu",)]
    world.patch(f"/api/v1/nodes/{node}", {"spec": {"taints": taints}})


@pytest.mark.parametrize(
    ("arrange", "code", "command"),
    [
        (lambda w: annotate(w, keys.PAUSE), "Paused", "kubectl nodewright resume demo"),
        (lambda w: annotate(w, keys.DISABLE), "Disabled", "kubectl nodewright enable demo"),
        (lambda w: w.run("node ignore gpu-0"), "Ignored", "kubectl nodewright node unignore gpu-0"),
        (lambda w: taint(w, "gpu-0"), "TaintNotTolerable", "kubectl taint node gpu-0 gpu:NoSchedule-"),
        (
            lambda w: taint(w, "gpu-0", UNREACHABLE, "a", "b"),
            "TaintNotTolerable",
            "kubectl taint node gpu-0 a:NoSchedule- b:NoSchedule-",
        ),
        # Kubernetes would put it back at once.
        (lambda w: taint(w, "gpu-0", UNREACHABLE), "TaintNotTolerable", "kubectl describe node gpu-0"),
        (
            lambda w: w.patch("/api/v1/nodes/gpu-0", {"metadata": {"annotations": {keys.node_state_key("demo"): "{"}}}),
            "NodeStateMalformed",
            "kubectl nodewright node reset gpu-0 --nodewright demo",
        ),
        (lambda w: w.cr("a-first", priority=1), "Predecessor", "kubectl nodewright explain a-first gpu-0"),
    ],
)
def test_each_thing_that_holds_a_node_is_told_with_the_way_out(
    demo: World, arrange: Any, code: str, command: str
) -> None:
    """CLI-10; ROL-2, ROL-3, ROL-17, ROL-18, LIF-4"""
    demo.cr(status=published())
    demo.node("gpu-0")
    arrange(demo)
    found = reasons(demo)["gpu-0"]
    assert (found["reason"], found["command"]) == (code, command)
    assert found["why"]
    assert found["releasedBy"]
    assert found["since"]
    one = demo.run("explain demo gpu-0")
    assert one.out.startswith("gpu-0: ")
    assert f"Run:           {command}" in one.out


@pytest.mark.parametrize(("order", "code"), [("pause", "Paused"), ("disable", "Disabled")])
def test_an_order_that_nobody_remembers_says_since_when_and_what_gave_it(demo: World, order: str, code: str) -> None:
    """CLI-10: the node was incomplete long before, and that is not since when it is held."""
    demo.cr(status=published())
    demo.node("gpu-0")
    old = {"type": keys.not_ready_condition("demo"), "status": "True", "lastTransitionTime": "2020-01-01T00:00:00Z"}
    demo.patch("/api/v1/nodes/gpu-0/status", {"status": {"conditions": [old]}})
    assert demo.run(f"{order} demo -y").code == 0
    found = reasons(demo)["gpu-0"]
    assert found["reason"] == code
    assert datetime.now(UTC) - datetime.fromisoformat(found["since"]) < timedelta(minutes=5)
    assert found["why"].endswith("(set by nodewright-plugin)")


def test_a_node_that_waits_for_the_batch_says_so_and_the_others_that_nothing_holds_them(demo: World) -> None:
    """ROL-10"""
    demo.cr(interruptionBudget={"count": 1}, status=published())
    demo.node("gpu-0")
    demo.node("gpu-1")
    found = reasons(demo)
    assert found["gpu-1"]["reason"] == "BatchFull"
    assert found["gpu-0"]["reason"] == "Due"
    assert "apply of tuning" in found["gpu-0"]["why"]


def lease(world: World, *, seconds_ago: float) -> None:
    renewed = (datetime.now(UTC) - timedelta(seconds=seconds_ago)).strftime("%Y-%m-%dT%H:%M:%S.%fZ")
    spec = {"holderIdentity": "operator-1", "renewTime": renewed, "leaseDurationSeconds": 15}
    metadata = {"name": "nodewright-operator", "namespace": NAMESPACE}
    with contextlib.suppress(NotFound):
        world.ask("DELETE", f"/apis/coordination.k8s.io/v1/namespaces/{NAMESPACE}/leases/nodewright-operator")
    world.load({"apiVersion": "coordination.k8s.io/v1", "kind": "Lease", "metadata": metadata, "spec": spec})


def test_an_operator_that_is_not_there_is_the_reason_when_nothing_else_is(demo: World) -> None:
    """CLI-10: a rollout that stands still because nobody works says that"""
    lease(demo, seconds_ago=3600)
    demo.cr(interruptionBudget={"count": 1}, status=published())
    demo.node("gpu-0")
    found = reasons(demo)["gpu-0"]
    assert (found["reason"], "operator-1" in found["why"]) == ("NoOperator", True)


@pytest.mark.parametrize("seconds_ago", [None, 20])
def test_an_operator_that_never_came_up_or_just_died_is_noticed(
    world: World, monkeypatch: pytest.MonkeyPatch, seconds_ago: float | None
) -> None:
    """CLI-10: without a Lease, or with one that just ran out, by nobody doing what is due. It was told as done now."""
    monkeypatch.setattr(at_work, "MOMENT", 0.01)
    world.namespace(NAMESPACE)
    if seconds_ago is not None:
        lease(world, seconds_ago=seconds_ago)
    world.cr(interruptionBudget={"count": 1})
    world.node("gpu-0")
    found = reasons(world)["gpu-0"]
    assert (found["reason"], found["releasedBy"]) == ("NoOperator", "you start the operator")
    assert "Lease nodewright-operator in nodewright" in found["why"]


def test_an_operator_without_an_election_is_known_by_what_it_does(
    world: World, monkeypatch: pytest.MonkeyPatch
) -> None:
    """CLI-10, CON-26: `LEADER_ELECT=false` leaves no Lease."""

    async def works(_seconds: float) -> None:
        await world.merge("/api/v1/nodes/gpu-0", {"metadata": {"annotations": {keys.status_key("demo"): "waiting"}}})

    monkeypatch.setattr(at_work, "asyncio", SimpleNamespace(sleep=works))
    world.cr(interruptionBudget={"count": 1}, status=published())
    world.node("gpu-0")
    assert reasons(world)["gpu-0"]["reason"] == "Due"


def test_an_operator_at_work_is_none(demo: World) -> None:
    lease(demo, seconds_ago=2)
    demo.cr(status=published())
    demo.node("gpu-0")
    assert reasons(demo)["gpu-0"]["reason"] == "Due"


def test_complete_nodes_are_counted_and_not_explained(demo: World) -> None:
    demo.cr(status=published())
    demo.node("gpu-0", nodeState_demo=DONE, status_demo="complete")
    demo.node("cpu-0", labels={"pool": "cpu"})
    assert demo.run("explain demo").out == "demo: complete, 1/1 nodes complete\n"
    assert demo.run("explain demo gpu-0").out == "gpu-0: complete for NodeWright demo\n"
    assert demo.run("explain demo cpu-0").out == "cpu-0: not selected for NodeWright demo\n"


def test_a_terminal_too_narrow_for_the_table_has_the_nodes_by_reason_and_commands_to_copy(
    demo: World, monkeypatch: pytest.MonkeyPatch
) -> None:
    """CLI-10: no line is wider, and a shell takes a command that is in two lines"""
    demo.cr(interruptionBudget={"count": 1}, status=published())
    for number in range(30):
        demo.node(f"gpu-{number:02}")
    table = demo.run("explain demo").out
    assert "UNBLOCKS-WHEN" in table
    monkeypatch.setattr(output, "terminal_width", lambda: 200)
    assert ageless(demo.run("explain demo").out) == ageless(table)
    monkeypatch.setattr(output, "terminal_width", lambda: 60)
    told = demo.run("explain demo").out
    assert max(map(len, told.splitlines())) <= 60
    assert "BatchFull: 29 nodes waiting" in told
    assert all(f"gpu-{number:02}" in told for number in range(30))
    assert "kubectl nodewright node status gpu-00 --nodewright demo -o wide" in re.sub(r" \\\n +", " ", told)
    assert ageless(demo.run("explain demo -o wide").out) == ageless(told)


def ageless(text: str) -> str:
    """A second may pass between two looks."""
    return re.sub(r"\b\d+s\b", "…", text)


def test_many_nodes_are_grouped_by_reason(demo: World) -> None:
    demo.cr(interruptionBudget={"count": 1}, status=published())
    for number in range(60):
        demo.node(f"gpu-{number:02}")
    shown = demo.run("explain demo").out.splitlines()
    assert shown[1].split() == ["NODES", "REASON", "WHY", "UNBLOCKS-WHEN", "FOR-EXAMPLE"]
    assert [line.split()[:2] for line in shown[2:]] == [["59", "BatchFull"], ["1", "Due"]]
    assert len(demo.run("explain demo -o wide").out.splitlines()) == 62
    groups = demo.run("explain demo -o json").json["groups"]
    assert [(group["reason"], len(group["nodes"])) for group in groups] == [("BatchFull", 59), ("Due", 1)]


def test_a_cause_that_names_each_nodes_own_job_is_one_group() -> None:
    """CLI-10: with the names that clouds give to nodes, too"""

    def held(number: int) -> Held:
        node = f"ip-10-0-1-{number}.ec2.internal"
        job = keys.job_name(cr="demo", package="tuning", version="1.0.0", stage="apply", node=node)
        return Held(node, "erroring", "JobNotCreated", f"Job {job} was refused", f"delete Job {job}", None, "")

    ((_, text), members) = next(iter(grouped([held(1), held(2)]).items()))
    assert (text, release_of(members)) == ("its Job was refused", "delete its Job")
    ((_, text), members) = next(iter(grouped([held(1)]).items()))
    assert (text, release_of(members)) == (held(1).text, held(1).release)


def test_a_cause_that_names_one_of_its_nodes_loses_none() -> None:
    """CLI-10: as a webhook that refuses the Jobs of two nodes for what one of them has"""
    text = "no Job while gpu-1 is repaired"
    nodes = [
        Held(node, "erroring", "JobNotCreated", text, "it is tried again", None, "") for node in ("gpu-0", "gpu-1")
    ]
    assert [each.node for members in grouped(nodes).values() for each in members] == ["gpu-0", "gpu-1"]


def test_a_selector_that_no_node_has_and_names_that_nobody_has_are_told(demo: World) -> None:
    demo.cr(nodeSelectors={"matchLabels": {"pool": "none"}})
    assert "no node matches its nodeSelectors" in demo.run("explain demo").out
    assert (demo.run("explain demmo").code, demo.run("explain demo gpu-9").code) == (1, 1)


def test_explain_writes_nothing(demo: World) -> None:
    """CLI-10: by the operator's planning code, on what the API shows"""
    demo.cr(status=published())
    demo.node("gpu-0")
    demo.run("explain demo")
    assert demo.writes == []


def test_a_nodewright_in_deletion_says_what_it_waits_for(demo: World) -> None:
    """CHG-12"""
    demo.cr(status=published())
    demo.node("gpu-0", nodeState_demo=DONE, status_demo="complete")
    demo.ask("DELETE", f"/apis/{keys.API_VERSION}/nodewrights/demo")
    assert reasons(demo)["gpu-0"]["reason"] == "Deletion"
    assert "deleting, 1 node left to clean up" in demo.run("explain demo").out


@pytest.mark.parametrize("seconds_ago", [None, 20, 3600])
def test_a_deletion_that_no_operator_carries_out_says_so(
    world: World, monkeypatch: pytest.MonkeyPatch, seconds_ago: float | None
) -> None:
    """CHG-11, CLI-10: it said `being deleted` for ever."""
    monkeypatch.setattr(at_work, "MOMENT", 0.01)
    world.namespace(NAMESPACE)
    if seconds_ago is not None:
        lease(world, seconds_ago=seconds_ago)
    world.cr(status=published())
    world.node("gpu-0", nodeState_demo=DONE, status_demo="complete")
    world.ask("DELETE", f"/apis/{keys.API_VERSION}/nodewrights/demo")
    found = reasons(world)["gpu-0"]
    assert (found["reason"], found["releasedBy"]) == ("NoOperator", "you start the operator")
    assert found["command"] == f"kubectl -n {NAMESPACE} get pods,leases"


def test_what_stalls_a_rollout_is_told_once(demo: World) -> None:
    """CLI-10: `Stalled` has the message of the condition that it is about, and what to do behind it."""
    demo.cr(deploymentPolicy="gone", status=published())
    demo.node("gpu-0")
    told = demo.run("explain demo").out.partition("NODE ")[0]
    assert told.count("the DeploymentPolicy gone does not exist") == 1
    assert "create gone" in told


def test_a_nodewright_in_deletion_that_no_node_has_any_more_says_so(demo: World) -> None:
    """CLI-10, CHG-12: it neither lacks nodes nor is complete on them"""
    demo.cr(status=published())
    demo.node("gpu-0")
    demo.ask("DELETE", f"/apis/{keys.API_VERSION}/nodewrights/demo")
    assert demo.run("explain demo").out.strip() == "demo: deleting, all nodes are cleaned up"
    assert demo.run("explain demo gpu-0").out.strip() == "gpu-0: cleaned up for NodeWright demo"


@pytest.mark.parametrize(
    ("kind", "arrange"),
    [("TaintNotTolerable", lambda w: taint(w, "gpu-0")), ("NodesIgnored", lambda w: w.run("node ignore gpu-0"))],
)
def test_a_cause_that_has_a_condition_is_told_since_that_became_true(demo: World, kind: str, arrange: Any) -> None:
    """CLI-10: the NodeWright may have been incomplete for months before"""
    moments = {"Ready": ("False", "2026-01-01T00:00:00Z"), kind: ("True", "2026-05-01T00:00:00Z")}
    conditions = [
        {"type": each, "status": status, "reason": "X", "message": "", "lastTransitionTime": moment}
        for each, (status, moment) in moments.items()
    ]
    demo.cr(status=published(conditions=conditions))
    demo.node("gpu-0")
    arrange(demo)
    assert reasons(demo)["gpu-0"]["since"] == "2026-05-01T00:00:00Z"


def test_a_node_that_waits_again_does_so_since_it_is_incomplete_again(demo: World) -> None:
    """CLI-10: it was complete meanwhile, and the NodeWright was not."""
    ready = {
        "type": "Ready",
        "status": "False",
        "reason": "X",
        "message": "",
        "lastTransitionTime": "2026-01-01T00:00:00Z",
    }
    demo.cr(status=published(conditions=[ready]), interruptionBudget={"count": 1})
    own = {"type": keys.not_ready_condition("demo"), "status": "True", "lastTransitionTime": "2026-05-01T00:00:00Z"}
    for name in ("gpu-0", "gpu-1"):
        demo.node(name)
        demo.patch(f"/api/v1/nodes/{name}/status", {"status": {"conditions": [own]}})
    assert {each["since"] for each in reasons(demo).values()} == {"2026-05-01T00:00:00Z"}


@pytest.mark.parametrize(
    ("reason", "note", "code"),
    [
        ("JobNotCreated", "Job demo-x was refused: exceeded quota (node gpu-0)", "JobNotCreated"),
        ("NodeNotWritten", "node gpu-0 could not be written: denied by policy", "WriteFailed"),
    ],
)
def test_a_write_that_the_operator_was_refused_is_read_from_its_events(
    demo: World, reason: str, note: str, code: str
) -> None:
    """CLI-10, JOB-15a, ROL-20a: nothing else tells of it; what was said long ago is over"""
    demo.cr(status=published())
    for node in ("gpu-0", "gpu-1"):
        demo.node(node)
    event(demo, reason, note.replace("gpu-0", "gpu-1"), ago=3600)
    event(demo, reason, note, ago=30)
    found = reasons(demo)
    assert (found["gpu-0"]["reason"], found["gpu-1"]["reason"]) == (code, "Due")
    assert found["gpu-0"]["why"] == note.removesuffix(" (node gpu-0)")
    assert found["gpu-0"]["command"] == "kubectl describe nodewright demo"


@pytest.mark.parametrize(("reason", "code"), [("JobNotCreated", "JobNotCreated"), ("NodeNotWritten", "WriteFailed")])
def test_the_node_of_a_rejected_write_is_known_although_the_note_is_truncated(demo, reason, code):
    """CLI-10, JOB-15a"""
    demo.cr(status=published())
    for node in ("gpu-0", "gpu-1"):
        demo.node(node)
    event(demo, reason, "Job demo-x was rejected: a long mess…", ago=30, related="gpu-0")
    assert [each["reason"] for each in reasons(demo).values()] == [code, "Due"]


def test_a_new_node_that_cannot_be_tainted_does_not_read_as_if_it_started(demo: World) -> None:
    """CLI-10, RTR-3: the Warning is on the node"""
    demo.cr(status=published())
    for node in ("gpu-0", "gpu-1"):
        demo.node(node)
    event(demo, "AutoTaint", "the taint for new nodes cannot be written: denied", ago=30, regarding="Node/gpu-0")
    found = reasons(demo)
    assert (found["gpu-0"]["reason"], found["gpu-1"]["reason"]) == ("AutoTaint", "Due")
    assert found["gpu-0"]["command"] == "kubectl describe node gpu-0"


def event(world: World, reason: str, note: str, *, ago: float, regarding: str = "NodeWright/demo", related="") -> None:
    kind, _, name = regarding.partition("/")
    said = (datetime.now(UTC) - timedelta(seconds=ago)).strftime("%Y-%m-%dT%H:%M:%S.%fZ")
    world.load(
        {
            "apiVersion": "events.k8s.io/v1", "kind": "Event",
            "metadata": {"name": f"demo.{ago}", "namespace": "default"}, "eventTime": said,
            "reportingController": "nodewright", "reportingInstance": "operator-1", "action": "Reconcile",
            "reason": reason, "type": "Warning", "note": note,
            "regarding": {"apiVersion": keys.API_VERSION if kind == "NodeWright" else "v1", "kind": kind, "name": name},
        } | ({"related": {"apiVersion": "v1", "kind": "Node", "name": related}} if related else {})
    )  # fmt: skip


@pytest.mark.parametrize("hidden", ["nodes", "nodewrights", "deploymentpolicies"])
def test_who_may_not_see_what_it_depends_on_is_told_so(demo: World, hidden: str) -> None:
    """CLI-1: without the right to see nodes it said that no node matches, and without that to see NodeWrights that
    there is none
    """
    demo.node("gpu-0")
    demo.cr()
    demo.forbidden = {hidden}
    for line in ("explain demo", "explain demo gpu-0", "report demo --to -"):
        told = demo.run(line)
        assert (told.code, told.out) == (1, "")
        assert told.err.startswith(f"error: permission denied: {hidden} is forbidden"), told.err
        assert "nodewright-view" in told.err


def test_who_sees_no_pods_is_told_what_the_answer_lacks(demo: World) -> None:
    """CLI-1, CLI-10"""
    demo.node("gpu-0")
    demo.cr()
    demo.forbidden = {"pods"}
    told = demo.run("explain demo")
    assert (told.code, "gpu-0" in told.out) == (0, True)
    assert "cannot list pods" in told.err

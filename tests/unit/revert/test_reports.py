"""What `explain` and the metrics say about a node that is cut off or reverted."""

import pytest
from prometheus_client import CollectorRegistry

from nodewright.cli.explain.cut_off import with_cut_off
from nodewright.engine.node.outages import RETRY_USED
from nodewright.engine.node.stage_warnings import NOT_STARTED_HINT
from nodewright.model.node_plan import NodePlan
from nodewright.model.node_state import Entry, Stage, State
from nodewright.model.objects import Condition, Node, NodeStatus, ObjectMeta
from nodewright.model.outcome import NodeOutcome
from nodewright.model.reason import Code, Reason
from nodewright.operator.reporting.rollout_metrics import DomainMetrics
from tests.unit.host.test_jobs import SYSCTL, cr_of

RUNNING = Reason(Code.RUNNING, "package tuning is running interrupt")


@pytest.mark.parametrize(
    ("ready", "change", "advice"),
    [("True", "", ""), ("Unknown", "", "restore the files of package tuning"), ("False", "a", "by itself within 5m")],
)
def test_explain_names_a_node_that_is_not_ready_and_how_it_comes_back(ready, change, advice):
    """RVT-9"""
    node = Node(metadata=ObjectMeta(name="n"), status=NodeStatus(conditions=(Condition("Ready", ready),)))
    entry = Entry(
        name="tuning", version="1.0.0", stage=Stage.INTERRUPT, state=State.IN_PROGRESS, run="r", unconfirmed=change
    )
    outcome = NodeOutcome(NodePlan(node), {entry.key: entry}, "in_progress", RUNNING, None)
    found = with_cut_off(RUNNING, cr_of(SYSCTL, revertAfter="5m" if change else None), outcome)
    assert ("NotReady" in found.text, advice in found.release) == (bool(advice), True)


@pytest.mark.parametrize("change", ["", "a"])
def test_explain_names_the_coming_revert_when_a_ready_node_starts_no_pod(change):
    """RVT-9"""
    node = Node(metadata=ObjectMeta(name="n"), status=NodeStatus(conditions=(Condition("Ready", "True"),)))
    entry = Entry(
        name="tuning", version="1.0.0", stage=Stage.POST_INTERRUPT, state=State.IN_PROGRESS, unconfirmed=change
    )
    reason = Reason(Code.POD_WAITING, NOT_STARTED_HINT)
    outcome = NodeOutcome(NodePlan(node), {entry.key: entry}, "in_progress", reason, None)
    found = with_cut_off(reason, cr_of(SYSCTL, revertAfter="5m"), outcome)
    assert ("by itself within 5m" in found.release, "ConfigMap" in found.text) == (bool(change), not change)


@pytest.mark.parametrize("retry", ["", RETRY_USED])
def test_explain_says_that_the_attempt_after_an_outage_waits_for_the_registry(retry):
    """RVT-10"""
    node = Node(metadata=ObjectMeta(name="n"), status=NodeStatus(conditions=(Condition("Ready", "True"),)))
    entry = Entry(
        name="tuning", version="1.0.0", stage=Stage.CONFIG, state=State.IN_PROGRESS, unconfirmed="a", outage_retry=retry
    )
    outcome = NodeOutcome(NodePlan(node), {entry.key: entry}, "in_progress", RUNNING, None)
    assert ("can pull images" in with_cut_off(RUNNING, cr_of(SYSCTL, revertAfter="5m"), outcome).text) == bool(retry)


def test_the_metric_counts_reverted_nodes_until_they_are_edited_or_rerun():
    """RVT-6"""
    registry = CollectorRegistry()
    states = {"a": "erroring", "b": "erroring", "c": "in_progress"}
    nodes = {name: {"os|1.0.0": {"stage": "config", "state": each, "reverted": "x"}} for name, each in states.items()}
    DomainMetrics(registry, publish_legacy=False).publish(
        "demo", {"packageList": "os:1.0.0", "nodeState": nodes}, strategies={}
    )
    labels = {"nodewright_name": "demo", "package_name": "os", "package_version": "1.0.0"}
    assert registry.get_sample_value("nodewright_package_reverted_count", labels) == 2


@pytest.mark.parametrize("interrupt", ["reboot", "noop"])
def test_explain_names_the_boots_from_which_no_host_returns(interrupt):
    """RVT-9, RVT-11"""
    node = Node(metadata=ObjectMeta(name="n"), status=NodeStatus(conditions=(Condition("Ready", "Unknown"),)))
    entry = Entry(
        name="tuning", version="1.0.0", stage=Stage.INTERRUPT, state=State.IN_PROGRESS, run="r", unconfirmed="a"
    )
    outcome = NodeOutcome(NodePlan(node), {entry.key: entry}, "in_progress", RUNNING, None)
    found = with_cut_off(RUNNING, cr_of(SYSCTL, revertAfter="5m", interrupt={"type": interrupt}), outcome)
    assert ("needs a reset" in found.release) == (interrupt == "reboot")

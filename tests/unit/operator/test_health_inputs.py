"""What health checks read of a Node, and which of its changes trigger a reconcile (HLT-3)."""

import json

import msgspec
import pytest

from controller_runtime.cache import Change
from nodewright.api import keys
from nodewright.model.objects import Node
from nodewright.operator.reconcile.node_changes import checking, node_matters


def node(state: dict | None, *, gpus: str = "8", beat: str = "1", type_: str = "Xid") -> Node:
    annotations = {} if state is None else {keys.health_key("driver"): json.dumps({"revision": "r", **state})}
    status = {"allocatable": {"gpu": gpus}, "conditions": [{"type": type_, "lastHeartbeatTime": beat}]}
    return msgspec.convert({"metadata": {"name": "a", "annotations": annotations}, "status": status}, Node)


@pytest.mark.parametrize("phase", [None, "changing", "verifying", "soaking", "passed", "failed"])
def test_allocatable_triggers_only_a_nodewright_that_checks_the_node(phase: str | None) -> None:
    state = None if phase is None else {"phase": phase}
    change = Change(node(state), node(state, gpus="7"))
    assert not node_matters(change)
    assert checking(change, lambda _: object()) == (["driver"] if phase in ("verifying", "soaking") else [])


@pytest.mark.parametrize(
    ("unproven", "type_", "is_news"), [(True, "Xid", True), (True, "Ready", False), (False, "Xid", False)]
)
def test_a_heartbeat_is_a_change_only_where_a_check_may_need_it(unproven: bool, type_: str, is_news: bool) -> None:
    state = {"phase": "changing" if unproven else "passed"}
    assert (node(state, type_=type_) != node(state, type_=type_, beat="2")) is is_news

"""The order of a node's writes (LIF-12, JOB-3)."""

from typing import Any

import pytest

from nodewright.model.node_plan import ConfigMapWrite, NodeCondition, NodeConditions, NodePatch, NodePlan
from nodewright.model.objects import Node, ObjectMeta
from nodewright.model.pick import Pick

NODE = Node(metadata=ObjectMeta(name="node-1"))
IN_ORDER = (
    "suspends",
    "metadata",
    "patch",
    "events",
    "creates",
    "marks",
    "conditions",
    "verdicts",
    "nudges",
    "job_deletes",
    "pod_deletes",
    "evictions",
)


def _value(name: str) -> Any:
    single: dict[str, Any] = {"metadata": ConfigMapWrite("c", {}), "patch": NodePatch()}
    return single.get(name, (NodeCondition(name, "True"),))


def _step(name: str) -> Any:
    value = _value(name)
    if name == "conditions":
        return NodeConditions(value)
    return value[0] if isinstance(value, tuple) else value


def test_every_field_that_is_a_write_is_a_step_and_in_that_order() -> None:
    """LIF-12, JOB-3: the entry before the Job, what was recorded before the mark, the mark before the deletion."""
    assert set(NodePlan.__struct_fields__) - {"node", "pick", "begun"} == set(IN_ORDER)
    plan = NodePlan(NODE, **{name: _value(name) for name in IN_ORDER})
    assert list(plan.steps()) == [_step(name) for name in IN_ORDER]


@pytest.mark.parametrize("name", IN_ORDER)
def test_a_plan_with_one_step_is_not_empty(name: str) -> None:
    """An empty plan is kept, and not carried out: one with a step must not read so."""
    plan = NodePlan(NODE, **{name: _value(name)})
    assert list(plan.steps()) == [_step(name)]
    assert not plan.empty


def test_a_plan_without_a_step_is_empty() -> None:
    """A pick alone is no write: it is in the node's patch when it is new."""
    plan = NodePlan(
        NODE, pick=Pick(rollout=1, batch=1, compartment="__default__", order=1, time="2026-01-01T00:00:00Z")
    )
    assert not list(plan.steps())
    assert plan.empty

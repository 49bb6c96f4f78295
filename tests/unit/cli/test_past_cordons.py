"""`report` reconstructs a node's time under the cordon (WRK-10)."""

import pytest

from nodewright.api import keys
from nodewright.cli.progress.past_cordons import last_cordon
from nodewright.model.objects import Condition, Node, NodeStatus, ObjectMeta
from nodewright.model.times import rfc3339
from nodewright.simulator.timeline import Span
from tests.unit.engine.cluster import package, spec_of

SPEC = spec_of(packages={"tools": package(), "kernel": package(interrupt={"type": "reboot"})})
CORDONED = Node(ObjectMeta(name="n", annotations={keys.cordon_key("c"): "true"}))
DONE = Condition(type=keys.not_ready_condition("c"), status="False", last_transition_time=rfc3339(1500))
COMPLETE = Node(ObjectMeta(name="n"), status=NodeStatus(conditions=(DONE,)))


@pytest.mark.parametrize(
    ("node", "ran", "expected"),
    [
        (COMPLETE, [("kernel", "apply", 1200, 1300), ("kernel", "post-interrupt", 1400, 1499)], (1000, 1500)),
        (COMPLETE, [("tools", "apply", 1000, 1100), ("kernel", "apply", 1200, 1500)], (1100, 1500)),
        (COMPLETE, [("kernel", "post-interrupt", 1200, 1300), ("tools", "apply", 1301, 1500)], (1000, 1300)),
        (COMPLETE, [("kernel", "apply", 10, 20), ("tools", "apply", 1000, 1500)], None),
        (COMPLETE, [], (1000, 1500)),
        (CORDONED, [], (1000, None)),
    ],
    ids=["with its drain", "after other stages", "before other stages", "of an earlier pick", "expired", "draining"],
)
def test_the_cordon_spans_the_drain_and_the_stages_behind_it(node, ran, expected):
    """WRK-10"""
    spans = [Span("c", "n", name, "1.0.0", stage, 1, start, end) for name, stage, start, end in ran]
    assert last_cordon("c", SPEC, node, 1000, spans) == expected

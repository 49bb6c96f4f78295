"""From bytes to a published status, whatever nodes, pods and statuses contain (LIF-4b, LIF-1).

Hypothesis draws documents at every size and depth for one node's annotations, one pod's words and the CR's own status;
the whole path runs as the operator runs it: decoded as informers decode, planned, built, encoded, small enough. For
hours, by command: `FUZZ_EXAMPLES=200000 .venv/bin/python -m pytest -q -p no:xdist
tests/unit/engine/test_fuzz_published.py`.
"""

import contextlib
import json
import os
import sys
import traceback
from collections.abc import Iterator
from typing import Any

import msgspec
import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

from controller_runtime.cache.decoding import ObjectDecoder, Undecodable
from nodewright.api import keys
from nodewright.model.objects import ContainerState, ContainerStatus, ContainerWaiting, Node, NodeWrightObject
from nodewright.model.plan import MAX_BYTES
from nodewright.operator.caches.stored_status import PublishedStatus
from nodewright.operator.writes.merge_patch import difference
from tests.examples import examples
from tests.unit.engine.machines import replace
from tests.unit.engine.world import CR_NAME, World, package

EXAMPLES = int(os.environ.get("FUZZ_EXAMPLES", "150"))
ROOM = 64 * 1024
"""What conditions may add once everything else was left out."""


def nest(depth: int, inside: str) -> str:
    return '{"a":' * depth + inside + "}" * depth


leaves = (
    st.none() | st.booleans() | st.integers() | st.floats(allow_nan=False, allow_infinity=False) | st.text(max_size=20)
)
values = st.recursive(leaves, lambda x: st.lists(x, max_size=4) | st.dictionaries(st.text(max_size=8), x, max_size=4))
plain = values.map(json.dumps)
deep = st.builds(
    nest, st.sampled_from([29, 30, 31, 32, 100, 500, 500, 700, 900, 960, 990, 1_100, 2_000, 10_000]), st.just("1")
)
long = st.builds(
    lambda n, c: json.dumps(c * n),
    st.sampled_from([127, 200, 1_025, 300_000, 1_200_000]),
    st.sampled_from(["x", "ä", "\0"]),
)
documents = plain | deep | long
entries = st.builds(
    lambda name, version, stage, extra, value: (
        f'{{"{name}|{version}":{{"name":"{name}","version":"{version}","stage":"{stage}","state":"complete","{extra}":{value}}}}}'
    ),
    st.sampled_from(["aa", "bb", "zz"]),
    st.sampled_from(["1.0.0", "1.0.0", "1.0.0", "1.0.0-" + "a" * 200, "9" * 5_000 + ".0.0"]),
    st.sampled_from(["apply", "config", "interrupt", "uninstall", "nowhere"]),
    st.sampled_from(
        ["x", "x", "x", "x", "run", "config", "restarts", "configKeys", "uninstallInterrupt", "beforeUninstall"]
    ),
    documents | deep,
)
others = documents | st.text(max_size=40)
annotations = st.booleans().flatmap(lambda is_entry: entries if is_entry else others)
picks = annotations | st.builds(
    lambda rollout, order: json.dumps(
        {"rollout": rollout, "batch": 1, "compartment": "__default__", "order": order, "time": "t"}
    ),
    st.integers(-1, 2**70),
    st.integers(-1, 2**70),
)
words = st.builds(lambda n, c: c * n, st.sampled_from([0, 10, 1_025, 1_200_000]), st.sampled_from(["x", "ä"]))
statuses = st.builds(
    lambda field, value: f'{{"{field}":{value}}}',
    st.sampled_from(["nodeState", "conditions", "rollout", "zz"]),
    documents,
)


@contextlib.contextmanager
def usual_stack() -> Iterator[None]:
    """Hypothesis gives a test twice the stack: what is nested too deep for the operator would get through."""
    before = sys.getrecursionlimit()
    sys.setrecursionlimit(sum(1 for _ in traceback.walk_stack(None)) + 1000)
    try:
        yield
    finally:
        sys.setrecursionlimit(before)


def read_node(world: World, name: str, **written: str) -> None:
    """The node as an informer reads it, with these annotations."""
    raw = msgspec.json.encode(world.nodes[name])
    document = msgspec.json.decode(raw)
    document["metadata"]["annotations"] = {**document["metadata"]["annotations"], **written}
    item = ObjectDecoder(Node).decode_or_quarantine(json.dumps(document).encode())
    if not isinstance(item, Undecodable):
        world.nodes[name] = item


def publishable(world: World) -> dict[str, Any]:
    """The status that is built for what is there, held to its size."""
    draft = world.plan().status
    assert draft is not None
    status = draft.build()
    patch = difference(dict(world.crs[CR_NAME].published), status)
    assert len(msgspec.json.encode(patch)) <= MAX_BYTES + ROOM
    return status


@pytest.mark.slow
@pytest.mark.filterwarnings("ignore::hypothesis.errors.HypothesisWarning")  # of a failure whose texts are long
@settings(max_examples=examples(EXAMPLES), deadline=None, suppress_health_check=list(HealthCheck))
@given(annotations, picks, annotations, words, statuses)
def test_whatever_one_object_contains_the_others_go_on(
    state: str, pick: str, other: str, said: str, status: str
) -> None:
    """LIF-4b: the four high findings and all between: the other nodes complete, and a status is published."""
    with usual_stack():
        world = World("n1", "n2", "n3")
        world.cr(packages={"aa": package(), "bb": package(dependsOn={"aa": "1.0.0"})}, interruptionBudget={"count": 2})
        cr = b'{"metadata":{"name":"c","uid":"u"},"spec":{},"status":' + status.encode("utf-8", "replace") + b"}"
        read = ObjectDecoder(NodeWrightObject).decode_or_quarantine(cr)
        if not isinstance(read, Undecodable):
            world.publish(
                **{k: v for k, v in PublishedStatus(read.status).items() if k in ("nodeState", "conditions", "rollout")}
            )
        read_node(
            world,
            "n1",
            **{keys.node_state_key(CR_NAME): state, keys.pick_key(CR_NAME): pick, keys.drain_start_key(CR_NAME): other},
        )
        publishable(world)
        world.settle()
        world.turn()
        assert world.pods, "no stage began: nobody's words are read"
        for name, pod in list(world.pods.items()):
            waiting = ContainerState(waiting=ContainerWaiting(reason="ErrImagePull", message=said))
            statuses = (ContainerStatus(name="i", image=said, state=waiting),)
            world.pods[name] = replace(pod, status=replace(pod.status, init_container_statuses=statuses))
        publishable(world)
        world.run()
        assert (world.status("n2"), world.status("n3")) == ("complete", "complete")
        found = publishable(world)
        assert found["nodeStatus"]["n2"] == "complete"

"""What a node, a kubelet or a writer of status may put anywhere stops nothing but itself (LIF-4, LIF-4b)."""

import tracemalloc

import msgspec
import pytest

from nodewright.api import keys
from nodewright.model import node_state
from nodewright.model.node_state import Malformed
from nodewright.model.objects import ContainerState, ContainerStatus, ContainerWaiting, Pod
from nodewright.model.outcome import NodeOutcome
from nodewright.model.plan import MAX_BYTES
from nodewright.model.texts import LONGEST, shorten
from tests.unit.engine.machines import replace
from tests.unit.engine.world import CR_NAME, World, package


def nest(depth: int) -> str:
    return '{"a":' * depth + "1" + "}" * depth


def state(deep: str) -> str:
    return f'{{"aa|1.0.0": {{"name": "aa", "version": "1.0.0", "stage": "config", "state": "complete", "x": {deep}}}}}'


@pytest.mark.parametrize("depth", [31, 32, 100, 500, 900, 960, 990, 2_000, 50_000])
def test_one_nodes_deep_annotation_stops_nobody_else(depth: int) -> None:
    """LIF-4b: the others complete, and the condition names the node."""
    world = World("n1", "n2", "n3")
    world.cr(packages={"aa": package(), "bb": package()}, interruptionBudget={"count": 1})
    world.annotate("n1", **{keys.node_state_key(CR_NAME): state(nest(depth))})
    world.run()
    assert (world.status("n2"), world.status("n3")) == ("complete", "complete")
    condition = world.condition("NodeStateMalformed")
    assert condition is not None
    assert (condition["status"], "n1" in condition["message"]) == ("True", True)


@pytest.mark.parametrize(
    "field", ["image", "run", "config", "containerSHA", "bootId", "configKeys", "uninstallInterrupt", "theirs", "key"]
)
def test_what_a_node_writes_again_and_again_is_not_kept(field: str) -> None:
    """LIF-4b: a kubelet may edit its own annotations; 200 of them took 100 MB."""

    def write(number: int) -> None:
        long = f"{number:06}" * 20_000
        entry: dict[str, object] = {"name": "aa", "version": "1.0.0", "stage": "config", "state": "complete"}
        entry |= {"name": long} if field == "key" else {field: [long] if field == "configKeys" else long}
        found = node_state.parse(msgspec.json.encode({f"{entry['name']}|1.0.0": entry}).decode())
        assert not isinstance(found, Malformed)
        node_state.to_plain(found)

    tracemalloc.start()
    try:
        write(0)
        before = tracemalloc.get_traced_memory()[0]
        for number in range(1, 20):
            write(number)
        assert tracemalloc.get_traced_memory()[0] - before < 500_000
    finally:
        tracemalloc.stop()


def test_node_state_may_be_nested_32_deep() -> None:
    """LIF-4b: 30 levels in an entry's field, which is on the third."""
    assert not isinstance(node_state.parse(state(nest(30))), Malformed)
    assert isinstance(node_state.parse(state(nest(31))), Malformed)


@pytest.mark.parametrize(("length", "malformed"), [(128, False), (129, True), (200_000, True)])
def test_a_version_of_more_than_128_characters_is_malformed(length: int, malformed: bool) -> None:
    """LIF-4b, M3: nothing that long is kept by any cache."""
    version = "1.0.0-" + "a" * (length - 6)
    found = node_state.parse(f'{{"aa|{version}": {{"version": "{version}", "stage": "apply", "state": "complete"}}}}')
    assert isinstance(found, Malformed) is malformed
    if isinstance(found, Malformed):
        assert len(found.message.encode()) <= 512


def test_a_null_in_an_entry_is_as_absent() -> None:
    """LIF-4 says what is malformed; a null in an optional field is not among it."""
    optional = ("restarts", "containerSHA", "interruptPending", "run", "generation", "configKeys")
    entry = {"name": "aa", "version": "1.0.0", "stage": "config", "state": "complete"}
    written = msgspec.json.encode(
        {
            "aa|1.0.0": entry
            | dict.fromkeys((*optional, "uninstallInterrupt", "beforeUninstall", "config", "bootId", "image"))
        }
    ).decode()
    assert node_state.parse(written) == node_state.parse(msgspec.json.encode({"aa|1.0.0": entry}).decode())
    assert not isinstance(node_state.parse(written), Malformed)
    for needed in ("version", "stage"):
        missing = msgspec.json.encode({"aa|1.0.0": entry | {needed: None}}).decode()
        assert isinstance(node_state.parse(missing), Malformed)


@pytest.mark.parametrize("text", ["x" * 2_000_000, "ä" * 600, "\U0001f600" * 300])
def test_what_a_kubelet_says_is_cut_where_it_is_read(text: str) -> None:
    """LIF-4b: to 1 KiB, on a character's border."""
    raw = msgspec.json.encode(
        {
            "metadata": {},
            "status": {
                "reason": text,
                "message": text,
                "conditions": [{"type": "T", "reason": text, "message": text}],
                "initContainerStatuses": [
                    {"image": text, "state": {"waiting": {"reason": text, "message": text}}},
                    {"lastState": {"terminated": {"reason": text, "message": text}}},
                ],
            },
        }
    )
    pod = msgspec.json.decode(raw, type=Pod)
    assert len(msgspec.json.encode(pod)) < 12 * LONGEST
    assert pod.status.message.endswith("…")
    assert len(pod.status.message.encode()) <= LONGEST


def test_a_short_text_is_left_as_it_is() -> None:
    """LIF-4b."""
    assert shorten("ä" * 512) == "ä" * 512


def test_a_huge_waiting_message_is_published_shortened() -> None:
    """LIF-4b: the status is written, and the others go on."""
    world = World("n1", "n2", "n3")
    world.cr(packages={"aa": package()}, interruptionBudget={"count": 2})
    world.settle()
    for name in ("n1", "n2"):
        world.start(f"{name}:aa-1.0.0:apply")
        pod_name = list(world.pods)[-1]
        cause = ContainerWaiting(reason="ErrImagePull", message="x" * 1_200_000)
        statuses = (ContainerStatus(name="init", image="r/p:1", state=ContainerState(waiting=cause)),)
        pod = world.pods[pod_name]
        world.pods[pod_name] = replace(pod, status=replace(pod.status, init_container_statuses=statuses))
    world.settle()
    condition = world.condition("ImagePullFailed")
    assert condition is not None
    assert condition["status"] == "True"
    assert len(msgspec.json.encode(dict(world.crs[CR_NAME].published))) < 16 * 1024


def test_conditions_count_in_the_size_of_the_status() -> None:
    """CON-6, LIF-4b: somebody else's condition of a megabyte costs the maps of nodes, then goes itself."""
    world = World("n1")
    world.cr(packages={"aa": package()})
    world.publish(conditions=[{"type": "Theirs", "status": "True", "message": "x" * 1_000_000}])
    world.run()
    status = dict(world.crs[CR_NAME].published)
    assert len(msgspec.json.encode(status)) <= MAX_BYTES + 16 * 1024
    assert world.condition("StatusTruncated") is not None  # said once; without the megabyte there is room again
    assert world.condition("Theirs") is None
    assert status["nodeStatus"] == {"n1": "complete"}


def test_what_cannot_be_built_is_left_out_and_the_rest_is_published(monkeypatch: pytest.MonkeyPatch) -> None:
    """LIF-4b: a part of a status that cannot be built is named by StatusTruncated."""
    world = World("n1", "n2")
    world.cr(packages={"aa": package()})
    world.run()
    draft = world.plan().status
    assert draft is not None
    healthy, asked = node_state.to_plain, list[object]()

    def failing_once(entries: node_state.NodeState) -> dict[str, dict[str, object]]:
        asked.append(entries)
        if len(asked) == 1:
            raise RecursionError
        return healthy(entries)

    monkeypatch.setattr(NodeOutcome, "shown", property(lambda outcome: failing_once(outcome.entries)))
    built = draft.build()
    assert set(built["nodeState"]) == {"n2"}
    assert built["nodeStatus"] == {"n1": "complete", "n2": "complete"}
    said = next(c for c in built["conditions"] if c["type"] == "StatusTruncated")
    assert "nodeState of n1" in said["message"]


def test_a_stop_that_no_strategy_can_have_ordered_is_corrected() -> None:
    """LIF-1, ROL-11: somebody sets `shouldStop` in status of a NodeWright without a policy."""
    world = World("n1", "n2")
    world.cr(packages={"aa": package()}, interruptionBudget={"count": 1})
    world.settle()
    statuses = world.crs[CR_NAME].published["compartmentStatuses"]
    forged = {name: {**one, "batchState": {**one["batchState"], "shouldStop": True}} for name, one in statuses.items()}
    world.publish(compartmentStatuses=forged)
    world.run()
    assert set(world.statuses().values()) == {"complete"}
    assert world.batch()["shouldStop"] is False

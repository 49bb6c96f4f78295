"""`simulate --busy`, and what deferring a busy node saves."""

from pathlib import Path

import pytest

from nodewright.manifests.reader import read_manifests
from nodewright.simulator.busy_pods import with_busy_pods
from nodewright.simulator.made_nodes import make_nodes
from nodewright.simulator.made_pods import MadePods, PodsError, make_pods
from nodewright.simulator.simulated_workloads import SimulatedWorkloads
from nodewright.simulator.simulation_run import Request, play
from tests.unit.cli.test_simulate_times import Silent
from tests.unit.engine.cluster import spec_of

DAY = 24 * 3600
MANIFEST = """\
apiVersion: nodewright.nvidia.com/v1alpha1
kind: NodeWright
metadata: {name: kernel}
spec:
  interruptionBudget: {count: 1}
  workloads: {honorPodAnnotation: true, busyNodes: Defer, cordonAfter: 72h}
  packages:
    kernel: {version: 1.0.0, image: example.com/kernel, interrupt: {type: reboot}}
"""


@pytest.mark.slow
def test_nine_nodes_finish_first_and_the_busy_one_stays_schedulable(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """WRK-4: budget 1, and one of ten nodes is busy for a day."""
    cordoned_at: dict[str, float] = {}

    def watch(self: SimulatedWorkloads, change) -> None:
        if change.new.spec.unschedulable:
            cordoned_at.setdefault(change.new.metadata.name, self._timeline._now())

    monkeypatch.setattr(SimulatedWorkloads, "_node_changed", watch)
    (tmp_path / "kernel.yaml").write_text(MANIFEST, encoding="utf-8")
    manifests = read_manifests([str(tmp_path / "kernel.yaml")])
    nodes = make_nodes(10, manifests.nodewrights, manifests.policies)
    busy = nodes.names[0]
    pods = with_busy_pods(MadePods(), [f"{busy}=24h"], nodes.names, manifests.nodewrights.values())
    played = play(Request(manifests=manifests, nodes=nodes, pods=pods, seed=1), Silent())
    tracks = played.timeline.tracks["kernel"]
    assert all(track.complete for track in tracks.values())
    assert max(track.last.at for name, track in tracks.items() if name != busy) < 3600
    assert DAY <= cordoned_at[busy] < DAY + 10
    assert "NodesBusy" in {saying.code for saying in tracks[busy].sayings}


def test_a_busy_pod_has_the_protected_labels_and_an_existing_pod_can_end() -> None:
    """CLI-13"""
    spec = spec_of(podNonInterruptLabels={"matchLabels": {"job": "train"}})
    made = with_busy_pods(make_pods(1, ["a"]), ["a=1h", "a=2h", "workloads/web-00000=5m"], ["a"], [spec])
    assert made.ends == {"workloads/job-1": 3600, "workloads/job-2": 7200, "workloads/web-00000": 300}
    assert made.pods[-1]["metadata"]["labels"] == {"job": "train"}
    assert "drains evict" in with_busy_pods(MadePods(), ["a=1h"], ["a"], [spec_of()]).notes[0]


@pytest.mark.parametrize("text", ["a", "a=", "a=soon", "a=-1h", "a=0s", "b=1h", "default/web=1h"])
def test_a_bad_value_is_rejected_with_an_example(text: str) -> None:
    """CLI-13"""
    with pytest.raises(PodsError, match=r"such as node-0003=24h|use a name such as a"):
        with_busy_pods(MadePods(), [text], ["a"], [])

"""A floor of a case: a fresh control plane, the same nodes, the same account, and the script that decides nothing."""

import time
from pathlib import Path

import msgspec

from controller_runtime.testing.control_plane import ControlPlane
from nodewright.simulator.installation import install
from nodewright.simulator.processes import ProcessError, Processes
from tests import audit_log
from tests.benchmarks import probes
from tests.benchmarks.cases import COMPARED_KUBELETS, Case
from tests.benchmarks.floor import FloorResult


def start_workloads(case: Case, processes: Processes, kubeconfig: Path) -> None:
    """The pods that a drain has to move, running and bound. Raises ProcessError when they do not come."""
    if not case.pods:
        return
    replicas = str(case.pods * case.nodes)
    arguments = ["-m", "tests.benchmarks.workloads", "--kubeconfig", str(kubeconfig), "--replicas", replicas]
    processes.start("workloads", arguments)
    deadline = time.monotonic() + 120.0
    while b"ready" not in processes.log("workloads").read_bytes().split():
        if time.monotonic() > deadline:
            raise ProcessError(f"the workload pods do not run.\n{processes.log_tail('workloads')}")
        time.sleep(0.1)


def pod_statuses(cluster: ControlPlane) -> int:
    """How many statuses of pods the kubelets wrote: most of what a rollout asks of the API server."""
    return audit_log.count(audit_log.requests_of(cluster.audit_log, "admin"))["patch pods/status"]


def wait_untainted(case: Case, cluster: ControlPlane) -> None:
    """Wait until every node may be worked on: the controller-manager takes a while to take a thousand `not-ready`
    taints off, which is no part of what is measured. Raises TimeoutError.
    """
    deadline = time.monotonic() + case.deadline_seconds
    while b"node.kubernetes.io/not-ready" in msgspec.json.encode(cluster.request("GET", "/api/v1/nodes")):
        if time.monotonic() > deadline:
            raise TimeoutError(f"nodes of case {case.name} are not ready after {case.deadline_seconds:.0f} s")
        time.sleep(2.0)
    time.sleep(1.0)


class MeasuredFloor(msgspec.Struct, kw_only=True):
    """What the floor took, in seconds.

    The clock runs from its first Job to its last. `servers_cpu_seconds` and `all_cpu_seconds` begin before that, with
    the ConfigMaps, so that they are for the same work as a rollout's. `strangers` is how many cores other programs of
    this machine kept busy.
    """

    wall_seconds: float
    cpu_seconds: float
    servers_cpu_seconds: dict[str, float]
    all_cpu_seconds: float
    strangers: float
    pod_statuses: int
    calibration_ms: float


def measure_floor(case: Case, *, records: bool) -> MeasuredFloor:
    """Run it, with the contract's other writes or with Jobs alone.

    Raises ProcessError when it fails, or when a Job did.
    """
    with ControlPlane(audit=True, **case.kcm_limits()) as cluster, Processes() as processes:
        kubeconfig = install(cluster)
        kubelets = processes.start_kubelets(cluster.admin_kubeconfig, nodes=case.nodes, arguments=COMPARED_KUBELETS)
        start_workloads(case, processes, cluster.admin_kubeconfig)
        wait_untainted(case, cluster)
        meter = probes.Meter({**probes.servers_of(cluster.folder), "kubelets": kubelets})
        options = {
            "kubeconfig": kubeconfig, "nodes": case.nodes, "packages": case.packages, "timeout": case.deadline_seconds,
            "stages": ",".join(case.stages), "batches": ",".join(map(str, case.batches)),
        }  # fmt: skip
        arguments = [part for name, value in options.items() for part in (f"--{name}", str(value))]
        arguments += ["--records"] if records else []
        processes.start("floor", ["-m", "tests.benchmarks.floor", *arguments])
        deadline = time.monotonic() + case.deadline_seconds + 60.0
        with probes.Calibration() as calibration:
            while processes.exit_code("floor") is None:
                if time.monotonic() > deadline:
                    raise ProcessError(f"the floor of case {case.name} does not end.\n{processes.log_tail('floor')}")
                time.sleep(0.1)
        cpu_during, strangers = meter.read(), meter.strangers(0.0)
        statuses = pod_statuses(cluster)
        if processes.exit_code("floor") != 0:
            raise ProcessError(f"the floor of case {case.name} failed.\n{processes.log_tail('floor')}")
        result = msgspec.json.decode(processes.log("floor").read_bytes().splitlines()[-1], type=FloorResult)
    if result.failed or result.jobs != case.jobs:
        raise ProcessError(f"the floor of case {case.name}: {result.failed} of {result.jobs} Jobs failed")
    return MeasuredFloor(
        wall_seconds=result.wall_seconds,
        cpu_seconds=result.cpu_seconds,
        servers_cpu_seconds=cpu_during,
        all_cpu_seconds=sum(cpu_during.values()) + result.cpu_seconds,
        strangers=strangers,
        pod_statuses=statuses,
        calibration_ms=calibration.milliseconds,
    )

"""Runs a local cluster with simulated nodes and the operator, for trying out NodeWright.

It starts a real control plane, or the embedded cluster with --embedded, or uses the cluster of --kubeconfig.
By default, it prints how to reach the cluster and runs until Ctrl-C. With --demo, it applies the sample, shows the
rollout, and exits with 0 on completion. It exits with 1 if the rollout takes too long or a process ends.
"""

import argparse
import contextlib
import json
import os
import shlex
import signal
import sys
import time
from collections.abc import Mapping
from pathlib import Path
from typing import Any, Final

from rich.console import Console

from controller_runtime.testing.control_plane import (
    BuildError,
    Cluster,
    ControlPlane,
    ControlPlaneError,
    ExistingCluster,
    KeeperError,
)
from controller_runtime.testing.control_plane.cluster import kubectl_or_none
from nodewright.simulator.console import PlainConsole
from nodewright.simulator.embedded_process import EmbeddedProcess
from nodewright.simulator.installation import DEPLOY, install
from nodewright.simulator.processes import ProcessError, Processes
from nodewright.simulator.rollout_view import RolloutView, summary
from nodewright.simulator.simulated_machines import parse_fail_rule
from nodewright.words import counted

SAMPLE: Final = DEPLOY / "samples" / "demo.yaml"
_NO_KUBECTL: Final = "\nkubectl is not on the PATH. Install it first: https://kubernetes.io/docs/tasks/tools/"
_POLL_SECONDS: Final = 0.5
_FAILURES: Final = (BuildError, ControlPlaneError, KeeperError, ProcessError, FileNotFoundError)


class RolloutError(RuntimeError):
    """The rollout did not complete; the message says how far it got."""


def main(arguments: list[str] | None = None) -> int:
    """Parse the command line, run, and return the exit code."""
    options = _parser().parse_args(arguments)
    console = PlainConsole()
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    try:
        with contextlib.ExitStack() as stack:
            _run(options, console, stack)
    except KeyboardInterrupt:
        return 130 if options.demo else 0
    except (*_FAILURES, RolloutError) as error:
        console.print(str(error), style="red", markup=False, soft_wrap=True)
        return 1
    return 0


def _run(options: argparse.Namespace, console: Console, stack: contextlib.ExitStack) -> None:
    cluster = stack.enter_context(_cluster(options, console))
    operator_kubeconfig = install(cluster)
    processes = stack.enter_context(Processes())
    running, environment = ["operator"], {"LOG_FORMAT": "console"}
    environment |= {name: os.environ[name] for name in ("METRICS_PORT", "PROBE_PORT") if name in os.environ}
    if options.nodes:
        console.print(f"Starting {counted(options.nodes, 'simulated node')} and the operator …")
        nodes = [str(cluster.admin_kubeconfig), f"--nodes={options.nodes}", f"--step-seconds={options.step_seconds}"]
        rules = [f"--rule={rule}" for rule in options.rule]
        logs = ["--serve-logs"] if isinstance(cluster, ControlPlane) else []  # only it can ask these kubelets
        processes.start_operator_with_nodes(operator_kubeconfig, [*nodes, *rules, *logs], environment=environment)
    else:
        processes.start_operator(operator_kubeconfig, environment=environment)
    if options.demo:
        _watch_rollout(cluster, processes, running, console, within=options.within)
    else:
        _stay(cluster, processes, running, console)


def _cluster(options: argparse.Namespace, console: Console) -> ControlPlane | ExistingCluster | EmbeddedProcess:
    if options.embedded:
        console.print("Starting the embedded cluster …")
        return EmbeddedProcess()
    if options.kubeconfig is not None:
        return ExistingCluster(options.kubeconfig)
    console.print("Starting a control plane: etcd, kube-apiserver, kube-controller-manager …")
    # With the default client limit of 20 requests a second, the rollout would only show the throttling.
    return ControlPlane(kcm_qps=200, kcm_burst=400, concurrent_job_syncs=20)


def _stay(cluster: Cluster, processes: Processes, running: list[str], console: Console) -> None:
    """Print how to reach the cluster, then wait for Ctrl-C."""
    kubectl = kubectl_or_none()
    lines = [
        "",
        "To use the cluster, paste these lines into another terminal:",
        "",
        f"  export KUBECONFIG={shlex.quote(str(cluster.admin_kubeconfig))}",
        f'  export PATH={shlex.quote(str(Path(sys.executable).parent))}:"$PATH"',
        f"  alias kubectl={shlex.quote(shlex.quote(str(kubectl)))}" if kubectl else _NO_KUBECTL,
        "",
        "Optional: to try the sample rollout, run these commands one at a time. Skip them if you follow the tutorial.",
        "",
        f"  kubectl apply --server-side -f {shlex.quote(str(SAMPLE))}",
        "  kubectl nodewright watch demo",
        "  kubectl nodewright explain demo",
        "  kubectl nodewright package logs drivers",
        f"  tail -f {processes.log('operator')}",
        "",
        "Press Ctrl-C to stop the playground.",
    ]
    console.print("\n".join(lines), soft_wrap=True, markup=False)
    while True:
        processes.check_running(*running)
        time.sleep(1)


def _watch_rollout(
    cluster: Cluster, processes: Processes, running: list[str], console: Console, *, within: float
) -> None:
    """Apply the sample and show its rollout to the end. Raises ``RolloutError`` after ``within`` seconds."""
    began = time.monotonic()
    cluster.apply(SAMPLE)
    console.print(f"Applied {SAMPLE.relative_to(DEPLOY.parent)}; watching its rollout …", markup=False)
    with RolloutView(console) as view:
        while True:
            demo = json.loads(cluster.kubectl("get", "nodewright", "demo", "--output=json"))
            view.show(demo)
            if _is_complete(demo):
                break
            processes.check_running(*running)
            if time.monotonic() - began > within:
                raise RolloutError(_how_far(demo, processes, within))
            time.sleep(_POLL_SECONDS)
    nodes = counted(len(demo["status"]["nodeStatus"]), "node")
    console.print(f"The rollout is complete on {nodes} after {time.monotonic() - began:.0f} s.", style="green")


def _is_complete(nodewright: Mapping[str, Any]) -> bool:
    status = nodewright.get("status", {})
    seen = status.get("observedGeneration") == nodewright["metadata"]["generation"]
    return seen and status.get("status") == "complete" and bool(status.get("nodeStatus"))


def _how_far(nodewright: Mapping[str, Any], processes: Processes, within: float) -> str:
    conditions = [
        f"  {item['type']}={item['status']} {item.get('reason', '')}: {item.get('message', '')}"
        for item in nodewright.get("status", {}).get("conditions", [])
    ]
    said = "\n".join(conditions) or "  none"
    return (
        f"The rollout is not complete after {within:.0f} s: {summary(nodewright)}.\nConditions:\n{said}\n"
        f"{processes.log_tail('operator')}"
    )


def _count(text: str) -> int:
    if not text.isdecimal():
        raise argparse.ArgumentTypeError(f"{text!r} is not a number of nodes")
    return int(text)


def _file(text: str) -> Path:
    if not Path(text).is_file():
        raise argparse.ArgumentTypeError(f"file not found: {text}")
    return Path(text)


def _rule(text: str) -> str:
    """Validate a `--rule` value early, so that a typo is reported before the control plane starts."""
    try:
        parse_fail_rule(text)
    except ValueError as error:
        raise argparse.ArgumentTypeError(str(error)) from error
    return text


def _parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(prog="python -m nodewright.simulator.playground", description=__doc__)
    add = parser.add_argument
    add("--demo", action="store_true", help="apply deploy/samples/demo.yaml, watch its rollout, and exit")
    add("--nodes", type=_count, default=20, help="number of simulated nodes (default 20); 0 uses only existing nodes")
    add("--embedded", action="store_true", help="use the embedded cluster, which needs no Go; overrides --kubeconfig")
    add("--kubeconfig", type=_file, help="admin kubeconfig of an existing test cluster, such as kind")
    add("--step-seconds", type=float, default=0.5, help="how long a simulated container runs (default 0.5)")
    add("--rule", type=_rule, action="append", default=[], help="a rule as for `simulate --fail`; repeatable")
    add("--within", type=float, default=300.0, help="timeout of --demo, in seconds (default 300)")
    return parser


if __name__ == "__main__":
    sys.exit(main())

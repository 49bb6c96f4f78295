"""Runs the playground's simulated nodes and its operator until SIGTERM. Prints `ready` when all nodes exist.

They share a process because the simulated hosts follow the operator's reconciles, as they do in `simulate`.
"""

import argparse
import asyncio
import contextlib
import gc
import logging
import os
import sys
import time
from collections.abc import Mapping
from dataclasses import replace
from pathlib import Path
from typing import Any, Final

from controller_runtime.clock import SystemClock
from controller_runtime.memory import THRESHOLDS
from controller_runtime.testing.kubelets import Kubelets, NodeTemplate, Timing
from controller_runtime.testing.kubelets.log_server import serve_logs
from controller_runtime.testing.rules import Rule
from controller_runtime.transport import ApiError, Client, TransportError, load_config
from nodewright.model.outcome import NodeOutcome
from nodewright.model.snapshot import Snapshot
from nodewright.simulator.playground_previews import Previews
from nodewright.simulator.simulated_health import AMOUNT
from nodewright.simulator.simulated_machines import SimulatedMachines, parse_fail_rule
from nodewright.simulator.simulated_operator import LiveOperator

_log = logging.getLogger(__name__)
_CAPACITY: Final = {**NodeTemplate().capacity, "nvidia.com/gpu": AMOUNT}


class _Nodes:
    """The simulated nodes, as a `SimulatedCluster`. Other nodes of the cluster are left alone."""

    def __init__(self, client: Client, names: list[str], template: NodeTemplate, options: argparse.Namespace) -> None:
        rules, began = [parse_fail_rule(text) for text in options.rule], time.monotonic()
        self._client, self._names = client, frozenset(names)
        self._patches = asyncio.Queue[tuple[str, Mapping[str, Any], str]]()
        self.clock = SystemClock()
        self.kubelets = Kubelets(
            client,
            nodes=names,
            template=template,
            rules=[each for each in rules if isinstance(each, Rule)],
            timing=Timing(step_seconds=options.step_seconds),
        )
        self.machines = SimulatedMachines(self, {}, rules, lambda: time.monotonic() - began, is_interactive=True)

    def patch(self, path: str, body: Mapping[str, Any], type_: str) -> None:
        self._patches.put_nowait((path, body, type_))

    async def send_patches(self) -> None:
        while True:
            path, body, type_ = await self._patches.get()
            try:
                await self._client.request("PATCH", path, body=body, content_type=f"application/{type_}+json")
            except (ApiError, TransportError) as error:
                _log.warning("a simulated node could not patch %s: %s", path, error)

    def observe(self, cr: str, outcomes: Mapping[str, NodeOutcome]) -> None:
        self.machines.observe(cr, {name: each for name, each in outcomes.items() if name in self._names})

    def played(self, real: Snapshot) -> Snapshot:
        """Add the simulated health. A pod that the user has created takes the place of the simulated one."""
        simulated = self.machines.played(real)

        def devices(driver: str, node: str) -> int | None:
            count = simulated.devices if node in self._names else real.devices
            return None if count is None else count(driver, node)

        return replace(
            simulated,
            checked_pods=lambda *asked: (pods := real.checked_pods(*asked)) or simulated.checked_pods(*asked) or pods,
            devices=devices,
        )


def main(arguments: list[str] | None = None) -> int:
    """Parse the command line and the operator's settings, serve, and return the exit code."""
    options = _parser().parse_args(arguments)
    try:
        operator = LiveOperator(os.environ)
    except ValueError as error:
        sys.stderr.write(f"{error}\n")
        return 2
    gc.set_threshold(*THRESHOLDS)
    return asyncio.run(_serve(operator, options))


async def _serve(operator: LiveOperator, options: argparse.Namespace) -> int:
    names = [f"node-{number:04d}" for number in range(options.nodes)]
    async with (
        Client(await load_config(options.admin_kubeconfig), user_agent="nodewright-simulator") as client,
        serve_logs(client, names) if options.serve_logs else contextlib.nullcontext() as endpoint,
        asyncio.TaskGroup() as group,
    ):
        nodes = _Nodes(client, names, NodeTemplate(capacity=_CAPACITY, endpoint=endpoint), options)
        previews = Previews(client, operator.namespace, nodes.machines.hosts)
        nodes.kubelets.host = lambda step: previews.decide(step) or nodes.machines.decide(step)
        tasks = [group.create_task(work) for work in (nodes.kubelets.run(), nodes.send_patches(), previews.run())]
        await nodes.kubelets.wait_ready()
        sys.stdout.write("ready\n")
        code = await operator.run(await load_config(options.operator_kubeconfig), nodes.observe, nodes.played)
        for task in tasks:
            task.cancel()
    return code


def _parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(prog="python -m nodewright.simulator.playground_nodes", description=__doc__)
    add = parser.add_argument
    add("operator_kubeconfig", type=Path)
    add("admin_kubeconfig", type=Path)
    add("--nodes", type=int, required=True)
    add("--step-seconds", type=float, default=0.5, help="how long a simulated container runs")
    add("--rule", action="append", default=[], help="a rule as for `simulate --fail`; repeatable")
    add("--serve-logs", action="store_true", help="serve container logs to an API server on this machine")
    return parser


if __name__ == "__main__":
    sys.exit(main())

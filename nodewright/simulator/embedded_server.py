"""Serves the embedded API server over HTTPS, with its controllers, until SIGTERM.

It writes `admin.kubeconfig` into the folder given on the command line, and prints `ready` when the controllers have
started. NodeWright's CRDs are preinstalled, because the garbage collector discovers kinds only at startup.
`embedded_process` wraps this program as a `Cluster`.
"""

import argparse
import asyncio
import dataclasses
import gc
import logging
import signal
import sys
from pathlib import Path
from typing import Final

from controller_runtime.testing.api_server import ApiServer, EmbeddedClient
from controller_runtime.testing.api_server.http import HttpApiServer
from controller_runtime.testing.controllers import Controllers, ControllerSettings
from controller_runtime.testing.controllers.controllers import CONFIG_MAP
from controller_runtime.testing.kubelets.log_server import Logs
from controller_runtime.transport import Resource
from nodewright.api import keys
from nodewright.api.crd import all_crds
from nodewright.simulator.embedded_cluster import CONTROLLER_REVISION

NODEWRIGHT: Final = Resource(keys.GROUP, keys.VERSION, keys.NODEWRIGHT_PLURAL, keys.NODEWRIGHT_KIND, namespaced=False)
_WINDOW: Final = 50_000
_HURRIED: Final = ("job_batch_seconds", "job_backoff_seconds", "pod_garbage_seconds", "vanished_node_seconds")


def main(arguments: list[str] | None = None) -> int:
    """Parse the command line, serve, and return the exit code."""
    options = _parser().parse_args(arguments)
    logging.basicConfig(level=options.log_level.upper(), format="%(asctime)s %(levelname)s %(name)s: %(message)s")
    asyncio.run(_serve(options))
    return 0


def hurried(speed: float) -> ControllerSettings:
    """Return kube-controller-manager's timings with the delays for Jobs and orphaned pods divided by `speed`.

    Timings that depend on heartbeats are unchanged, since heartbeats do not get faster.
    """
    usual = ControllerSettings()
    return dataclasses.replace(usual, **{name: getattr(usual, name) / speed for name in _HURRIED})


async def _serve(options: argparse.Namespace) -> None:
    gc.set_threshold(50_000, 20, 50)  # decoded objects have no reference cycles
    stopped = asyncio.Event()
    for number in (signal.SIGTERM, signal.SIGINT):
        asyncio.get_running_loop().add_signal_handler(number, stopped.set)
    server = ApiServer(window=_WINDOW)
    for crd in all_crds():
        server.load(crd)
    logs = Logs(EmbeddedClient(server, user_agent="logs"))
    async with HttpApiServer(server, folder=options.folder, port=options.port, logs=logs.respond):
        controllers = Controllers(
            EmbeddedClient(server, user_agent="controllers", max_in_flight=64),
            settings=hurried(options.speed),
            collected=(CONFIG_MAP, CONTROLLER_REVISION, NODEWRIGHT),
        )
        async with asyncio.TaskGroup() as group:
            running = group.create_task(controllers.run(), name="controllers")
            await controllers.wait_ready()
            sys.stdout.write("ready\n")
            sys.stdout.flush()
            await stopped.wait()
            running.cancel()


def _parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(prog="python -m nodewright.simulator.embedded_server", description=__doc__)
    add = parser.add_argument
    add("folder", type=Path, help="folder for the certificates and the administrator's kubeconfig")
    add("--port", type=int, default=0, help="loopback port (default: any free port)")
    add("--speed", type=float, default=1.0, help="divides the delays for Jobs and orphaned pods")
    add("--log-level", default="warning")
    return parser


if __name__ == "__main__":
    sys.exit(main())

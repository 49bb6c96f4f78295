"""One rollout on simulated nodes in real time, seen from two terminals and on the dashboard."""

import json
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Final

from nodewright.simulator.embedded_process import EmbeddedProcess
from nodewright.simulator.installation import DEPLOY, install
from nodewright.simulator.processes import Processes
from tests.cluster.harness import free_port
from tests.cluster.prometheus import prometheus
from tests.pictures.camera import Camera
from tests.pictures.terminal import Terminal
from tests.unit.monitoring.promql import dashboard

_NAME: Final = "gpu-tuning"
_FAILING: Final = "gpu-prod-03"
_RULES: Final = (
    f"node={_FAILING},stage=apply:fail=1,seconds=3,times=2",
    "container=~.*-(apply|config):succeed,seconds=6",
)


def take(camera: Camera) -> None:
    """A compartment stops at a node that fails; it is looked at, the package runs again, and the rollout ends."""
    port = free_port()
    with EmbeddedProcess() as cluster, _operated(cluster, port):
        environment = {"KUBECONFIG": cluster.admin_kubeconfig, "PATH": cluster.kubectl_program.parent}
        with (
            prometheus({"operator-0": f"127.0.0.1:{port}"}, "") as ask,
            Terminal("watch", environment) as watch,
            Terminal("explain", environment) as explain,
        ):
            start = time.time()
            for manifest in ("deployment-policy", "by-policy"):
                cluster.apply(DEPLOY / f"samples/{manifest}.yaml")
            watch.type(f"clear; kubectl nodewright watch {_NAME}")
            time.sleep(80)
            explain.type(f"clear; kubectl nodewright explain {_NAME}")
            time.sleep(5)
            watch.take(camera, "watch")
            explain.take(camera, "explain")
            explain.type(f"kubectl nodewright package rerun tuning --nodewright {_NAME} --node {_FAILING} -y")
            time.sleep(5)
            explain.type(f"kubectl nodewright deployment-policy reset {_NAME} -y")
            command = ["wait", f"nodewright/{_NAME}", "--for=jsonpath={.status.status}=complete", "--timeout=300s"]
            cluster.kubectl(*command, timeout=310)
            time.sleep(5)
            for name, rows in _dashboard_rows().items():
                _draw(camera, name, rows, ask.address, start, time.time())


def _dashboard_rows() -> dict[str, tuple[int, int]]:
    """The grid rows that each picture shows. The MaintenancePolicies section is left out: this rollout has none."""
    panels = dashboard()["panels"]
    top = {panel["title"]: panel["gridPos"]["y"] for panel in panels if panel["type"] == "row"}
    bottom = max(panel["gridPos"]["y"] + panel["gridPos"]["h"] for panel in panels)
    return {"dashboard-rollout": (0, top["MaintenancePolicies"]), "dashboard-operator": (top["Operator"], bottom)}


def _draw(camera: Camera, name: str, rows: tuple[int, int], address: str, start: float, end: float) -> None:
    page = Path(__file__).with_name("dashboard.html").read_text("utf-8")
    values = {
        "dashboard": json.dumps(dashboard()), "prometheus": address, "start": start, "end": end, "from": rows[0],
        "to": rows[1],
    }  # fmt: skip
    for key, value in values.items():
        page = page.replace(f"{{{{{key}}}}}", str(value))
    camera.take(page, name, width=1000, until="main")


@contextmanager
def _operated(cluster: EmbeddedProcess, port: int) -> Iterator[None]:
    """Eight nodes for each compartment, and the operator."""
    kubeconfig = install(cluster)
    with Processes() as processes:
        rules = [word for rule in _RULES for word in ("--rule", rule)]
        for environment in ("production", "test", "lab"):
            own = ["--label", f"environment={environment}", "--name-format", f"gpu-{environment[:4]}-{{:02}}"]
            processes.start_kubelets(cluster.admin_kubeconfig, nodes=8, name=environment, arguments=[*own, *rules])
        settings = {
            "METRICS_PORT": f"127.0.0.1:{port}", "METRICS_SECURE": "false", "JOB_BACKOFF_LIMIT": "1",
            "ENABLE_WEBHOOKS": "true", "WEBHOOK_PORT": f"127.0.0.1:{free_port()}",
        }  # fmt: skip
        processes.start_operator(kubeconfig, environment=settings)
        yield

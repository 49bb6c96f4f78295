"""A rollout as its spans tell it, taken by the OTLP receiver of the tests."""

import json
import time
from dataclasses import asdict
from pathlib import Path
from typing import Final

from nodewright.simulator.embedded_process import EmbeddedProcess
from nodewright.simulator.installation import DEPLOY, install
from nodewright.simulator.processes import Processes
from tests.cluster.otlp import receiver
from tests.pictures.camera import Camera

_RULES: Final = (
    "package=tuning,container=~.*-apply:succeed,seconds=16",
    "package=drivers,container=~.*-apply,node=node-0000:succeed,seconds=25",
    "package=drivers,container=~.*-apply:succeed,seconds=31",
    "container=~.*-config:succeed,seconds=6",
)


def take(camera: Camera) -> None:
    """`traces.png`: the README's manifest on two nodes."""
    with receiver() as received, EmbeddedProcess() as cluster, Processes() as processes:
        rules = [word for rule in _RULES for word in ("--rule", rule)]
        processes.start_kubelets(cluster.admin_kubeconfig, nodes=2, name="nodes", arguments=rules)
        settings = {"OTEL_EXPORTER_OTLP_ENDPOINT": received.endpoint, "OTEL_BSP_SCHEDULE_DELAY": "200"}
        processes.start_operator(install(cluster), environment=settings)
        time.sleep(8)  # until it leads
        time.sleep(-time.time() % 1)  # a Job's times are whole seconds: its first stage shall not begin before this one
        began = time.time()
        cluster.apply(DEPLOY / "samples/demo.yaml")
        cluster.kubectl(
            "wait", "nodewright/demo", "--for=jsonpath={.status.status}=complete", "--timeout=200s", timeout=210
        )
        time.sleep(3)
        spans = [asdict(span) for span in received.spans if span.began > began - 1]
    page = Path(__file__).with_name("traces.html").read_text("utf-8")
    page = page.replace("{{spans}}", json.dumps(spans)).replace("{{began}}", str(began))
    camera.take(page, "traces", width=1000, until="main")

"""The pages of `simulate --report` that README.md, docs/simulate.md and docs/maintenance.md show."""

import subprocess
import sys
import tempfile
from pathlib import Path

from tests.pictures.camera import Camera
from tests.unit.docs.pages import ROOT

_DEMO = "deploy/samples/demo.yaml"
_GANTT = "section[aria-labelledby=h-gantt]"


def take(camera: Camera) -> None:
    """`report.png`, `report-failed.png` and `report-windows.png`."""
    camera.take(_report(_DEMO, "--nodes=50"), "report", width=1000, until=_GANTT, hidden="#bar, #help")
    failed = _report(_DEMO, "--nodes=12", "--fail=package=drivers,node=node-0007:fail=1")
    camera.take(failed, "report-failed", width=1000, until=_GANTT, hidden="#bar, #help")
    windows = _report(
        "deploy/samples/kernel.yaml",
        "deploy/samples/maintenance-policy.yaml",
        "--nodes=32",
        "--domains=nvidia.com/gpu.clique=16",
        "--start=2027-03-06T15:00:00Z",
        "--duration=apply=45m-55m",
    )
    camera.take(windows, "report-windows", width=1300, until=_GANTT, hidden="#bar, #help")


def _report(*arguments: str) -> str:
    with tempfile.TemporaryDirectory() as folder:
        page = Path(folder, "report.html")
        command = ["simulate", f"--report={page}", *arguments]
        subprocess.run([sys.executable, "-m", "nodewright", *command], cwd=ROOT, capture_output=True, check=False)
        return page.read_text("utf-8")

"""Every `nodewright simulate` that the pages show works, and says what they show (CLI-13)."""

import json
import re
import shlex
import subprocess
import sys
from pathlib import Path

import pytest

from tests.forked import run_forked
from tests.unit.docs.pages import PAGES, ROOT, blocks, page, rows, words

_OF_THIS_RUN = re.compile(r"[\d.]+ s elapsed, ")
_FLEET = {
    "kind": "List",
    "apiVersion": "v1",
    "items": [{"kind": "Node", "apiVersion": "v1", "metadata": {"name": f"own-{number}"}} for number in range(3)],
}


_PODS = {
    "kind": "List",
    "items": [
        {
            "kind": "Pod",
            "metadata": {"name": "web", "namespace": "prod"},
            "spec": {"nodeName": "own-1"},
            "status": {"phase": "Running"},
        }
    ],
}


_ROLLS_BACK = """
kind: NodeWright
apiVersion: nodewright.nvidia.com/v1alpha1
metadata: {name: gpu-driver}
spec:
  interruptionBudget: {count: 1}
  health: {onHalt: Rollback}
  packages: {driver: {version: VERSION, image: example.com/driver, interrupt: {type: reboot}}}
"""


def shown() -> list[str]:
    lines = [line for path in PAGES for body in blocks(path.read_text("utf-8"), "sh") for line in body.splitlines()]
    return sorted({line for line in lines if " simulate " in line})


def simulated(line: str, folder: Path) -> "subprocess.CompletedProcess[str]":
    before, _, command = line.rpartition("|")
    words = shlex.split(command, comments=True)
    assert words[0] in (".venv/bin/nodewright", "nodewright"), words
    assert words[1] == "simulate", words
    words = [str(ROOT / word) if word.startswith("deploy/") else word for word in words[2:]]
    assert before.strip() in ("", "kubectl get nodes -o json"), before
    (folder / "nodes.json").write_text(json.dumps(_FLEET), encoding="utf-8")
    (folder / "pods.json").write_text(json.dumps(_PODS), encoding="utf-8")
    if "demo.yaml" in words:
        written = subprocess.check_output([sys.executable, "-m", "nodewright", "init"], timeout=120)
        (folder / "demo.yaml").write_bytes(written)
    for name, version in (("good", "1.0.0"), ("bad", "2.0.0")):
        (folder / f"{name}.yaml").write_text(_ROLLS_BACK.replace("VERSION", version), encoding="utf-8")
    if "next.yaml" in line:
        _make_next(folder)
    return run_forked("simulate", *words, cwd=folder, stdin=json.dumps(_FLEET) if before else "")


def _make_next(folder: Path) -> None:
    """By the line above the simulation, as it stands on the page."""
    (line,) = [each for body in blocks(page("simulate"), "sh") for each in body.splitlines() if each.startswith("sed ")]
    subprocess.run(line.replace("deploy/", f"{ROOT}/deploy/"), shell=True, cwd=folder, check=True, timeout=60)


@pytest.mark.slow
@pytest.mark.parametrize("line", shown())
def test_a_simulation_that_is_shown_comes_to_its_end(line: str, tmp_path: Path) -> None:
    """With `--fail` some node fails, and the exit code says so; without, all is complete."""
    done = simulated(line, tmp_path)
    assert done.returncode == (1 if "--fail" in line else 0), done.stdout + done.stderr
    ending = "rolled back" if "bad.yaml" in line else r"\d+ erroring" if "--fail" in line else r"\d+ complete"
    assert re.search(ending, done.stdout), done.stdout
    if "--report" in line:
        assert (tmp_path / "rollout.html").read_text("utf-8").startswith("<!doctype html>")


def test_the_first_command_says_what_the_readme_shows(tmp_path: Path) -> None:
    readme = PAGES[0].read_text("utf-8")
    first = next(line for body in blocks(readme, "sh") for line in body.splitlines() if " simulate " in line)
    said = _OF_THIS_RUN.sub("", simulated(first, tmp_path).stdout)
    (block,) = [body for body in blocks(readme, "") if "batch 1 begins" in body]
    expected = [line for line in _OF_THIS_RUN.sub("", block).splitlines() if line.strip() not in ("", "…")]
    assert len(expected) > 5
    missing = [line for line in expected if line not in said.splitlines()]
    assert missing == [], said


def test_the_page_on_simulate_shows_what_its_first_command_says(tmp_path: Path) -> None:
    text = (ROOT / "docs/simulate.md").read_text("utf-8")
    command = blocks(text, "sh")[0]
    said = _OF_THIS_RUN.sub("", simulated(command.strip(), tmp_path).stdout)
    (block,) = [body for body in blocks(text, "text") if body.startswith("demo: erroring")]
    assert _OF_THIS_RUN.sub("", block).strip() in said


def test_the_page_on_policies_shows_what_its_first_command_says(tmp_path: Path) -> None:
    text = page("policies")
    said = simulated(blocks(text, "sh")[0].strip(), tmp_path).stdout
    assert blocks(text, "")[0].strip() in said


_BY_STRATEGY = """
kind: DeploymentPolicy
apiVersion: nodewright.nvidia.com/v1alpha1
metadata: {{name: sizes}}
spec:
  default: {{budget: {{count: 1}}}}
  compartments:
    - name: every
      selector: {{matchExpressions: [{{key: kubernetes.io/hostname, operator: Exists}}]}}
      budget: {{percent: 100}}
      strategy: {{{strategy}}}
---
kind: NodeWright
apiVersion: nodewright.nvidia.com/v1alpha1
metadata: {{name: demo}}
spec: {{deploymentPolicy: sizes, packages: {{aa: {{version: 1.0.0, image: example.com/aa}}}}}}
"""


@pytest.mark.slow
@pytest.mark.parametrize(("strategy", "good", "failing"), list(rows(page("policies"), "strategy")))
def test_the_batches_that_are_shown_for_a_strategy_are_those_of_a_rollout(
    strategy: str, good: str, failing: str, tmp_path: Path
) -> None:
    """ROL-9, ROL-11."""
    manifest = tmp_path / "sizes.yaml"
    manifest.write_text(_BY_STRATEGY.format(strategy=strategy.strip("`")), encoding="utf-8")
    (failure,) = {line for line in words(page("policies")) if line.startswith("--fail ")}
    command = f".venv/bin/nodewright simulate {manifest} --nodes 20"
    for more, shown_batches in (("", good), (failure, failing)):
        said = simulated(f"{command} {more}", tmp_path).stdout
        assert re.findall(r"20 nodes in batches of (.*)", said) == [shown_batches], said

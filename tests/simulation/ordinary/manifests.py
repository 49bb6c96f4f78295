"""The manifests that users copy: the README's, and the samples."""

import re
from pathlib import Path

import yaml

from tests.simulation.hand import merged

ROOT = Path(__file__).parents[3]
SELECTED = "nvidia.com/gpu.present"


def sample(name, **patch):
    """The objects of a sample, with a merge patch for the spec of its NodeWright."""
    return _patched((ROOT / f"deploy/samples/{name}.yaml").read_text("utf-8"), patch)


def gpu_sample(budget=0, **health):
    """With `budget`, batches have that size instead of growing."""
    if budget:
        return sample("gpu-driver", health=health, deploymentPolicy=None, interruptionBudget={"count": budget})[-1:]
    return sample("gpu-driver", health=health)


def readme(budget=5, **patch):
    """The README's package without the protections around it, as in many existing manifests."""
    blocks = re.findall(r"```yaml\n(.*?)```", (ROOT / "README.md").read_text("utf-8"), re.DOTALL)
    block = next(each for each in blocks if "kind: NodeWright" in each)
    protections = "priority|interruptionBudget|health|runtimeRequired|interruptPolicy|driftDetection"
    block = re.sub(rf"(?m)^ +({protections}):.*\n", "", block)
    return _patched(block, {"interruptionBudget": {"count": budget}, **patch})


def policy(**spec):
    return [{"kind": "MaintenancePolicy", "metadata": {"name": "fleet"}, "spec": spec}]


def _patched(text, patch):
    return [merged(it, {"spec": patch}) if it["kind"] == "NodeWright" else it for it in yaml.safe_load_all(text)]

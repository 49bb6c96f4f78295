"""What Flux and Argo CD ask of a cluster: a dry run, an apply without a diff, and a health status."""

import json
import subprocess

import pytest
import yaml

from controller_runtime.testing.control_plane import ControlPlaneError
from tests.neighbours.programs import LUA
from tests.neighbours.user import recipe, snippet
from tests.unit.docs.pages import ROOT

SAMPLES = sorted((ROOT / "deploy/samples").rglob("*.yaml"))
AS_FLUX = ("--server-side", "--field-manager=kustomize-controller", "--force-conflicts")


def test_every_sample_passes_a_dry_run_on_an_empty_cluster(user):
    for path in SAMPLES:
        assert "server dry run" in user.kubectl("apply", *AS_FLUX, "--dry-run=server", "-f", str(path))
    with pytest.raises(ControlPlaneError, match="gpu-canary"):
        user.apply(recipe("gpu-driver")[-1:])


def test_no_sample_has_a_diff_after_its_apply(user):
    for path in sorted(SAMPLES, key=lambda it: it.name != "deployment-policy.yaml"):
        for name in user.kubectl("apply", *AS_FLUX, "-f", str(path), "-o", "name").split():
            if name.startswith("nodewright."):
                user.until(lambda name=name: "status" in user.nodewright(name.partition("/")[2]))
        diff = f"kubectl diff {' '.join(AS_FLUX)} -f '{path}'"
        user.shell(f"{diff} || (sleep 5; {diff})")  # a write of the status between its two requests shows too


def test_no_order_belongs_to_a_manager_whose_fields_flux_removes(user):
    user.nodes(1)
    user.apply(objects := recipe("demo"), *AS_FLUX)
    user.shell(snippet("platforms", "--field-manager"))
    user.apply(objects, *AS_FLUX)
    meta = user.nodewright("demo")["metadata"]
    assert {"pause", "urgent-until"} <= {key.partition("/")[2] for key in meta["annotations"]}
    assert not [each for each in meta["managedFields"] if each["manager"].startswith("kubectl")]


def as_lua(value):
    if isinstance(value, dict):
        return "{" + ",".join(f"[{as_lua(key)}]={as_lua(each)}" for key, each in value.items()) + "}"
    if isinstance(value, list):
        return "{" + ",".join(map(as_lua, value)) + "}"
    return "nil" if value is None else json.dumps(value, ensure_ascii=False)


def health(found):
    """Argo CD gives a script no library but the basic functions."""
    (script,) = yaml.safe_load(snippet("rollouts", "customizations.health"))["data"].values()
    program = f"print(setfenv(function() {script} end, {{ipairs=ipairs, obj={as_lua(found)}}})().status)"
    return subprocess.check_output([LUA, "-"], input=program, text=True).strip()


def test_the_health_script_follows_a_rollout(user):
    def once(kind, words=""):
        user.until_condition("gpu-driver", kind, words)
        return health(user.nodewright("gpu-driver"))

    user.nodes(2)
    user.apply(objects := recipe("gpu-driver"))
    assert health(objects[-1]) == once("ApplyPackage") == "Progressing"
    assert once("Waiting", "ApprovalRequired") == "Suspended"
    user.shell("kubectl nodewright approve gpu-driver -y")
    assert once("Ready") == "Healthy"
    assert health(user.nodewright("gpu-driver") | {"metadata": {"generation": 9}}) == "Progressing"

    objects[-1]["spec"]["packages"]["driver"]["version"] = "999.0.0"
    user.machines.fail("stage=config:fail")
    user.apply(recipe("everyday/security-updates", is_open=False)[1:])
    user.apply(objects)
    assert once("Waiting", "OutsideWindow") == "Suspended"
    user.shell("kubectl nodewright pause gpu-driver -y")
    user.kubectl("delete", "maintenancepolicies", "--all")
    user.until(lambda: user.nodewright("gpu-driver")["status"]["status"] == "paused")
    assert health(user.nodewright("gpu-driver")) == "Suspended"
    user.shell("kubectl nodewright resume gpu-driver -y")
    assert once("Stalled") == "Degraded"

"""`plan` and `diff` keep the live fields that `kubectl apply` keeps (CLI-11, CLI-11a)."""

import asyncio
import json

import pytest

from controller_runtime.testing.api_server import EmbeddedClient
from nodewright.api import keys
from tests.unit.cli.plugin_world import NAMESPACE

PATH = f"/apis/{keys.API_VERSION}/nodewrights/demo"


def manifest(uninstall=None, **spec):
    package = {"version": "1.0.0", "image": "ghcr.io/x/tuning", "uninstall": {"enabled": True, **(uninstall or {})}}
    spec = {"packages": {"tuning": package}, **spec}
    return {"apiVersion": keys.API_VERSION, "kind": "NodeWright", "metadata": {"name": "demo"}, "spec": spec}


def client_side(world, body):
    annotations = {"kubectl.kubernetes.io/last-applied-configuration": json.dumps(body)}
    world.load(body | {"metadata": {"name": "demo", "annotations": annotations}})


def server_side(world, body):
    kind, query = "application/apply-patch+yaml", {"fieldManager": "kubectl"}
    asyncio.run(EmbeddedClient(world.server).request("PATCH", PATH, body=body, content_type=kind, query=query))


@pytest.fixture(params=[client_side, server_side])
def applied(request, world):
    world.namespace(NAMESPACE)
    world.node("gpu-0")
    return lambda body: request.param(world, body)


def changes(world, body):
    (found,) = world.run("diff -f - -o json", stdin=json.dumps(body)).json
    return {change["field"]: change["to"] for change in found["changes"]}


def test_an_uninstall_that_the_manifest_does_not_mention_stays(world, applied):
    """CLI-11"""
    applied(manifest())
    assert world.run("package uninstall tuning -y").code == 0
    assert changes(world, manifest()) == {}
    planned = world.run("plan -f -", stdin=json.dumps(manifest()))
    assert "kubectl apply keeps spec.packages[tuning].uninstall.apply" in " ".join(planned.err.split())
    assert "cancels" not in planned.err
    assert changes(world, manifest({"apply": False})) == {"spec.packages[tuning].uninstall.apply": False}


def test_only_the_fields_of_the_earlier_apply_are_removed(world, applied):
    """CLI-11a"""
    applied(manifest(interruptionBudget={"count": 2}))
    world.patch(PATH, {"spec": {"serial": True}})
    found = changes(world, manifest(interruptionBudget={"percent": 10}))
    assert found == {"spec.interruptionBudget.count": None, "spec.interruptionBudget.percent": 10}

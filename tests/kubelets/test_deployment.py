"""The operator in a pod of its own image, by the manifests of `deploy`, rolls a package out."""

import json
import os
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

from tests.kubelets.hosts import free_port
from tests.kubelets.images import CHECKOUT
from tests.kubelets.world import World

_OPERATOR = "nodewright-operator"


def test_the_operator_rolls_out_from_a_deployment_of_its_own_image(world: World, tmp_path: Path) -> None:
    """CON-26, CON-28: as nobody, on a read-only root, with the rights of its service account"""
    world.stop_operator()
    try:
        world.cluster.apply(_overlay(world, tmp_path))
        world.schedule("app.kubernetes.io/name=nodewright-operator", world.hosts[0])
        world.wait("the operator to be ready", lambda: _status(world).get("readyReplicas") == 1)
        world.apply("housed", packages={"housed": world.package("housed", "0.1.0")})
        world.wait_complete("housed")
        world.delete("housed")
    finally:
        world.cluster.kubectl("delete", "-k", str(CHECKOUT / "deploy/operator"), "--ignore-not-found")
        world.start_operator()


def _status(world: World) -> Any:
    return world.get("deployment", _OPERATOR, "--namespace=nodewright")["status"]


def _overlay(world: World, folder: Path) -> Path:
    """`deploy` with what this cluster lacks: pods with a network of their own, which the webhooks need too, and free
    ports.
    """
    image, _, tag = world.images.operator().rpartition(":")
    server, probes = urlsplit(world.cluster.server), free_port()
    settings = {
        "KUBERNETES_SERVICE_HOST": str(server.hostname),
        "KUBERNETES_SERVICE_PORT": str(server.port),
        "METRICS_PORT": "0",
        "PROBE_PORT": f":{probes}",
        "ENABLE_WEBHOOKS": "false",
    }
    container = "/spec/template/spec/containers/0"
    patch = [
        {"op": "replace", "path": "/spec/replicas", "value": 1},
        {"op": "add", "path": "/spec/template/spec/hostNetwork", "value": True},
        {"op": "replace", "path": f"{container}/ports", "value": [{"name": "probes", "containerPort": probes}]},
        {"op": "replace", "path": f"{container}/env/1/value", "value": world.agent},
        *(
            {"op": "add", "path": f"{container}/env/-", "value": {"name": key, "value": value}}
            for key, value in settings.items()
        ),
    ]
    webhooks = [
        {"target": {"kind": kind}, "patch": json.dumps({"$patch": "delete", "kind": kind, "metadata": {"name": "any"}})}
        for kind in ("MutatingWebhookConfiguration", "ValidatingWebhookConfiguration")
    ]
    kustomization = {
        "resources": [os.path.relpath(CHECKOUT / "deploy", folder)],
        "images": [{"name": "ghcr.io/nvidia/nodewright/operator", "newName": image, "newTag": tag}],
        "patches": [{"target": {"kind": "Deployment", "name": _OPERATOR}, "patch": json.dumps(patch)}, *webhooks],
    }
    (folder / "kustomization.yaml").write_text(json.dumps(kustomization), encoding="utf-8")
    return folder

"""Builds the objects that install the operator, from the files that `kubectl apply -k deploy` uses (CLI-19).

A wheel has those files under `bundled/`, and a source checkout has them at its root. This module implements only the
kustomize features that the files use: `resources` and `namespace`.
"""

from collections.abc import Iterator
from pathlib import Path
from typing import Any, Final

import yaml

DEFAULT_NAMESPACE: Final = "nodewright"
_HERE: Final = Path(__file__).resolve().parent
DEPLOY: Final = (_HERE / "bundled" if (_HERE / "bundled").is_dir() else _HERE.parents[1]) / "deploy"
_CLUSTER_SCOPED: Final = ("Namespace", "CustomResourceDefinition", "ClusterRole", "ClusterRoleBinding")
_WEBHOOKS: Final = "WebhookConfiguration"


def installation(
    *, image: str | None = None, agent_image: str | None = None, namespace: str = DEFAULT_NAMESPACE
) -> list[dict[str, Any]]:
    """Return the objects in an order that can be applied: the namespace and the CRDs first, the webhooks last."""
    objects: list[dict[str, Any]] = [_moved(each, namespace) for each in _resources(DEPLOY, None)]
    for each in objects:
        if each["kind"] == "Namespace":
            each["metadata"]["name"] = namespace
        elif each["kind"] == "Deployment":
            _set_images(each["spec"]["template"]["spec"]["containers"][0], image, agent_image)
    return sorted(objects, key=lambda each: (each["kind"] not in _CLUSTER_SCOPED, each["kind"].endswith(_WEBHOOKS)))


def _resources(path: Path, namespace: str | None) -> Iterator[dict[str, Any]]:
    if path.is_dir():
        (kustomization,) = _load(path / "kustomization.yaml")
        for name in kustomization["resources"]:
            yield from _resources(path / name, kustomization.get("namespace", namespace))
        return
    for each in _load(path):
        if namespace and each["kind"] not in _CLUSTER_SCOPED and not each["kind"].endswith(_WEBHOOKS):
            each["metadata"]["namespace"] = namespace
        yield each


def _load(file: Path) -> list[dict[str, Any]]:
    loader = getattr(yaml, "CSafeLoader", yaml.SafeLoader)
    return [each for each in yaml.load_all(file.read_text(encoding="utf-8"), Loader=loader) if each]


def _moved(value: Any, namespace: str) -> Any:
    """Replace the default namespace with `namespace` in objects, role subjects and webhook services."""
    if isinstance(value, list):
        return [_moved(item, namespace) for item in value]
    if not isinstance(value, dict):
        return value
    return {
        key: namespace if (key, item) == ("namespace", DEFAULT_NAMESPACE) else _moved(item, namespace)
        for key, item in value.items()
    }


def _set_images(container: dict[str, Any], image: str | None, agent_image: str | None) -> None:
    container["image"] = image or container["image"]
    for variable in container["env"]:
        if variable["name"] == "AGENT_IMAGE":
            variable["value"] = agent_image or variable["value"]

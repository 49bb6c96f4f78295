"""What an older operator left, for the scenarios of the migration: its CRDs, objects, keys on nodes, ConfigMaps and
pods.

The facts are those of `docs/spec/migration.md`: the same fields and keys under the old prefix.
"""

import asyncio
import json
from collections.abc import AsyncIterator, Mapping
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any, Final

from controller_runtime.transport import Absent, ApiError, PatchType, Resource
from tests.cluster.observer import CONFIG_MAP, NAMESPACE, NODE, POD
from tests.cluster.scenario import Scenario
from tests.patience import Deadline

OLD: Final = "skyhook.nvidia.com"
CRDS: Final = Path(__file__).resolve().parents[2] / "crds" / "legacy"
SKYHOOK: Final = Resource(OLD, "v1alpha1", "skyhooks", "Skyhook", namespaced=False)
POLICY: Final = Resource(OLD, "v1alpha1", "deploymentpolicies", "DeploymentPolicy", namespaced=False)
CRD: Final = Resource(
    "apiextensions.k8s.io", "v1", "customresourcedefinitions", "CustomResourceDefinition", namespaced=False
)
DEFINITIONS: Final = ("skyhooks.skyhook.nvidia.com", "deploymentpolicies.skyhook.nvidia.com")


def old_entry(name: str, version: str, stage: str, state: str, **fields: Any) -> dict[str, Any]:
    """An entry of node state as older software wrote it: without `run` and `generation`."""
    image = "ghcr.io/example/packages/sample"
    return {"name": name, "version": version, "image": image, "stage": stage, "state": state, **fields}


def state_of(*entries: Mapping[str, Any]) -> str:
    """Node state as the annotation has it."""
    return json.dumps({f"{entry['name']}|{entry['version']}": entry for entry in entries})


class Legacy:
    """The legacy side of one scenario."""

    def __init__(self, s: Scenario) -> None:
        self.s = s
        self._objects: list[tuple[Resource, str]] = []

    async def install(self) -> None:
        """Apply the legacy CRDs, and wait until they are served."""
        await asyncio.to_thread(self.s.stage.cluster.apply, CRDS)
        await self._until_served(served=True)

    async def uninstall(self) -> None:
        """Delete them, with all that there is of them."""
        for name in DEFINITIONS:
            await self._quietly_delete(CRD, name)
        await self._until_served(served=False)

    async def _until_served(self, *, served: bool) -> None:
        for resource in (SKYHOOK, POLICY):
            deadline = Deadline(30)
            while deadline.left() > 0:
                try:
                    await self.s.client.list(resource)
                except Absent:
                    if not served:
                        break
                else:
                    if served:
                        break
                await asyncio.sleep(0.1)
            else:
                raise AssertionError(f"{resource}: not served={served} within 30 s")

    async def skyhook(
        self, name: str, packages: Mapping[str, Any], *, status: str = "", finalizer: bool = True, **fields: Any
    ) -> None:
        """A Skyhook on the scenario's nodes, with the old operator's finalizer and status; its mirror belongs to the
        scenario.
        """
        annotations = fields.pop("annotations", {})
        metadata: dict[str, Any] = {"name": name, "annotations": annotations}
        if finalizer:
            metadata["finalizers"] = [f"{OLD}/skyhook"]
        body = {
            "apiVersion": f"{OLD}/v1alpha1",
            "kind": "Skyhook",
            "metadata": metadata,
            "spec": {"nodeSelectors": self.s.selector, "packages": packages, **fields},
        }
        self._objects.append((SKYHOOK, name))
        self.s.owns(name)
        await self.s.client.create(SKYHOOK, body)
        if status:
            await self.status(name, status)

    async def mirrored(self, name: str) -> None:
        """Wait for the mirror."""
        await self.s.until(lambda: self.s.cr_or_none(name) is not None, f"{name} is mirrored")

    async def holds(self, name: str, *, cr: str | None = None) -> dict[str, Any]:
        """Wait until `LegacyHold` names this Skyhook, and give the condition.

        While new kinds are being read it is true without a name.
        """

        def condition() -> dict[str, Any]:
            return self.s.cr(cr).condition("LegacyHold") or {}

        await self.s.until(
            lambda: condition().get("status") == "True" and name in condition()["message"], f"Skyhook {name} holds"
        )
        return condition()

    async def policy(self, name: str, **spec: Any) -> None:
        """A DeploymentPolicy of the legacy group."""
        body = {"apiVersion": f"{OLD}/v1alpha1", "kind": "DeploymentPolicy", "metadata": {"name": name}, "spec": spec}
        self._objects.append((POLICY, name))
        await self.s.client.create(POLICY, body)

    async def status(self, name: str, status: str) -> None:
        """What the old operator says of a Skyhook."""
        await self.s.client.patch(SKYHOOK, name, {"status": {"status": status}}, PatchType.MERGE, subresource="status")

    async def read(self, name: str, resource: Resource = SKYHOOK) -> dict[str, Any]:
        """The legacy object as it is."""
        found: dict[str, Any] = json.loads(await self.s.client.get(resource, name))
        return found

    async def delete(self, name: str, resource: Resource = SKYHOOK) -> None:
        """As a person does."""
        await self.s.client.delete(resource, name)

    async def node(self, node: str, cr: str, state: str, *, status: str = "complete", **more: str) -> None:
        """The old operator's keys on a node: annotations, label and both conditions.

        `more` are further annotations by name part.
        """
        names = {f"nodeState_{cr}": state, f"status_{cr}": status, f"version_{cr}": "v0.9.1", **more}
        annotations = {f"{OLD}/{name}": value for name, value in names.items()}
        body = {"metadata": {"annotations": annotations, "labels": {f"{OLD}/status_{cr}": status}}}
        await self.s.client.patch(NODE, node, body, PatchType.MERGE)
        done = status == "complete"
        conditions = [
            {
                "type": f"{OLD}/{cr}/NotReady",
                "status": "False" if done else "True",
                "reason": "Complete" if done else "Incomplete",
            },
            {"type": f"{OLD}/{cr}/Erroring", "status": "False", "reason": "NotErroring"},
        ]
        await self.s.client.patch(
            NODE, node, {"status": {"conditions": conditions}}, PatchType.STRATEGIC, subresource="status"
        )

    async def old_label(self, node: str, **labels: str) -> None:
        """Labels of people under the old prefix."""
        body = {"metadata": {"labels": {f"{OLD}/{name}": value for name, value in labels.items()}}}
        await self.s.client.patch(NODE, node, body, PatchType.MERGE)

    async def config_map(self, name: str, cr: str) -> None:
        """A per-node ConfigMap of the old operator, in this operator's namespace."""
        metadata = {"name": name, "namespace": NAMESPACE, "labels": {f"{OLD}/skyhook-node-meta": cr}}
        body = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": {"labels.json": "{}"}}
        self._objects.append((CONFIG_MAP, name))
        await self.s.client.create(CONFIG_MAP, body, namespace=NAMESPACE)

    async def pod(self, name: str, cr: str, namespace: str = NAMESPACE) -> None:
        """A package pod of the old operator, bound to no node."""
        metadata = {"name": name, "namespace": namespace, "labels": {f"{OLD}/name": cr}}
        spec = {"containers": [{"name": "done", "image": "ghcr.io/example/packages/sample:1.0.0"}]}
        body = {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec}
        self._objects.append((POD, name))
        await self.s.client.create(POD, body, namespace=namespace)

    def keys(self, node: str, prefix: str, cr: str) -> dict[str, str]:
        """Annotations, label and conditions of a CR on a node under a prefix, by their name parts; the values as they
        stand.
        """
        found = self.s.node(node)
        annotations = {
            key.removeprefix(f"{prefix}/"): value
            for key, value in found.annotations.items()
            if key.startswith(f"{prefix}/") and key.endswith(f"_{cr}")
        }
        labels = {
            f"label {key.removeprefix(f'{prefix}/')}": value
            for key, value in found.labels.items()
            if key.startswith(f"{prefix}/") and key.endswith(f"_{cr}")
        }
        conditions = {
            f"condition {each['type'].rpartition('/')[2]}": each["status"]
            for each in found.status.get("conditions", ())
            if each["type"].startswith(f"{prefix}/{cr}/")
        }
        return annotations | labels | conditions

    async def _quietly_delete(self, resource: Resource, name: str) -> None:
        try:
            await self.s.client.delete(resource, name, namespace=NAMESPACE if resource.namespaced else None)
        except Absent:
            await asyncio.sleep(0)

    async def clean_up(self) -> None:
        """Remove all of it, the finalizers of an operator that is not there too."""
        for resource, name in self._objects:
            await self._quietly_delete(resource, name)
            if resource in (SKYHOOK, POLICY):
                try:
                    await self.s.client.patch(resource, name, {"metadata": {"finalizers": None}}, PatchType.MERGE)
                except ApiError:
                    continue
        await self.uninstall()


@asynccontextmanager
async def legacy_kinds(s: Scenario) -> AsyncIterator[Legacy]:
    """The legacy side, with its CRDs served; all of it is gone afterwards."""
    legacy = Legacy(s)
    await legacy.install()
    try:
        yield legacy
    finally:
        await legacy.clean_up()

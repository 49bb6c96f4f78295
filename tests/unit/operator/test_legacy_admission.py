"""The webhooks of the legacy kinds as the API server asks them (MIG-2)."""

import json
from typing import Any, cast

import msgspec
import pytest

from controller_runtime.cache import Store
from controller_runtime.webhook import AdmissionRequest, Admitted
from nodewright.migration.kinds import LegacyKinds
from nodewright.migration.legacy import LegacyObject
from nodewright.operator.admission import legacy
from tests.unit.operator.reviewing import Registered

GROUP = "skyhook.nvidia.com"
PATHS = {"Skyhook": legacy.VALIDATE_SKYHOOK, "DeploymentPolicy": legacy.VALIDATE_LEGACY_POLICY}


class Kinds:
    """The legacy kinds, read, with one Skyhook that names a policy, and another that the watch
    brings a moment later.
    """

    def __init__(self) -> None:
        self.skyhooks: Store[LegacyObject] = Store(LegacyObject)
        self._add("fleet", policy="slow")

    def _add(self, name: str, *, policy: str) -> None:
        metadata = {"name": name, "uid": f"uid-{name}", "resourceVersion": "1"}
        self.skyhooks.observe(msgspec.json.encode({"metadata": metadata, "spec": {"deploymentPolicy": policy}}))

    async def wait_synced(self) -> None:
        """They are."""

    async def settled(self) -> None:
        """What was written just before the review is there now."""
        self._add("young", policy="new")


async def ask(kind: str, operation: str, *, new: Any = None, old: Any = None, name: str = "fleet") -> Admitted:
    webhooks, kinds = Registered(), Kinds()
    legacy.register(webhooks, cast(LegacyKinds, kinds), settled=kinds.settled)
    body = {
        "uid": "1",
        "operation": operation,
        "kind": {"group": GROUP, "version": "v1alpha1", "kind": kind},
        "name": name,
        "object": new,
        "oldObject": old,
    }
    return await webhooks.handlers[PATHS[kind]](msgspec.json.decode(json.dumps(body).encode(), type=AdmissionRequest))


def thing(kind: str = "Skyhook", *, priority: int = 1, **metadata: Any) -> dict[str, Any]:
    return {
        "apiVersion": f"{GROUP}/v1alpha1",
        "kind": kind,
        "metadata": {"name": "fleet", **metadata},
        "spec": {"priority": priority},
    }


@pytest.mark.parametrize("kind", ["Skyhook", "DeploymentPolicy"])
async def test_a_new_one_is_admitted_with_a_warning(kind: str) -> None:
    """MIG-2."""
    answer = await ask(kind, "CREATE", new=thing(kind))
    assert answer.allowed
    assert "deprecated" in answer.warnings[0]


async def test_a_changed_spec_or_pause_is_refused_with_the_way_out() -> None:
    """MIG-2."""
    pause = {f"{GROUP}/pause": "true"}
    for new in (thing(priority=2), thing(annotations=pause)):
        answer = await ask("Skyhook", "UPDATE", new=new, old=thing())
        assert not answer.allowed
        assert "kubectl edit nodewrights.nodewright.nvidia.com fleet" in answer.message


async def test_finalizers_identical_applies_and_deletion_pass() -> None:
    """MIG-2."""
    assert (await ask("Skyhook", "UPDATE", new=thing(finalizers=[]), old=thing(finalizers=["a/b"]))).allowed
    assert (await ask("Skyhook", "UPDATE", new=thing(), old=thing())).allowed
    assert (await ask("Skyhook", "DELETE", old=thing())).allowed


async def test_a_policy_that_a_skyhook_names_stays() -> None:
    """MIG-2."""
    refused = await ask("DeploymentPolicy", "DELETE", old=thing("DeploymentPolicy"), name="slow")
    assert not refused.allowed
    assert "fleet" in refused.message
    assert (await ask("DeploymentPolicy", "DELETE", old=thing("DeploymentPolicy"), name="fast")).allowed


async def test_a_policy_that_a_skyhook_names_since_a_moment_stays() -> None:
    """MIG-2: the watch is some milliseconds behind the answer that the Skyhook's author has."""
    refused = await ask("DeploymentPolicy", "DELETE", old=thing("DeploymentPolicy"), name="new")
    assert not refused.allowed
    assert "young" in refused.message


async def test_a_review_of_our_own_kind_is_not_judged_here() -> None:
    """ADM-26."""
    answer = await ask("Skyhook", "CREATE", new={**thing(), "apiVersion": "nodewright.nvidia.com/v1alpha1"})
    assert (answer.allowed, "this webhook handles only" in answer.message) == (False, True)

"""Computes the write that keeps a mirror equal to its legacy object (MIG-1, MIG-1a).

A mirror is the copy of a legacy object in the new API group. Both specs are compared with all defaults filled in. A
field that only the new CRD defaults is therefore not a difference.
"""

from collections.abc import Collection, Mapping
from dataclasses import dataclass, field
from typing import Any, Final

import msgspec

from nodewright.api import keys
from nodewright.api.deployment_policy import DeploymentPolicySpec
from nodewright.api.nodewright import NodeWrightSpec
from nodewright.api.shape import Fault, Model, parse_leniently
from nodewright.api.validation import check_nodewright, check_policy, name_faults
from nodewright.migration import legacy
from nodewright.migration.legacy import LegacyObject, is_mirror
from nodewright.model.objects import DeploymentPolicyObject, NodeWrightObject

Mirrored = NodeWrightObject | DeploymentPolicyObject


@dataclass(frozen=True, slots=True)
class Same:
    """The mirror needs no change."""


@dataclass(frozen=True, slots=True)
class RemoveFinalizer:
    """The legacy object is being deleted, so the old operator's finalizer must be removed.

    This is the only write that the operator makes to a legacy object.
    """


@dataclass(frozen=True, slots=True)
class Create:
    """The mirror must be created, because the new API group has no object with the legacy object's name."""

    body: Mapping[str, Any]


@dataclass(frozen=True, slots=True)
class Update:
    """The mirror needs an update. `spec` is None if only annotations differ. An annotation set to None is removed."""

    spec: Mapping[str, Any] | None = None
    annotations: Mapping[str, str | None] = field(default_factory=dict)


@dataclass(frozen=True, slots=True)
class Refused:
    """Admission would reject the mirror. Nothing is written until the legacy object changes (MIG-1a)."""

    faults: tuple[Fault, ...]

    def __str__(self) -> str:
        return "; ".join(str(fault) for fault in self.faults)


@dataclass(frozen=True, slots=True)
class Foreign:
    """An object with the mirror's name already exists but is not a mirror. That object is left unchanged."""


@dataclass(frozen=True, slots=True)
class Waits:
    """The Skyhook cannot be mirrored yet, because its DeploymentPolicy must be mirrored first."""

    policy: str


Outcome = Same | RemoveFinalizer | Create | Update | Refused | Foreign | Waits

_SAME: Final = Same()


def mirror_skyhook(
    skyhook: LegacyObject,
    current: NodeWrightObject | None,
    *,
    policies: Collection[str],
    legacy_policies: Collection[str],
) -> Outcome:
    """Decide how to mirror a Skyhook.

    `policies` names the DeploymentPolicies in the new API group. `legacy_policies` names the legacy DeploymentPolicies
    that may still be mirrored.
    """
    settled = _settled(skyhook, current)
    if settled is not None:
        return settled
    spec = skyhook_spec(skyhook.spec)
    faults = check_nodewright({"metadata": {"name": skyhook.name}, "spec": spec})
    wanted = {keys.PAUSE: legacy.PAUSE, keys.DISABLE: legacy.DISABLE}
    annotations = {new: skyhook.metadata.annotations.get(old) for new, old in wanted.items()}
    if _object(skyhook.spec).get("pause") is True:
        annotations[keys.PAUSE] = "true"
    if not faults and _same_spec(NodeWrightSpec, spec, current):
        return _update(None, annotations, current)
    policy = spec.get("deploymentPolicy")
    if isinstance(policy, str) and policy and policy not in policies:
        if policy in legacy_policies:
            return Waits(policy)
        faults = [*faults, Fault("spec.deploymentPolicy", policy, "does not exist; create the DeploymentPolicy first")]
    if faults:
        return Refused(tuple(faults))
    return _write(keys.NODEWRIGHT_KIND, skyhook.name, spec, annotations, current)


def mirror_policy(policy: LegacyObject, current: DeploymentPolicyObject | None) -> Outcome:
    """Decide how to mirror a legacy DeploymentPolicy."""
    settled = _settled(policy, current)
    if settled is not None:
        return settled
    spec = _object(policy.spec)
    faults = check_policy({"metadata": {"name": policy.name}, "spec": spec})
    if faults:
        return Refused(tuple(faults))
    if _same_spec(DeploymentPolicySpec, spec, current):
        return _SAME
    return _write(keys.DEPLOYMENT_POLICY_KIND, policy.name, spec, {}, current)


def under_another_name(kind: str, name: str) -> str:
    """Return instructions for migrating a Skyhook whose name is too long for a NodeWright (CON-9).

    Return "" for any other object.
    """
    if kind != legacy.SKYHOOK_KIND or not name_faults(name):
        return ""
    return (
        f"The name is too long for a {keys.NODEWRIGHT_KIND}. Create a paused NodeWright with a shorter name. "
        "Mark each installed package as complete "
        "(kubectl nodewright update-state NAME PACKAGE VERSION config complete --add). "
        "Then resume the NodeWright and delete the Skyhook"
    )


def can_uninstall(raw: msgspec.Raw | bytes) -> bool:
    """Whether any package in this spec sets `uninstall.enabled`. Such a package may have been removed from a node."""
    packages = _object(raw).get("packages")
    found = packages.values() if isinstance(packages, dict) else ()
    return any(isinstance(each, dict) and _is_enabled(each.get("uninstall")) for each in found)


def _is_enabled(uninstall: object) -> bool:
    return isinstance(uninstall, dict) and uninstall.get("enabled") is True


def skyhook_spec(raw: msgspec.Raw | bytes) -> dict[str, Any]:
    """Return the Skyhook's spec without the fields that a NodeWright does not have.

    Two fields are dropped. `packages.*.name` appears in Skyhooks that were exported from a cluster (MIG-1a). `pause`
    was a field in old CRDs and is now an annotation (CON-4a).
    """
    spec = {name: value for name, value in _object(raw).items() if name != "pause"}
    packages = spec.get("packages")
    if not isinstance(packages, dict):
        return spec
    return {**spec, "packages": {name: _nameless(package) for name, package in packages.items()}}


def _nameless(package: Any) -> Any:
    if not isinstance(package, dict):
        return package
    return {name: value for name, value in package.items() if name != "name"}


def _settled(source: LegacyObject, current: Mirrored | None) -> Outcome | None:
    """Return the `Outcome` if it can be decided without comparing the two specs, otherwise None."""
    if source.metadata.deletion_timestamp is not None:
        return RemoveFinalizer() if legacy.FINALIZER in source.metadata.finalizers else _SAME
    if current is None:
        return None
    if not is_mirror(current.metadata):
        return Foreign()
    return _SAME if current.metadata.deletion_timestamp is not None else None


def _same_spec(model: type[Model], spec: Mapping[str, Any], current: Mirrored | None) -> bool:
    if current is None:
        return False
    wanted, _ = parse_leniently(model, spec, path="spec")
    present, misshapen = parse_leniently(model, current.spec, path="spec")
    return not misshapen and wanted == present


def _write(
    kind: str,
    name: str,
    spec: Mapping[str, Any],
    annotations: Mapping[str, str | None],
    current: Mirrored | None,
) -> Outcome:
    if current is not None:
        return _update(spec, annotations, current)
    given = {key: value for key, value in annotations.items() if value is not None}
    metadata = {"name": name, "annotations": {**given, keys.MIRRORED_FROM: name}}
    return Create({"apiVersion": keys.API_VERSION, "kind": kind, "metadata": metadata, "spec": dict(spec)})


def _update(
    spec: Mapping[str, Any] | None, annotations: Mapping[str, str | None], current: Mirrored | None
) -> Update | Same:
    present: Mapping[str, str] = current.metadata.annotations if current is not None else {}
    changed = {key: value for key, value in annotations.items() if present.get(key) != value}
    return Update(spec, changed) if spec is not None or changed else _SAME


def _object(raw: msgspec.Raw | bytes) -> dict[str, Any]:
    try:
        decoded = msgspec.json.decode(raw)
    except (msgspec.DecodeError, UnicodeDecodeError, RecursionError):
        return {}
    return decoded if isinstance(decoded, dict) else {}

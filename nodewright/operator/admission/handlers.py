"""Registers the path and the handler of each kind's webhooks.

To add a kind, call `webhooks.add(path, handler)` with the handler wrapped in `for_kind`, and add an entry to
`deploy/cluster/webhooks.yaml`.
"""

from collections.abc import Collection
from typing import Final

from controller_runtime.webhook import AdmissionRequest, Admitted, decode_field, deny, patch
from controller_runtime.webhook.handlers import Handler, Webhooks
from nodewright.api import keys
from nodewright.api.defaults import default_operations
from nodewright.api.warnings import WarningSettings
from nodewright.operator.admission.cluster_reader import ClusterReader
from nodewright.operator.admission.maintenance import MaintenanceValidator
from nodewright.operator.admission.nodewrights import NodeWrightValidator
from nodewright.operator.admission.policies import PolicyValidator

MUTATE_NODEWRIGHT: Final = "/mutate-nodewright"
VALIDATE_NODEWRIGHT: Final = "/validate-nodewright"
MUTATE_POLICY: Final = "/mutate-deploymentpolicy"
VALIDATE_POLICY: Final = "/validate-deploymentpolicy"
VALIDATE_MAINTENANCE: Final = "/validate-maintenancepolicy"


def register(webhooks: Webhooks, cluster: ClusterReader, *, settings: WarningSettings) -> None:
    """Add the handlers of NodeWright, DeploymentPolicy and MaintenancePolicy."""
    nodewrights = NodeWrightValidator(cluster, settings=settings)
    kind = keys.NODEWRIGHT_KIND
    webhooks.add(MUTATE_NODEWRIGHT, for_kind(kind, defaulting(kind)))
    webhooks.add(VALIDATE_NODEWRIGHT, for_kind(kind, nodewrights.judge))
    kind = keys.DEPLOYMENT_POLICY_KIND
    webhooks.add(MUTATE_POLICY, for_kind(kind, defaulting(kind)))
    webhooks.add(VALIDATE_POLICY, for_kind(kind, PolicyValidator(cluster).judge))
    webhooks.add(VALIDATE_MAINTENANCE, for_kind(keys.MAINTENANCE_POLICY_KIND, MaintenanceValidator(cluster).judge))


def for_kind(
    kind: str, handler: Handler, *, group: str = keys.GROUP, versions: Collection[str] = (keys.VERSION,)
) -> Handler:
    """Wrap `handler` so that an admission request for any kind other than `kind` is rejected with a clear message."""

    async def judge(request: AdmissionRequest) -> Admitted:
        asked = request.kind
        if (asked.group, asked.kind) != (group, kind) or asked.version not in versions:
            said = f"{asked.group or '(no group)'}/{asked.version or '(no version)'} {asked.kind or '(no kind)'}"
            return deny(
                f"this webhook handles only {group}/{', '.join(versions)} {kind}, not {said}",
                code=400,
                reason="BadRequest",
            )
        for fields in (request.new_fields or {}, request.old_fields or {}):
            found: dict[str, object] = {
                name: decode_field(fields, name) for name in ("apiVersion", "kind") if name in fields
            }
            if not _is_of(found, kind, group, versions):
                said = f"{found.get('apiVersion')} {found.get('kind')}"
                message = f"the object is {said[:200]}; this webhook handles only {group}/{', '.join(versions)} {kind}"
                return deny(message, code=400, reason="BadRequest")
        return await handler(request)

    return judge


def _is_of(document: dict[str, object], kind: str, group: str, versions: Collection[str]) -> bool:
    api_version = document.get("apiVersion", f"{group}/{next(iter(versions))}")
    return document.get("kind", kind) == kind and api_version in [f"{group}/{version}" for version in versions]


def defaulting(kind: str) -> Handler:
    """Return the mutating handler, which fills in defaults (ADM-23)."""

    async def judge(request: AdmissionRequest) -> Admitted:
        new = request.new()
        return patch([] if new is None else default_operations(kind, new))

    return judge

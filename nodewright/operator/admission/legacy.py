"""Admission webhooks for the old operator's kinds (MIG-2).

They reject changes to these objects, and the deletion of a DeploymentPolicy that a Skyhook uses.

The rules are in `nodewright.migration.guard`.
"""

from collections.abc import Awaitable, Callable
from typing import Final

from controller_runtime.webhook import AdmissionRequest, Admitted, Operation, allow, deny
from controller_runtime.webhook.handlers import Webhooks
from nodewright.migration import guard, legacy
from nodewright.migration.kinds import LegacyKinds
from nodewright.migration.mirror import skyhook_spec
from nodewright.operator.admission.handlers import for_kind

VALIDATE_SKYHOOK: Final = "/validate-skyhook"
VALIDATE_LEGACY_POLICY: Final = "/validate-legacy-deploymentpolicy"


def register(webhooks: Webhooks, kinds: LegacyKinds, *, settled: Callable[[], Awaitable[None]]) -> None:
    """Add the handlers of both legacy kinds.

    `settled` is a function that waits for the caches to catch up with the API server.
    """
    judge = LegacyValidator(kinds, settled).judge
    paths = {legacy.SKYHOOK_KIND: VALIDATE_SKYHOOK, legacy.POLICY_KIND: VALIDATE_LEGACY_POLICY}
    for kind, path in paths.items():
        webhooks.add(path, for_kind(kind, judge, group=legacy.GROUP, versions=(legacy.VERSION,)))


class LegacyValidator:
    """The handler of the validating webhooks."""

    def __init__(self, kinds: LegacyKinds, settled: Callable[[], Awaitable[None]]) -> None:
        self._kinds = kinds
        self._settled = settled

    async def judge(self, request: AdmissionRequest) -> Admitted:
        """Decide whether a legacy object may be created, changed or deleted."""
        verdict = await self._verdict(request)
        return deny(verdict.refusal) if verdict.refusal else allow(warnings=verdict.warnings)

    async def _verdict(self, request: AdmissionRequest) -> guard.Verdict:
        kind = request.kind.kind
        if request.operation is Operation.DELETE:
            if kind != legacy.POLICY_KIND:
                return guard.Verdict()
            await self._kinds.wait_synced()
            await self._settled()  # a Skyhook may have just started or stopped using the policy
            users = (
                (each.name, str(skyhook_spec(each.spec).get("deploymentPolicy") or ""))
                for each in self._kinds.skyhooks.values()
            )
            return guard.review_policy_delete(request.name, users)
        new, old = request.new() or {}, request.old()
        return guard.review_create(kind, request.name) if old is None else guard.review_update(kind, old, new)

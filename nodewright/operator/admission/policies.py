"""Validates DeploymentPolicies (ADM-21, ADM-21a), and rejects the deletion of one that is in use (ADM-22)."""

from controller_runtime.webhook import AdmissionRequest, Admitted, Operation, allow, deny
from nodewright.api.deployment_policy import DeploymentPolicy
from nodewright.api.shape import merge_faults, parse_leniently
from nodewright.api.validation import validate_policy
from nodewright.api.warnings import warn_policy
from nodewright.operator.admission.answers import answer
from nodewright.operator.admission.cluster_reader import ClusterReader
from nodewright.operator.admission.nodewrights import same_spec
from nodewright.words import shortened

_MOST_NAMED = 5


class PolicyValidator:
    """The handler of the validating webhook."""

    def __init__(self, cluster: ClusterReader) -> None:
        self._cluster = cluster

    async def judge(self, request: AdmissionRequest) -> Admitted:
        """Decide whether the policy may be stored or deleted."""
        if request.operation is Operation.DELETE:
            return await self._deletion(request)
        new = request.new()
        if new is None or (request.old_fields is not None and same_spec(request)):
            return allow()
        parsed, shape = parse_leniently(DeploymentPolicy, new, path="")
        faults = merge_faults(shape, validate_policy(parsed.spec))
        return answer(request, faults, [] if shape else warn_policy(parsed.spec))

    async def _deletion(self, request: AdmissionRequest) -> Admitted:
        await self._cluster.wait_settled()  # a NodeWright may have just started or stopped using it
        users = self._cluster.users_of_policy(request.name)
        if not users:
            return allow()
        return deny(
            f'DeploymentPolicy "{request.name}" is used by NodeWright {shortened(users, _MOST_NAMED)}; '
            "first delete each listed NodeWright or change its spec.deploymentPolicy"
        )

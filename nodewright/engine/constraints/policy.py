"""No stage starts while the DeploymentPolicy is missing or invalid (ROL-16), except during a deletion (CHG-12)."""

from nodewright.engine.constraints.interface import Hold, HoldCondition, Situation
from nodewright.engine.rollout.compartments import policy_of
from nodewright.model.reason import Code


def hold(situation: Situation) -> Hold | None:
    """Block every node if the NodeWright's DeploymentPolicy is missing or invalid."""
    _, reason = policy_of(situation.scope.spec, situation.snapshot.policies)
    if reason is None or situation.scope.deleting:
        return None
    missing = HoldCondition("DeploymentPolicyNotFound", reason.code.value, reason.text)
    return Hold(everywhere=reason, stops_work=True, condition=missing if reason.code is Code.POLICY_MISSING else None)

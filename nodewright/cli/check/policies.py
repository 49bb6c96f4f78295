"""Checks for MaintenancePolicy mistakes that would block nodes forever or make a policy ineffective."""

import time

import msgspec

from nodewright.api.calendar import next_common_window
from nodewright.cli.check.result import Fix, Installation, Result, Verdict
from nodewright.cli.explain.policies import read_policies
from nodewright.model.objects import Node
from nodewright.operator.caches.api_resources import NODE


async def maintenance_policies(target: Installation) -> Result | None:
    """Check that each MaintenancePolicy is valid and selects at least one node.

    Also check that policies that select the same node have overlapping maintenance windows.
    """
    policies = [each.policy for each in await read_policies(target.session)]
    if not policies:
        return None
    for policy in policies:
        if policy.faults:
            message = f"{policy.name} is invalid, so none of its nodes may start: {policy.faults[0]}"
            return Result(Verdict.FAILED, message, _edit(policy.name))
    nodes = [msgspec.json.decode(raw, type=Node) for raw in await target.session.list(NODE, msgspec.Raw)]
    groups = dict.fromkeys(tuple(each for each in policies if each.selects(node.metadata.labels)) for node in nodes)
    for group in groups:
        if next_common_window([each.calendar for each in group], time.time()) is None:
            names = [each.name for each in group if each.calendar.windows]
            message = f"{', '.join(names)} select the same nodes, but their windows never overlap"
            return Result(Verdict.FAILED, message, _edit(names[0]))
    for policy in policies:
        if not any(policy in group for group in groups):
            advice = "delete the policy if the cluster has no such nodes, or correct its nodeSelector:"
            return Result(Verdict.WARNING, f"{policy.name} selects no node", _edit(policy.name, advice))
    return Result(Verdict.OK, f"valid and in effect: {', '.join(each.name for each in policies)}")


def _edit(name: str, advice: str = "correct the policy:") -> Fix:
    return Fix(advice, f"kubectl edit maintenancepolicy {name}")

"""Rules of the specification about what the operator stores. Unlike the judge, these read picks and claims."""

import json
from collections.abc import Iterator
from typing import Any

from tests.faults.journal import ClusterState
from tests.faults.reading import KEY, entries, pick, status
from tests.simulation.claims import Claims
from tests.simulation.combined.judge.record import Host, Record, Rollout
from tests.simulation.journal import Write

_AUTOSCALERS = {"cluster-autoscaler.kubernetes.io/scale-down-disabled", "karpenter.sh/do-not-disrupt"}
_SHARED_CLAIMS = ("orders", "names", "jobs", "evidence")
"""The claims of the fault histories that hold whatever the manifests contain."""


class Rules:
    def __init__(self, record: Record, claims: Claims) -> None:
        self._record, self._claims = record, claims
        claims.only(_SHARED_CLAIMS)
        self._ever = set[str]()

    def see(self, moment: Write, cluster: ClusterState) -> Iterator[str]:
        yield from self._claims.see(moment, cluster)
        self._ever |= self._compartments()
        if moment.kind == "Node" and moment.by_operator:
            for rollout in self._record.rollouts.values():
                yield from self._node(rollout, self._record.hosts[moment.name], moment.old)

    def _node(self, rollout: Rollout, host: Host, old: Any) -> Iterator[str]:
        record, cr = self._record, rollout.name
        before, after = pick(old, cr), pick(host.node, cr)
        cordons = host.cordoned_by(cr) and not old.spec.unschedulable and not host.is_new
        is_limited = record.policies_of(host) and record.known(record.policies_edited_at)
        # After an uncordon by a third party, the annotation stays. Another NodeWright's admitted patch revives it.
        is_revived = before == after and any(
            "claim" in (pick(host.node, it.name) or ()) and "claim" not in (pick(old, it.name) or ())
            for it in record.rollouts.values()
        )
        if cordons and is_limited and "claim" not in (after or ()) and not is_revived:
            yield f"BUD-2 unclaimed: {cr} cordons {host.name} without a claim"
        if not after or after == before or after.get("completed"):
            return
        if after["compartment"] not in self._ever:
            yield f"ROL-6 compartment: {host.name} is selected for {after['compartment']}, which never existed"
        is_due = '"due"' in old.metadata.annotations.get(f"{KEY}/inspect_{cr}", "") and not rollout.missing(host)
        is_serial = len(self._compartments()) == 1 and rollout.spec.get("pacing") != "Rolling" and not rollout.deleting
        is_alone = all((pick(it.node, cr) or before or {}).get("completed") for it in record.nodes() if it is not host)
        is_again = before and before.get("completed") and before["rollout"] == after["rollout"] and not host.rerun
        if is_due and is_serial and is_alone and is_again:
            yield f"DAY-3 round: {cr} selects {host.name} for a second update without a new first batch"
        is_checked = rollout.health and record.sees(rollout.edited_at) and cordons
        protects = rollout.spec.get("workloads", {}).get("protectFromAutoscalers", is_checked)
        if protects and rollout.selects(host) and not host.node.metadata.annotations.keys() >= _AUTOSCALERS:
            yield f"WRK-9 autoscalers: {cr} selects {host.name} without protecting it"
        if rollout.spec.get("prePullImages") and not (before or entries(old, cr) or host.is_new):
            result = json.loads(old.metadata.annotations.get(f"{KEY}/pull_{cr}", "{}"))
            if not result or result.get("failures"):
                yield f"WRK-2 pull: {cr} selects {host.name}, whose pull reads {result}"

    def at_the_end(self, cluster: ClusterState) -> Iterator[str]:
        ours = (f"{KEY}/holdStart_", f"{KEY}/autoscalerProtection", *_AUTOSCALERS)
        for host in self._record.nodes():
            if not host.ignored and (left := [key for key in host.node.metadata.annotations if key.startswith(ours)]):
                yield f"WRK-9 leftovers: {host.name} keeps {left}"
        for name, rollout in self._record.rollouts.items():
            shown = set(status(cluster.crs[name]).get("compartmentStatuses", {}))
            if "deploymentPolicy" in rollout.spec and shown != self._compartments():
                yield f"ROL-16 compartments: {name} shows {sorted(shown)}, not {sorted(self._compartments())}"

    def _compartments(self) -> set[str]:
        return {
            "__default__",
            *(each["name"] for each in (self._record.deployment_policy or {}).get("compartments", ())),
        }

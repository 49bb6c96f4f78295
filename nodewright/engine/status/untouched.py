"""Plans a NodeWright whose nodes still belong to the legacy operator (MIG-3, MIG-4).

The plan reports why the NodeWright waits, and changes no node.

While the NodeWright is the copy of a Skyhook, the ConfigMaps of its packages are kept up to date. The legacy operator
does not record which configuration a package ran with, so these ConfigMaps are the only way to detect a configuration
change, even one made before this operator takes over (CHG-1).
"""

from collections.abc import Iterator
from typing import Any

from nodewright.api.status import Status
from nodewright.engine.rollout import predecessors
from nodewright.engine.status.conditions import Wanted, merge
from nodewright.model.node_plan import ConfigMapWrite
from nodewright.model.objects import owner_uid
from nodewright.model.plan import Plan, StatusDraft
from nodewright.model.reason import Code, Reason
from nodewright.model.snapshot import CR, PlanSettings, Snapshot
from nodewright.workloads.configmaps import differs, package_configmap


def plan_untouched(snapshot: Snapshot, reason: Reason, settings: PlanSettings, now: float) -> Plan:
    """Return a plan that writes only the NodeWright's status and ConfigMaps. The per-node fields stay unchanged."""
    cr = snapshot.cr
    status = _status(cr)

    def build() -> dict[str, Any]:
        text = f"{reason.text}; until {reason.release}"
        wanted = [Wanted("Ready", text, status.value.capitalize(), status=False)]
        if reason.code is Code.LEGACY_HOLD:
            wanted.append(Wanted("LegacyHold", text, reason.code.value))
        replaced = ("conditions", "status", "observedGeneration")
        kept = {key: value for key, value in cr.published.items() if key not in replaced}
        return kept | {
            "observedGeneration": cr.meta.generation,
            "status": status.value,
            "conditions": merge(cr.published.get("conditions"), wanted, generation=cr.meta.generation, now=now),
        }

    configmaps = tuple(_configmaps(snapshot, settings)) if snapshot.gate.followed else ()
    return Plan(configmaps=configmaps, status=StatusDraft(status.value, build))


def _configmaps(snapshot: Snapshot, settings: PlanSettings) -> Iterator[ConfigMapWrite]:
    cr = snapshot.cr
    for name, package in cr.spec.packages.items() if cr.spec is not None else ():
        body = package_configmap(cr, name, package, settings)
        configmap = body["metadata"]["name"]
        current = snapshot.objects.configmap(configmap)
        if current is None or (owner_uid(current.metadata) == cr.meta.uid and differs(current, body)):
            yield ConfigMapWrite(configmap, body, current, name)


def _status(cr: CR) -> Status:
    """Return `disabled` or `paused` if the NodeWright has that annotation, otherwise `waiting` (ROL-21)."""
    if predecessors.is_disabled(cr):
        return Status.DISABLED
    return Status.PAUSED if predecessors.is_paused(cr) else Status.WAITING

"""The status of a MaintenancePolicy (BUD-14)."""

from collections.abc import Mapping
from typing import Any, Final

from nodewright.engine.budgets.ledger import Account, shown_domains
from nodewright.engine.budgets.shortages import listed
from nodewright.engine.status.conditions import Wanted, merge
from nodewright.model.times import rfc3339

MOST_DOMAINS: Final = 100
"""The maximum number of domains in `status.openDomains`."""


def maintenance_status(
    account: Account, published: Mapping[str, Any], *, generation: int, now: float
) -> dict[str, Any]:
    """Return every field of the MaintenancePolicy's status. A value of None means that the field is absent."""
    policy = account.policy
    is_valid = policy.spec is not None
    change = policy.calendar.next_change(now) if is_valid else None
    errors = "; ".join(map(str, policy.faults))
    down = f"unavailable: {listed(account.unavailable)}" if account.unavailable else "no node is unavailable"
    conditions = [
        Wanted("Ready", reason="Valid")
        if is_valid
        else Wanted("Ready", f"the spec is invalid, so no node may start: {errors}", "InvalidSpec", False),
        Wanted("Exhausted", down, "NoRoom") if account.room == 0 else Wanted("Exhausted", down, "RoomLeft", False),
    ]
    return {
        "observedGeneration": generation,
        "matchedNodes": account.total,
        "unavailableNodes": len(account.unavailable),
        "room": account.room,
        "openDomains": shown_domains(account.open)[:MOST_DOMAINS] or None,
        "open": is_valid and policy.calendar.is_open(now),
        "nextChange": None if change is None else rfc3339(change),
        "conditions": merge(published.get("conditions"), conditions, generation=generation, now=now),
    }

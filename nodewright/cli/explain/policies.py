"""Reads and prints the MaintenancePolicies for `status` and `check`."""

from collections.abc import Sequence
from typing import Final, NamedTuple

import msgspec

from nodewright.api.maintenance_policy import MaintenancePolicyStatus
from nodewright.api.shape import parse_leniently
from nodewright.cli.cluster.session import Session
from nodewright.cli.cluster.view import listed
from nodewright.cli.output.printer import Column, Printer, Table
from nodewright.model.maintenance import Maintenance, read_maintenance
from nodewright.model.objects import MaintenancePolicyObject
from nodewright.operator.caches import api_resources as resources
from nodewright.words import shortened

_COLUMNS: Final = tuple(
    map(Column, ("MAINTENANCE-POLICY", "NODES", "UNAVAILABLE", "ROOM", "OPEN-DOMAINS", "STATE", "UNTIL"))
)
_DOMAINS_SHOWN: Final = 3


class StoredPolicy(NamedTuple):
    """A policy, and its status if the operator has written one."""

    policy: Maintenance
    status: MaintenancePolicyStatus | None


async def read_policies(session: Session) -> list[StoredPolicy]:
    """List the policies; none if their CRD is not installed."""
    found = []
    for raw in await listed(session, resources.MAINTENANCE_POLICY, optional=True):
        stored = msgspec.json.decode(raw, type=MaintenancePolicyObject)
        status, _ = parse_leniently(MaintenancePolicyStatus, stored.status, path="status")
        policy = read_maintenance(stored.metadata.name, stored.spec)
        found.append(StoredPolicy(policy, status if status.model_fields_set else None))
    return found


def print_policies(printer: Printer, policies: Sequence[StoredPolicy]) -> None:
    """Print each policy's remaining budget and whether it is open."""
    table = Table(_COLUMNS)
    for policy, status in policies:
        if status is None:
            table.add((policy.name, "", "", "", "", "unknown" if policy.spec else "invalid", ""), {}, "")
            continue
        state = "invalid" if policy.spec is None else "open" if status.open else "closed"
        counts = (status.matched_nodes, status.unavailable_nodes, "no limit" if status.room is None else status.room)
        domains = shortened(status.open_domains, _DOMAINS_SHOWN)
        table.add((policy.name, *counts, domains, state, status.next_change or ""), {}, "")
    if table.rows:
        printer.line("")
        printer.table(table, empty="")

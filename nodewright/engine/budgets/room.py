"""Tracks how many more nodes each MaintenancePolicy allows to start while one reconcile selects nodes.

See BUD-4, BUD-5, BUD-9 and BUD-13.
"""

from collections import Counter, defaultdict
from collections.abc import Iterable
from typing import NamedTuple

from nodewright.engine.budgets.ledger import Account, Ledger
from nodewright.model.demand import Group, Need, Site, Want
from nodewright.model.reason import Code


class Denial(NamedTuple):
    """Which policy keeps a group of nodes from starting, and the reason code of the limit that was reached."""

    code: Code
    policy: str


def single(name: str, site: Site) -> Group:
    """Return a `Group` that contains only the named node."""
    return Group((name,), tuple(Need(policy, frozenset([name]), frozenset([domain])) for policy, domain in site))


class Room:
    """How many more nodes and domains each MaintenancePolicy allows to be disrupted during one reconcile.

    The counts start from the `Ledger`. They also include the nodes whose `Claim` is not stored yet, and the capacity
    that is reserved for other NodeWrights.
    """

    def __init__(self, ledger: Ledger, pending: Iterable[str]) -> None:
        self._ledger = ledger
        self._limits = {name: account.limit for name, account in ledger.accounts.items()}
        self.unavailable = {name: set(account.unavailable) for name, account in ledger.accounts.items()}
        self.open = {name: set(account.open) for name, account in ledger.accounts.items()}
        self.taken: set[str] = set()
        self.kept = Counter[str]()
        """By policy, how many nodes are reserved for the first waiting domain that must start together."""
        self.ahead: defaultdict[str, set[str]] = defaultdict(set)
        """By policy, the other NodeWrights that use or reserve some of its capacity."""
        self.take(name for name in pending if name in ledger.entries)

    def take(self, names: Iterable[str]) -> None:
        """Count these nodes as unavailable, and their domains as being disrupted."""
        for name in names:
            self.taken.add(name)
            for policy, domain in self._ledger.entries[name].site:
                self.unavailable[policy].add(name)
                if self._ledger.accounts[policy].topology is not None:
                    self.open[policy].add(domain)

    def denial(self, group: Group, *, one: str | None = None) -> Denial | None:
        """Return why the group cannot start now, or None if it can.

        If `one` names a node, only that node is counted against `maxUnavailable`.
        """
        exhausted = None
        for policy, nodes, domains in group.needs:
            account, limit = self._ledger.accounts[policy], self._limits[policy]
            if account.policy.spec is None:
                return Denial(Code.BUDGET_EXHAUSTED, policy)
            topology, opened = account.topology, self.open[policy]
            if topology is not None and (more := len(domains - opened)) and len(opened) + more > topology.max_domains:
                return Denial(Code.DOMAIN_BUSY, policy)
            if limit is not None and exhausted is None:
                down = self.unavailable[policy]
                needed = len(nodes - down) if one is None else int(one not in down)
                if needed and len(down) + self.kept[policy] + needed > limit:
                    exhausted = Denial(Code.BUDGET_EXHAUSTED, policy)
        return exhausted

    def never_fits(self, group: Group) -> str | None:
        """Return a policy whose limits the group would exceed even if no other node were down, or None (BUD-6)."""
        for policy, nodes, domains in group.needs:
            limit, topology = self._limits[policy], self._ledger.accounts[policy].topology
            if limit and len(nodes) > limit and not nodes <= self.unavailable[policy]:
                return policy
            if topology is not None and len(domains) > topology.max_domains:
                return policy
        return None

    def keep_for(self, group: Group) -> None:
        """Reserve capacity for a waiting domain whose nodes must start together.

        Otherwise smaller groups could keep the domain waiting forever. Only the first such domain gets a reservation,
        and only if the domain will fit once the nodes in progress finish.
        """
        if any(self.kept[need.policy] for need in group.needs):
            return
        denial = self.denial(group)
        if denial is None or denial.code is not Code.BUDGET_EXHAUSTED:
            return
        if all(self._will_fit(self._ledger.accounts[need.policy], need) for need in group.needs):
            self.kept.update({need.policy: len(need.nodes - self.unavailable[need.policy]) for need in group.needs})

    def serve(self, cr: str, want: Want) -> None:
        """Reserve capacity for the nodes that another NodeWright, `cr`, would start now."""
        entries, left = self._ledger.entries, want.most
        if any(name in self.taken or (name in entries and cr in entries[name].claimants) for name in want.after):
            return
        for group in want.groups:
            if left <= 0:
                return
            if not all(need.policy in self._limits for need in group.needs):
                continue  # a policy was deleted since that NodeWright's last plan
            before = (len(self.taken), self.kept.total())
            left -= self._serve_domain(group) if group.together else self._serve_each(group, left)
            if before != (len(self.taken), self.kept.total()):
                for need in group.needs:
                    self.ahead[need.policy].add(cr)

    def _serve_domain(self, group: Group) -> int:
        if self.denial(group) is not None:
            self.keep_for(group)
            return 0
        names = [name for name in group.nodes if name in self._ledger.entries]
        self.take(names)
        return len(names)

    def _serve_each(self, group: Group, most: int) -> int:
        served = 0
        for name in group.nodes:
            if served == most or self.denial(group, one=name) is not None:
                break
            if name in self._ledger.entries:
                self.take([name])
                served += 1
        return served

    def _will_fit(self, account: Account, need: Need) -> bool:
        entries, limit = self._ledger.entries, self._limits[need.policy]
        if account.policy.spec is None:
            return False
        lasting = {name for name in account.unavailable - self.taken if not entries[name].is_in_progress}
        return limit is None or len(lasting | need.nodes) <= limit

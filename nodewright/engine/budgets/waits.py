"""Collects the policy limits that keep nodes waiting in one reconcile, so that each limit is reported once."""

from collections.abc import Collection, Iterable, Mapping

from nodewright.engine.budgets.ledger import Ledger
from nodewright.engine.budgets.queue import Waiting
from nodewright.engine.budgets.room import Denial, Room
from nodewright.engine.budgets.shortages import reason_for, shortage_of, too_large
from nodewright.engine.rollout.batch import Batch
from nodewright.model.demand import Shortage
from nodewright.model.reason import Code, Reason


class Waits:
    """The policy limits that at least one node is waiting for, each stored as a `Denial`."""

    def __init__(self, ledger: Ledger, room: Room) -> None:
        self._ledger, self._room = ledger, room
        self._reasons: dict[Denial, Reason] = {}
        self._oversized: dict[tuple[str, str], set[str]] = {}

    def reason(self, denial: Denial) -> Reason:
        """Record that a node waits because of this `Denial`, and return the reason to show for the node."""
        if denial not in self._reasons:
            self._reasons[denial] = reason_for(denial, self._ledger.accounts[denial.policy])
        return self._reasons[denial]

    def oversized(self, groups: Iterable[Waiting], batches: Mapping[str, Batch]) -> dict[Waiting, Reason]:
        """Return the groups that must start together but are too large for a limit, each with the reason (BUD-6)."""
        found = {}
        for each in groups:
            if each.group.together and (limit := self._exceeded(each, batches)) is not None:
                accounts = self._ledger.accounts
                whole = [p for p in each.domains if (topology := accounts[p.policy].topology) and topology.together]
                policy = whole[0].policy
                self._oversized.setdefault((policy, limit), set()).update(p.domain for p in whole if p.policy == policy)
                found[each] = self.reason(Denial(Code.DOMAIN_TOO_LARGE, policy))
        return found

    def shortages(self, claiming: Collection[str]) -> tuple[Shortage, ...]:
        """Describe each limit that nodes wait for. `claiming` names the nodes whose `Claim` is not stored yet."""
        denials = (each for each in sorted(self._reasons) if each.code is not Code.DOMAIN_TOO_LARGE)
        return (
            *(shortage_of(each, self._ledger, self._room, claiming) for each in denials),
            *(too_large(policy, domains, limit) for (policy, limit), domains in sorted(self._oversized.items())),
        )

    def _exceeded(self, each: Waiting, batches: Mapping[str, Batch]) -> str | None:
        if (policy := self._room.never_fits(each.group)) is not None:
            return f"maxUnavailable or maxDomains of MaintenancePolicy {policy}"
        for name, part in each.parts.items():
            if 0 < batches[name].largest_domain < len(part):
                return f"the NodeWright's budget of {batches[name].largest_domain}"
        return None

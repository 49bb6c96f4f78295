"""Indexes a NodeWright's nodes by what their inspections need, so that a reconcile visits only those that are due.

Each node has a fixed *slot* in the interval, derived from its name. A slot that passes while the operator is down or
the NodeWright is paused is skipped, so neither is followed by a burst (INS-4).
"""

from bisect import bisect_left, bisect_right, insort
from collections import defaultdict
from collections.abc import Iterator
from typing import Final

from nodewright.engine.node.cr_scope import Scope
from nodewright.engine.node.facts import NodeFacts
from nodewright.engine.node.findings import boot_of, short_digest
from nodewright.engine.node.repairs import is_reachable, is_settled
from nodewright.model.inspection import Finding, Result

_LONGEST_SLOT: Final = 600


class InspectionIndex:
    """Sets of node names. The node cache calls `update` whenever a node's facts change."""

    def __init__(self, scope: Scope) -> None:
        self.undecided: set[str] = set()
        """The nodes whose interrupt depends on an inspection (INS-7)."""
        self.drifted: set[str] = set()
        self.unknown: set[str] = set()
        self._cr = scope.name
        packages = scope.spec.packages.items()
        self.intervals = {name: each.drift_detection.seconds for name, each in packages if each.drift_detection}
        self._slots = {interval: list[tuple[int, str]]() for interval in self.intervals.values()}
        self._urgent: set[str] = set()
        self._by_request = defaultdict[str, set[str]](set)

    def update(self, facts: NodeFacts, *, present: bool) -> None:
        """Add a node, or remove it with the facts that it was added with."""
        name, rest = facts.name, facts.at_rest or facts
        for names in self._sets_of(facts):
            (names.add if present else names.discard)(name)
        for interval, slots in self._slots.items() if _is_watched(rest) else ():
            slot = (self._phase(name, interval), name)
            if present:
                insort(slots, slot)
            else:
                del slots[bisect_left(slots, slot)]

    def counts(self) -> dict[str, int]:
        """Count the nodes that have drifted and those without a result, if any package detects drift."""
        return {"differs": len(self.drifted), "unknown": len(self.unknown)} if self.intervals else {}

    def candidates(self, now: float, request: str) -> set[str]:
        """Return the complete nodes that may be due. `request` is that of the last `drift --now`."""
        found = set(self._urgent)
        for served, names in list(self._by_request.items()):
            if not names:
                del self._by_request[served]
            elif request and served != request:
                found |= names
        for interval, slots in self._slots.items():
            for end in (now % interval, now % interval + interval):
                first, last = (_after(slots, at) for at in (end - _slot_length(interval), end))
                found.update(name for _, name in slots[first:last])
        return found

    def due(self, facts: NodeFacts, now: float, request: str) -> list[str]:
        """Return the packages to inspect now on one of the `candidates`."""
        due = []
        for name, finding in watched(facts):
            interval = self.intervals[name]
            slot = int(now) - (int(now) - self._phase(facts.name, interval)) % interval
            in_slot = now < slot + _slot_length(interval) and not slot <= finding.time <= now
            if in_slot or _is_urgent(finding, facts) or (request and finding.request != request):
                due.append(name)
        return due

    def next_slots(self, now: float) -> Iterator[float]:
        """Yield when the next slot of each interval begins."""
        for interval, slots in self._slots.items():
            if slots:
                lap, place = divmod(_after(slots, now % interval), len(slots))
                yield (now // interval + lap) * interval + slots[place][0]

    def _phase(self, node: str, interval: int) -> int:
        return int(short_digest(self._cr, node), 16) % interval

    def _sets_of(self, facts: NodeFacts) -> Iterator[set[str]]:
        if facts.inspected is not None and facts.inspected.undecided:
            yield self.undecided
        if any(drifted_items(facts)):
            yield self.drifted
        for _, finding in () if facts.ignored else watched(facts):
            if finding.report is not None and finding.report.result is Result.UNKNOWN:
                yield self.unknown
            if _is_watched(facts.at_rest or facts):
                yield self._by_request[finding.request]
                if _is_urgent(finding, facts):
                    yield self._urgent


def watched(facts: NodeFacts) -> list[tuple[str, Finding]]:
    """Return the node's complete packages with `driftDetection`, each with its finding."""
    inspected = (facts.at_rest or facts).inspected
    return [] if inspected is None else [(name, inspected.findings[name]) for name in inspected.watched]


def drifted_items(facts: NodeFacts) -> Iterator[tuple[str, str, Finding]]:
    """Yield each drifted item after its package. It counts until an inspection has confirmed its repair."""
    inspected = (facts.at_rest or facts).inspected
    if inspected is None or facts.ignored:
        return
    for name, finding in inspected.findings.items():
        items = {each.item for each in finding.changes} if name in inspected.watched else set()
        if finding.repairs and (finding.report is None or name not in inspected.watched):
            items.update(finding.failed, (item for item, _ in finding.repairs if item in finding.verify))
        yield from ((name, item, finding) for item in sorted(items))


def _is_watched(facts: NodeFacts) -> bool:
    return facts.inspected is not None and bool(facts.inspected.watched) and is_settled(facts) and is_reachable(facts)


def _is_urgent(finding: Finding, facts: NodeFacts) -> bool:
    return finding.boot != boot_of(facts.node) or (bool(finding.verify) and finding.report is None)


def _slot_length(interval: int) -> float:
    return min(interval / 6, _LONGEST_SLOT)


def _after(slots: list[tuple[int, str]], phase: float) -> int:
    return bisect_right(slots, phase, key=lambda each: each[0])

"""Checks that an updated host still reads its package sources (UNA-12).

A node whose DNS or TLS an update has broken stays Ready. Other hosts tell that from an outage of the mirror.
"""

import heapq
from collections.abc import Mapping
from operator import ne
from typing import Final

from nodewright.api.health import Health
from nodewright.engine.constraints.inspections import FRESH_SECONDS
from nodewright.engine.constraints.interface import Hold
from nodewright.engine.node.checks import PASSES, Result, Verdict, is_new
from nodewright.engine.node.facts import NodeFacts
from nodewright.engine.node.findings import update_findings
from nodewright.engine.node.progress import seconds
from nodewright.engine.node.repairs import is_reachable
from nodewright.engine.writes.context import Context
from nodewright.model.health import SOURCES, NodeHealth
from nodewright.model.inspection import Finding
from nodewright.model.texts import shorten
from nodewright.words import printable

_WITNESSES: Final = 3
_PLACE_LABELS: Final = ("node.kubernetes.io/instance-type", "topology.kubernetes.io/zone")
_SHORTEST_PAUSE: Final = 15
_LONGEST_PAUSE: Final = 1800
_LONGEST_COMPARISON: Final = 3600
_AWAITED: Final = Result(Verdict.PENDING, "the host has yet to be inspected after its update", SOURCES)


class Sources:
    """The check for one reconcile. `inspections` collects when each host must be inspected again."""

    def __init__(self, context: Context, health: Health, facts: Mapping[str, NodeFacts]) -> None:
        self._context, self._health, self._facts = context, health, facts
        self.inspections: dict[str, float] = {}
        self._witnesses: dict[tuple[tuple[str, ...], float], dict[str, Finding]] = {}

    def check(self, node: NodeFacts, state: NodeHealth) -> Result:
        """Return the result. A cordoned node is not inspected, so the check waits for its return to service."""
        finding = self._finding(node)
        if finding is None or node.pick is None or node.node.spec.unschedulable or not must_read_sources(node, state):
            return PASSES
        if node.pick.interrupted and len(self._facts) == 1:
            return PASSES  # it has no witness, and the update can reach no other node
        if finding.report is None:
            if not finding.verify and node.inspected is not None and not node.inspected.undecided:
                self.inspections[node.name] = self._context.now  # an edit has erased the finding that asked for it
            return _AWAITED
        if _reads(finding, state):
            return PASSES
        cause = printable(shorten(finding.report.message or finding.report.gaps), one_line=True)
        verdict, others = self._compare(node, state, finding, seconds(node.pick.time))
        return Result(verdict, f"since its update, the host cannot read its package sources ({cause}){others}", SOURCES)

    def _compare(self, node: NodeFacts, state: NodeHealth, finding: Finding, start: float) -> tuple[Verdict, str]:
        """Judge a host that cannot read its sources by its witnesses, and schedule the inspections that this needs."""
        began = max(finding.unknown_since or finding.time, start)
        pause = min(max(finding.time - began, _SHORTEST_PAUSE), _LONGEST_PAUSE)
        self.inspections[node.name] = finding.time + pause
        read_at, is_awaited, is_shared = list[int](), False, False
        if (key := (_place(node), start - FRESH_SECONDS)) not in self._witnesses:
            self._witnesses[key] = self._find_witnesses(*key)
        for name, each in self._witnesses[key].items():
            if each.time <= began:
                self.inspections[name] = began + 1
                is_awaited = finding.time < began + _LONGEST_COMPARISON
            elif _reads(each, state):
                read_at.append(each.time)
            else:
                self.inspections[name] = each.time + 2 * pause
                is_shared |= each.unknown_since >= start - FRESH_SECONDS
        if is_shared or not (read_at or is_awaited or finding.is_unknown):
            return (Verdict.UNKNOWN if finding.is_unknown else Verdict.PASSES), ", and neither can another host"
        if is_awaited or not read_at:
            return Verdict.PENDING, ""
        is_lasting = finding.time > max(min(read_at) + self._health.timeout_seconds, seconds(state.since))
        return (Verdict.FAILS if is_lasting else Verdict.PENDING), ", but other hosts can"

    def hold(self) -> Hold:
        """Return the inspections that are due, and the time of the next."""
        now, times = self._context.now, self.inspections
        due = tuple(sorted(name for name, at in times.items() if at <= now))
        return Hold(inspect=due, ask_again_at=min((at for at in times.values() if at > now), default=None))

    def _finding(self, node: NodeFacts) -> Finding | None:
        findings = update_findings(self._context.scope, (node.at_rest or node).inspected)
        return max(findings, key=lambda each: each.report is None or each.report.is_in_doubt, default=None)

    def _find_witnesses(self, place: tuple[str, ...], recent: float) -> dict[str, Finding]:
        """Return a few idle hosts. The best have no older problem, the same type and zone, and lack the update."""
        idle = (it for it in self._facts.values() if not (it.is_member or it.unproven) and is_reachable(it))
        ranked = (
            (
                0 < each.unknown_since < recent,
                sum(map(ne, _place(it), place)),
                it.complete and not each.due,
                it.name,
                each,
            )
            for it in idle
            if (each := self._finding(it)) is not None
        )
        return {name: each for *_, name, each in heapq.nsmallest(_WITNESSES, ranked)}


def must_read_sources(node: NodeFacts, state: NodeHealth) -> bool:
    """Whether a serving node has got updates, and could read its sources before."""
    return state.unread is not None and not state.unchanged and not is_new(node)


def _reads(finding: Finding, state: NodeHealth) -> bool:
    return not finding.is_unknown and (finding.report is None or finding.report.unread <= (state.unread or 0))


def _place(node: NodeFacts) -> tuple[str, ...]:
    """Hosts with the same values of these labels tend to have the same sources."""
    return tuple(node.node.metadata.labels.get(key, "") for key in _PLACE_LABELS)

"""Simulates what inspections find (INS-10). A host lacks a package until its stage has run, unless a rule says more."""

import re
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Final

from controller_runtime.testing.rules import Kind, Outcome, Rule, RuleSet, Step, parse_rule
from nodewright.agent.report import EXIT_CODES, LONGEST_MESSAGE, NEEDS_INTERRUPT, REBOOT_ITEM, Change, Report
from nodewright.api import keys
from nodewright.api.nodewright import NodeWrightSpec, Package
from nodewright.api.status import Stage, State
from nodewright.model.outcome import NodeOutcome
from nodewright.words import counted

_FORM: Final = re.compile(r"(.*):(already_right|drift)((?:[=,].*)?)", re.DOTALL)
_KEYS: Final = ("cr", "package", "version", "node")
_SECONDS: Final = 3.0
"""How long an inspection runs."""
_RECORDED_SECONDS: Final = 30.0
"""By then, the operator has acted on a result."""

_Place = tuple[str, str, str]
"""A NodeWright, a package and a node."""


@dataclass(frozen=True, slots=True)
class HostRule:
    """A parsed `--fail` rule for hosts. They drift at the time `at`, or are already right if that is None."""

    at: float | None
    rule: Rule


def parse_host_rule(text: str) -> HostRule | None:
    """Parse `key=pattern,...:already_right` or `...:drift=SECONDS`. Return None for any other outcome."""
    found = _FORM.fullmatch(text)
    if found is None:
        return None
    match, drifts, rest = found[1], found[2] == "drift", found[3]
    if others := sorted(set(re.findall(r"(?:^|,)(\w+)=", match)).difference(_KEYS)):
        raise ValueError(f"rule {text!r}: {others[0]!r} is not one of {', '.join(_KEYS)}")
    if drifts != bool(re.match("=[^,]", rest)):
        raise ValueError(f"rule {text!r}: write already_right without a value, or drift=SECONDS after the start")
    try:
        rule = parse_rule(f"{match}:hang{rest}")
    except ValueError as error:
        raise ValueError(str(error).replace(repr(f"{match}:hang{rest}"), repr(text))) from None
    return HostRule(rule.outcome.seconds if drifts else None, replace(rule, text=text))


class SimulatedHosts:
    """The state of the hosts. `specs` has the current spec of each NodeWright."""

    def __init__(
        self, specs: Mapping[str, NodeWrightSpec], rules: Sequence[HostRule], now: Callable[[], float]
    ) -> None:
        self._specs, self._now = specs, now
        self._rules = [(each.at, RuleSet([each.rule])) for each in rules]
        self._outcomes: dict[tuple[str, str], NodeOutcome] = {}
        self._right: dict[tuple[_Place, str], bool] = {}
        self._drifts: dict[_Place, set[float]] = {}
        self._found: set[_Place] = set()
        self.found_at = 0.0
        """When an inspection last found new drift."""

    def observe(self, cr: str, outcomes: Mapping[str, NodeOutcome]) -> None:
        """Follow the nodes' state, and apply the rules once for each node and version."""
        for name, package in self._specs[cr].packages.items():
            for node, outcome in outcomes.items() if package.drift_detection or package.interrupts_if_needed else ():
                self._outcomes[cr, node], place = outcome, (cr, name, node)
                if (place, package.version) in self._right:
                    continue
                step = Step(node=node, pod=node, cr=cr, package=name, version=package.version, container=name)
                times = {at for at, rules in self._rules if rules.decide(step)}
                self._right[place, package.version] = None in times
                if later := {at for at in times if at is not None and at >= self._now()}:
                    self._drifts.setdefault(place, set()).update(later)

    def decide(self, step: Step) -> Outcome | None:
        """Return how a container ends, if the host decides that."""
        place, outcome = (step.cr, step.package, step.node), self._outcomes.get((step.cr, step.node))
        if not step.work or outcome is None or (package := self._package(place)) is None:
            return None
        entry = outcome.entries.get(f"{step.package}|{package.version}")
        past = {at for at in self._drifts.get(place, ()) if at <= self._now()}
        is_applied = entry is not None and (entry.state is State.COMPLETE or entry.is_repair)
        is_right = is_applied or self._right.get((place, package.version))
        changes = [each for each in _changes(package) if past or not (is_right or each.item == REBOOT_ITEM)]
        if step.stage == keys.INSPECT_STAGE:
            if past and place not in self._found:
                self._found.add(place)
                self.found_at = self._now()
            return _reported(changes)
        if step.stage == Stage.CONFIG and past:
            if entry is not None and entry.skips_interrupt and any(each.interrupt for each in changes):
                return Outcome(kind=Kind.FAIL, exit_code=NEEDS_INTERRUPT, message="the node needs the interrupt")
            self._drifts[place] -= past
            self._found.discard(place)
        return None

    def next_drift(self) -> float | None:
        """Return the time of the first drift that an inspection has yet to find. It gets two intervals for that."""
        times = (
            at
            for place, drifts in self._drifts.items()
            if place not in self._found and (package := self._package(place)) and package.drift_detection
            for at in drifts
            if self._now() < at + 2 * package.drift_detection.seconds
        )
        return min(times, default=None)

    def is_pending(self) -> bool:
        """Whether a drift is still to be found, or its repair waits for something."""
        if self.next_drift() is not None or (self._found and self._now() < self.found_at + _RECORDED_SECONDS):
            return True
        return any(self._outcomes[cr, node].reason is not None for cr, _, node in self._found)

    def never_applied(self) -> list[str]:
        """Return the text of each rule that matched no package with `driftDetection` or `IfNeeded`."""
        return [rule.text for _, rules in self._rules for rule in rules.never_applied()]

    def warnings(self) -> Iterator[str]:
        """Yield a line for each package that is left with drift."""
        for cr, name in sorted({place[:2] for place in self._found}):
            nodes = counted(sum(place[:2] == (cr, name) for place in self._found), "node")
            yield f"{cr}: package {name} has drifted on {nodes}; this is reported, and was not repaired"

    def _package(self, place: _Place) -> Package | None:
        return self._specs[place[0]].packages.get(place[1])


def _changes(package: Package) -> list[Change]:
    kinds = ["checks"] if package.host is None else package.host.declaration
    return [Change(kind, "different", "as declared", interrupt=kind != "sysctls") for kind in kinds]


def _reported(changes: Sequence[Change]) -> Outcome:
    if not changes:
        return Outcome(seconds=_SECONDS)
    message = Report("differs", changes).encoded(LONGEST_MESSAGE)
    return Outcome(kind=Kind.FAIL, exit_code=EXIT_CODES["differs"], message=message, seconds=_SECONDS)

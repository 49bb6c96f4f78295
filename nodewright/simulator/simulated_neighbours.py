"""Simulates a spot reclaim and a health agent's quarantine during a node's change (OTH-8)."""

import asyncio
import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any, Final

import msgspec

from controller_runtime.testing.rules import Rule, RuleSet, Step, parse_rule
from controller_runtime.transport import ApiError
from nodewright.api.nodewright import NodeWrightSpec
from nodewright.api.other_controllers import ControllerHold
from nodewright.model.maintenance import Maintenance
from nodewright.model.objects import Node
from nodewright.model.outcome import NodeOutcome
from nodewright.simulator.embedded_cluster import SimulatedCluster
from nodewright.words import counted, shortened

_FORM: Final = re.compile(r"(.*):(reclaim|quarantine)((?:[=,].*)?)", re.DOTALL)
_KEYS: Final = ("cr", "package", "version", "node")
_NOTICE: Final = {"key": "aws-node-termination-handler/spot-itn", "effect": "NoSchedule"}
_NOTICE_SECONDS: Final = 120.0
_QUARANTINE_SECONDS: Final = 600.0
_NVSENTINEL: Final = ControllerHold(name="nvsentinel", annotation="quarantineHealthEvent")


@dataclass(frozen=True, slots=True)
class NeighbourRule:
    """A parsed `--fail` rule for another controller. `seconds` is a reclaim's delay, or a quarantine's length."""

    reclaims: bool
    seconds: float
    rule: Rule


def parse_neighbour_rule(text: str) -> NeighbourRule | None:
    """Parse `key=pattern,...:reclaim[=SECONDS]` or `...:quarantine[=SECONDS]`. Return None for any other outcome."""
    found = _FORM.fullmatch(text)
    if found is None:
        return None
    match, reclaims, rest = found[1], found[2] == "reclaim", found[3]
    if others := sorted(set(re.findall(r"(?:^|,)(\w+)=", match)).difference(_KEYS)):
        raise ValueError(f"rule {text!r}: {others[0]!r} is not one of {', '.join(_KEYS)}")
    try:
        rule = parse_rule(f"{match}:hang{rest}")
    except ValueError as error:
        raise ValueError(str(error).replace(repr(f"{match}:hang{rest}"), repr(text))) from None
    seconds = rule.outcome.seconds or (0.0 if reclaims else _QUARANTINE_SECONDS)
    return NeighbourRule(reclaims, seconds, replace(rule, text=text))


class SimulatedNeighbours:
    """Acts on a node once, when its first stage has begun. `policies` are the MaintenancePolicies in force."""

    def __init__(
        self, cluster: SimulatedCluster, specs: Mapping[str, NodeWrightSpec], rules: Sequence[NeighbourRule]
    ) -> None:
        self._cluster, self._specs = cluster, specs
        self._rules = [(each, RuleSet([each.rule])) for each in rules]
        self._nodes: dict[str, Node] = {}
        self._decided: set[tuple[str, str]] = set()
        self._tasks: dict[str, asyncio.Task[None]] = {}
        self._unguarded: list[str] = []
        self.policies: Sequence[Maintenance] = ()
        self.removed: list[str] = []

    def observe(self, cr: str, outcomes: Mapping[str, NodeOutcome]) -> None:
        """Start what the rules ask for on the nodes whose change has begun."""
        for name, outcome in outcomes.items() if self._rules else ():
            self._nodes[name], pick = outcome.plan.node, outcome.plan.pick
            if pick is None or not pick.changed or (cr, name) in self._decided or name in self._tasks:
                continue
            self._decided.add((cr, name))
            packages = self._specs[cr].packages.items()
            steps = [
                Step(node=name, pod=name, cr=cr, package=key, version=it.version, container=key) for key, it in packages
            ]
            if rule := next((each for each, rules in self._rules if any(map(rules.decide, steps))), None):
                act = self._reclaim if rule.reclaims else self._quarantine
                self._tasks[name] = asyncio.get_running_loop().create_task(act(name, rule.seconds))

    def is_holding(self) -> bool:
        """Whether a quarantine or a reclaim has yet to end."""
        return not all(each.done() for each in self._tasks.values())

    def never_applied(self) -> list[str]:
        """Return the text of each rule that matched no node."""
        return [rule.text for _, rules in self._rules for rule in rules.never_applied()]

    def warnings(self) -> Iterator[str]:
        """Yield what the other controllers did that the outcome does not show."""
        if self.removed:
            names = shortened(sorted(self.removed), 5)
            yield f"{counted(len(self.removed), 'node')} reclaimed, and left out of the results: {names}"
        if self._unguarded:
            yield (
                f"no MaintenancePolicy has a hold for {shortened(sorted(self._unguarded), 5)}, so the rollout ignored "
                "the quarantine; add one under spec.otherControllers.holds"
            )

    async def _reclaim(self, name: str, delay: float) -> None:
        await asyncio.sleep(delay + 1)  # the patch that starts the stage comes first
        taints = [*msgspec.to_builtins(self._nodes[name].spec.taints), _NOTICE]
        self._cluster.patch(f"/api/v1/nodes/{name}", {"spec": {"taints": taints}}, "merge-patch")
        await asyncio.sleep(_NOTICE_SECONDS)
        if (kubelets := self._cluster.kubelets) is not None:
            try:
                await kubelets.down(name, mark_unknown=True)
                await kubelets.delete_node(name)
            except (ApiError, LookupError):  # a user of the playground has deleted it
                return
            self.removed.append(name)

    async def _quarantine(self, name: str, seconds: float) -> None:
        labels = self._nodes[name].metadata.labels
        holds = [hold for it in self.policies if it.others and it.selects(labels) for hold in it.others.holds]
        self._unguarded += [] if holds else [name]
        await asyncio.sleep(1)
        self._mark(name, holds[0] if holds else _NVSENTINEL, is_on=True)
        await asyncio.sleep(seconds)
        self._mark(name, holds[0] if holds else _NVSENTINEL, is_on=False)

    def _mark(self, name: str, hold: ControllerHold, *, is_on: bool) -> None:
        path, value = f"/api/v1/nodes/{name}", hold.values[0] if hold.values else "True"
        body: dict[str, Any]
        if hold.condition is not None:
            condition = {"type": hold.condition, **({"status": value} if is_on else {"$patch": "delete"})}
            path, body = f"{path}/status", {"status": {"conditions": [condition]}}
        else:
            marks = {hold.label or hold.annotation: value if is_on else None}
            body = {"metadata": {"labels" if hold.label else "annotations": marks}}
        self._cluster.patch(path, body, "strategic-merge-patch")

"""Draws the `edits` histories: a fault history in which users also keep changing packages, policies and selectors."""

from dataclasses import replace
from itertools import count
from random import Random
from typing import Any

from tests.simulation.scenario import Happening, Scenario, draw

Spec = dict[str, Any]
POLICY = "policy"
TIERS = ("t1", "t2", None)
STRATEGIES = ("fixed", "linear", "exponential")
FILES = ("a.conf", "b.conf", "c.ini")
INTERRUPTS = (
    {"type": "noop"},
    {"type": "service", "services": ["kubelet"]},
    {"type": "service", "services": ["crio"]},
    {"type": "restartAllServices"},
    {"type": "reboot"},
)
POOL = {"matchLabels": {"pool": "a"}}
_ANY_TIER = {"matchExpressions": [{"key": "tier", "operator": "Exists"}]}
SELECTORS = (
    POOL,
    POOL | {"matchExpressions": [{"key": "tier", "operator": "NotIn", "values": ["t1"]}]},
    _ANY_TIER,
    {"matchExpressions": [{"key": "pool", "operator": "In", "values": ["a", "b"]}]},
)
_LENGTH = 60.0


def draw_edits(seed: int) -> Scenario:
    """Every other seed has a DeploymentPolicy from the start, and every third has `REAPPLY_ON_REBOOT`.

    What chance rarely brings about has its own seeds: a compartment stops in every fourth, and in every eighth the
    NodeWrights keep overtaking each other.
    """
    rnd = Random(f"edits of {seed}")
    stops, overtakes = seed % 4 == 2, seed % 8 == 5
    drawn = map(draw, count(100_000 + 50 * seed))
    base = next(each for each in drawn if 4 <= len(each.nodes) <= 6 and len(each.crs) > overtakes)
    first = [{"do": "retier", "node": node, "tier": rnd.choice(TIERS)} for node in base.nodes] + [_policy(rnd)]
    for spec in base.crs.values():
        _extend(rnd, spec)
        if seed % 2 == 0:
            spec.pop("interruptionBudget", None)
            spec["deploymentPolicy"] = POLICY
    failing = rnd.sample(base.nodes, rnd.choice([0, 1, 2, 3])) if seed % 2 == 0 else []
    moves = rnd.choices(list(MOVES), list(MOVES.values()), k=rnd.choice([4, 8, 12]))
    later = [{"at": round(rnd.uniform(0.5, _LENGTH), 2), **move(rnd, base)} for move in moves]
    if stops:
        failing = [rnd.choice(base.nodes[:2]), *failing]
        for part in filter(None, [*first[-1]["spec"]["compartments"], first[-1]["spec"].get("default")]):
            part["strategy"] = {rnd.choice(STRATEGIES): {"failureThreshold": 1, "safetyLimit": 100}}
    later += _overtaking(rnd, base) if overtakes else []
    return replace(
        base,
        seed=seed,
        world="edits",
        settings=base.settings | {"reapply_on_reboot": seed % 3 == 0},
        rules=[f"node={node},stage={rnd.choice(['apply', 'config'])}:fail=1" for node in failing] + base.rules,
        happenings=[{"at": 0.0, **each} for each in first] + sorted(base.happenings + later, key=lambda it: it["at"]),
        deletes=True,
    )


def _extend(rnd: Random, spec: Spec) -> None:
    for package in spec["packages"].values():
        package["uninstall"] = {"enabled": rnd.random() < 0.5}
        if rnd.random() < 0.3:
            package.setdefault("interrupt", rnd.choice(INTERRUPTS))
        if rnd.random() < 0.6:
            package["configMap"] = dict.fromkeys(rnd.sample(FILES, rnd.randint(1, 3)), "1")
            if rnd.random() < 0.5:
                package["configInterrupts"] = {rnd.choice([min(package["configMap"]), "*"]): rnd.choice(INTERRUPTS)}
    if rnd.random() < 0.4:
        spec["runtimeRequired"], spec["autoTaintNewNodes"] = True, rnd.random() < 0.6
        spec["runtimeRequiredCordonAfter"] = rnd.random() < 0.3
    if rnd.random() < 0.3:
        spec["deploymentPolicyOptions"] = {"resetBatchStateOnCompletion": rnd.random() < 0.5}


def _overtaking(rnd: Random, scenario: Scenario) -> list[Happening]:
    """Every few seconds another NodeWright comes first, while slow interrupts run (INT-11, ROL-17)."""
    scenario.rules.append("stage=interrupt:succeed=6")
    for spec in scenario.crs.values():
        spec["packages"]["aa"].setdefault("interrupt", INTERRUPTS[0])
    names = sorted(scenario.crs)
    return [
        {"at": round(5 * turn + rnd.random(), 2), "do": "edit", "cr": name, "spec": {"priority": 40 - turn}}
        for turn, name in enumerate(names * 2, start=1)
    ]


def _limits(rnd: Random) -> Spec:
    budget = rnd.choice([{"count": rnd.randint(1, 3)}, {"percent": rnd.choice([1, 40, 100])}])
    if rnd.random() < 0.25:
        return {"budget": budget}
    kind = rnd.choice(STRATEGIES)
    limits = {"initialBatch": rnd.randint(1, 3), "batchThreshold": rnd.choice([1, 50, 100])}
    limits["safetyLimit"] = rnd.choice([1, 50, 100])
    limits |= {"failureThreshold": rnd.randint(1, 2)} if rnd.random() < 0.6 else {}
    limits |= {"linear": {"delta": rnd.randint(1, 2)}, "exponential": {"growthFactor": 2}}.get(kind, {})
    return {"budget": budget, "strategy": {kind: limits}}


def _policy(rnd: Random, _: Scenario | None = None) -> Happening:
    """Compartments that overlap, each with a budget and with any strategy or none."""
    selectors = [(tier, {"matchLabels": {"tier": tier}}) for tier in TIERS if tier] + [("broad", _ANY_TIER)]
    compartments = [
        {"name": rnd.choice([name, f"other-{name}"]), "selector": selector, **_limits(rnd)}
        for name, selector in rnd.sample(selectors, rnd.randint(0, 3))
    ]
    default = {"default": _limits(rnd)} if not compartments or rnd.random() < 0.8 else {}
    spec = {"compartments": compartments, "resetBatchStateOnCompletion": rnd.random() < 0.6, **default}
    return {"do": "policy", "spec": spec}


def _policy_gone(rnd: Random, _: Scenario) -> Happening:
    return {"do": "policy-gone", "seconds": rnd.choice([3.0, 20.0])}


def _cr(rnd: Random, scenario: Scenario) -> str:
    return rnd.choice(sorted(scenario.crs))


def _edit(rnd: Random, scenario: Scenario, **patch: Any) -> Happening:
    return {"do": "edit", "cr": _cr(rnd, scenario), "spec": patch}


def _edit_package(rnd: Random, scenario: Scenario, patch: Spec | None) -> Happening:
    cr = _cr(rnd, scenario)
    return {"do": "edit", "cr": cr, "spec": {"packages": {rnd.choice(sorted(scenario.crs[cr]["packages"])): patch}}}


def _config(rnd: Random, scenario: Scenario) -> Happening:
    return _edit_package(rnd, scenario, {"configMap": {rnd.choice(FILES): rnd.choice([None, "1", "2", "3"])}})


def _interrupt(rnd: Random, scenario: Scenario) -> Happening:
    interrupt = rnd.choice([None, *INTERRUPTS])
    return _edit_package(rnd, scenario, {"interrupt": interrupt and {"services": None} | interrupt})


def _uninstall(rnd: Random, scenario: Scenario) -> Happening:
    enabled, applies = rnd.choice([(True, True), (True, True), (True, False), (False, False)])
    return _edit_package(rnd, scenario, {"uninstall": {"enabled": enabled, "apply": applies}})


def _package_removed(rnd: Random, scenario: Scenario) -> Happening:
    return _edit_package(rnd, scenario, None)


def _selector(rnd: Random, scenario: Scenario) -> Happening:
    return _edit(rnd, scenario, nodeSelectors={"matchLabels": None, "matchExpressions": None} | rnd.choice(SELECTORS))


def _sequencing(rnd: Random, scenario: Scenario) -> Happening:
    return _edit(rnd, scenario, sequencing=rnd.choice(["node", "all"]), priority=rnd.choice([50, 100, 150]))


def _pacing(rnd: Random, scenario: Scenario) -> Happening:
    policy, budget = rnd.choice([(POLICY, None), (None, {"count": 2, "percent": None})])
    return _edit(rnd, scenario, deploymentPolicy=policy, interruptionBudget=budget)


def _retier(rnd: Random, scenario: Scenario) -> Happening:
    return {"do": "retier", "node": rnd.choice(scenario.nodes), "tier": rnd.choice(TIERS)}


def _batches_reset(rnd: Random, scenario: Scenario) -> Happening:
    return {"do": "reset-batches", "cr": _cr(rnd, scenario)}


def _finalizer_removed(rnd: Random, scenario: Scenario) -> Happening:
    return {"do": "remove-finalizer", "cr": _cr(rnd, scenario)}


def _drain_again(rnd: Random, scenario: Scenario) -> Happening:
    return {"do": "drain-again", "cr": _cr(rnd, scenario), "node": rnd.choice(scenario.nodes)}


def _reboot(rnd: Random, scenario: Scenario) -> Happening:
    return {"do": "reboot", "node": rnd.choice(scenario.nodes), "seconds": rnd.choice([0.5, 5.0])}


MOVES = {
    _config: 8, _uninstall: 5, _selector: 4, _retier: 3, _policy: 3, _interrupt: 2, _sequencing: 2, _pacing: 2,
    _reboot: 2, _policy_gone: 1, _package_removed: 1, _batches_reset: 1, _finalizer_removed: 1, _drain_again: 1,
}  # fmt: skip
"""What users do, and how often."""

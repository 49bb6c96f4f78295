"""Draws a scenario in which all features can meet.

Each entry of `FEATURES` has its own random numbers, so adding one changes nothing else about existing seeds.
"""

from dataclasses import replace
from random import Random

from tests.simulation import scenario as faults
from tests.simulation.combined.events import DRIFTS, EVENTS, LONG
from tests.simulation.combined.incidents import INCIDENTS
from tests.simulation.combined.machines import HARMS, TRAITS
from tests.simulation.combined.noise import NOISE
from tests.simulation.combined.scenario import (
    BEGIN,
    CHECKS,
    MAIN,
    NEIGHBOURS,
    Combined,
    Spec,
    declared,
    driver,
    freeze,
    health,
    hooks,
    kernel,
    nodewright,
    package,
    windows,
    with_updates,
)
from tests.simulation.combined.user import REMEDIES

HARMLESS = (
    "scale-up",
    "scale-down",
    "spot-reclaim",
    "empty-nodes-removed",
    "driver-upgrade",
    "restore",
    "node-deleted",
    "busy",
    "hook-denies",
    "freeze-begins",
    "operator-killed",
    "edit-version",
)
"""Events after which a good package must still complete without a person."""
_OPERATOR_FAULTS = ("fault", "cut", "end", "silence", "lag", "expire", "kill", "restart")


def draw(seed: int, *, is_quiet: bool = False) -> Combined:
    """Every fourth seed is a good package on a mixed, autoscaled or spot fleet."""
    nodes = [f"n{number}" for number in range(Random(seed).choice([3, 4, 4, 5]))]
    scenario = Combined(seed=seed, nodes=nodes, crs={}, unattended=seed % 4 == 3)
    for feature in FEATURES if is_quiet else (*FEATURES, _tolerance, _noise, _drains, _incidents):
        scenario = feature(Random(f"{feature.__name__} {seed}"), scenario) or scenario
    return scenario


def _packages(rnd: Random, scenario: Combined) -> None:
    options = {"interrupt": rnd.choice(["reboot", "reboot", "reboot", "noop"]), "uninstall": rnd.random() < 0.3}
    change = rnd.choice(["install", "install", "upgrade", "upgrade", "config"])
    tools = {"tools": package("tools")} if rnd.random() < 0.2 else {}
    if change != "install":
        scenario.installed.update(tools, driver=driver("1.0.0", **options))
    wanted = driver("1.0.0", "b", **options) if change == "config" else driver("2.0.0", **options)
    scenario.crs[MAIN] = nodewright({"driver": wanted, **tools})


def _replicas(rnd: Random, scenario: Combined) -> Combined:
    return replace(scenario, replicas=rnd.choice([0, 0, 0, 0, 0, 1, 2, 2]))


def _other_nodewrights(rnd: Random, scenario: Combined) -> None:
    if rnd.random() < 0.25:
        scenario.crs["kernel"] = kernel(priority=rnd.choice([50, 50, 150]))
    for spec in scenario.crs.values():
        spec["sequencing"] = rnd.choice(["node", "node", "all"])


def _budgets(rnd: Random, scenario: Combined) -> None:
    def limits() -> Spec:
        kind = rnd.choice([None, None, "fixed", "linear", "exponential"])
        stops = {"failureThreshold": 1} if rnd.random() < 0.2 else {}
        strategy = {"strategy": {kind: {"initialBatch": rnd.choice([1, 1, 2]), **stops}}} if kind else {}
        return {"budget": {"count": rnd.choice([1, 1, 2])}, **strategy}

    for spec in scenario.crs.values():
        if rnd.random() < 0.35:
            spec["deploymentPolicy"] = "policy"
            odd = {"name": "odd", "selector": {"matchLabels": {"tier": "t1"}}, **limits()}
            scenario.deployment_policy.update(default=limits(), compartments=rnd.choice([[], [odd]]))
        elif budget := rnd.choice([None, {"count": 1}, {"count": 1}, {"count": 2}, {"count": 4}, {"percent": 50}]):
            spec["interruptionBudget"] = budget


def _maintenance(rnd: Random, scenario: Combined) -> None:
    if rnd.random() < 0.4:
        scenario.policies["fleet"] = {"maxUnavailable": {"count": rnd.randint(1, 2)}}
    if rnd.random() < 0.15:
        scenario.policies["first"] = {"nodeSelector": {"matchLabels": {"rack": "r0"}}, "maxUnavailable": {"count": 1}}
    if rnd.random() < 0.35:
        budgets = [each.get("interruptionBudget", {"count": 9}).get("count", 1) for each in scenario.crs.values()]
        fits = min(budgets) > 1 and not scenario.policies and not scenario.deployment_policy
        together = rnd.random() < (0.8 if fits else 0 if scenario.unattended else 0.15)
        scenario.policies["racks"] = {
            "topology": {"key": "rack", "maxDomains": rnd.choice([1, 1, 2]), "together": together}
        }


def _windows(rnd: Random, scenario: Combined) -> None:
    if rnd.random() < 0.35:
        closes, frozen = BEGIN // 60 + rnd.randint(1, 8), BEGIN + rnd.randint(2, 400)
        scenario.policies["nights"] = {
            "windows": windows(closes, closes + rnd.choice([3, 20])),
            **rnd.choice([{}, {"minRemaining": "90s"}]),
            **rnd.choice([{}, {"freezes": [freeze(frozen, frozen + rnd.choice([100, 900]))]}]),
        }


def _pacing(rnd: Random, scenario: Combined) -> None:
    for spec in scenario.crs.values():
        spec.update(pacing=rnd.choice(["Batches", "Batches", "Rolling"]), prePullImages=rnd.random() < 0.3)


def _health(rnd: Random, scenario: Combined) -> None:
    for name, spec in scenario.crs.items():
        if rnd.random() < (0.65 if name == MAIN else 0.3):
            checks = [each for each in CHECKS if name == MAIN and (each == "gpus" or rnd.random() < 0.3)]
            spec["health"] = health(*checks, maxFailed=rnd.choice([0, 0, 1]), **rnd.choice([{}, {"soak": "2m"}]))
            if spec["pacing"] == "Batches" and rnd.random() < 0.5:
                spec["health"]["approveAfter"] = [1]
            if "probe" in checks:
                spec["hooks"] = hooks("probe")


def _hooks(rnd: Random, scenario: Combined) -> None:
    for spec in scenario.crs.values():
        if rnd.random() < 0.35:
            spec.setdefault("hooks", []).extend(hooks("ticket", *(["alerts"] if spec["pacing"] == "Batches" else [])))


def _workloads(rnd: Random, scenario: Combined) -> None:
    busy = rnd.choice([{}, {"busyNodes": "Defer"}, {"busyNodes": "Defer"}, {"busyNodes": "Defer", "cordonAfter": "1m"}])
    if rnd.random() < 0.45:
        for spec in scenario.crs.values():
            spec["workloads"] = {"honorPodAnnotation": True, "protectFromAutoscalers": True, **busy}
    if rnd.random() < 0.3:
        scenario.crs[MAIN]["drainConfig"] = {"timeout": "3m"}
    if rnd.random() < 0.25:
        scenario.happenings.append(
            {"at": 0, "do": "busy", "node": rnd.choice(scenario.nodes), "seconds": rnd.choice([200, LONG])}
        )


def _fleet(rnd: Random, scenario: Combined) -> None:
    scenario.crs[MAIN]["runtimeRequired"] = rnd.random() < 0.4
    for node in scenario.nodes:
        if rnd.random() < (0.6 if scenario.unattended else 0.25):
            scenario.traits[node] = [rnd.choice([each for each in TRAITS if each != "slow-tools"])]


def _harm(rnd: Random, scenario: Combined) -> Combined | None:
    if scenario.unattended or rnd.random() < 0.4:
        return None
    spec = scenario.crs[MAIN]
    wanted, checks = spec["packages"]["driver"], [each["name"] for each in spec.get("health", {}).get("checks", ())]
    is_config = wanted["version"] == "1.0.0"
    effects = [
        effect
        for effect, rule in HARMS.items()
        if effect not in (*CHECKS, "cuts-off")
        and not (rule and is_config)
        and (wanted["interrupt"]["type"] == "reboot" or "stage=interrupt" not in rule)
    ]
    harm = {"effect": rnd.choice(effects + 2 * checks), **({"config": "b"} if is_config else {"version": "2.0.0"})}
    if rnd.random() < 0.4:
        harm["nodes"] = sorted(rnd.sample(scenario.nodes, 2))
    if harm["effect"] == "fails-uninstall":
        scenario.happenings.append({"moment": "complete", "at": 200.3, "do": "delete-and-uninstall"})
    return replace(scenario, harm=harm, remedy=rnd.choice(REMEDIES))


def _events(rnd: Random, scenario: Combined) -> None:
    spec = scenario.crs[MAIN]
    moments = ["waiting", "draining", "config", "interrupt", "post-interrupt", "verifying", "soaking", "complete"]
    moments += ["rebooting"] * (spec["packages"]["driver"]["interrupt"]["type"] == "reboot")
    moments += ["pulling"] * spec["prePullImages"] + ["failed"] * 3 * bool(scenario.harm)
    moments += ["approval"] * ("approveAfter" in spec.get("health", {}))
    # Ranking each event by a number of its own keeps most seeds as they are when an event is added.
    names = sorted(
        HARMLESS if scenario.unattended else EVENTS.keys() - DRIFTS - {*NOISE, *INCIDENTS},
        key=lambda it: Random(f"{it} {scenario.seed}").random(),
    )
    for name in names[: rnd.choice([0, 1, 2, 2, 3, 4])]:
        when = {"moment": rnd.choice(moments)} if rnd.random() < 0.7 else {}
        node = {"node": rnd.choice(scenario.nodes)} if rnd.random() < 0.3 else {}
        at = round(rnd.uniform(0.1, 9 if when else 150), 2)
        scenario.happenings.append({**when, "at": at, "do": name, **node, "seconds": rnd.choice([15, 100, 400, LONG])})


def _inspections(rnd: Random, scenario: Combined) -> None:
    if rnd.random() > 0.2:
        return
    for packages in filter(None, (scenario.installed, scenario.crs[MAIN]["packages"])):
        packages["driver"] = declared(packages["driver"])
        if scenario.seed % 2:
            packages["driver"] = with_updates(packages["driver"])
    for node in rnd.sample(scenario.nodes, rnd.randint(1, 3)):
        drift = {"at": round(rnd.uniform(0.1, 300), 2), "do": rnd.choice(list(DRIFTS)), "node": node}
        scenario.happenings.insert(rnd.randint(0, len(scenario.happenings)), drift)


def _reverts(rnd: Random, scenario: Combined) -> None:
    if "host" in (wanted := scenario.crs[MAIN]["packages"]["driver"]) and rnd.random() < 0.5:
        wanted["revertAfter"] = "4m"


def _cut_offs(rnd: Random, scenario: Combined) -> Combined | None:
    """More protected changes. Some cut their nodes off, and others wait for a long stage of another package."""
    packages = scenario.crs[MAIN]["packages"]
    if "host" not in packages["driver"] and rnd.random() < 0.1:
        for each in filter(None, (scenario.installed, packages)):
            each["driver"] = declared(each["driver"])
        packages["driver"]["revertAfter"] = "4m"
    if "revertAfter" not in packages["driver"]:
        return None
    if rnd.random() < 0.3:
        packages["tools"] = package("tools", "2.0.0", interrupt={"type": "reboot"})
        scenario.traits.setdefault(rnd.choice(scenario.nodes), []).append("slow-tools")
    if scenario.unattended or rnd.random() < 0.3:
        return None
    bad = {"config": "b"} if packages["driver"]["version"] == "1.0.0" else {"version": "2.0.0"}
    where = rnd.choice([{}, {"nodes": sorted(rnd.sample(scenario.nodes, 2))}])
    for each in scenario.happenings:
        if "moment" in each and rnd.random() < 0.5:
            each["moment"] = rnd.choice(["cut-off", "reverting", "failed"])
    return replace(scenario, harm={"effect": "cuts-off", **bad, **where}, remedy=rnd.choice(REMEDIES))


def _operator_faults(rnd: Random, scenario: Combined) -> Combined | None:
    if rnd.random() > 0.3:
        return None
    drawn = faults.draw(scenario.seed).happenings
    for each in [it for it in drawn if it["do"] in _OPERATOR_FAULTS and it.get("who", "operator") == "operator"][:4]:
        fault = each | {"at": round(rnd.uniform(0, 60), 2)} | ({"operator": 0} if "operator" in each else {})
        scenario.happenings.insert(rnd.randint(0, len(scenario.happenings)), fault)
    return replace(scenario, operators=2, elect=True) if rnd.random() < 0.1 else None


def _rollbacks(rnd: Random, scenario: Combined) -> None:
    if "health" in scenario.crs[MAIN] and rnd.random() < 0.35:
        scenario.crs[MAIN]["health"]["onHalt"] = "Rollback"
    if scenario.installed and not scenario.unattended and rnd.random() < 0.25:
        moment = "failed" if scenario.harm else rnd.choice(["config", "verifying", "complete"])
        scenario.happenings.insert(0, {"moment": moment, "at": round(rnd.uniform(0.1, 40), 2), "do": "rollback"})


def _neighbours(rnd: Random, scenario: Combined) -> None:
    if rnd.random() < 0.2:
        scenario.policies["neighbours"] = NEIGHBOURS


def _tolerance(rnd: Random, scenario: Combined) -> None:
    if "health" in scenario.crs[MAIN] and rnd.random() < 0.4:
        scenario.crs[MAIN]["health"]["maxFailedPercent"] = rnd.choice([50, 100])


def _drains(rnd: Random, scenario: Combined) -> None:
    if scenario.crs[MAIN]["runtimeRequired"] and rnd.random() < 0.4:
        scenario.crs[MAIN]["newNodeBudget"] = rnd.choice([{"count": 1}, {"percent": 100}])
    if rnd.random() > 0.25:
        return
    for spec in scenario.crs.values():
        spec["drainConfig"] = {"timeout": "1m", "onTimeout": "Defer", "delay": rnd.choice(["0s", "20s"])}
    if not scenario.unattended:
        scenario.noise.append({"at": rnd.choice([0, 100]), "do": "pdb", "seconds": rnd.choice([150, 400, LONG])})


def _noise(rnd: Random, scenario: Combined) -> None:
    for name in rnd.sample(NOISE, rnd.choice([1, 2] if scenario.unattended else [0, 0, 1, 2])):
        if name.endswith(("beforehand", "boot", "labels")):
            scenario.noise.append({"at": 0, "do": name, "node": rnd.choice(scenario.nodes)})
        elif name != "registry-outage" or "slow-tools" not in str(scenario.traits):  # it needs its whole timeout
            moment = rnd.choice(["soaking", "soaking", "soaking", "verifying", "interrupt", "config", "waiting"])
            scenario.noise.append({"moment": moment, "at": round(rnd.uniform(0.1, 40), 2), "do": name})


def _incidents(rnd: Random, scenario: Combined) -> None:
    if not scenario.unattended and rnd.random() < 0.3:
        when = {"moment": rnd.choice(["verifying", "soaking", "complete"]), "at": round(rnd.uniform(0.1, 40), 2)}
        scenario.noise.append({**when, "do": rnd.choice(INCIDENTS), "seconds": rnd.choice([100, 400, LONG])})


FEATURES = (
    _packages, _other_nodewrights, _budgets, _maintenance, _windows, _pacing, _health, _hooks, _workloads, _fleet,
    _harm, _events, _operator_faults, _rollbacks, _inspections, _reverts, _cut_offs, _neighbours, _replicas,
)  # fmt: skip
"""Each adds to the scenario, or returns a changed copy."""

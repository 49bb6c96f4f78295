"""What drains have to get past in a scenario: pods, budgets, drain settings, and what happens to them meanwhile.

Drawn from numbers of its own, so that scenarios without drains stay as they were. Relied on by `scenario`.
"""

import random
from typing import Any, Final

from tests.simulation.workloads import GUARD, SINGLE

Drawn = tuple[list[dict[str, Any]], list[dict[str, Any]]]
EVICTION_EFFECTS: Final = (
    "429", "429", "409", "500", "500", "503", "403", "lost", "lost-after", "500-after", "slow", "slow-after", "hang",
)  # fmt: skip


def draw_drains(seed: int, crs: dict[str, dict[str, Any]], nodes: list[str], length: float) -> Drawn:
    """The workloads and happenings of three in four scenarios that have interrupts; the specs get
    their drain settings.
    """
    rnd = random.Random(f"drains of {seed}")
    interrupts = any("interrupt" in package for spec in crs.values() for package in spec["packages"].values())
    if not interrupts or rnd.random() >= 0.75:
        return [], []
    for spec in crs.values():
        _settings(rnd, spec)
    workloads = [_set(rnd, name, len(nodes)) for name in ("web", "db")[: rnd.randint(1, 2)]]
    for _ in range(rnd.choice([0, 1, 2, 4])):
        workloads.append({"kind": rnd.choice(SINGLE), "node": rnd.choice(nodes)})
    moves = [_uncordon, _cordon, _pod, _pod, _budget, _second_budget, _refused, _refused]
    happenings = []
    for _ in range(rnd.choice([2, 4, 8])):
        move = rnd.choice(moves)
        what = move(rnd, nodes, [one["name"] for one in workloads if one["kind"] == "set"])
        happenings.append({"at": round(rnd.uniform(0.0, length), 2), **what})
    return workloads, happenings


def _settings(rnd: random.Random, spec: dict[str, Any]) -> None:
    config: dict[str, Any] = {}
    if (timeout := rnd.choice([None, None, "10s", "40s"])) is not None:
        config["timeout"] = timeout
    for key, often in (("force", 0.3), ("deleteEmptyDirData", 0.3)):
        if rnd.random() < often:
            config[key] = False
    if rnd.random() < 0.15:
        config["disableEviction"] = True
    if (grace := rnd.choice([None, None, "0s", "2500ms"])) is not None:
        config["gracePeriod"] = grace
    if config:
        spec["drainConfig"] = config
    if rnd.random() < 0.6:
        spec["podNonInterruptLabels"] = {"matchLabels": dict(GUARD)}


def _set(rnd: random.Random, name: str, nodes: int) -> dict[str, Any]:
    replicas = rnd.randint(1, min(6, 2 * nodes))
    least = rnd.choice([None, replicas - 1, replicas - 1, replicas])
    return {"kind": "set", "name": name, "replicas": replicas, "least": least, "grace": rnd.choice([1, 5, 30])}


def _uncordon(rnd: random.Random, nodes: list[str], sets: list[str]) -> dict[str, Any]:
    return {"do": "uncordon", "node": rnd.choice(nodes)}


def _cordon(rnd: random.Random, nodes: list[str], sets: list[str]) -> dict[str, Any]:
    return {"do": "cordon", "node": rnd.choice(nodes), "seconds": rnd.choice([5.0, 60.0, 200.0])}


def _pod(rnd: random.Random, nodes: list[str], sets: list[str]) -> dict[str, Any]:
    return {
        "do": "pod",
        "kind": rnd.choice([*SINGLE, "bare", "empty-dir", "guard"]),
        "node": rnd.choice(nodes),
        "seconds": rnd.choice([5.0, 30.0, 90.0]),
    }


def _budget(rnd: random.Random, nodes: list[str], sets: list[str]) -> dict[str, Any]:
    return {"do": "budget", "of": rnd.choice(sets), "least": rnd.choice([0, 100]), "seconds": rnd.choice([5.0, 60.0])}


def _second_budget(rnd: random.Random, nodes: list[str], sets: list[str]) -> dict[str, Any]:
    """The API server answers 500 to whoever evicts a pod with two."""
    return {"do": "second-budget", "of": rnd.choice(sets), "seconds": rnd.choice([5.0, 60.0])}


def _refused(rnd: random.Random, nodes: list[str], sets: list[str]) -> dict[str, Any]:
    return {
        "do": "fault", "who": "operator", "method": "POST", "resource": "eviction", "skip": rnd.choice([0, 0, 1, 2]),
        "times": rnd.choice([1, 2, 4]), "effect": rnd.choice(EVICTION_EFFECTS),
        "seconds": round(rnd.uniform(0.05, 4.0), 2),
    }  # fmt: skip

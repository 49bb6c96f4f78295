"""Rollouts that harm hosts: packages that fail on every node, hosts that never boot again, and slow shutdowns.

Drawn from a random stream of its own, so that the other scenarios stay as they were. `scenario` calls it.
"""

import random
from typing import Any, Final

Drawn = tuple[list[str], list[dict[str, Any]]]
SHARE: Final = 0.35
SIZES: Final = range(2, 6)
"""That share of the clusters of these sizes get a harmful package. More nodes would cost time and show nothing new."""
STAGE_TIMEOUT: Final = "60s"
"""Short enough for a host that stays down to fail while the history still runs."""
FIXED_VERSION: Final = "1.4.0"
"""Higher than any version that is drawn elsewhere."""
RESCUES: Final = ("repair", "ignore", "delete")


def draw_hosts(seed: int, crs: dict[str, dict[str, Any]], nodes: list[str]) -> Drawn:
    """Return the kubelets' rules and the happenings.

    Changes one package of one spec, and may give that spec a budget.
    """
    rnd = random.Random(f"hosts of {seed}")
    if rnd.random() >= SHARE or len(nodes) not in SIZES:
        return [], []
    cr = min(crs)  # no other NodeWright comes before it, until a priority is edited
    spec = crs[cr]
    name = rnd.choice(sorted(spec["packages"]))
    package = spec["packages"][name]
    if rnd.random() < 0.8:
        spec["interruptionBudget"] = {"count": rnd.choice([1, 1, 2])}
    harm = rnd.choices([_failing_package, _dead_host, _slow_shutdown], [40, 35, 25])[0]
    rule = harm(rnd, package, nodes)
    happenings = []
    if harm is not _slow_shutdown:
        for at in sorted(rnd.sample([30.0, 50.0, 90.0, 120.0, 180.0], rnd.randint(1, 2))):
            fixes = harm is _failing_package and rnd.random() < 0.5
            what = _new_version(spec, name) if fixes else {"do": "rescue", "how": rnd.choice(RESCUES)}
            happenings.append({"at": at, "cr": cr, **what})
    return [f"cr={cr},{rule.format(name)}"], happenings


def _failing_package(rnd: random.Random, package: dict[str, Any], nodes: list[str]) -> str:
    package.setdefault("interrupt", {"type": rnd.choice(["reboot", "reboot", "noop"])})
    stage = rnd.choice(["apply", "config", "post-interrupt", "post-interrupt"])
    return f"package={{}},version={package['version']},stage={stage}:fail=1"


def _dead_host(rnd: random.Random, package: dict[str, Any], nodes: list[str]) -> str:
    package.update(interrupt={"type": "reboot"}, stageTimeout=STAGE_TIMEOUT)
    where = rnd.choice(["~.*", rnd.choice(nodes[:2])])
    return f"node={where}:never_boot{rnd.choice(['', '=4', '=8'])}"


def _slow_shutdown(rnd: random.Random, package: dict[str, Any], nodes: list[str]) -> str:
    package["interrupt"] = {"type": "reboot"}
    return f"node=~.*:slow_shutdown={rnd.choice([3, 12, 45])}"


def _new_version(spec: dict[str, Any], name: str) -> dict[str, Any]:
    packages: dict[str, Any] = {name: {"version": FIXED_VERSION}}
    for other, package in spec["packages"].items():
        if name in package.get("dependsOn", {}):
            packages[other] = {"dependsOn": {name: FIXED_VERSION}}
    return {"do": "edit", "spec": {"packages": packages}}

"""The rows of the table for rollbacks, and for fleets whose nodes differ in what they need.

In the `back-*` rows the moment is one of the rollback, which follows a failure on the second node.

| manifest | what is rolled back, or repaired |
| --- | --- |
| `back-version` | a version that reboots, to one that does not, after a halt. A later NodeWright waits |
| `back-config` | the same for a configuration |
| `back-stack` | a driver, while another package that was applied before it is halfway out |
| `back-manual` | a version with `uninstall.enabled`, without `health`. The moment `failed` precedes the command |
| `mixed` | nothing: a new version needs only a sysctl on two nodes, and a reboot on the other two |
| `mixed-repair` | the same difference, as drift |
"""

from dataclasses import replace

from tests.simulation.combined import incidents, noise  # noqa: F401 - they add their events, and those of `neighbours`
from tests.simulation.combined.events import DRIFTS, EVENTS
from tests.simulation.combined.predictions import PREDICTIONS
from tests.simulation.combined.scenario import MAIN, Combined, Spec, declared, driver, health, nodewright, package

_ROWS = {
    "back-version": (
        "requested", "apply", "config", "interrupt", "rebooting", "post-interrupt", "verifying", "draining",
        "rolled-back",
    ),
    "back-config": ("requested", "config", "rebooting", "verifying", "rolled-back"),
    "back-stack": ("requested", "config", "complete"),
    "back-manual": ("failed", "uninstall-interrupt", "config"),
    "mixed": ("inspecting", "complete", "rebooting", "approval"),
    "mixed-repair": ("config", "rebooting"),
}  # fmt: skip
MANIFESTS = tuple(_ROWS)
CELLS = [
    f"{manifest}/{moment}/{event}"
    for manifest, moments in _ROWS.items()
    for moment in moments
    for event in (EVENTS if manifest.startswith("mixed") else [*(EVENTS.keys() - DRIFTS.keys()), *PREDICTIONS])
]
CELLS.sort(key=lambda name: (MANIFESTS.index(name.partition("/")[0]), name))

_ONE = {"interruptionBudget": {"count": 1}}
_AUTOMATIC = _ONE | {"health": health("gpus", onHalt="Rollback", timeout="1m")}
_QUIET = package("driver", configMap={"driver.conf": "a"})
_LATER = nodewright({"plugin": package("plugin")}, priority=120)


def cell(manifest: str, moment: str, event: str) -> Combined:
    happening = {"moment": moment, "at": 2.3, "do": event}
    base = Combined(seed=0, nodes=["n0", "n1", "n2"], crs={}, happenings=[happening], needs_moments=True)
    if manifest.startswith("mixed"):
        return _mixed(base, driver("1.0.0" if manifest == "mixed-repair" else "2.0.0"))
    base = replace(base, after="failed", harm={"effect": "fails-config", "version": "2.0.0", "nodes": ["n1"]})
    if manifest == "back-stack":
        return _stack(base)
    if manifest == "back-manual":
        crs = {MAIN: nodewright({"driver": driver("2.0.0", uninstall=True)}, **_ONE)}
        return replace(base, installed={"driver": driver("1.0.0")}, crs=crs, rolls_back=moment != "failed", after="")
    wanted, harm = (
        (driver("2.0.0"), {"version": "2.0.0"})
        if manifest == "back-version"
        else (driver("1.0.0", "b"), {"config": "b"})
    )
    crs = {MAIN: nodewright({"driver": wanted}, **_AUTOMATIC)} | ({"plugin": _LATER} if "version" in harm else {})
    return replace(base, installed={"driver": _QUIET}, crs=crs, harm={"effect": "gpus", "nodes": ["n1"], **harm})


def _stack(base: Combined) -> Combined:
    def packages(tools: str) -> Spec:
        return {"driver": _QUIET, "tools": package("tools", tools, interrupt={"type": "reboot"})}

    edit = {"moment": "complete", "at": 20.3, "do": "edit-version"}
    crs = {MAIN: nodewright(packages("2.0.0"), **_AUTOMATIC)}
    return replace(base, installed=packages("1.0.0"), crs=crs, after="requested", happenings=[edit, *base.happenings])


def _mixed(base: Combined, wanted: Spec) -> Combined:
    needs = {"n0": "sysctl", "n1": "sysctl", "n2": "file", "n3": "file"}
    drifts = [{"at": 0, "do": f"drift-{item}", "node": node} for node, item in needs.items()]
    checks = health("gpus", soak="1m", approveAfter=[1])
    return replace(
        base,
        nodes=list(needs),
        installed={"driver": declared(driver("1.0.0"))},
        crs={MAIN: nodewright({"driver": declared(wanted)}, health=checks, interruptionBudget={"count": 2})},
        policies={"fleet": {"maxUnavailable": {"count": 1}}},
        happenings=[*drifts, *base.happenings],
    )

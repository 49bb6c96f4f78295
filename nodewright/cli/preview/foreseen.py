"""The result of `plan`: a rollout's batches, packages, interrupts and configuration changes (CLI-11)."""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from nodewright.api.hooks import Hook
from nodewright.api.nodewright import Interrupt, NodeWrightSpec, Package
from nodewright.api.workloads import Pacing
from nodewright.cli.preview.package_steps import Step
from nodewright.engine.node.owed import merged
from nodewright.engine.node.package_order import package_order
from nodewright.model.reason import Reason
from nodewright.model.snapshot import CR
from nodewright.model.times import rfc3339


@dataclass(slots=True)
class Foreseen:
    """A rollout as `plan` predicts it.

    `batches` maps (compartment, batch number) to the batch's nodes. `held` maps each node that cannot start to the
    reason.
    """

    name: str
    change: str
    packages: list[dict[str, Any]]
    interrupts: list[dict[str, Any]]
    config: dict[str, list[str]]
    already: int = 0
    batches: dict[tuple[str, int], list[str]] = field(default_factory=dict)
    held: dict[str, str] = field(default_factory=dict)
    later: int = 0
    """The number of nodes whose batches were not planned, because planning reached its limit."""
    waits: dict[str, Reason] = field(default_factory=dict)
    """For each node that must wait for a maintenance window or the end of a freeze, the reason for its first wait."""
    health: str = ""
    approvals: list[int] = field(default_factory=list)
    """The batches after which the rollout would wait for an approval."""
    hooks: Sequence[Hook] = ()
    pacing: Pacing = Pacing.BATCHES
    pre_pulls: bool = False
    started: dict[str, int] = field(default_factory=dict)
    """For each node, the index of the planned reconcile that starts the node.

    With `pacing: Rolling`, the nodes of one batch can start in different reconciles.
    """
    together: frozenset[str] = frozenset()
    """The nodes that a MaintenancePolicy with `topology.together` selects."""
    host_packages: frozenset[str] = frozenset()
    if_needed: Sequence[str] = ()
    """The packages whose interrupt depends on an inspection. The plan assumes that every node needs it."""
    inspections_per_day: int = 0
    rollback: str = ""
    reasons: dict[str, Reason] = field(default_factory=dict)
    """The reasons of the nodes in `held`."""
    is_cut_short: bool = False
    """Nodes were still starting when planning reached its limit."""
    drains: list[str] = field(default_factory=list)
    due: dict[str, list[str]] = field(default_factory=dict)
    """The items that each node's last inspection has made due for a repair."""

    def to_fields(self) -> dict[str, Any]:
        """Return the fields for JSON and YAML output."""
        batches = [{"compartment": c, "batch": b, "nodes": nodes} for (c, b), nodes in self.batches.items()]
        worked_on = sum(len(nodes) for nodes in self.batches.values())
        openings = [reason.until for reason in self.waits.values() if reason.until is not None]
        return {
            "nodewright": self.name,
            "change": self.change,
            "packages": self.packages,
            "interrupts": self.interrupts,
            "configChanges": self.config,
            "completeAlready": self.already,
            "nodes": worked_on,
            "cordonedNodes": worked_on if self.interrupts else 0,
            "batches": batches,
            "held": self.held,
            "approvals": self.approvals,
            "hooks": [{"name": each.name, "when": each.when, "endpoint": each.endpoint} for each in self.hooks],
            "pacing": self.pacing.value,
            "prePullImages": self.pre_pulls,
            "interruptsIfNeeded": list(self.if_needed),
            "inspectionJobsPerDay": self.inspections_per_day,
            "nextOpening": rfc3339(min(openings)) if openings else None,
            **({"rollback": self.rollback} if self.rollback else {}),
            **({"due": self.due} if self.due else {}),
            "whole": not self.later,
        }


def planned_packages(spec: NodeWrightSpec, steps: Mapping[Step, Sequence[str]]) -> list[dict[str, Any]]:
    """Return the packages in dependency order, each with the stages that most nodes would run."""
    found = []
    for name in package_order(spec.packages):
        package = spec.packages[name]
        most = max((step for step in steps if step.package == name), key=lambda step: len(steps[step]), default=None)
        found.append(
            {
                "package": name,
                "version": package.version,
                "stages": list(most.stages) if most is not None else [],
                "interrupt": package.interrupt.type.value if package.interrupt is not None else None,
                "dependsOn": dict(package.depends_on),
                **({"revertAfterSeconds": seconds} if (seconds := package.revert_after_seconds) else {}),
            }
        )
    return found


def planned_interrupts(spec: NodeWrightSpec, steps: Iterable[Step]) -> list[dict[str, Any]]:
    """Return the interrupts that each node would run. Packages that can run together share one (INT-10)."""
    interrupted: dict[str, list[Interrupt]] = {}
    for step in steps:
        owed = step.interrupts or tuple(filter(None, [spec.packages[step.package].interrupt]))
        if owed and {"interrupt", "uninstall-interrupt"} & set(step.stages):
            interrupted.setdefault(step.package, []).extend(owed)
    levels: dict[str, int] = {}
    groups: dict[int, list[str]] = {}
    for name in package_order(spec.packages):
        package = spec.packages[name]
        before = [
            levels[dependency] + (spec.packages[dependency].interrupt is not None)
            for dependency in package.depends_on
            if dependency in levels
        ]
        levels[name] = max(before, default=0)
        if name in interrupted:
            groups.setdefault(levels[name], []).append(name)
    found = []
    for _, names in sorted(groups.items()):
        _, interrupt = merged((name, own) for name in names for own in interrupted[name])
        found.append({"type": interrupt.type.value, "services": list(interrupt.services), "packages": sorted(names)})
    return found


def config_changes(before: CR | None, spec: NodeWrightSpec) -> dict[str, list[str]]:
    """Return the changed configMap keys of each package whose version stays the same.

    Such a change is not applied until every node has completed the package (CHG-1).
    """
    changed: dict[str, list[str]] = {}
    for name, package in spec.packages.items():
        old = before.spec.packages.get(name) if before is not None and before.spec is not None else None
        if old is not None and old.version == package.version and old.config_map != package.config_map:
            had, has = _configuration(old), _configuration(package)
            changed[name] = sorted(key for key in had | has if had.get(key) != has.get(key))
    return changed


def _configuration(package: Package) -> dict[str, object]:
    if package.host is None:
        return dict(package.config_map)
    return {f"host.{kind}": items for kind, items in package.host.declaration.items()}

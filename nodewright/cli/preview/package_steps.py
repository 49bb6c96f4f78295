"""Computes how each package's version would change on each node, and which stages would run, for `plan` and `diff`."""

from collections.abc import Mapping
from dataclasses import dataclass, field

from nodewright.api import keys
from nodewright.api.nodewright import Interrupt, NodeWrightSpec, Package
from nodewright.engine.node.owed import next_stage, owed_interrupts
from nodewright.engine.node.package_order import package_order
from nodewright.model import node_state
from nodewright.model.node_state import Entry, Malformed, Stage, State
from nodewright.model.outcome import NodeOutcome


@dataclass(frozen=True, slots=True)
class Step:
    """A package's version change on a node, and the stages that the change runs.

    `before` or `after` is None if the package is not installed at that point.
    """

    package: str
    before: str | None
    after: str | None
    stages: tuple[str, ...]
    interrupts: tuple[Interrupt, ...] = field(default=(), compare=False)
    """The pending interrupts, which need not be the package's `interrupt`."""


def steps_of(cr: str, spec: NodeWrightSpec, outcomes: Mapping[str, NodeOutcome]) -> dict[Step, list[str]]:
    """Return each package's `Step` in dependency order, with the nodes on which that `Step` would run."""
    found: dict[Step, list[str]] = {}
    for name in package_order(spec.packages):
        for node, outcome in sorted(outcomes.items()):
            step = _step(cr, spec, name, outcome)
            if step is not None:
                found.setdefault(step, []).append(node)
    return found


def _step(cr: str, spec: NodeWrightSpec, name: str, outcome: NodeOutcome) -> Step | None:
    package = spec.packages[name]
    own = [entry for entry in outcome.entries.values() if entry.name == name]
    leaving = next((entry for entry in own if entry.stage.is_uninstall), None)
    before = _version_now(cr, name, outcome)
    if leaving is not None:
        after = ("uninstall-interrupt",) if package.interrupt is not None else ()
        return Step(name, before, None, ("uninstall", *after) if leaving.stage is Stage.UNINSTALL else after)
    if package.uninstall.enabled and package.uninstall.apply:
        return None  # the package is not installed and must not be
    entry = next((entry for entry in own if entry.version == package.version), None)
    stages = _from_apply(package) if entry is None else _from(entry, package)
    owed = () if entry is None else owed_interrupts(entry, package)
    return Step(name, before, package.version, stages, owed) if stages else None


def _from_apply(package: Package) -> tuple[str, ...]:
    return ("apply", "config", *(("interrupt", "post-interrupt") if package.interrupt is not None else ()))


def _from(entry: Entry, package: Package) -> tuple[str, ...]:
    """Return the entry's remaining stages."""
    stage = next_stage(entry)
    interrupts = ("interrupt", "post-interrupt") if owed_interrupts(entry, package) else ()
    if stage is Stage.APPLY and entry.upgrade_pending:
        return ("apply", "upgrade", "config", *interrupts)
    if stage in (Stage.APPLY, Stage.UPGRADE):
        return (stage.value, "config", *interrupts)
    if stage is Stage.CONFIG:
        return ("config", *interrupts)
    return interrupts or (() if stage is None else (stage.value,))


def _version_now(cr: str, name: str, outcome: NodeOutcome) -> str | None:
    """Return the package's version in the node state. If there are several, prefer the complete one."""
    state = node_state.parse(outcome.plan.node.metadata.annotations.get(keys.node_state_key(cr)))
    if isinstance(state, Malformed):
        return None
    own = [entry for entry in state.values() if entry.name == name and entry.state is not State.UNKNOWN]
    return next((entry.version for entry in sorted(own, key=lambda entry: entry.state is not State.COMPLETE)), None)

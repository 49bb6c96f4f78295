"""Computes which stages a rollback would run on which nodes (RBK-3)."""

from collections.abc import Mapping
from dataclasses import replace

import msgspec

from nodewright.api import keys
from nodewright.cli.cluster.found import OnNode
from nodewright.cli.cluster.view import Sight
from nodewright.cli.preview.package_steps import Step, steps_of
from nodewright.engine.node.config_changes import ConfigTarget, follow_config, is_of_other_config
from nodewright.engine.node.cr_scope import Scope
from nodewright.engine.node.undoing import follow_undos
from nodewright.model.node_state import Entry, NodeState, Stage, State
from nodewright.model.outcome import NodeOutcome
from nodewright.model.snapshot import CR, UNKNOWN_AGENT_IMAGE, PlanSettings
from nodewright.workloads.configmaps import config_digest


def rollback_steps(sight: Sight, cr: CR) -> dict[Step, list[str]]:
    """Return each step with its nodes. `cr` has the effective spec of the rollback."""
    assert cr.spec is not None
    scope = Scope.of(cr, cr.spec, PlanSettings(UNKNOWN_AGENT_IMAGE))
    # While the NodeWright is paused, the engine follows versions, and leaves the configuration to `_with_config`.
    paused = msgspec.structs.replace(cr.meta, annotations={**cr.meta.annotations, keys.PAUSE: "true"})
    found: dict[Step, list[str]] = {}
    for node, planned in sorted(sight.plan(replace(cr, meta=paused)).outcomes.items()):
        outcome = msgspec.structs.replace(planned, entries=_with_config(scope, planned.entries))
        for step in _steps(scope, outcome):
            found.setdefault(step, []).append(node)
    return found


def steps_in_effect(cr: CR, outcomes: Mapping[str, NodeOutcome]) -> dict[Step, list[str]]:
    """Return the steps of these planned nodes. Where a rollback uninstalls a version first, the target follows it."""
    assert cr.spec is not None
    rollback, scope = cr.rollback, Scope.of(cr, cr.spec, PlanSettings(UNKNOWN_AGENT_IMAGE))
    going_down = {
        node: each
        for node, each in outcomes.items()
        if rollback and any(map(rollback.uninstalls, each.entries.values()))
    }
    found = steps_of(cr.name, cr.spec, {node: each for node, each in outcomes.items() if node not in going_down})
    for node, outcome in sorted(going_down.items()):
        for step in _steps(scope, outcome):
            found[step] = sorted([*found.get(step, ()), node])
    return found


def effect_on_rollback(before: CR | None, after: CR) -> str:
    """Say what the manifest does to a rollback (RBK-3)."""
    if after.rollback is not None:
        request = after.rollback.request
        packages = ", ".join(sorted(request.packages))
        text = f"the rollback to revision {request.target} stays in effect and overrides this manifest for: {packages}"
        way_out = f"to roll out the withdrawn packages, run: kubectl nodewright rollback {after.name} --cancel"
        return f"{text}; {after.rollback.about_edits(after.name) or way_out}"
    return "this manifest ends the rollback" if before is not None and before.rollback is not None else ""


def _with_config(scope: Scope, entries: NodeState) -> NodeState:
    """Return the entries as they will be once the target's configuration is mounted."""
    configs = {}
    for name, package in scope.spec.packages.items():
        wanted, withdrawn = package.config_map, scope.written.packages.get(name, package).config_map
        entry, digest = entries.get(f"{name}|{package.version}"), config_digest(wanted)
        changed = tuple(key for key in {*wanted, *withdrawn} if wanted.get(key) != withdrawn.get(key))
        configs[name] = ConfigTarget(digest, keys=changed if entry and is_of_other_config(entry, digest) else ())
    return follow_undos(scope, follow_config(scope, entries, configs, ignored=False))


def _steps(scope: Scope, outcome: NodeOutcome) -> list[Step]:
    """An uninstall starts only when the running stage has ended, so the entries may not show it yet."""
    assert scope.rollback is not None
    node, rollback = outcome.plan.node, scope.rollback
    leaving = {
        entry.name: entry.version
        for entry in outcome.entries.values()
        if rollback.uninstalls(entry) or (entry.name in scope.uninstalls and entry.begun)
    }
    steps = [
        Step(name, version, None, _uninstall_stages(scope, outcome.entries[f"{name}|{version}"]))
        for name, version in leaving.items()
    ]
    stored = sorted(OnNode(node, scope.name, None).entries, key=lambda each: each.generation)
    begun = {each.name: each.version for each in stored if each.begun and each.state is not State.UNKNOWN}
    staying = {key: entry for key, entry in outcome.entries.items() if entry.name not in leaving}
    rest = steps_of(scope.name, scope.spec, {node.name: msgspec.structs.replace(outcome, entries=staying)})
    return steps + [replace(each, before=None if each.package in leaving else begun.get(each.package)) for each in rest]


def _uninstall_stages(scope: Scope, entry: Entry) -> tuple[str, ...]:
    if entry.stage is Stage.UNINSTALL_INTERRUPT:
        return ("uninstall-interrupt",)
    return ("uninstall", *["uninstall-interrupt"] * bool(scope.spec.packages[entry.name].interrupt))

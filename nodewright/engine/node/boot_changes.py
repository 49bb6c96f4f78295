"""Reapplies a node's packages after a reboot, if `REAPPLY_ON_REBOOT` is set (RTR-5, RTR-6).

`status.nodeBootIds` has the boot ID under which each node's work was done. When a node's boot ID changes, its node
state is reset and its Jobs are deleted, and only then does the status get the new ID. Until then no stage starts, and
the node still counts against the budget.

The setting is for hosts that lose all changes at every reboot. If a NodeWright's interrupt caused the reboot,
reapplying the packages does not reboot the node again, because that would loop forever.
"""

from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass
from typing import Any

import msgspec

from nodewright.api import keys
from nodewright.api.nodewright import InterruptType
from nodewright.engine.node.cr_scope import Scope
from nodewright.engine.node.facts import NodeFacts
from nodewright.engine.node.version_changes import first_entry, only_due
from nodewright.model.node_state import Entry, NodeState, Stage, State
from nodewright.model.objects import Job
from nodewright.model.pick import is_unfinished


@dataclass(frozen=True, slots=True)
class Boots:
    """The result of checking all nodes for reboots.

    `facts` has the updated facts of each node whose reboot is still being handled. `ids` is the
    new `status.nodeBootIds`.
    """

    facts: Mapping[str, NodeFacts]
    ids: Mapping[str, str]


NO_BOOTS = Boots({}, {})


def follow_boots(
    scope: Scope,
    facts: Mapping[str, NodeFacts],
    published: Mapping[str, Any],
    *,
    jobs_at: Callable[[str], Iterable[Job]],
    waits: Callable[[NodeFacts], bool],
    frozen: bool,
) -> Boots:
    """Find the nodes that have rebooted since their packages were applied, and reset their node state.

    `jobs_at` returns the Jobs of all NodeWrights for a node label. `waits` returns whether a node must first get its
    runtime-required taint back. With `frozen` (a disabled NodeWright), nothing changes. For a NodeWright that is being
    deleted, only the Jobs are deleted and entries keep their stage.
    """
    before = known_ids(published)
    changed: dict[str, NodeFacts] = {}
    ids: dict[str, str] = {}
    for name, item in facts.items():
        now, then = item.node.status.node_info.boot_id, before.get(name, "")
        if not now or not then or now == then:
            ids.update({name: now or then} if now or then else {})
        elif frozen or item.ignored or item.malformed is not None:
            ids[name] = then
        else:
            changed[name] = _rebooted(scope, item.at_rest or item, then, jobs_at(item.label))
            ids[name] = now if is_handled(changed[name]) and not waits(changed[name]) else then
    return Boots(changed, ids)


def known_ids(published: Mapping[str, Any]) -> dict[str, str]:
    """Return the published `nodeBootIds` without malformed values (LIF-1)."""
    found = published.get("nodeBootIds")
    if not isinstance(found, Mapping):
        return {}
    return {name: value for name, value in found.items() if isinstance(value, str)}


def is_handled(facts: NodeFacts) -> bool:
    """Whether the operator has finished resetting a rebooted node, so that the status may record the new boot ID."""
    return facts.entries == facts.before and (facts.own_reboot or not facts.jobs.own)


def caused_by(jobs: Iterable[Job], then: str) -> bool:
    """Whether one of the Jobs is the interrupt that rebooted the node (RTR-6).

    `then` is the boot ID from before the reboot. An interrupt Job records the boot ID under which it started.
    """
    return any(job.metadata.annotations.get(keys.BOOT_ID) == then for job in jobs)


def _rebooted(scope: Scope, facts: NodeFacts, then: str, jobs: Iterable[Job]) -> NodeFacts:
    # Also check the entries: the interrupt's Job may expire before the host has booted.
    own = caused_by((view.job for view in facts.jobs.interrupts), then) or any(
        entry.boot_id == then for entry in facts.entries.values()
    )
    entries = _reset(scope, facts.entries, then if own or caused_by(jobs, then) else "")
    if not entries and is_unfinished(facts.pick):
        entries = _due_first(scope)
    return msgspec.structs.replace(
        facts,
        entries=facts.entries if scope.deleting else entries,
        packages=(),
        ended=(),
        complete=False,
        awaits_health=False,
        startable=(),
        moving=True,
        failed=False,
        outcome=None,
        group=None,
        cordon_needed=True,
        asks_to_cordon=False,
        rebooted=True,
        own_reboot=own,
        confirmations=(),
    )


def _reset(scope: Scope, entries: NodeState, interrupted: str) -> NodeState:
    """Return the node state for a node that has rebooted, reset so that every package runs again.

    An uninstall keeps its stage but loses its saved progress (CHG-9). A package that may still have to be uninstalled
    keeps an entry, because it would otherwise count as uninstalled (CHG-7).

    If an interrupt caused the reboot, `interrupted` is the boot ID from before that reboot. A package is then not
    interrupted again if it shared that interrupt, or if its own reboot has already happened (RTR-6).
    """
    kept: dict[str, Entry] = {}
    for key, entry in entries.items():
        if entry.stage.is_uninstall or entry.is_reverted:
            kept[key] = msgspec.structs.replace(entry, before_uninstall=None)
        elif interrupted and _is_settled(scope, entry, interrupted):
            kept[key] = msgspec.structs.replace(_again(scope, entry), boot_id=interrupted)
        elif _is_remembered(scope, entry) and entry.may_be_installed and entry.state is not State.UNKNOWN:
            owes = scope.spec.packages[entry.name].interrupt is not None
            kept[key] = msgspec.structs.replace(_again(scope, entry), interrupt_pending=owes)
    return kept


def _is_remembered(scope: Scope, entry: Entry) -> bool:
    """Whether the entry must stay. Under its old identity, the host rejects a change that it has reverted (RVT-6)."""
    return _may_be_uninstalled(scope, entry) or bool(entry.unconfirmed and entry.name in scope.spec.packages)


def _may_be_uninstalled(scope: Scope, entry: Entry) -> bool:
    """Whether the user has requested the package's uninstall, or could do so before the package is reapplied."""
    package = scope.spec.packages.get(entry.name)
    can = package is not None and package.uninstall.enabled and package.version == entry.version
    return can or entry.name in scope.uninstalls


def _due_first(scope: Scope) -> NodeState:
    """Return a node state with one placeholder entry, for the first package that the node will run.

    Without any entry, the node would lose its membership in its batch. Another node would replace it, and a stopped
    compartment would not let it continue (ROL-10, ROL-10a, ROL-13).
    """
    startable = (name for name in scope.order if name not in scope.uninstalls and scope.obstacles.of(name) is None)
    name = next(startable, None)
    if name is None:
        return {}
    note = only_due(first_entry(scope, name))
    return {note.key: note}


def _is_settled(scope: Scope, entry: Entry, interrupted: str) -> bool:
    """Whether the package needs no further interrupt after the reboot.

    That is so if the package has no other pending interrupt, and either this reboot was also the package's interrupt or
    the package has already rebooted the node once.
    """
    package = scope.spec.packages.get(entry.name)
    if package is None or package.version != entry.version or entry.state is State.UNKNOWN:
        return False
    shared = entry.boot_id == interrupted
    if entry.interrupt_pending or entry.config_keys:
        return shared and entry.stage is Stage.INTERRUPT  # this reboot was its pending interrupt
    return shared or (package.interrupt is not None and package.interrupt.type is InterruptType.REBOOT)


def _again(scope: Scope, entry: Entry) -> Entry:
    """Return the entry reset to `apply`.

    The entry always gets a generation, so that its package counts as possibly installed (CHG-9).
    """
    return msgspec.structs.replace(
        entry,
        stage=Stage.APPLY,
        state=State.IN_PROGRESS,
        run="",
        restarts=0,
        interrupt_pending=False,
        config_keys=(),
        before_config=None,
        generation=entry.generation or scope.generation,
    )

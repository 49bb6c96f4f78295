"""Finds and merges pending interrupts, and decides which stages need a drained node (INT-1, INT-10, LIF-8, CHG-3)."""

from collections.abc import Iterable, Mapping

import msgspec

from nodewright.api.nodewright import Interrupt, InterruptType, Package, config_key_matches
from nodewright.model.node_state import Entry, NodeState, Stage, State
from nodewright.model.withdrawn import STRONGEST_FIRST, replaces


def owed_interrupts(entry: Entry, package: Package) -> tuple[Interrupt, ...]:
    """Return the package's pending interrupts: its `interrupt`, and the `configInterrupts` of changed keys (LIF-8).

    An entry whose `interrupt` stage is unfinished, such as a hand-written entry, needs the package's `interrupt` again.
    An entry with changed keys is the exception, because the package's `interrupt` has already run (CHG-3). Otherwise a
    service restart could turn into a reboot.
    """
    if not (entry.config_keys or package.interrupt or entry.undo_interrupt) or entry.skips_interrupt:
        return ()
    owed = [
        interrupt
        for pattern, interrupt in package.config_interrupts.items()
        if any(config_key_matches(pattern, key) for key in entry.config_keys)
    ]
    at_interrupt = entry.stage is Stage.INTERRUPT and entry.state is not State.COMPLETE and not entry.config_keys
    past = entry.stage is Stage.POST_INTERRUPT or entry.stage.is_uninstall
    if package.interrupt is not None and not past and (entry.interrupt_pending or at_interrupt):
        owed.insert(0, package.interrupt)
    undo = None if past else undo_interrupt(entry)
    if undo is not None and (entry.config_keys or replaces(undo, package.interrupt)):
        owed.append(undo)
    return tuple(owed)


def follow_interrupts(packages: Mapping[str, Package], entries: NodeState) -> NodeState:
    """Clear the pending interrupt of each package whose `interrupt` was removed from the spec.

    This happens once the package's `config` stage is complete. If `interrupt` is later added again, it applies only to
    the package's next version (LIF-8).
    """
    settled = {
        key: msgspec.structs.replace(entry, interrupt_pending=False)
        for key, entry in entries.items()
        if entry.interrupt_pending
        and entry.at(Stage.CONFIG, State.COMPLETE)
        and (package := packages.get(entry.name)) is not None
        and package.version == entry.version
        and package.interrupt is None
    }
    return {**entries, **settled} if settled else entries


def merged(owed: Iterable[tuple[str, Interrupt]]) -> tuple[str, Interrupt]:
    """Merge several interrupts into one. Return the package with the strongest interrupt, and the result (INT-10).

    The result has the strongest type. Unless that is a reboot, it also lists the units of all `service` interrupts,
    because `restartAllServices` only reloads kernel parameters (SAF-9).

    Raises:
        ValueError: `owed` is empty.
    """
    everything = list(owed)
    name, best = min(everything, key=lambda each: (STRONGEST_FIRST.index(each[1].type), each[0]))
    if best.type is InterruptType.REBOOT:
        return name, Interrupt(type=best.type)
    services = {service for _, each in everything if each.type is InterruptType.SERVICE for service in each.services}
    return name, Interrupt(type=best.type, services=tuple(sorted(services)))


def kept_interrupt(entry: Entry) -> Interrupt | None:
    """Return the interrupt that an entry stores for its `uninstall-interrupt` stage (CHG-8).

    Return None if the entry stores no interrupt, or if the stored value is unreadable.
    """
    return _decoded(entry.uninstall_interrupt)


def undo_interrupt(entry: Entry) -> Interrupt | None:
    """Return the interrupt of the withdrawn change that the entry undoes, if any (RBK-4)."""
    return _decoded(entry.undo_interrupt)


def _decoded(stored: msgspec.Raw | None) -> Interrupt | None:
    if stored is None:
        return None
    try:
        kept = msgspec.json.decode(stored, type=_Kept)
        return Interrupt(type=InterruptType(kept.type), services=kept.services)
    except (msgspec.DecodeError, ValueError, RecursionError):
        return None


def keep_interrupt(interrupt: Interrupt) -> msgspec.Raw:
    """Encode an interrupt to store it in an entry. `kept_interrupt` decodes it."""
    return msgspec.Raw(msgspec.json.encode(_Kept(interrupt.type.value, interrupt.services)))


class _Kept(msgspec.Struct, omit_defaults=True):
    type: str
    services: tuple[str, ...] = ()


def runs_drained(entry: Entry, stage: Stage, package: Package) -> bool:
    """Whether the stage may only start on a node that is cordoned and drained (INT-1)."""
    match stage:
        case Stage.APPLY | Stage.UPGRADE | Stage.UNINSTALL:
            undoes = stage is not Stage.UNINSTALL and undo_interrupt(entry) is not None
            return (package.interrupt is not None or undoes) and not entry.skips_interrupt
        case Stage.CONFIG:
            return bool(entry.config_keys or entry.rerun_id) and bool(owed_interrupts(entry, package))
        case Stage.INTERRUPT | Stage.UNINSTALL_INTERRUPT:
            return True
        case Stage.POST_INTERRUPT:
            return False


def needs_cordon(entry: Entry, stage: Stage, package: Package) -> bool:
    """Whether this stage or a later stage of the package needs the node to be cordoned (INT-16)."""
    if stage in (Stage.POST_INTERRUPT, Stage.INTERRUPT, Stage.UNINSTALL, Stage.UNINSTALL_INTERRUPT):
        return True
    return runs_drained(entry, stage, package) or bool(owed_interrupts(entry, package))


def is_through(entry: Entry, package: Package) -> bool:
    """Whether the package has finished its last stage and has no pending interrupt.

    Unlike `is_complete`, this does not check whether the configuration is up to date.
    """
    if entry.stage.is_uninstall or entry.stage is Stage.INTERRUPT or entry.state is not State.COMPLETE:
        return False
    return next_stage(entry) is None and not owed_interrupts(entry, package)


def next_stage(entry: Entry) -> Stage | None:
    """Return the entry's current stage if it is unfinished, otherwise the stage that follows (LIF-9).

    Return None if nothing is left to run, or if only an interrupt could follow.
    """
    if entry.stage is Stage.INTERRUPT:
        return Stage.POST_INTERRUPT
    if entry.state is not State.COMPLETE:
        return entry.stage
    if entry.stage is Stage.APPLY and entry.upgrade_pending:
        return Stage.UPGRADE
    return Stage.CONFIG if entry.stage in (Stage.APPLY, Stage.UPGRADE) else None

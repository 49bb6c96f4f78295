"""Builds the Kubernetes events for a node's stages, interrupts and reboots (JOB-17, INT-13b, RTR-5)."""

from collections.abc import Iterable, Mapping

from nodewright.api import keys
from nodewright.engine.node.job_views import JobView
from nodewright.engine.node.recording import Ended
from nodewright.model.node_plan import Event, EventType
from nodewright.model.node_state import Stage
from nodewright.model.reason import Code
from nodewright.words import counted

STAGE_REASONS: Mapping[Stage, str] = {
    Stage.CONFIG: "State",
    Stage.POST_INTERRUPT: "State",
    Stage.INTERRUPT: "Interrupt",
    Stage.UNINSTALL_INTERRUPT: "Interrupt",
}
"""The reason of the event that is emitted when a stage ends (JOB-17). Stages not listed here use `Apply`."""


def stage_events(cr: str, node: str, ended: Iterable[Ended]) -> tuple[Event, ...]:
    """Return an event on the Node and one on the NodeWright for each stage that has ended (JOB-17, SAF-18).

    On the NodeWright, success events with the same reason are merged into an event series. The Node's event names the
    NodeWright, so that the events of two NodeWrights with the same package are not merged.
    """
    events: list[Event] = []
    for end in ended:
        if end.told:
            continue
        type_ = EventType.NORMAL if end.succeeded else EventType.WARNING
        reason = STAGE_REASONS.get(end.stage, "Apply")
        how = "completed" if end.succeeded else "failed permanently"
        if end.reverted:
            reason, how = Code.REVERTED.value, "was reverted by the host"
        named = ", ".join((f"package{'s' if end.others else ''} {end.package} {end.version}", *end.others))
        note = f"{named}: {end.stage} {how} on {node}{end.reverted and f' ({end.reverted})'}"
        events.append(Event(type_, reason, end.stage.value, f"{note} for NodeWright {cr}", node=node))
        events.append(Event(type_, reason, end.stage.value, note, series="stages" if end.succeeded else None))
        if end.unconfirmed:
            note = f"{node} stayed Ready with its old boot ID after the reboot of {named}; the rollout continues"
            events += [
                Event(EventType.WARNING, "RebootNotConfirmed", end.stage.value, note, node=on) for on in (node, None)
            ]
    return tuple(events)


def verdict_events(node: str, views: Iterable[JobView]) -> tuple[Event, ...]:
    """Return Warning events for each interrupt that has reached its restart limit (INT-13b).

    No events are returned for a Job that is already annotated as failed.
    """
    events: list[Event] = []
    for view in views:
        if not view.evidence.exceeded or keys.RESTART_LIMIT_EXCEEDED in view.job.metadata.annotations:
            continue
        note = f"interrupt Job {view.name} failed on {node} after {counted(view.evidence.restarts, 'restart')}"
        events.append(Event(EventType.WARNING, "Interrupt", "RestartLimitExceeded", note, node=node))
        events.append(Event(EventType.WARNING, "Interrupt", "RestartLimitExceeded", note))
    return tuple(events)


def reboot_events(cr: str, node: str) -> tuple[Event, ...]:
    """Return the events, on the Node and on the NodeWright, for reapplying packages after a reboot (RTR-5)."""
    reason, action = Code.REBOOT.value, "Reconcile"
    again = f"{node} rebooted: all packages run again"
    return (
        Event(EventType.NORMAL, reason, action, f"{again} for NodeWright {cr}", node=node),
        Event(EventType.NORMAL, reason, action, again, series="reboots"),
    )

"""Estimates when a node was cordoned and uncordoned, for `report` (WRK-10). Used if the node has no history."""

from collections.abc import Sequence

from nodewright.api import keys
from nodewright.api.nodewright import NodeWrightSpec
from nodewright.engine.node.progress import seconds
from nodewright.model.node_state import Stage
from nodewright.model.objects import Node
from nodewright.simulator.timeline import Span

_AROUND_INTERRUPTS = (Stage.INTERRUPT, Stage.POST_INTERRUPT, Stage.UNINSTALL_INTERRUPT)


def completed_at(cr: str, node: Node) -> float:
    """Return when the node became complete, in seconds since the epoch, or 0 if it is not complete."""
    found = (each for each in node.status.conditions if each.type == keys.not_ready_condition(cr))
    return max((seconds(each.last_transition_time) for each in found if each.status == "False"), default=0.0)


def last_cordon(
    cr: str, spec: NodeWrightSpec, node: Node, picked: float, spans: Sequence[Span]
) -> tuple[float, float | None] | None:
    """Estimate `(start, end)` of the node's cordon in its latest batch. Return None if it was not cordoned.

    The cordon is assumed to start when the stages that need no cordon have finished. It is assumed to end after the
    last stage that needs a cordon, or after the health checks. `end` is None while the node is still cordoned.

    If a complete node's Jobs were deleted and a package has an interrupt, the cordon is assumed to last from the node's
    selection for the batch until its completion.
    """
    spans = [span for span in spans if span.start >= picked]
    is_cordoned = node.metadata.annotations.get(keys.cordon_key(cr)) == "true"
    behind = [span for span in spans if _is_behind_cordon(spec, span)]
    soak = spec.health.soak_seconds if spec.health is not None else 0.0
    released = completed_at(cr, node) - soak
    if not behind and not is_cordoned:
        interrupts = any(package.interrupt is not None for package in spec.packages.values())
        return (picked, released) if interrupts and not spans and released > picked else None
    first = min((span.start for span in behind), default=float("inf"))
    start = max((span.end for span in spans if span.end is not None and span.end <= first), default=picked)
    if is_cordoned:
        return start, None
    last = max(span.end or span.start for span in behind)
    is_followed = spec.health is None and any(span.start >= last for span in spans if span not in behind)
    return start, last if is_followed else max(last, released)


def _is_behind_cordon(spec: NodeWrightSpec, span: Span) -> bool:
    package = spec.packages.get(span.package)
    has_interrupt = package is not None and package.interrupt is not None
    return span.stage in _AROUND_INTERRUPTS or (has_interrupt and span.stage != Stage.CONFIG)

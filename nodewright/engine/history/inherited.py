"""Carries a rollback over to a NodeWright that is deleted and created again, as in a forced sync (OTH-4).

The revisions are deleted with their owner, so the request waits on the nodes, in `withdrawn_<cr>`.
"""

from dataclasses import replace

from msgspec import structs

from nodewright.api import keys
from nodewright.api.nodewright import NodeWrightSpec
from nodewright.engine.status.unreadable import plan_unreadable
from nodewright.model.effective_spec import with_rollback
from nodewright.model.history_plan import HistoryPlan
from nodewright.model.objects import Node
from nodewright.model.plan import Plan
from nodewright.model.revisions import Outcome, packages_of
from nodewright.model.rollback import Request, count_of, parse_request, request_of
from nodewright.model.snapshot import CR, Snapshot


def withdrawn_annotation(cr: CR, node: Node) -> dict[str, str | None]:
    """Return the change with which the deletion of a NodeWright leaves its rollback on the node, or {}."""
    key, spec, count = keys.withdrawn_key(cr.name), cr.spec or cr.legible, count_of(cr.meta)
    request, text = request_of(cr.meta), None
    if request is None and not count:
        return {}  # it may have been deleted before it took over an earlier request
    if request is not None and spec is not None:
        request = request.without_edited(packages_of(spec if cr.rollback is None else cr.rollback.written))
        text = structs.replace(request, inherited=max(1, count)).dump() if request.packages else None
    return {} if text == node.metadata.annotations.get(key) else {key: text}


def plan_inherited(snapshot: Snapshot, spec: NodeWrightSpec, now: float) -> Plan | None:
    """Return a plan that only requests the earlier NodeWright's rollback again, or None if there is none."""
    cr = snapshot.cr
    if cr.published.get("rollout") or keys.ROLLBACK in cr.meta.annotations:
        return None
    if (request := _left(snapshot, spec)) is None:
        return None
    annotations = {keys.ROLLBACK: request.dump(), keys.ROLLBACK_COUNT: str(request.inherited)}
    meta = structs.replace(cr.meta, annotations=cr.meta.annotations | annotations)
    after = with_rollback(replace(cr, meta=meta), snapshot.revisions or ())
    plan = plan_unreadable(after, now) if after.spec is None else Plan()
    return replace(plan, history=HistoryPlan(annotations=annotations))


def _left(snapshot: Snapshot, spec: NodeWrightSpec) -> Request | None:
    """Return the latest request on a selected node that this NodeWright has neither cancelled nor ended by an edit."""
    key, stored = keys.withdrawn_key(snapshot.cr.name), snapshot.revisions or ()
    marked = (each.metadata for each in snapshot.nodes if key in each.metadata.annotations)
    texts = sorted({each.annotations[key] for each in marked if spec.node_selector_matcher(each.labels)})
    found = (each.without_edited(packages_of(spec)) for each in filter(None, map(parse_request, texts)))
    requests = [each for each in found if each.packages and count_of(snapshot.cr.meta) < each.inherited < 10**8]
    if not any(each.record.outcome is Outcome.ROLLED_BACK for each in stored):
        # A kubelet may edit its Node. That may hold a new NodeWright, but must not choose what it runs.
        requests = [each for each in requests if all(it.digest != each.digest for it in stored)]
    return max(requests, key=lambda each: each.inherited, default=None)

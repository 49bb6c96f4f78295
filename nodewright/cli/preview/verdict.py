"""Runs the admission checks that need the cluster, for `plan` and `diff` (CLI-11, CLI-11a).

The webhook's handler runs locally, on a copy of the cluster's state. It reports missing policies, packages that cannot
be removed yet, and warnings.
"""

from collections.abc import Mapping

import msgspec

from controller_runtime.clock import SystemClock
from controller_runtime.webhook import AdmissionRequest, Operation
from nodewright.api.warnings import WarningSettings
from nodewright.cli.cluster.session import Session
from nodewright.cli.cluster.view import Sight
from nodewright.manifests.reader import Document
from nodewright.operator.admission.cluster_reader import ClusterReader
from nodewright.operator.admission.nodewrights import NodeWrightValidator


async def is_admitted(session: Session, sight: Sight, document: Document) -> bool:
    """Whether admission would accept the document. Errors and warnings are printed to standard error."""

    async def synced() -> None:
        """Do nothing: the stores are already filled."""

    cluster = ClusterReader(sight.stores, sight.catalog, session.client, synced=synced, clock=SystemClock())
    settings = WarningSettings(has_stage_timeout=sight.has_stage_timeout, taint_key=sight.taint_key)
    validator = NodeWrightValidator(cluster, settings=settings)
    held = sight.stores.nodewrights.get(document.name)
    live = {} if held is None else held.metadata.annotations
    metadata = document.fields["metadata"]
    metadata = {**metadata, "annotations": {**live, **(metadata.get("annotations") or {})}}  # they hold a rollback
    stored = {"name": document.name, "annotations": live}
    request = AdmissionRequest(
        uid="",
        operation=Operation.CREATE if held is None else Operation.UPDATE,
        name=document.name,
        object=_as_sent({**document.fields, "metadata": metadata}),
        old_object=None if held is None else _as_sent({"metadata": stored, "spec": held.spec}),
    )
    answer = await validator.judge(request)
    for warning in answer.warnings:
        tell_warning(session, document, warning)
    if not answer.allowed:
        faults = [(each.field, f"{each.field}: {each.message}") for each in answer.causes] or [("", answer.message)]
        for path, fault in faults:
            session.printer.error(document.told(path, f"admission would reject it: {fault}"))
    return answer.allowed


def _as_sent(fields: Mapping[str, object]) -> dict[str, msgspec.Raw]:
    return {name: msgspec.Raw(msgspec.json.encode(value)) for name, value in fields.items()}


def tell_warning(session: Session, document: Document, warning: str) -> None:
    """Print an admission warning, which begins with its field path."""
    path = warning.partition(": ")[0]
    session.printer.note(document.told(path, f"admission would warn: {warning}"))

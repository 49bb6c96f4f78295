"""Applies manifests during a simulation (`--then FILE@TIME`).

As with `kubectl apply`, a field is removed from an object if the new manifest no longer has it.
"""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from typing import Any

import msgspec

from controller_runtime.testing.api_server import ApiRequest, ApiServer
from nodewright.api import keys
from nodewright.api.durations import SECOND, DurationError, parse_duration
from nodewright.api.nodewright import NodeWrightSpec, parse_nodewright_spec
from nodewright.manifests.reader import Document, ManifestError, Manifests, read_manifests
from nodewright.model.effective_spec import with_rollback
from nodewright.model.objects import Node, ObjectMeta
from nodewright.model.revisions import Revision
from nodewright.model.snapshot import CR
from nodewright.operator.admission.rollback_rules import edit_faults
from nodewright.operator.admission.uninstall_rules import holders
from nodewright.operator.caches.api_resources import NODE
from nodewright.simulator.embedded_cluster import CONTROLLER_REVISION, DEPLOYMENT_POLICY, MAINTENANCE_POLICY, NODEWRIGHT

_RESOURCES = {
    keys.NODEWRIGHT_KIND: NODEWRIGHT,
    keys.DEPLOYMENT_POLICY_KIND: DEPLOYMENT_POLICY,
    keys.MAINTENANCE_POLICY_KIND: MAINTENANCE_POLICY,
}


@dataclass(frozen=True, slots=True)
class Later:
    """One `--then` option: its manifests, and when to apply them, in virtual seconds.

    `file` is the path that the user gave.
    """

    at: float
    file: str
    manifests: Manifests


def read_later(texts: Iterable[str]) -> tuple[Later, ...]:
    """Read `FILE@TIME` values, sorted by time.

    Raises:
        ValueError: a value is not FILE@TIME; the message says how to fix it.
        ManifestError: a file is invalid, or has no NodeWright or policy.
    """
    found = []
    for text in texts:
        file, mark, time = text.rpartition("@")
        if not mark or not file:
            raise ValueError(f"{text!r} is not FILE@TIME, such as new.yaml@5m")
        try:
            at = parse_duration(time) / SECOND
        except DurationError as error:
            raise ValueError(f"{text!r}: {error}") from None
        if at <= 0:
            raise ValueError(f"{text!r}: TIME must be above 0; to apply a file at the start, pass it as an argument")
        manifests = read_manifests([file], needs_nodewright=False)
        if not manifests.documents:
            raise ManifestError(f"{file} contains no NodeWright and no policy; pass a manifest that has one")
        found.append(Later(at, file, manifests))
    return tuple(sorted(found, key=lambda later: later.at))


class _Nodes(msgspec.Struct):
    items: list[Node]


class _Revisions(msgspec.Struct):
    items: list[Revision]


class Applying:
    """Applies manifests to the simulated cluster, as `kubectl apply` would.

    It remembers the metadata last applied to each object, so that it can remove the labels and annotations that the
    next manifest omits.
    """

    def __init__(self, server: ApiServer, first: Iterable[Document]) -> None:
        self._server = server
        self._last: dict[tuple[str, str], Mapping[str, Any]] = {(d.kind, d.name): d.fields["metadata"] for d in first}

    def apply(self, document: Document) -> None:
        """Create or replace the object.

        Raises:
            ManifestError: the API server or admission rejects it.
        """
        resource = _RESOURCES[document.kind]
        path = resource.path(name=document.name)
        found = self._server.handle(ApiRequest(method="GET", path=path))
        item = {key: value for key, value in document.fields.items() if key != "status"}
        if found.status == 200:
            live = msgspec.json.decode(found.body)
            self._check_uninstalls(document, live)
            item["metadata"] = self._merged(document, live["metadata"])
            request = ApiRequest(method="PUT", path=path, body=msgspec.json.encode(item))
        else:
            item["metadata"] = {"name": document.name, **_texts(item["metadata"])}
            request = ApiRequest(method="POST", path=resource.path(), body=msgspec.json.encode(item))
        answer = self._server.handle(request)
        if answer.status >= 300:
            message = msgspec.json.decode(answer.body).get("message", answer.status)
            raise ManifestError(document.told("", f"the API server would reject it: {message}"))
        self._last[document.kind, document.name] = document.fields["metadata"]

    def nodes(self) -> list[Node]:
        """Return the simulated nodes, as they are now."""
        answer = self._server.handle(ApiRequest(method="GET", path=NODE.path()))
        return msgspec.json.decode(answer.body, type=_Nodes).items

    def _check_uninstalls(self, document: Document, live: Mapping[str, Any]) -> None:
        """Reject a spec change that is not allowed while a package is still installed on nodes (ADM-18).

        In a real cluster the admission webhook makes this check. The simulation runs no webhooks.
        """
        if document.kind != keys.NODEWRIGHT_KIND:
            return
        before, after = (
            parse_nodewright_spec(spec) for spec in (live.get("spec") or {}, document.fields.get("spec") or {})
        )
        if not isinstance(before, NodeWrightSpec) or not isinstance(after, NodeWrightSpec):
            return
        nodes = {node.name: node for node in self.nodes()}
        held = holders(document.name, nodes.values())
        stored = self._server.handle(ApiRequest(method="GET", path=CONTROLLER_REVISION.path()))
        revisions = msgspec.json.decode(stored.body, type=_Revisions).items
        meta = msgspec.convert(live["metadata"], ObjectMeta)
        old, new = (with_rollback(CR(meta, spec), revisions) for spec in (before, after))
        faults = [
            document.told(fault.path, f"admission would reject it: {fault}")
            for fault in edit_faults(old, new, held, nodes)
        ]
        if faults:
            raise ManifestError("\n".join(faults))

    def _merged(self, document: Document, live: dict[str, Any]) -> dict[str, Any]:
        before = _texts(self._last.get((document.kind, document.name), {}))
        after = _texts(document.fields["metadata"])
        for field in ("labels", "annotations"):
            kept = {key: text for key, text in live.get(field, {}).items() if key not in before.get(field, {})}
            live[field] = {**kept, **after.get(field, {})}
        return live


def _texts(metadata: Mapping[str, Any]) -> dict[str, dict[str, str]]:
    return {field: metadata[field] for field in ("labels", "annotations") if metadata.get(field)}

"""Builds the ControllerRevision that stores a NodeWright's packages (RBK-1)."""

import json
from typing import Final

import msgspec

from nodewright.api import keys
from nodewright.api.nodewright import NodeWrightSpec
from nodewright.model.revisions import MAX_BYTES, Record, digest_of, packages_of
from nodewright.model.snapshot import CR
from nodewright.workloads.claims import owner_reference
from nodewright.workloads.identity import cached_per_object

_AS_IN_GO: Final = {ord(each): f"\\u{ord(each):04x}" for each in "<>&\u2028\u2029"}


@cached_per_object
def packages_digest(spec: NodeWrightSpec) -> str:
    """Identify the revision that has these packages."""
    return digest_of(packages_of(spec))


def revision_body(cr: CR, spec: NodeWrightSpec, number: int, record: Record) -> bytes:
    """Return the encoded object. Its name depends on the UID, so that a recreated NodeWright starts a new history."""
    metadata = {
        "name": f"{keys.safe_name(keys.MAX_LABEL_VALUE, cr.name, cr.meta.uid[:8])}-{packages_digest(spec)}",
        "labels": {keys.LABEL_NAME: keys.label_value(cr.name)},
        "annotations": {keys.HISTORY: msgspec.json.encode(record).decode()},
        "ownerReferences": [owner_reference(cr)],
    }
    kind = {"apiVersion": "apps/v1", "kind": "ControllerRevision"}
    return msgspec.json.encode({**kind, "metadata": metadata, "revision": number, "data": _data(spec)})


def _data(spec: NodeWrightSpec) -> msgspec.Raw:
    """Encode as Go does. The API server encodes `data` again for each patch, and rejects any change of its bytes."""
    text = json.dumps({"packages": packages_of(spec)}, sort_keys=True, separators=(",", ":"), ensure_ascii=False)
    data = text.translate(_AS_IN_GO).encode(errors="replace")
    return msgspec.Raw(data if len(data) <= MAX_BYTES else b'{"tooLarge":true}')

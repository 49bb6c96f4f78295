"""Predicts the spec that `kubectl apply` would store, for `plan` and `diff` (CLI-11).

If a manifest omits a field, `kubectl apply` removes the field only if a previous apply set it. A field that another
client set is kept. For example, `package uninstall` sets `uninstall.apply`, and applying the manifest does not remove
it.
"""

import json
from collections.abc import Mapping
from dataclasses import replace
from typing import Any, Final

from nodewright.cli.cluster.session import Session
from nodewright.cli.preview.field_changes import live_object, spec_changes
from nodewright.manifests.reader import Document

_LAST_APPLIED: Final = "kubectl.kubernetes.io/last-applied-configuration"


async def as_applied(session: Session, document: Document) -> Document:
    """Return the document as `kubectl apply` would store it, and print a note for each live field that is kept.

    If the live object has no record of a previous apply, the document is assumed to replace the whole spec.
    """
    live = await live_object(session, document)
    earlier = None if live is None else _applied_earlier(live["metadata"])
    if live is None or earlier is None:
        return document
    spec = _merged(live.get("spec") or {}, earlier, document.fields.get("spec") or {})
    fields = {**document.fields, "spec": spec}
    for change in spec_changes(document, fields):
        note = f"kubectl apply keeps {change.path}, which another client set; to change it, set it in the manifest"
        session.printer.note(document.told(change.path, note))
    return replace(document, fields=fields)


def _applied_earlier(metadata: Mapping[str, Any]) -> list[Any] | None:
    """Return the spec fields that previous runs of `kubectl apply` set, or None if the object records none.

    The result has one nested mapping for each record in `managedFields` or the last-applied annotation.
    """
    entries = [each for each in metadata.get("managedFields") or () if each.get("operation") == "Apply"]
    trees = [_names(spec) for each in entries if (spec := (each.get("fieldsV1") or {}).get("f:spec"))]
    try:
        trees.append(json.loads((metadata.get("annotations") or {})[_LAST_APPLIED])["spec"])
    except (KeyError, TypeError, ValueError, RecursionError):
        return trees or None
    return trees


def _names(owned: Mapping[str, Any]) -> dict[str, Any]:
    """Strip the `f:` prefix from the field names in a `managedFields` tree, and drop all other keys."""
    return {key.removeprefix("f:"): _names(below) for key, below in owned.items() if key.startswith("f:")}


def _merged(live: Any, earlier: list[Any], wanted: Any) -> Any:
    """Merge maps key by key. Lists and scalars are replaced, as they are in a custom resource."""
    if not (isinstance(live, dict) and isinstance(wanted, dict)):
        return wanted
    trees = [each for each in earlier if isinstance(each, dict)]
    kept = {key: value for key, value in live.items() if key not in wanted and not any(key in each for each in trees)}
    return {key: _merged(live.get(key), [each.get(key) for each in trees], wanted[key]) for key in wanted} | kept

"""Predicts the spec that `kubectl apply` would store, for `plan` and `diff` (CLI-11).

Applying a manifest removes only the fields that an earlier apply set. A field that another client set, such as the
`uninstall.apply` of `package uninstall`, stays.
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
    """Return the document with the live fields that applying it would keep, and print a note for each.

    If the object has no record of an earlier apply, the document is assumed to replace its spec.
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
    """Return the trees of the spec's fields that earlier applies set; None if there is no record of any."""
    entries = [each for each in metadata.get("managedFields") or () if each.get("operation") == "Apply"]
    trees = [_names(spec) for each in entries if (spec := (each.get("fieldsV1") or {}).get("f:spec"))]
    try:
        trees.append(json.loads((metadata.get("annotations") or {})[_LAST_APPLIED])["spec"])
    except (KeyError, TypeError, ValueError, RecursionError):
        return trees or None
    return trees


def _names(owned: Mapping[str, Any]) -> dict[str, Any]:
    """Convert a tree of `managedFields` to one with plain field names."""
    return {key.removeprefix("f:"): _names(below) for key, below in owned.items() if key.startswith("f:")}


def _merged(live: Any, earlier: list[Any], wanted: Any) -> Any:
    """Merge maps key by key. Lists and scalars are replaced, as they are in a custom resource."""
    if not (isinstance(live, dict) and isinstance(wanted, dict)):
        return wanted
    trees = [each for each in earlier if isinstance(each, dict)]
    kept = {key: value for key, value in live.items() if key not in wanted and not any(key in each for each in trees)}
    return {key: _merged(live.get(key), [each.get(key) for each in trees], wanted[key]) for key in wanted} | kept

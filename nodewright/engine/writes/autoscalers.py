"""Sets the annotations that keep autoscalers from removing a node while it is in a batch (WRK-9).

One shared annotation on the node lists the NodeWrights that need this protection. A patch succeeds only if that
annotation is unchanged since it was read. Two NodeWrights that write concurrently therefore cannot remove the
protection too early or leave it in place forever.
"""

from collections.abc import Mapping
from typing import Final

import msgspec

from nodewright.api import keys

ANNOTATIONS: Final = ("cluster-autoscaler.kubernetes.io/scale-down-disabled", "karpenter.sh/do-not-disrupt")


class _Record(msgspec.Struct, frozen=True):
    holders: tuple[str, ...] = ()
    """The NodeWrights that need the protection."""
    added: tuple[str, ...] = ()
    """The annotations that the operator set, and therefore removes."""


def protects(cr: str, annotations: Mapping[str, str]) -> bool:
    """Whether these annotations show that the NodeWright protects the node from autoscalers."""
    return keys.AUTOSCALER_PROTECTION in annotations and cr in _read(annotations).holders


def protection_changes(cr: str, annotations: Mapping[str, str], *, wanted: bool) -> dict[str, str | None]:
    """Return the annotation changes that turn the NodeWright's autoscaler protection on or off for a node."""
    if not wanted and keys.AUTOSCALER_PROTECTION not in annotations:
        return {}
    record = _read(annotations)
    holders = {*record.holders, cr} if wanted else set(record.holders) - {cr}
    if not holders:
        ours = (key for key in ANNOTATIONS if key in record.added and annotations.get(key) == "true")
        return dict.fromkeys((keys.AUTOSCALER_PROTECTION, *ours))
    absent = [key for key in ANNOTATIONS if wanted and key not in annotations]
    changes: dict[str, str | None] = dict.fromkeys(absent, "true")
    after = _Record(tuple(sorted(holders)), tuple(sorted({*record.added, *absent})))
    if after != record:
        changes[keys.AUTOSCALER_PROTECTION] = msgspec.json.encode(after).decode()
    return changes


def _read(annotations: Mapping[str, str]) -> _Record:
    """Parse the annotation that lists which NodeWrights protect the node from autoscalers.

    An unreadable value counts as empty, so that the operator never removes an annotation that it did not set.
    """
    text = annotations.get(keys.AUTOSCALER_PROTECTION)
    try:
        return _Record() if text is None else msgspec.json.decode(text, type=_Record)
    except (msgspec.DecodeError, UnicodeError, RecursionError):
        return _Record()

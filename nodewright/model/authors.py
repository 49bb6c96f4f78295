"""Finds out who changed a NodeWright, for its history (RBK-2)."""

from typing import Any

import msgspec

from nodewright.model.objects import ManagedMeta, ObjectMeta
from nodewright.model.revisions import UNREADABLE


class Author(msgspec.Struct, frozen=True, omit_defaults=True, gc=False):
    """Who did something, and when. In an annotation, `of` identifies the approval or rollback that this is about."""

    user: str = ""
    time: str = ""
    of: str = ""

    def dump(self) -> str:
        """Encode it as an annotation's text."""
        return msgspec.json.encode(self).decode()


class _Managed(msgspec.Struct, rename={"fields": "fieldsV1"}):
    manager: str = ""
    time: str = ""
    fields: Any = None


def stated_author(meta: ObjectMeta, key: str, *, of: str) -> Author | None:
    """Return the author that the plugin wrote to this annotation, unless it is about something else."""
    try:
        author = msgspec.json.decode(meta.annotations.get(key, ""), type=Author)
    except UNREADABLE:
        return None
    return author if author.of == of else None


def field_manager(meta: ObjectMeta, *path: str) -> Author:
    """Return the manager that wrote last, among those that own the field or a part of it."""
    try:
        found = msgspec.json.decode(meta.managed_fields, type=list[_Managed]) if isinstance(meta, ManagedMeta) else []
    except UNREADABLE:
        found = []
    owners = [each for each in found if _owns(each.fields, path)]
    # Times are in whole seconds. On a tie, an edit owns fewer fields than the client that created the object.
    last = max(owners, key=lambda each: (each.time, -len(str(each.fields))), default=_Managed())
    return Author(last.manager, last.time)


def _owns(fields: Any, path: tuple[str, ...]) -> bool:
    for step in path:
        fields = fields.get(f"f:{step}") if isinstance(fields, dict) else None
    return fields is not None

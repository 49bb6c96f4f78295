"""Converts the old operator's node state, for adoption and `rollback-check` (MIG-1a, MIG-4)."""

import re
from typing import Final

import msgspec

from nodewright.api.versions import LONGEST_VERSION, is_version

_LOOSE: Final = re.compile(r"v?([0-9]+)(?:\.([0-9]+))?(?:\.([0-9]+))?([-+].*)?", re.ASCII)
_UNREADABLE: Final = (msgspec.MsgspecError, UnicodeError, RecursionError, KeyError)
_entries = msgspec.json.Decoder(dict[str, msgspec.Raw])


def taken_over(state: str) -> str:
    """Convert the old operator's node state to this operator's format (CON-10).

    This normalizes versions, and sets `generation` on each entry whose `apply` stage is in progress.

    Without a generation, the entry would count as not started, and an uninstall would leave the package's files on the
    host.
    """
    text = with_whole_versions(state)
    try:
        entries = _entries.decode(text)
        begun = {}
        for key, raw in entries.items():
            fields = _entries.decode(raw)
            if (bytes(fields["stage"]), bytes(fields["state"])) == (b'"apply"', b'"in_progress"'):
                begun[key] = msgspec.Raw(msgspec.json.encode({"generation": 1, **fields}))
        return msgspec.json.encode({**entries, **begun}).decode() if begun else text
    except _UNREADABLE:
        return text


def with_whole_versions(state: str) -> str:
    """Normalize the versions that the old operator accepted and admission now rejects (`1.2`, `v1.2.0`).

    The user has to correct such a version in the spec. The node state entry gets the same corrected version, so that it
    is valid and no stage runs again. If an entry for the corrected version already exists, that entry is newer and is
    kept.

    A state of `null`, which Go writes for a nil map, becomes `{}`.
    """
    if state.strip() == "null":
        return "{}"
    try:
        entries = _entries.decode(state)
        loose = {key: new for key in entries if (new := _whole(key)) is not None}
        if not loose:
            return state
        found = {key: raw for key, raw in entries.items() if key not in loose}
        for key, (name, version) in loose.items():
            fields = _entries.decode(entries[key])
            if msgspec.json.decode(fields["version"]) != key.partition("|")[2]:
                return state
            corrected = {**fields, "version": msgspec.Raw(msgspec.json.encode(version))}
            found.setdefault(f"{name}|{version}", msgspec.Raw(msgspec.json.encode(corrected)))
        return msgspec.json.encode(found).decode()
    except _UNREADABLE:
        return state


def _whole(key: str) -> tuple[str, str] | None:
    """Return the package name and normalized version if the entry's version needs normalizing, otherwise None."""
    name, _, version = key.partition("|")
    if len(version) > LONGEST_VERSION or is_version(version):
        return None
    match = _LOOSE.fullmatch(version)
    if match is None:
        return None
    *numbers, rest = match.groups(default="")
    whole = ".".join(str(int(number or "0")) for number in numbers) + rest
    return (name, whole) if is_version(whole) else None

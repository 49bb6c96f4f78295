"""Truncates and deduplicates external text, which ends up in conditions, events, logs and caches (LIF-4b)."""

from collections.abc import Mapping
from functools import lru_cache
from typing import Final

LONGEST: Final = 1024
"""The maximum length, in UTF-8 bytes, that is kept of a message from a kubelet or a server."""
_MARK: Final = "…"
_LONGEST_SHARED: Final = 256


def shorten(text: str, limit: int = LONGEST) -> str:
    """Truncate the text to `limit` bytes of UTF-8. A truncated text ends in `…`."""
    if len(text) * 4 <= limit:
        return text
    encoded = text.encode("utf-8", "replace")
    if len(encoded) <= limit:
        return text
    return encoded[: limit - len(_MARK.encode())].decode("utf-8", "ignore") + _MARK


def shared(text: str) -> str:
    """Deduplicate a short string by returning an equal one from a cache. Unlike `sys.intern`, the cache is bounded."""
    return _first_seen(text) if len(text) <= _LONGEST_SHARED else text


def shared_map(texts: Mapping[str, str]) -> dict[str, str]:
    """Return a copy of the map whose keys and values are deduplicated with `shared`."""
    return {shared(key): shared(value) for key, value in texts.items()}


@lru_cache(maxsize=2048)
def _first_seen(text: str) -> str:
    return text

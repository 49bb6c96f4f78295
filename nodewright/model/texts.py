"""Texts that others write, kept within bounds (LIF-4b): they end up in conditions, events, logs and the caches."""

from collections.abc import Mapping
from functools import lru_cache
from typing import Final

LONGEST: Final = 1024
"""Bytes of UTF-8 that are kept of what a kubelet or a server says."""
_MARK: Final = "…"
_LONGEST_SHARED: Final = 256


def shorten(text: str, limit: int = LONGEST) -> str:
    """The text, cut to `limit` bytes of UTF-8; what was cut ends in `…`."""
    if len(text) * 4 <= limit:
        return text
    encoded = text.encode("utf-8", "replace")
    if len(encoded) <= limit:
        return text
    return encoded[: limit - len(_MARK.encode())].decode("utf-8", "ignore") + _MARK


def shared(text: str) -> str:
    """An equal text; a short one is the same object as those that came lately. Unlike `sys.intern`, it keeps nothing for ever."""
    return _first_seen(text) if len(text) <= _LONGEST_SHARED else text


def shared_map(texts: Mapping[str, str]) -> dict[str, str]:
    """An equal map with `shared` keys and values."""
    return {shared(key): shared(value) for key, value in texts.items()}


@lru_cache(maxsize=2048)
def _first_seen(text: str) -> str:
    return text

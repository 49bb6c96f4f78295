"""Splits deeply nested JSON without recursion (LIF-4b).

The API server accepts objects nested ten thousand levels deep, but the decoders raise `RecursionError` much earlier.
This module is a slower fallback. It splits a document into its undecoded members, so that one deeply nested object does
not make a whole list unreadable.
"""

import re
from collections.abc import Iterator
from typing import Any

import msgspec

LIMIT = 64
"""The default depth beyond which `shortened` drops values."""
_TOKEN = re.compile(rb'"(?:[^"\\]++|\\.)*+"|[\[\]{},:]', re.DOTALL)
_OPEN, _CLOSE = b"[{", b"]}"


def parts(raw: bytes | msgspec.Raw) -> Iterator[tuple[str, bytes]]:
    """Yield the name and raw bytes of each member of a JSON object. For an array, yield each element with the name "".

    Never raises. For invalid JSON it yields whatever looks like a member.
    """
    text = bytes(raw)
    depth, start, name = 0, 0, ""
    for token in _TOKEN.finditer(text):
        what = token.group()
        if what in (b"{", b"["):
            depth += 1
            if depth == 1:
                start = token.end()
        elif what in (b"}", b"]"):
            depth -= 1
            if depth == 0:
                if last := text[start : token.start()].strip():
                    yield name, last
                return
        elif depth == 1 and what == b":":
            name, start = _name(text[start : token.start()].strip()), token.end()
        elif depth == 1 and what == b",":
            yield name, text[start : token.start()].strip()
            name, start = "", token.end()


def _name(text: bytes) -> str:
    try:
        return msgspec.json.decode(text, type=str)
    except (msgspec.DecodeError, UnicodeDecodeError):
        return ""


def shortened(raw: bytes | msgspec.Raw, *, limit: int = LIMIT) -> bytes:
    """Return the document with every value nested deeper than `limit` replaced by null."""
    text = bytes(raw)
    kept: list[bytes] = []
    depth, copied = 0, 0
    for token in _TOKEN.finditer(text):
        what = token.group()
        if what in (b"{", b"["):
            depth += 1
            if depth == limit + 1:
                kept += (text[copied : token.start()], b"null")
        elif what in (b"}", b"]"):
            depth -= 1
            if depth == limit:
                copied = token.end()
    return b"".join((*kept, text[copied:])) if depth <= limit else b"null"


def decode(raw: bytes | msgspec.Raw) -> Any:
    """Decode a document into plain values. If it is too deep to decode, the deep values become null.

    Raises:
        msgspec.DecodeError, UnicodeDecodeError: the input is not JSON.
    """
    try:
        return msgspec.json.decode(raw)
    except RecursionError:
        return msgspec.json.decode(shortened(raw))

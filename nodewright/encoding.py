"""Decodes the files that users write: manifests, and the files of hook endpoints."""

import codecs


def decode_text(raw: bytes, *, errors: str = "strict") -> str:
    """Decode UTF-8 with or without a byte order mark, or UTF-16 with one, which is what PowerShell's `>` writes."""
    return raw.decode("utf-16" if raw.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)) else "utf-8-sig", errors)

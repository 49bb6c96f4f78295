"""Parse the `Warning` headers by which an API server reports deprecations and admission warnings (RFC 7234, 5.5)."""

import re
from collections.abc import Iterable, Iterator
from typing import Final

_WARNING: Final = re.compile(r'(\d{3}) \S+ "((?:[^"\\]|\\.)*)"')
_PERSISTENT: Final = "299"
"""The only warning code that Kubernetes uses. Warnings with other codes come from caches and proxies."""


def warnings_of(headers: Iterable[str]) -> Iterator[str]:
    """Yield the text of each warning in these `Warning` headers. One header can contain several warnings."""
    for header in headers:
        for code, text in _WARNING.findall(header):
            if code == _PERSISTENT and text:
                yield re.sub(r"\\(.)", r"\1", text)

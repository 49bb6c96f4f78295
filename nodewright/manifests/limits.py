"""Limits on input, so that a wrong file is rejected quickly instead of exhausting memory or time (CLI-9a)."""

import contextlib
import io
import os
from typing import BinaryIO, Final

MIB: Final = 1024 * 1024
LARGEST_MANIFEST: Final = 32 * MIB
LARGEST_EXPORT: Final = 1024 * MIB
MOST_NODEWRIGHTS: Final = 200
"""For `simulate`, `plan` and `diff`, whose time grows faster than the number of NodeWrights."""


class TooLargeError(ValueError):
    """The input exceeds its limit."""


def read_at_most(stream: BinaryIO, most: int) -> bytes:
    """Read a file or a pipe to its end. Raises `TooLargeError` if it has more than `most` bytes."""
    size, data = 0, io.BytesIO()
    with contextlib.suppress(io.UnsupportedOperation):
        size = os.fstat(stream.fileno()).st_size
    while size <= most and (chunk := stream.read(MIB)):
        data.write(chunk)
        size = data.tell()
    if size > most:
        raise TooLargeError(f"is larger than the limit of {most // MIB} MiB")
    return data.getvalue()

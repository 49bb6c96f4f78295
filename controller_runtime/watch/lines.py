"""Lines of any length out of chunks of any size (trap 16).

A watch sends one JSON document a line; an object may be larger than any reader's line limit. Nothing is copied more
than once, however many chunks a line spans.
"""


class LineSplitter:
    """Feed it chunks, get whole lines."""

    def __init__(self) -> None:
        self._parts: list[bytes] = []

    def feed(self, chunk: bytes) -> list[bytes]:
        """The lines that `chunk` completes, without their newlines; blank ones are left out."""
        lines, start = [], 0
        while (end := chunk.find(b"\n", start)) >= 0:  # `split` goes byte by byte, and takes ten times as long
            line, start = chunk[start:end], end + 1
            if self._parts:
                line = b"".join((*self._parts, line))
                self._parts.clear()
            if line and not line.isspace():
                lines.append(line)
        if start < len(chunk):
            self._parts.append(chunk[start:])
        return lines

    @property
    def pending(self) -> int:
        """Bytes of the line that is not complete."""
        return sum(map(len, self._parts))

"""Splits a stream of chunks into lines of any length (trap 16).

A watch sends one JSON document per line, and an object can exceed the line limit of a standard reader. For speed, the
chunks of a line are joined only when the line is complete.
"""


class LineSplitter:
    """Collects chunks of bytes and returns the complete lines in them."""

    def __init__(self) -> None:
        self._parts: list[bytes] = []

    def feed(self, chunk: bytes) -> list[bytes]:
        """Return the lines that `chunk` completes, without newlines. Blank lines are skipped."""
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
        """The number of buffered bytes that do not form a complete line yet."""
        return sum(map(len, self._parts))

"""Arranges a table within the width of a terminal without cutting anything off (CLI-22).

A layout is a list of lines, and a line is a list of padded cells, so that the caller can colour single cells.
"""

import itertools
import textwrap
from collections.abc import Iterator, Sequence
from typing import Final

Row = Sequence[str]
Lines = list[list[str]]

_GAP: Final = 3
_NARROW_GAP: Final = 2
_INDENT: Final = "  "
_NARROWEST_SENTENCE: Final = 20


def lay_out(head: Row, rows: Sequence[Row], *, width: int | None, headers: bool = True) -> Lines:
    """Arrange the table to fit in `width` columns, trying more compact layouts until one fits.

    If `width` is None, each row is printed on one line.
    """
    shown = [head] if headers else []
    natural = [max(map(len, column)) for column in zip(*shown, *rows, strict=True)]
    if width is None or _total(natural, _GAP) <= width:
        return [_line(row, natural, _GAP) for row in (*shown, *rows)]
    for gap in (_GAP, _NARROW_GAP):
        if widths := _narrowed(shown, rows, width, gap):
            return [line for row in (*shown, *rows) for line in _wrapped(row, widths, gap, is_head=row is head)]
    if widths := _narrowed([row[1:] for row in shown], [row[1:] for row in rows], width - len(_INDENT), _NARROW_GAP):
        return [line for row in (*shown, *rows) for line in _below_first(row, widths, width, is_head=row is head)]
    return [line for row in rows for line in _fields(head, row, width)][1:]


def _total(widths: Sequence[int], gap: int) -> int:
    return sum(widths) + gap * (len(widths) - 1)


def _narrowed(heads: Sequence[Row], rows: Sequence[Row], width: int, gap: int) -> list[int]:
    """Shrink the widest columns until the table fits, and return the widths. Return an empty list if it cannot fit."""
    widths = [max(map(len, column)) for column in zip(*heads, *rows, strict=True)]
    least = [max(map(_narrowest, column)) for column in zip(*rows, strict=True)]
    for head in heads:
        least = [max(size, *map(len, _head_parts(name))) for size, name in zip(least, head, strict=True)]
    if _total(least, gap) > width:
        return []
    while _total(widths, gap) > width:
        widths[max(range(len(widths)), key=lambda index: widths[index] - least[index])] -= 1
    return widths


def _narrowest(cell: str) -> int:
    return max([min(len(cell), _NARROWEST_SENTENCE), *map(len, cell.split())])


def _head_parts(name: str) -> list[str]:
    return name.replace("-", "- ").split()


def _wrap(cell: str, width: int, *, is_head: bool = False) -> list[str]:
    if len(cell) <= width:
        return [cell]
    if is_head:
        return _head_parts(cell)
    return textwrap.wrap(cell, width, break_long_words=False, break_on_hyphens=False) or [""]


def _line(cells: Row, widths: Sequence[int], gap: int) -> list[str]:
    last = max((index for index, cell in enumerate(cells) if cell), default=0)
    return [*(cell.ljust(width + gap) for cell, width in zip(cells[:last], widths, strict=False)), cells[last]]


def _wrapped(row: Row, widths: Sequence[int], gap: int, *, is_head: bool) -> Iterator[list[str]]:
    columns = (_wrap(cell, width, is_head=is_head) for cell, width in zip(row, widths, strict=True))
    for cells in itertools.zip_longest(*columns, fillvalue=""):
        yield _line(cells, widths, gap)


def _below_first(row: Row, widths: Sequence[int], width: int, *, is_head: bool) -> Iterator[list[str]]:
    """Put the first cell, usually a long node name, on its own line, and indent the other cells below it."""
    yield from ([part] for part in _wrap(row[0], max(width, _NARROWEST_SENTENCE)))
    for line in _wrapped(row[1:], widths, _NARROW_GAP, is_head=is_head):
        yield [_INDENT, *line]


def _fields(head: Row, row: Row, width: int) -> Iterator[list[str]]:
    """Yield an empty line, then one labelled field per line. A value that is too long goes below its label."""
    yield []
    start = max(map(len, head)) + len(": ")
    for name, cell in zip(head, row, strict=True):
        first, *rest = _wrap(cell, max(width - start, _NARROWEST_SENTENCE))
        if start + max(map(len, (first, *rest))) > width:
            yield [f"{name}:"]
            yield from ([_INDENT, part] for part in _wrap(cell, max(width - len(_INDENT), _NARROWEST_SENTENCE)))
        else:
            yield [f"{name}:".ljust(start), first]
            yield from ([" " * start, part] for part in rest)

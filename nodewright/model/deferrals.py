"""The pod lists and watches that the operator needs in order to defer nodes with protected pods (WRK-7, WRK-8)."""

from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class Deferrals:
    """The nodes whose pods must be `listed` or `watched`. `oldest` is when the longest-deferred node began to wait."""

    listed: frozenset[str] = frozenset()
    watched: frozenset[str] = frozenset()
    oldest: float | None = None
    is_incomplete: bool = False
    """The pods of a deferred node are not known yet, for example after the operator restarts.

    That node may have no protected pods left, in which case it should start before the other nodes.
    """

    def __or__(self, other: "Deferrals") -> "Deferrals":
        return Deferrals(
            self.listed | other.listed,
            self.watched | other.watched,
            min(filter(None, (self.oldest, other.oldest)), default=None),
            self.is_incomplete or other.is_incomplete,
        )

"""The pod lists and watches that are needed to defer busy nodes (WRK-7, WRK-8)."""

from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class Deferrals:
    """The nodes whose pods must be `listed` or `watched`, and the start of the `oldest` hold."""

    listed: frozenset[str] = frozenset()
    watched: frozenset[str] = frozenset()
    oldest: float | None = None
    is_incomplete: bool = False
    """The pods of a deferred node are not known yet, as after a restart. It may be free, and then goes first."""

    def __or__(self, other: "Deferrals") -> "Deferrals":
        return Deferrals(
            self.listed | other.listed,
            self.watched | other.watched,
            min(filter(None, (self.oldest, other.oldest)), default=None),
            self.is_incomplete or other.is_incomplete,
        )

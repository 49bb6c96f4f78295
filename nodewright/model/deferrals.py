"""Says which pods the operator must monitor in order to postpone nodes that run protected pods (WRK-7, WRK-8)."""

from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class Deferrals:
    """The nodes that may have to wait for protected pods to finish.

    The operator polls the pods on the nodes in `listed`, and watches the pods on the nodes in `watched`.
    `oldest` is the time at which the longest-waiting node began to wait.
    """

    listed: frozenset[str] = frozenset()
    watched: frozenset[str] = frozenset()
    oldest: float | None = None
    is_incomplete: bool = False
    """True if the pods of a deferred node are not known yet, for example after the operator restarts.

    That node may have no protected pods left, in which case it should start before the other nodes.
    """

    def __or__(self, other: "Deferrals") -> "Deferrals":
        return Deferrals(
            self.listed | other.listed,
            self.watched | other.watched,
            min(filter(None, (self.oldest, other.oldest)), default=None),
            self.is_incomplete or other.is_incomplete,
        )

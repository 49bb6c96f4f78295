"""Remembers each NodeWright's rejected writes, for the next plan and for backoff.

The engine does not remember failures, so it would plan a rejected write again in every reconcile. The rejection is
therefore passed to the engine in `Snapshot.refused`, and the write is skipped until its backoff has passed. Losing this
state in a restart only causes one extra attempt.
"""

from collections.abc import Mapping
from dataclasses import dataclass

from controller_runtime.backoff import Doubling
from nodewright.model.snapshot import Answer
from nodewright.model.write_key import WriteKey

FAILED = Doubling(first=0.5, longest=30.0)
"""The back-off after a transient failure: no response, or a server error."""
_KEPT_AFTER_DUE = 60.0
"""If a retry is overdue by this many seconds, the rejection is forgotten."""


@dataclass(slots=True)
class _Held:
    answer: Answer
    due: float


class Answers:
    """The rejected writes of one NodeWright, by object."""

    def __init__(self) -> None:
        self._held: dict[WriteKey, _Held] = {}

    def refuse(
        self,
        key: WriteKey,
        *,
        text: str,
        reason: str,
        now: float,
        monotonic: float,
        pace: Doubling,
        passing: bool = False,
    ) -> float:
        """Record a rejected write, and return the seconds until it may be retried."""
        before = self._held.get(key)
        count = before.answer.count + 1 if before is not None else 1
        delay = pace.after(count)
        self._held[key] = _Held(Answer(text, now, count, reason, passing), monotonic + delay)
        return delay

    def accepted(self, key: WriteKey) -> None:
        """Record that the write succeeded."""
        self._held.pop(key, None)

    def drop(self, *kinds: str) -> None:
        """Drop the rejections for objects of these kinds, because the desired state of those objects has changed."""
        self._held = {key: held for key, held in self._held.items() if key.kind not in kinds}

    def count(self, key: WriteKey) -> int:
        """Return how many times in a row the write to `key` has failed."""
        held = self._held.get(key)
        return 0 if held is None else held.answer.count

    def wait(self, key: WriteKey, monotonic: float) -> float:
        """Seconds until the write to `key` may be tried; 0 means now."""
        held = self._held.get(key)
        return 0.0 if held is None else max(held.due - monotonic, 0.0)

    def refused(self, monotonic: float) -> Mapping[WriteKey, Answer]:
        """Return the rejections that still apply, for the next plan."""
        if not self._held:
            return {}
        for key in [key for key, held in self._held.items() if held.due + _KEPT_AFTER_DUE < monotonic]:
            del self._held[key]
        return {key: held.answer for key, held in self._held.items()}

"""Remembers the UIDs of deleted objects, so that a late response cannot put such an object back into the cache."""

from itertools import islice

from controller_runtime.clock import Clock

LIFETIME_SECONDS = 600.0
"""How long a deleted UID is remembered. This is far longer than any request's deadline."""


class Tombstones:
    """Remembers the UIDs of deleted objects, and the resourceVersion at which each was deleted.

    Versions newer than the deletion are accepted, because an object can stop matching a watch's selector and later
    match it again. If the resourceVersion of the deletion is unknown, every version of the object is rejected.
    """

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._deleted: dict[str, tuple[float, int | None]] = {}

    def bury(self, uid: str, version: int | None) -> None:
        """Record that the object with `uid` was deleted. `version` is the resourceVersion of the deletion, if known."""
        now = self._clock.monotonic()
        # Expiring two entries per call keeps the cost constant and the table bounded.
        for old, (until, _) in list(islice(self._deleted.items(), 2)):
            if until <= now:
                del self._deleted[old]
        known = self._deleted.pop(uid, None)
        if known is not None and (known[1] is None or (version is not None and known[1] > version)):
            version = known[1]
        self._deleted[uid] = (now + LIFETIME_SECONDS, version)

    def refuses(self, uid: str, version: int) -> bool:
        """Whether this version of the object must be ignored, because the object has been deleted since."""
        found = self._deleted.get(uid)
        if found is None:
            return False
        until, end = found
        return self._clock.monotonic() < until and (end is None or version <= end)

    def clear(self) -> None:
        """Forget all deleted UIDs."""
        self._deleted.clear()

    def __len__(self) -> int:
        return len(self._deleted)

"""Rejects a simulation that would run for hours of real time (CLI-13)."""

from collections.abc import Iterable
from typing import Final

from nodewright.api import keys
from nodewright.manifests.reader import ManifestError, Manifests
from nodewright.simulator.durations import Durations

LONGEST_WAIT: Final = 31 * 24 * 3600.0
"""The longest stage or health phase, in seconds. The operator's timers cost real seconds for each simulated day."""
_TOO_LONG: Final = "is longer than a simulation can wait (744h); shorten it, or use simulate --within-hours"


def check_waits(manifests: Iterable[Manifests], durations: Durations) -> None:
    """Raise ManifestError if a single wait exceeds `LONGEST_WAIT`."""
    for stage, (_, longest) in durations.stages.items():
        if longest > LONGEST_WAIT:
            raise ManifestError(f"--duration {stage}: {_TOO_LONG}")
    for each in manifests:
        for document in each.documents:
            health = each.nodewrights[document.name].health if document.kind == keys.NODEWRIGHT_KIND else None
            waits = {"soak": health.soak_seconds, "stableFor": health.stable_seconds} if health else {}
            for path in (f"spec.health.{name}" for name, seconds in waits.items() if seconds > LONGEST_WAIT):
                raise ManifestError(document.told(path, f"{path}: {_TOO_LONG}"))

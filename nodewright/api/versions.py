"""Validates package versions as strict semver, and compares them to tell an upgrade from a downgrade (ADM-9, CHG-6)."""

from enum import Enum
from typing import Final

import semver

_NUMBER: Final = "(0|[1-9][0-9]*)"
_PRERELEASE: Final = "(0|[1-9][0-9]*|[0-9]*[a-zA-Z-][0-9a-zA-Z-]*)"
VERSION_PATTERN: Final = (
    rf"^{_NUMBER}\.{_NUMBER}\.{_NUMBER}(-{_PRERELEASE}(\.{_PRERELEASE})*)?(\+[0-9a-zA-Z-]+(\.[0-9a-zA-Z-]+)*)?$"
)
"""The CRD schema's pattern for semver (ADM-9)."""


LONGEST_VERSION: Final = 128
"""The maximum length of a version. The operator never writes a longer version to node state (LIF-4b)."""
_LONGEST_PARSED: Final = 1024  # parsing longer numbers takes quadratic time


class VersionChange(Enum):
    """How the desired version compares to the installed one."""

    SAME = "same"
    INCREASE = "increase"
    DECREASE = "decrease"


def is_version(text: str) -> bool:
    """Whether `text` is valid semver without a leading `v` (ADM-9)."""
    return _parse(text) is not None


def compare_versions(*, have: str, want: str) -> VersionChange:
    """Classify the change from version `have` to version `want` (CHG-6).

    If the versions differ only in build metadata, the change counts as an increase. Text that is not semver counts as
    older than any version. If a manual edit puts such text in the node state, the operator therefore upgrades the
    package.
    """
    if have == want:
        return VersionChange.SAME
    old, new = _parse(have), _parse(want)
    if old is None:
        return VersionChange.INCREASE
    if new is None:
        return VersionChange.DECREASE
    return VersionChange.DECREASE if new.compare(old) < 0 else VersionChange.INCREASE


def has_build_metadata(text: str) -> bool:
    """Whether the version has a `+…` part, which is not valid in an image tag (ADM-20)."""
    return "+" in text


def _parse(text: str) -> semver.Version | None:
    # semver's own pattern ends in `$` and uses `\d`: it would take a trailing newline and digits of other scripts.
    if len(text) > _LONGEST_PARSED or not text.isascii() or not text.isprintable():
        return None
    try:
        return semver.Version.parse(text)
    except ValueError:
        return None

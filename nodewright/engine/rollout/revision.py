"""Computes the revision, a digest of the package versions and configurations that are being rolled out (HLT-2).

Failures and approvals apply to one revision.
"""

import hashlib
from collections.abc import Mapping
from typing import Final

from nodewright.api.nodewright import NodeWrightSpec
from nodewright.workloads.configmaps import config_digest

_LENGTH: Final = 10


def revision_of(spec: NodeWrightSpec, applied: Mapping[str, Mapping[str, str]]) -> str:
    """Digest the packages' versions and configurations.

    `applied` has the current ConfigMap data of each package whose configuration change is not applied yet (CHG-1).
    """
    lines = (
        f"{name} {package.version} {config_digest(applied.get(name, package.config_map))}"
        + (" uninstall" if package.uninstall.apply else "")
        for name, package in sorted(spec.packages.items())
    )
    return hashlib.sha256("\n".join(lines).encode("utf-8", "surrogatepass")).hexdigest()[:_LENGTH]

"""Computes the revision, a digest of the package versions and configurations that are being rolled out (HLT-2).

Failures and approvals apply to one revision.
"""

import hashlib
import json
from collections.abc import Iterable, Mapping
from typing import Final

from nodewright.api.nodewright import NodeWrightSpec
from nodewright.workloads.configmaps import config_digest

_LENGTH: Final = 10


def revision_of(spec: NodeWrightSpec, applied: Mapping[str, Mapping[str, str]]) -> str:
    """Digest the packages' versions and configurations.

    `applied` has the current ConfigMap data of each package whose configuration change is not applied yet (CHG-1).
    """
    return _digest(_lines(spec, applied).values())


def package_digests(spec: NodeWrightSpec, applied: Mapping[str, Mapping[str, str]]) -> dict[str, str]:
    """Digest each package's part of the revision."""
    return {name: _digest([line]) for name, line in _lines(spec, applied).items()}


def content_of(spec: NodeWrightSpec) -> str:
    """Digest what the revision leaves out and an approval covers: images, their digests and the environment (GUA-5)."""
    fields = {"image", "container_sha", "agent_image_override", "env"}
    packages = (package for _, package in sorted(spec.packages.items()))
    dumps = (each.model_dump(include=fields, exclude_defaults=True) for each in packages)
    return _digest(json.dumps(each, sort_keys=True, default=str) for each in dumps)


def _lines(spec: NodeWrightSpec, applied: Mapping[str, Mapping[str, str]]) -> dict[str, str]:
    return {
        name: f"{name} {package.version} {config_digest(applied.get(name, package.config_map))}"
        + (" uninstall" if package.uninstall.apply else "")
        for name, package in sorted(spec.packages.items())
    }


def _digest(lines: Iterable[str]) -> str:
    return hashlib.sha256("\n".join(lines).encode("utf-8", "surrogatepass")).hexdigest()[:_LENGTH]

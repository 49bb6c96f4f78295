"""The names and objects of the legacy group (MIG-1, MIG-4).

The old operator's keys are the current ones with another prefix, so they are derived from `api.keys`.
"""

from typing import Final

import msgspec

from nodewright.api import keys
from nodewright.model.objects import ObjectMeta

GROUP: Final = keys.LEGACY_GROUP
VERSION: Final = "v1alpha1"
API_VERSION: Final = f"{GROUP}/{VERSION}"
PREFIX: Final = keys.LEGACY_PREFIX

SKYHOOK_KIND: Final = keys.LEGACY_SKYHOOK_KIND
SKYHOOK_PLURAL: Final = keys.LEGACY_SKYHOOK_PLURAL
POLICY_KIND: Final = keys.DEPLOYMENT_POLICY_KIND
POLICY_PLURAL: Final = keys.DEPLOYMENT_POLICY_PLURAL

FINALIZER: Final = f"{PREFIX}skyhook"
PAUSE: Final = f"{PREFIX}pause"
DISABLE: Final = f"{PREFIX}disable"
IGNORE_LABEL: Final = f"{PREFIX}ignore"
LABEL_NAME: Final = f"{PREFIX}name"
"""On the old operator's package pods; the value is the Skyhook's name."""
NODE_META_LABELS: Final = (f"{PREFIX}skyhook-node-meta", f"{PREFIX}nodewright-node-meta")
"""The labels of the old per-node ConfigMaps: the legacy prefix with either kind's name."""


def old_key(key: str) -> str:
    """The legacy spelling of one of our keys."""
    return PREFIX + key.removeprefix(keys.PREFIX)


def new_key(key: str) -> str:
    """The current spelling of a legacy key."""
    return keys.PREFIX + key.removeprefix(PREFIX)


class _Status(msgspec.Struct, frozen=True):
    status: str = ""


_status = msgspec.json.Decoder(_Status)


class LegacyObject(msgspec.Struct, frozen=True, rename="camel"):
    """A Skyhook, or a DeploymentPolicy of the legacy group, as stored."""

    metadata: ObjectMeta
    spec: msgspec.Raw = msgspec.Raw(b"{}")
    status: msgspec.Raw = msgspec.Raw(b"{}")

    @property
    def name(self) -> str:
        """The object's name."""
        return self.metadata.name

    @property
    def reported_status(self) -> str:
        """The Status that the old operator last set; empty when it set none, `unknown` when it cannot be read."""
        try:
            return _status.decode(self.status).status
        except (msgspec.DecodeError, UnicodeDecodeError):
            return "unknown"


def is_mirror(meta: ObjectMeta) -> bool:
    """Whether an object is annotated as the mirror of the legacy object with its name (MIG-1)."""
    return bool(meta.name) and meta.annotations.get(keys.MIRRORED_FROM) == meta.name


def is_adopted(meta: ObjectMeta) -> bool:
    """Whether the nodes of a mirrored CR are adopted (MIG-4)."""
    return bool(meta.annotations.get(keys.LEGACY_MIGRATED_AT))

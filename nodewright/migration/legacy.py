"""The names and objects of the legacy API group (MIG-1, MIG-4).

The old operator's label and annotation keys differ from the current keys only in their prefix, so they are derived from
`api.keys`.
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
"""A label on the old operator's package pods. Its value is the Skyhook's name."""
NODE_META_LABELS: Final = (f"{PREFIX}skyhook-node-meta", f"{PREFIX}nodewright-node-meta")
"""The two label keys that the old operator's per-node ConfigMaps may have."""


def old_key(key: str) -> str:
    """Return a label key, annotation key or condition type with the legacy prefix in place of the current prefix."""
    return PREFIX + key.removeprefix(keys.PREFIX)


def new_key(key: str) -> str:
    """Return a label key, annotation key or condition type with the current prefix in place of the legacy prefix."""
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
        """The status that the old operator last reported. It is empty if there is none, and `unknown` if unreadable."""
        try:
            return _status.decode(self.status).status
        except (msgspec.DecodeError, UnicodeDecodeError):
            return "unknown"


def is_mirror(meta: ObjectMeta) -> bool:
    """Whether the object's annotation says that it mirrors the legacy object of the same name (MIG-1)."""
    return bool(meta.name) and meta.annotations.get(keys.MIRRORED_FROM) == meta.name


def is_adopted(meta: ObjectMeta) -> bool:
    """Whether a mirrored NodeWright has finished adopting its nodes from the old operator (MIG-4)."""
    return bool(meta.annotations.get(keys.LEGACY_MIGRATED_AT))

"""Lists the fields that a manifest would change in the live object (CLI-11a)."""

import json
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import Any, Final

import msgspec

from controller_runtime.transport import Absent, Resource
from nodewright.api import keys
from nodewright.api.deployment_policy import DeploymentPolicySpec
from nodewright.api.maintenance_policy import MaintenancePolicySpec
from nodewright.api.nodewright import NodeWrightSpec
from nodewright.api.shape import Model, child, entry, parse_leniently
from nodewright.cli.cluster.session import TIMEOUT, Session
from nodewright.manifests.reader import Document
from nodewright.model.revisions import Packages
from nodewright.operator.caches import api_resources as resources

_KINDS: Final[Mapping[str, tuple[Resource, type[Model]]]] = {
    keys.NODEWRIGHT_KIND: (resources.NODEWRIGHT, NodeWrightSpec),
    keys.DEPLOYMENT_POLICY_KIND: (resources.DEPLOYMENT_POLICY, DeploymentPolicySpec),
    keys.MAINTENANCE_POLICY_KIND: (resources.MAINTENANCE_POLICY, MaintenancePolicySpec),
}
_MAPS: Final = (
    ".packages",
    ".configMap",
    ".configInterrupts",
    ".dependsOn",
    ".matchLabels",
    ".labels",
    ".annotations",
    ".sysctls",
    ".sysfs",
)
_LONGEST_VALUE: Final = 40


@dataclass(frozen=True, slots=True)
class FieldChange:
    """One field of one object, with its old and its new value. None means that the field is not set."""

    kind: str
    name: str
    path: str
    before: Any
    after: Any

    def to_fields(self) -> dict[str, Any]:
        """Return the fields for JSON and YAML output."""
        return {"kind": self.kind, "name": self.name, "field": self.path, "from": self.before, "to": self.after}

    def __str__(self) -> str:
        before, after = (json.dumps(value, ensure_ascii=False) for value in (self.before, self.after))
        is_long = max(len(before), len(after)) > _LONGEST_VALUE
        if self.after is None:
            return f"{self.path}: removed"
        if self.before is None:
            return f"{self.path}: {'added' if is_long else f'set to {after}'}"
        return f"{self.path}: {'changed' if is_long else f'{before} → {after}'}"


async def field_changes(session: Session, document: Document) -> list[FieldChange]:
    """Compare the document with the live object, defaults included. For a new object, list what the document sets.

    Only the labels and annotations that the document sets are compared, because applying it keeps the others.
    """
    live = await live_object(session, document)
    if live is None:
        settings = _settings(document.fields.get("spec") or {}, "spec") if document.kind in _KINDS else ()
        return [FieldChange(document.kind, document.name, path, None, value) for path, value in settings]
    model = _KINDS[document.kind][1]
    found = list(_compare(_spec(model, live), _spec(model, document.fields), "spec"))
    for field in ("labels", "annotations"):
        wanted, present = document.fields["metadata"].get(field) or {}, live["metadata"].get(field) or {}
        found += _compare({key: present.get(key) for key in wanted}, wanted, f"metadata.{field}")
    return [FieldChange(document.kind, document.name, *change) for change in found]


def spec_changes(document: Document, fields: Mapping[str, Any]) -> list[FieldChange]:
    """Compare the document's spec with the spec in `fields`, defaults included."""
    model = _KINDS[document.kind][1]
    found = _compare(_spec(model, document.fields), _spec(model, fields), "spec")
    return [FieldChange(document.kind, document.name, *change) for change in found]


def package_changes(before: Packages, after: Packages) -> dict[str, list[FieldChange]]:
    """Compare the packages that both revisions have, defaults included. The paths start below the package."""
    old, new = (_spec(NodeWrightSpec, {"spec": {"packages": each}})["packages"] for each in (before, after))
    return {
        name: [FieldChange("package", name, *change) for change in _compare(old[name], new[name], "", maps=())]
        for name in sorted(old.keys() & new.keys())
    }


async def live_object(session: Session, document: Document) -> dict[str, Any] | None:
    """Read the document's object from the cluster.

    Return None if the object does not exist, or if the document is neither a NodeWright nor a policy.
    """
    if document.kind not in _KINDS:
        return None
    try:
        raw = await session.client.get(_KINDS[document.kind][0], document.name, timeout=TIMEOUT)
    except Absent:
        return None
    return msgspec.json.decode(raw, type=dict[str, Any])


def _spec(model: type[Model], fields: Mapping[str, Any]) -> dict[str, Any]:
    return parse_leniently(model, fields.get("spec") or {}, path="spec")[0].model_dump(mode="json", by_alias=True)


def _settings(value: Any, path: str) -> Iterator[tuple[str, Any]]:
    if isinstance(value, dict) and value:
        for key, each in value.items():
            yield from _settings(each, (entry if path.endswith(_MAPS) else child)(path, key))
    elif isinstance(value, list) and value:
        for index, each in enumerate(value):
            yield from _settings(each, child(path, index))
    elif value is not None:
        yield path, value


def _compare(before: Any, after: Any, path: str, maps: tuple[str, ...] = _MAPS) -> Iterator[tuple[str, Any, Any]]:
    if isinstance(before, dict) and isinstance(after, dict):
        step = entry if path.endswith(maps) else child
        for key in before | after:
            yield from _compare(before.get(key), after.get(key), step(path, key), maps)
    elif isinstance(before, list) and isinstance(after, list):
        for index in range(max(len(before), len(after))):
            old, new = (items[index] if index < len(items) else None for items in (before, after))
            yield from _compare(old, new, child(path, index), maps)
    elif before != after:
        yield path, before, after

"""Admission of legacy objects, which are read-only during the migration (MIG-2).

The functions are pure and take decoded JSON. Each denial tells the user what to do instead.
"""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from typing import Any, Final

from nodewright.api import keys
from nodewright.migration import legacy
from nodewright.migration.mirror import under_another_name

_FLAGS: Final = (legacy.PAUSE, legacy.DISABLE)


@dataclass(frozen=True, slots=True)
class Verdict:
    """The admission result: the reason for a denial (empty if allowed), and warnings."""

    refusal: str = ""
    warnings: tuple[str, ...] = ()


_ALLOWED: Final = Verdict()


def review_create(kind: str, name: str) -> Verdict:
    """Allow the creation of a legacy object, so that backups can be restored, but warn that the kind is deprecated."""
    new = _new_kind(kind)
    return Verdict(
        warnings=(
            f"{kind} of {legacy.API_VERSION} is deprecated and read-only after creation. This object is mirrored to "
            f"{new} {name} of {keys.API_VERSION}. In future, use that kind directly",
        )
    )


def review_update(kind: str, old: Mapping[str, Any], new: Mapping[str, Any]) -> Verdict:
    """Deny a change to the spec or to the pause or disable annotation. Allow all other updates."""
    changed = _changes(old, new)
    if not changed:
        return _ALLOWED
    name = str(_metadata(new).get("name") or _metadata(old).get("name") or "")
    return Verdict(
        refusal=f"{kind} {name} of {legacy.API_VERSION} is read-only, so its {', '.join(changed)} cannot be changed. "
        f"{under_another_name(kind, name) or _way_out(kind, name)}"
    )


def review_policy_delete(name: str, skyhooks: Iterable[tuple[str, str]]) -> Verdict:
    """Deny deleting a policy that a Skyhook uses. `skyhooks` are pairs of a Skyhook's name and its policy."""
    users = sorted(skyhook for skyhook, policy in skyhooks if policy == name)
    if not users:
        return _ALLOWED
    shown = ", ".join(users[:10])
    return Verdict(
        refusal=f"{legacy.POLICY_KIND} {name} of {legacy.API_VERSION} is used by Skyhook {shown}; "
        "delete each listed Skyhook first. Deleting a Skyhook does not delete its NodeWright"
    )


def _changes(old: Mapping[str, Any], new: Mapping[str, Any]) -> list[str]:
    changed = ["spec"] if (old.get("spec") or {}) != (new.get("spec") or {}) else []
    before, after = _annotations(old), _annotations(new)
    return changed + [f"annotation {flag}" for flag in _FLAGS if before.get(flag) != after.get(flag)]


def _way_out(kind: str, name: str) -> str:
    new, plural = (
        _new_kind(kind),
        keys.NODEWRIGHT_PLURAL if kind == legacy.SKYHOOK_KIND else keys.DEPLOYMENT_POLICY_PLURAL,
    )
    old_plural = legacy.SKYHOOK_PLURAL if kind == legacy.SKYHOOK_KIND else legacy.POLICY_PLURAL
    return (
        f"Change the new {new} {name} instead (kubectl edit {plural}.{keys.GROUP} {name}). "
        f"That change is reverted unless you first delete the legacy {kind} "
        f"(kubectl delete {old_plural}.{legacy.GROUP} {name}). "
        f"The deletion does not affect the new {new} or its nodes. "
        f"If the new {new} does not exist, create it with the annotation {keys.MIRRORED_FROM}={name}"
    )


def _new_kind(kind: str) -> str:
    return keys.NODEWRIGHT_KIND if kind == legacy.SKYHOOK_KIND else keys.DEPLOYMENT_POLICY_KIND


def _metadata(source: Mapping[str, Any]) -> Mapping[str, Any]:
    found = source.get("metadata")
    return found if isinstance(found, Mapping) else {}


def _annotations(source: Mapping[str, Any]) -> Mapping[str, Any]:
    found = _metadata(source).get("annotations")
    return found if isinstance(found, Mapping) else {}

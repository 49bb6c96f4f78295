"""Plans the writes and deletions of package ConfigMaps (CON-16, CHG-5, CHG-5a).

A package whose ConfigMap is not ready is kept from starting.
"""

from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass, field

import msgspec

from nodewright.api import keys
from nodewright.api.nodewright import Package
from nodewright.engine.node.cr_scope import Scope
from nodewright.engine.node.facts import NodeFacts
from nodewright.engine.writes.config_updates import (
    CHECK_SECONDS,
    Change,
    has_landed,
    is_own,
    is_shown_complete,
    is_taken_over,
    unwritable,
)
from nodewright.engine.writes.context import retry_after
from nodewright.engine.writes.foreign_configmaps import is_left, left_reason
from nodewright.model.node_plan import ConfigMapDelete, ConfigMapWrite
from nodewright.model.node_state import Stage
from nodewright.model.objects import ConfigMap, owner_uid
from nodewright.model.reason import Code, Reason
from nodewright.model.snapshot import ALREADY_EXISTS, CR, Snapshot
from nodewright.model.texts import shorten
from nodewright.model.write_key import configmap_key
from nodewright.workloads.claims import package_label
from nodewright.workloads.configmaps import differs, package_configmap

Names = Callable[[], Collection[str]]


@dataclass(frozen=True, slots=True)
class ConfigMaps:
    """The writes and deletions of package ConfigMaps in one reconcile.

    `held` are the packages that wait for their ConfigMap. `wake_at` is when a rejected write is retried.
    """

    writes: tuple[ConfigMapWrite, ...]
    deletes: tuple[ConfigMapDelete, ...]
    held: Mapping[str, Reason]
    wake_at: float | None
    changes: Mapping[str, Change] = field(default_factory=dict)
    """The pending configuration changes (CHG-1)."""
    landed: tuple[Change, ...] = ()
    """The changes whose ConfigMap this reconcile writes."""


def package_configmaps(
    scope: Scope,
    cr: CR,
    snapshot: Snapshot,
    *,
    facts: Mapping[str, NodeFacts],
    configured: Collection[str],
    changes: Mapping[str, Change],
    busy_labels: Names,
    may_start: Callable[[], bool],
    now: float,
) -> ConfigMaps:
    """Plan the package ConfigMaps by comparing the spec with the cluster.

    - `changes`: the pending changes to configurations that nodes have started with.
    - `busy_labels` returns the package labels that a Job or an uninstall still needs. It is expensive and is called
      only before a deletion.
    - `may_start` returns whether any node of the NodeWright may start. No ConfigMap is created until then, because a
      NodeWright that runs earlier may need the same ConfigMap name (CON-16a).
    - `configured`: see `config_targets`.
    """
    writes: list[ConfigMapWrite] = []
    held: dict[str, Reason] = {}
    wakes: list[float] = []
    wanted = set() if scope.spec.health is None else {keys.health_configmap_name(cr.name)}
    landed: list[Change] = []
    refused = unwritable(snapshot) if changes and snapshot.refused else ()
    for name, package in scope.spec.packages.items():
        change = changes.get(name)
        lands = (
            change is not None
            and not is_shown_complete(cr)
            and has_landed(scope, change, facts, snapshot.busy, refused)
        )
        if change is not None and lands:
            landed.append(change)
        if change is not None and scope.withdraws_config:  # no stage starts with withdrawn data (GUA-3)
            text = f"the configuration of package {name} is being updated ({change.named})"
            held[name] = Reason(Code.CONFIG_HELD, text, "the package's running stages have ended")
        elif change is not None and change.open:
            held[name] = _being_updated(change, package)
        if not package.config_map and not (name in configured and is_taken_over(scope, name, facts)):
            if change is not None and not lands:
                wanted.add(keys.package_configmap_name(cr=cr.name, package=name, version=package.version))
            continue
        configmap = keys.package_configmap_name(cr=cr.name, package=name, version=package.version)
        current = snapshot.objects.configmap(configmap)
        reason, write = write_or_reason(scope, cr, snapshot, name, package, configmap, current, facts, now)
        if reason is None or reason.code is not Code.CONFIG_LEAVING:
            wanted.add(configmap)
        if write is not None and change is not None and not lands:
            write = None
        if change is not None and change.lost and not change.open:
            text = f"the ConfigMap of package {name} was deleted or modified, and is not restored while {change.waits}"
            reason = reason or Reason(Code.CONFIG_HELD, text, "you resume or enable the NodeWright")
        if reason is not None and package.config_map:  # no pod mounts an empty one
            held[name] = reason
            answer = snapshot.refused.get(configmap_key(configmap))
            if answer is not None and now < retry_after(answer):
                wakes.append(retry_after(answer))
        if write is not None and (write.current is not None or may_start() or is_taken_over(scope, name, facts)):
            writes.append(write)
    wakes += [now + CHECK_SECONDS] if changes else []
    deletes = _unwanted(cr, snapshot, wanted, busy_labels)
    return ConfigMaps(tuple(writes), deletes, held, min(wakes, default=None), changes, tuple(landed))


def _being_updated(change: Change, package: Package) -> Reason:
    """Return the reason why a package waits while its configuration is updated.

    The `apply` stage may continue (CHG-2), unless there is no ConfigMap to mount (LIF-12).
    """
    text = f"the configuration of package {change.package} is being updated ({change.named})"
    holds = "" if change.lost and package.config_map else Stage.CONFIG.value
    return Reason(Code.CONFIG_HELD, text, "every node with the package has returned to its config stage", stage=holds)


def _unwanted(cr: CR, snapshot: Snapshot, wanted: Collection[str], busy_labels: Names) -> tuple[ConfigMapDelete, ...]:
    """Return deletions for the NodeWright's ConfigMaps that are not in `wanted` and are no longer in use."""
    unwanted = [
        current
        for current in snapshot.objects.configmaps_of(cr.name)
        if current.metadata.name not in wanted
        and owner_uid(current.metadata) == cr.meta.uid
        and current.metadata.deletion_timestamp is None
    ]
    busy = busy_labels() if unwanted else ()
    return tuple(ConfigMapDelete(current) for current in unwanted if _label(current) not in busy)


def write_or_reason(
    scope: Scope,
    cr: CR,
    snapshot: Snapshot,
    name: str,
    package: Package,
    configmap: str,
    current: ConfigMap | None,
    facts: Mapping[str, NodeFacts],
    now: float,
) -> tuple[Reason | None, ConfigMapWrite | None]:
    """Return the reason that blocks the package, and the write that its ConfigMap needs. Either may be None."""
    refused, reason = snapshot.refused.get(configmap_key(configmap)), None
    if refused is not None:
        # Keep the reason during retries. Only this error reveals a ConfigMap without our labels.
        text = f"ConfigMap {configmap} of package {name} was rejected: {refused.text}"
        reason = Reason(Code.CONFIG_REFUSED, text, "you fix the package's configMap", refused.at)
        if refused.reason == ALREADY_EXISTS:
            reason = msgspec.structs.replace(_somebody_elses(configmap, name), since=refused.at)
        if now < retry_after(refused):
            return reason, None
    body = package_configmap(cr, name, package, scope.settings)
    if current is None or differs(current, body):
        body["metadata"]["annotations"][keys.CONFIG_TRACKED] = "true"
    if current is None:
        return reason, ConfigMapWrite(configmap, body, None, name)
    if not is_own(scope, current, name, facts):
        if _is_of_other_version(current, cr, name):
            text = f"ConfigMap {configmap} has the configuration of another version of package {name}"
            return Reason(Code.CONFIG_LEAVING, text, "no pod mounts that ConfigMap and the operator deletes it"), None
        if is_left(current, cr):
            return left_reason(configmap), None
        taken_by = _claimed_by(current, cr)
        if taken_by is not None:
            text = f"ConfigMap {configmap} of package {name} already belongs to {taken_by}"
            return Reason(Code.CONFIG_TAKEN, text, "you rename one of the packages or NodeWrights"), None
        return _somebody_elses(configmap, name), None
    if not differs(current, body) and current.metadata.owner_references:
        return None, None
    return reason, ConfigMapWrite(configmap, body, current, name)


def _somebody_elses(configmap: str, package: str) -> Reason:
    text = f"ConfigMap {configmap} of package {package} already exists and has another owner"
    return Reason(Code.CONFIG_TAKEN, text, "you delete that ConfigMap, or rename the package")


def _is_of_other_version(current: ConfigMap, cr: CR, package: str) -> bool:
    """Whether this NodeWright wrote the ConfigMap for another version of the package (CON-16).

    Versions that differ only in letter case get the same ConfigMap name.
    """
    written = current.metadata.annotations.get(keys.ANNOTATION_PACKAGE_NAME)
    return owner_uid(current.metadata) == cr.meta.uid and written == package


def _claimed_by(current: ConfigMap, cr: CR) -> str | None:
    """If the ConfigMap belongs to another NodeWright, name that NodeWright and its package for a message (CON-16a)."""
    annotations = current.metadata.annotations
    owner, package = annotations.get(keys.ANNOTATION_NAME), annotations.get(keys.ANNOTATION_PACKAGE_NAME)
    if not owner or not package or owner == cr.name:
        return None
    return f"package {shorten(package, _LONGEST_NAME)} of NodeWright {shorten(owner, _LONGEST_NAME)}"


_LONGEST_NAME = 253


def _label(current: ConfigMap) -> str:
    annotations = current.metadata.annotations
    return package_label(
        annotations.get(keys.ANNOTATION_PACKAGE_NAME, ""), annotations.get(keys.ANNOTATION_PACKAGE_VERSION, "")
    )

"""Applies a configuration change to a node's entries: back to `config`, with the changed keys (CHG-2, CHG-3, CHG-5b).

`writes/config_updates` decides for the whole CR when a change may be applied.
"""

from collections.abc import Collection, Mapping
from dataclasses import dataclass

import msgspec

from nodewright.engine.node.cr_scope import Scope
from nodewright.engine.node.owed import owed_interrupts
from nodewright.model.node_state import Entry, NodeState, Stage, State

_LANE = frozenset({Stage.CONFIG, Stage.INTERRUPT, Stage.POST_INTERRUPT})


@dataclass(frozen=True, slots=True)
class ConfigTarget:
    """The configuration of a package in this reconcile.

    - `mounted`: the digest of what pods mount now, or None if entries must not be compared with it (paused, disabled,
      or a foreign ConfigMap).
    - `keys`: the keys of the change that is being applied.
    - `lost`: the ConfigMap is gone, so only digests show which nodes need the change, even after the others have
      finished.
    - `former`: the digest of the data that the change replaces.
    - `inherited`: the digest of a ConfigMap from an earlier release; see `with_inherited_config`.
    """

    mounted: str | None
    target: str = ""
    keys: tuple[str, ...] = ()
    lost: bool = False
    former: str = ""
    inherited: str = ""


def follow_config(scope: Scope, entries: NodeState, configs: Mapping[str, ConfigTarget], *, ignored: bool) -> NodeState:
    """Return node state with the current changes applied. An ignored node's entry only records the changed keys."""
    for name in scope.order:
        config = configs.get(name)
        entry = entries.get(f"{name}|{scope.spec.packages[name].version}")
        if config is None or entry is None or entry.state is State.UNKNOWN:
            continue
        if (completed := with_inherited_config(entry, config.inherited)) is not entry:
            entry, entries = completed, {**entries, entry.key: completed}
        if entry.stage not in _LANE:
            continue
        keys = _keys(scope, name, entry, config)
        if keys and ignored:
            entries = {**entries, entry.key: _with_keys(entry, keys)}
        elif keys:
            entries = _sent_back(entries, entry, keys, scope.generation, config.former)
        else:
            entries = _settled(scope, name, entries, entry, config)
    return entries


def with_inherited_config(entry: Entry, inherited: str) -> Entry:
    """The entry with the `config` digest that the first release did not record (SAF-11).

    An entry that has a run and no digest normally ran without a configuration. If an earlier release wrote the
    package's ConfigMap, whose digest is `inherited`, the entry ran with that ConfigMap.
    """
    if not inherited or not entry.run or entry.config or entry.config_keys:
        return entry
    return msgspec.structs.replace(entry, config=inherited)


def _keys(scope: Scope, name: str, entry: Entry, config: ConfigTarget) -> Collection[str]:
    """Return the keys for which the entry goes back to `config` now, if any."""
    if config.keys and not config.lost:
        return () if has_gone_back(entry, config.keys) else config.keys
    digest = config.target if config.keys else config.mounted
    if digest is None or not is_of_other_config(entry, digest):
        return ()
    every = config.keys or entry.config_keys or tuple(scope.spec.packages[name].config_map)
    if not every and config.lost:
        every = ("",)  # the removed keys are unknown; "" records that there were some
    return () if has_gone_back(entry, every) else every


def is_of_other_config(entry: Entry, digest: str) -> bool:
    """Whether the entry's last stage started with another configuration (CON-10).

    An entry from older software records none. It counts as equal unless it has changed keys.
    """
    known = bool(entry.config) or bool(entry.run) or bool(entry.config_keys)
    return known and entry.config != digest


def is_of_unknown_config(entry: Entry) -> bool:
    """Whether the entry is at `config` or later with no recorded configuration, as users and older versions write."""
    return entry.stage in _LANE and entry.state is not State.UNKNOWN and not entry.run and not entry.config


def has_gone_back(entry: Entry, keys: Collection[str]) -> bool:
    """Whether the entry waits at `config` with these keys, and nothing runs for it."""
    return entry.at(Stage.CONFIG, State.IN_PROGRESS) and not entry.run and set(keys) <= set(entry.config_keys)


def _with_keys(entry: Entry, keys: Collection[str]) -> Entry:
    return msgspec.structs.replace(entry, config_keys=tuple(sorted({*entry.config_keys, *keys})))


def _sent_back(entries: NodeState, entry: Entry, keys: Collection[str], generation: int, former: str) -> NodeState:
    """Send the entry back to `config` without a run. If that aborts an interrupt, its other packages need it again.

    An entry from older software gets `former` as its configuration, which later shows whether the change was applied.
    The entry also gets the current generation: under the old resource ID, the agent would skip its interrupts (AGT-5).
    """
    back = msgspec.structs.replace(
        _with_keys(entry, keys),
        stage=Stage.CONFIG,
        state=State.IN_PROGRESS,
        run="",
        restarts=0,
        generation=generation,
        config=entry.config or former,
    )
    result = {**entries, entry.key: back}
    if entry.stage is not Stage.INTERRUPT or entry.state is State.COMPLETE or not entry.run:
        return result
    for key, other in entries.items():
        shared = key != entry.key and other.stage is Stage.INTERRUPT and other.run == entry.run
        if shared and other.state is not State.COMPLETE:
            result[key] = msgspec.structs.replace(other, state=State.SKIPPED, run="", restarts=0)
    return result


def _settled(scope: Scope, name: str, entries: NodeState, entry: Entry, config: ConfigTarget) -> NodeState:
    """A change that needs no interrupt ends with its `config` stage (CHG-3)."""
    if not entry.config_keys or not entry.at(Stage.CONFIG, State.COMPLETE):
        return entries
    if owed_interrupts(entry, scope.spec.packages[name]):
        return entries
    if config.mounted is None or is_of_other_config(entry, config.mounted):
        return entries
    return {**entries, entry.key: msgspec.structs.replace(entry, config_keys=())}

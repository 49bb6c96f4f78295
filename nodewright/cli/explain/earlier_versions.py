"""Shows which package versions a halted rollout was replacing, so that the user can roll back to them (HLT-10)."""

import json
import shlex
from collections import Counter
from collections.abc import Iterable
from typing import Final

from nodewright.api import keys
from nodewright.model import node_state
from nodewright.model.node_state import Entry, Malformed, State
from nodewright.model.objects import Node
from nodewright.model.plan import Plan
from nodewright.model.reason import Code
from nodewright.model.revisions import Revision, owned_by, packages_of
from nodewright.model.rollback_target import default_target
from nodewright.model.snapshot import CR
from nodewright.words import counted

EARLIER_VERSIONS: Final = "EarlierVersions"
_SHOWN: Final = 3


def earlier_versions(cr: CR, plan: Plan, revisions: Iterable[Revision] = ()) -> dict[str, str]:
    """Return `{title: text}` for `explain`. The text lists the package versions on nodes that are not changed yet.

    The result is empty unless the rollout is halted.
    """
    if plan.health is None or not plan.health.halted or _is_last_resort(cr):
        return {}
    waiting = (each for each in plan.outcomes.values() if each.reason and each.reason.code is Code.TOO_MANY_FAILURES)
    found = Counter(_installed(cr, each.plan.node) for each in waiting)
    rollback = _rollback(cr, revisions, [each.plan.node for each in plan.outcomes.values()])
    if not found:
        return {EARLIER_VERSIONS: f"to roll back, {rollback}"} if rollback else {}
    texts = [
        f"{versions or 'none of the packages'} ({counted(n, 'node')})" for versions, n in found.most_common(_SHOWN)
    ]
    back = f". To roll back, {rollback or _way_back(cr)}" if rollback or any(found) else ""
    return {EARLIER_VERSIONS: f"the nodes that this rollout has not changed still have {'; '.join(texts)}{back}"}


def _is_last_resort(cr: CR) -> bool:
    return cr.rollback is not None and cr.rollback.is_whole and not cr.rollback.request.resumes


def _rollback(cr: CR, revisions: Iterable[Revision], nodes: Iterable[Node]) -> str:
    written = cr.spec if cr.rollback is None else cr.rollback.written
    target = default_target(cr.name, owned_by(cr.meta, revisions), packages_of(written), nodes) if written else None
    if target is None or target.problem or (cr.rollback and cr.rollback.request.digest == target.digest):
        return ""
    which = "the good revision" if target.record.good else "revision"
    return f"return to {which} {target.revision} with: kubectl nodewright rollback {cr.name}"


def _way_back(cr: CR) -> str:
    """Admission rejects a lower version of a package with `uninstall.enabled` (ADM-18), so that is turned off first."""
    packages = cr.spec.packages if cr.spec is not None else {}
    off = {
        name: {"uninstall": {"enabled": False}}
        for name, each in packages.items()
        if each.uninstall.enabled and not each.uninstall.apply
    }
    if not off:
        return "apply the earlier manifest"
    patch = shlex.quote(json.dumps({"spec": {"packages": off}}, separators=(",", ":")))
    return f"apply the earlier manifest after you run: kubectl patch nodewright {cr.name} --type merge -p {patch}"


def _installed(cr: CR, node: Node) -> str:
    state = node_state.parse(node.metadata.annotations.get(keys.node_state_key(cr.name)))
    if isinstance(state, Malformed) or cr.spec is None:
        return ""
    entries = (each for each in state.values() if each.name in cr.spec.packages)
    return ", ".join(sorted(filter(None, map(_had, entries))))


def _had(entry: Entry) -> str:
    """Name what the host has of a package. A changed configuration resets the entry before it reaches the host."""
    if entry.config_keys and (entry.before_config is not None or entry.state is State.COMPLETE):
        return f"{entry.name} {entry.version} with the earlier configuration"
    return f"{entry.name} {entry.version}" if entry.state is State.COMPLETE else ""

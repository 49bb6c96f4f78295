"""Finds node metadata ConfigMaps that have a NodeWright's label but another owner (CHG-13, CON-16).

The operator never updates such a ConfigMap. If the owner was an earlier NodeWright with the same name, the operator
deletes the ConfigMap, because the garbage collector would remove it even after an update. A ConfigMap with any other
owner is left alone and reported.

`cache/nodes` blocks the affected nodes, and `deletion/leftovers` plans the deletions.
"""

from collections.abc import Collection, Mapping
from dataclasses import dataclass, field

from nodewright.api import keys
from nodewright.engine.node.cr_scope import Scope
from nodewright.model.objects import ConfigMap, owner_uid
from nodewright.model.reason import Code, Reason
from nodewright.model.snapshot import CR, Snapshot


@dataclass(frozen=True, slots=True, eq=False)
class Foreign:
    """The node metadata ConfigMaps that have a NodeWright's label but another owner.

    `every` has all ConfigMaps with the label. `objects` has only the ConfigMaps with another owner. Each of these
    blocks all packages on its node, and `held` has the reasons, by ConfigMap name and package.
    """

    every: tuple[ConfigMap, ...] = ()
    objects: tuple[ConfigMap, ...] = ()
    held: Mapping[str, Mapping[str, Reason]] = field(default_factory=dict)

    def seen(self, scope: Scope, snapshot: Snapshot) -> "Foreign":
        """Return an updated `Foreign` for this snapshot.

        If the ConfigMaps with another owner are unchanged, the result has the identical `held` object.
        """
        every = snapshot.objects.metadata_of(scope.name)
        if every is self.every:
            return self
        # A ConfigMap without owners lost them to a backup tool, so its name and label identify it as ours.
        objects = tuple(c for c in every if c.metadata.owner_references and owner_uid(c.metadata) != scope.uid)
        if objects == self.objects:
            return Foreign(every, objects, self.held)
        held = {c.metadata.name: dict.fromkeys(scope.order, _reason(c, snapshot.cr)) for c in objects}
        return Foreign(every, objects, held)

    def reasons(self, names: Collection[str]) -> tuple[Reason, ...]:
        """Return a `Reason` for each named ConfigMap that blocks its node until the user deletes the ConfigMap."""
        reasons = (next(iter(held.values()), None) for name, held in self.held.items() if name in names)
        return tuple(reason for reason in reasons if reason is not None and reason.code is Code.CONFIG_TAKEN)


NOTHING_FOREIGN = Foreign()


def is_left(configmap: ConfigMap, cr: CR) -> bool:
    """Whether the ConfigMap belonged to an earlier NodeWright with this name.

    That NodeWright is certainly gone, since names are unique.
    """
    owner = next((o for o in configmap.metadata.owner_references if o.controller), None)
    return (
        owner is not None and owner.kind == keys.NODEWRIGHT_KIND and owner.name == cr.name and owner.uid != cr.meta.uid
    )


def left_reason(name: str) -> Reason:
    """Return the reason for waiting on a ConfigMap that an earlier NodeWright with the same name left behind."""
    text = f"waiting for the deletion of ConfigMap {name}, left by an earlier NodeWright with the same name"
    return Reason(Code.CONFIG_LEAVING, text, "the ConfigMap is deleted")


def _reason(configmap: ConfigMap, cr: CR) -> Reason:
    name = configmap.metadata.name
    if is_left(configmap, cr):
        return left_reason(name)
    return Reason(
        Code.CONFIG_TAKEN, f"ConfigMap {name} already exists and has another owner", "you delete that ConfigMap"
    )

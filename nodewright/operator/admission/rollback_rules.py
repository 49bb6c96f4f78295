"""Checks an edit against what is installed, taking a rollback into account (ADM-18, RBK-6)."""

from collections.abc import Collection, Iterator, Mapping

from nodewright.api.nodewright import NodeWrightSpec, Package
from nodewright.api.shape import Fault, entry
from nodewright.model.objects import Node
from nodewright.model.rollback import is_lower, request_of
from nodewright.model.snapshot import CR
from nodewright.operator.admission.uninstall_rules import Holders, update_faults
from nodewright.words import shortened


def edit_faults(old: CR, new: CR, held: Holders, nodes: Mapping[str, Node]) -> list[Fault]:
    """Return the errors of an edit. Both NodeWrights come from `with_rollback`."""
    before, after = old.spec or old.legible, new.spec or new.legible
    if before is None or after is None:
        return []
    if old.spec is None and (request := request_of(old.meta)) is not None:
        before = before.model_copy(update={"packages": _without(before, request.packages)})
    return list(_unfinished(old, new, held, nodes)) or list(update_faults(before, after, held, nodes))


def rollback_warnings(old: CR, new: CR) -> Iterator[Fault]:
    """Warn if an edit makes the rollback impossible, or rolls out the withdrawn version and configuration again."""
    yield from new.faults
    yield from _applied_over(old, new) if old.spec is None else ()
    if old.rollback is None or old.spec is None or new.spec is None:
        return
    if new.rollback and new.rollback.overridden and new.rollback.written.packages != old.rollback.written.packages:
        yield Fault("spec.packages", None, new.rollback.about_edits(new.name))
    for name in _ended(old, new):
        packages = (spec.packages.get(name) for spec in (old.rollback.written, new.spec, old.spec))
        withdrawn, edited, target = (
            each and (each.version, each.config_map, each.uninstall.apply) for each in packages
        )
        if withdrawn == edited != target:
            message = "ends its rollback, so the withdrawn version and configuration roll out again"
            yield Fault(entry("spec.packages", name), None, message)


def _without(spec: NodeWrightSpec, withdrawn: Collection[str]) -> dict[str, Package]:
    """No uninstall can run while the rollback is impossible, so none may hold the way out (RBK-3)."""
    return {name: package for name, package in spec.packages.items() if name not in withdrawn}


def _applied_over(old: CR, new: CR) -> Iterator[Fault]:
    request, before = request_of(old.meta), old.legible
    if request is None or before is None or new.spec is None:
        return
    for name in request.packages:
        withdrawn, edited = before.packages.get(name), new.spec.packages.get(name)
        if withdrawn and withdrawn.uninstall.enabled and (not edited or is_lower(edited.version, withdrawn.version)):
            message = f"ends a rollback that cannot run, so {withdrawn.version} is not uninstalled where it remains"
            yield Fault(entry("spec.packages", name), None, message)


def _unfinished(old: CR, new: CR, held: Holders, nodes: Mapping[str, Node]) -> Iterator[Fault]:
    rollback, before, after = old.rollback, old.spec, new.spec or new.legible
    if rollback is None or before is None or after is None:
        return
    for name in _ended(old, new):
        withdrawn, edited = rollback.written.packages.get(name), after.packages.get(name)
        if withdrawn is None or not withdrawn.uninstall.enabled:
            continue
        goes_down = edited is None or is_lower(edited.version, withdrawn.version)
        is_removed = before.packages[name].uninstall.apply
        pending = sorted(
            node
            for node, entries in held.entries.get(name, {}).items()
            if before.node_selector_matcher(nodes[node].metadata.labels)
            if any(e.stage.is_uninstall or (goes_down and (is_removed or rollback.uninstalls(e))) for e in entries)
        )
        if pending and (edited is None or edited.version != withdrawn.version):
            message = (
                f"cannot be changed until the rollback has uninstalled it on {shortened(pending, 3)}; wait for that, "
                f"or run: kubectl nodewright rollback {old.name} --cancel"
            )
            yield Fault(entry("spec.packages", name), None, message)


def _ended(old: CR, new: CR) -> list[str]:
    before, after = ({} if each.rollback is None else each.rollback.request.packages for each in (old, new))
    return sorted(before.keys() - after.keys())

"""Finds the withdrawn packages whose interrupt a node needs again, if it began them (RBK-4).

This reads the stored revisions and not only the request, so it also holds once the manifest has been reverted.
"""

from collections.abc import Iterator, Mapping, Sequence
from typing import Final

from nodewright.api.nodewright import Interrupt, InterruptType, NodeWrightSpec, Package, parse_nodewright_spec
from nodewright.model.revisions import Outcome, Revision, digest_of, packages_of
from nodewright.model.rollback import Request, Rollback
from nodewright.model.rollback_target import runs_alike

Withdrawn = Mapping[str, tuple[Package, ...]]
STRONGEST_FIRST: Final = (
    InterruptType.REBOOT,
    InterruptType.RESTART_ALL_SERVICES,
    InterruptType.SERVICE,
    InterruptType.NOOP,
)


def withdrawn_packages(
    spec: NodeWrightSpec, revisions: Sequence[Revision], request: Request | None, rollback: Rollback | None
) -> Withdrawn:
    """Return the withdrawn forms of each package. `spec` is as the user wrote it; `revisions` is from `owned_by`."""
    found: dict[str, list[Package]] = {}
    for name, package in _forms(spec, revisions, request, rollback):
        own = spec.packages.get(name)
        is_needed = _has_interrupts(package) if rollback else own is not None and not _covers(own, package)
        if is_needed and package not in found.get(name, ()):
            found.setdefault(name, []).append(package)
    return {name: tuple(forms) for name, forms in found.items()}


def replaces(withdrawn: Interrupt, own: Interrupt | None) -> bool:
    """Whether undoing a change needs the interrupt that made it live, because the package's own is not enough."""
    return own is None or withdrawn.type is InterruptType.REBOOT or covering(own, withdrawn) != own


def covering(own: Interrupt | None, withdrawn: Interrupt) -> Interrupt:
    """Return one interrupt that does what both do (INT-10). That is `own`, if it is enough."""
    if own is None:
        return withdrawn
    kind = min(own.type, withdrawn.type, key=STRONGEST_FIRST.index)
    if kind is InterruptType.REBOOT:
        return own if own.type is kind else withdrawn
    more = [
        each for each in withdrawn.services if each not in own.services and withdrawn.type is not InterruptType.NOOP
    ]
    return Interrupt(type=kind, services=(*own.services, *more)) if more or kind is not own.type else own


def _forms(
    spec: NodeWrightSpec, revisions: Sequence[Revision], request: Request | None, rollback: Rollback | None
) -> Iterator[tuple[str, Package]]:
    if rollback is not None:
        yield from ((name, each) for name, each in spec.packages.items() if name in rollback.request.packages)
    yield from _with_removed_items(spec, revisions)
    if not (suspects := [each for each in revisions if not each.record.good or _is_source(each, request)]):
        return
    written = packages_of(spec)
    digest = digest_of(written)
    good = [each.packages() for each in revisions if each not in suspects and not each.problem]
    for revision in (each for each in suspects if each.digest != digest and not each.problem):
        record, packages = revision.record, revision.packages()
        is_rolled_back = record.withdrawn or record.outcome is Outcome.ROLLED_BACK or _is_source(revision, request)
        is_rolled_back |= rollback is not None and revision.digest in rollback.digests
        names = [
            name
            for name in packages.keys() & written.keys()
            if not any(runs_alike(packages, each, [name]) for each in good)
            if is_rolled_back or (not record.completed and good and runs_alike(written, good[-1], [name]))
        ]
        parsed = parse_nodewright_spec({"packages": {name: packages[name] for name in sorted(names)}}) if names else []
        yield from () if isinstance(parsed, list) else parsed.packages.items()


def _with_removed_items(spec: NodeWrightSpec, revisions: Sequence[Revision]) -> Iterator[tuple[str, Package]]:
    """Yield the earlier forms whose kernel arguments or kubelet fields an edit has removed, with their interrupt."""
    hosts = {name: each.host for name, each in spec.packages.items() if each.host is not None}
    for revision in (each for each in revisions if hosts and not each.problem):
        for name, form in revision.packages().items():
            if name not in hosts or not isinstance(host := form.get("host"), Mapping):
                continue
            if any(host.get(kind) and kind not in hosts[name].declaration for kind in ("kernelArguments", "kubelet")):
                parsed = parse_nodewright_spec({"packages": {name: form}})
                yield from () if isinstance(parsed, list) else parsed.packages.items()


def _is_source(revision: Revision, request: Request | None) -> bool:
    return request is not None and request.source == revision.revision


def _has_interrupts(package: Package) -> bool:
    return package.interrupt is not None or bool(package.config_interrupts)


def _covers(own: Package, withdrawn: Package) -> bool:
    theirs = withdrawn.interrupt
    is_covered = theirs is None or theirs == own.interrupt or not replaces(theirs, own.interrupt)
    return is_covered and all(own.config_interrupts.get(key) == it for key, it in withdrawn.config_interrupts.items())

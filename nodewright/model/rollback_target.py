"""Chooses the default target of a rollback, by what ran on the nodes (RBK-3, RBK-7)."""

from collections.abc import Collection, Iterable, Mapping, Sequence
from typing import Any

from nodewright.model.node_history import changes_of
from nodewright.model.objects import Node
from nodewright.model.revisions import Outcome, Packages, Revision, digest_of


def default_target(cr: str, revisions: Sequence[Revision], written: Packages, nodes: Iterable[Node]) -> Revision | None:
    """Return the revision to go back to. `revisions` comes from `owned_by`, and `written` from `packages_of`."""
    digest = digest_of(written)
    current = next((each.record for each in revisions if each.digest == digest), None)
    # An edit of an image or a timeout runs nothing by itself. It matters if a node has since failed to finish with it.
    is_tried = not (current and current.good) and any(
        change.ran and change.digest == digest for node in nodes for change in changes_of(cr, node)
    )
    earlier = (each for each in reversed(revisions) if each.record.good and each.digest != digest)
    good = next(
        (each for each in earlier if is_tried or each.problem or not runs_alike(written, each.packages())), None
    )
    if good is None or good.problem or current is None or not current.failed:
        return good
    newer = [each for each in revisions[revisions.index(good) + 1 :] if each.digest != digest and _is_sound(each)]
    return _with_progress(good.packages(), newer, written, current.failed) or good


def runs_alike(written: Packages, other: Packages, names: Collection[str] = ()) -> bool:
    """Whether going from `other` to `written` runs no stage of the named packages, or of any if none is named."""
    return all(what_runs(written.get(name)) == what_runs(other.get(name)) for name in names or written)


def what_runs(package: Mapping[str, Any] | None) -> object:
    """Return the parts of a package whose edit runs a stage on a complete node."""
    if package is None:
        return None
    return *map(package.get, ("version", "configMap", "host")), bool(package.get("uninstall", {}).get("apply"))


def _is_sound(revision: Revision) -> bool:
    record = revision.record
    has_failed = record.halted or record.failed or record.outcome in (Outcome.HALTED, Outcome.ROLLED_BACK)
    return not (revision.problem or record.withdrawn or has_failed)


def _with_progress(
    good: Packages, newer: Sequence[Revision], written: Packages, failed: Iterable[str]
) -> Revision | None:
    """Return the newest revision that has the failed packages as the good one has them."""
    names = [name for name in failed if written.get(name) != good.get(name)]
    exact = [name for name in names if runs_alike(written, good, [name])]  # these differ only in an image, say
    for revision in reversed(newer) if names else ():
        packages = revision.packages()
        is_restored = runs_alike(packages, good, names) and all(packages.get(name) == good.get(name) for name in exact)
        if is_restored and not runs_alike(packages, good):
            return revision
    return None

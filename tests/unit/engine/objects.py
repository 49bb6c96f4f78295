"""`Objects` of a test: what a pass looks up, out of a few dicts and lists."""

from collections.abc import Callable, Iterable, Mapping
from typing import Any, TypeVar

from nodewright.api import keys
from nodewright.model.journal import Journal
from nodewright.model.objects import ConfigMap, Job, Node, Pod, WorkloadPod

_PULLS = "<pulls>"
T = TypeVar("T", Job, Pod)
Kept = Callable[[tuple[str, ...], Iterable[Any]], tuple[Any, ...]]


def _as_they_are(_key: tuple[str, ...], items: Iterable[Any]) -> tuple[Any, ...]:
    return tuple(items)


class ListedObjects:
    """Answers from lists as they are now; `kept(key, items)` may give the tuple of last time.

    `protected` has the answer by node.
    """

    def __init__(
        self,
        *,
        jobs: Iterable[Job] = (),
        pods: Iterable[Pod] = (),
        configmaps: Mapping[str, ConfigMap] | None = None,
        workloads: Callable[[str], tuple[WorkloadPod, ...] | None] = lambda _node: None,
        protected: Callable[[], Mapping[str, tuple[WorkloadPod, ...]] | None] = dict,
        kept: Kept = _as_they_are,
    ) -> None:
        self._jobs, self._pods = _indexed(jobs), _indexed(pods)
        self._jobs_at: dict[str, list[Job]] = {}
        for (_, node), there in self._jobs.items():
            self._jobs_at.setdefault(node, []).extend(there)
        self._configmaps = configmaps or {}
        self._workloads, self._protected, self._kept = workloads, protected, kept

    def jobs_on(self, cr: str, node: str) -> tuple[Job, ...]:
        """By CR name and node label."""
        return self._kept(("jobs", cr, node), self._jobs.get((cr, node), ()))

    def jobs_of(self, cr: str) -> tuple[Job, ...]:
        """By CR name."""
        return self._kept(("jobs", cr), (job for (name, _), jobs in self._jobs.items() if name == cr for job in jobs))

    def jobs_at(self, node: str) -> tuple[Job, ...]:
        """By node label."""
        return self._kept(("jobs at", node), self._jobs_at.get(node, ()))

    def pods_on(self, cr: str, node: str) -> tuple[Pod, ...]:
        """By CR name and node label."""
        return self._kept(("pods", cr, node), self._pods.get((cr, node), ()))

    def auxiliary_jobs(self, cr: str) -> tuple[Job, ...]:
        """By CR name."""
        return tuple(self._jobs.get((cr, _PULLS), ()))

    def auxiliary_pods(self, cr: str) -> tuple[Pod, ...]:
        """By CR name."""
        return tuple(self._pods.get((cr, _PULLS), ()))

    def configmaps_of(self, cr: str) -> tuple[ConfigMap, ...]:
        """By the label of packages' ConfigMaps."""
        return self._kept(("cm", cr), self._labelled(keys.LABEL_NAME, cr))

    def metadata_of(self, cr: str) -> tuple[ConfigMap, ...]:
        """By the label of nodes' ConfigMaps."""
        return self._kept(("meta", cr), self._labelled(keys.NODE_META_LABEL, cr))

    def configmap(self, name: str) -> ConfigMap | None:
        """By name."""
        return self._configmaps.get(name)

    def workload_pods(self, node: str) -> tuple[WorkloadPod, ...] | None:
        """As the test says."""
        return self._workloads(node)

    def protected_pods(self, _selector: str) -> Mapping[str, tuple[WorkloadPod, ...]] | None:
        """As the test says."""
        return self._protected()

    def _labelled(self, label: str, value: str) -> Iterable[ConfigMap]:
        return (each for each in self._configmaps.values() if each.metadata.labels.get(label) == value)


class Witness:
    """Keeps a journal of dicts that tests change as they like, by comparing them with what they were."""

    def __init__(self) -> None:
        self._journal = Journal()
        self._seen: dict[str, dict[str, Any]] = {}

    def journal(
        self,
        nodes: Mapping[str, Node],
        jobs: Mapping[str, Job],
        pods: Mapping[str, Pod],
        configmaps: Mapping[str, ConfigMap],
    ) -> Journal:
        """With all changes up to now."""
        for _, new in self._changes("nodes", nodes):
            self._journal.node_changed(new)
        for old, new in (*self._changes("jobs", jobs), *self._changes("pods", pods)):
            self._journal.work_changed(old, new)
        metadata = {name: each for name, each in configmaps.items() if keys.NODE_META_LABEL in each.metadata.labels}
        for old, new in self._changes("metadata", metadata):
            self._journal.metadata_changed(old, new)
        return self._journal

    def _changes(self, kind: str, now: Mapping[str, Any]) -> list[tuple[Any, Any]]:
        before, self._seen[kind] = self._seen.get(kind, {}), dict(now)
        return [
            (before.get(name), now.get(name)) for name in {**before, **now} if before.get(name) is not now.get(name)
        ]


def _indexed(items: Iterable[T]) -> dict[tuple[str, str], list[T]]:
    found: dict[tuple[str, str], list[T]] = {}
    for item in items:
        labels = item.metadata.labels
        node = _PULLS if keys.is_auxiliary(labels) else labels.get(keys.LABEL_NODE, "")
        found.setdefault((labels.get(keys.LABEL_NAME, ""), node), []).append(item)
    return found

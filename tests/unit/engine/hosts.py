"""Random histories held against what is on the hosts: which stages ran there last, and with which configuration.

Changes land in the middle of work that goes on, and `complete` must be true at any moment (CHG-1, LIF-9).
"""

from collections import defaultdict
from collections.abc import Callable, Mapping
from dataclasses import dataclass

from nodewright.api import keys
from nodewright.api.nodewright import Package
from nodewright.model.objects import Job
from nodewright.model.plan import Plan
from nodewright.workloads.claims import package_label
from tests.unit.engine.lives import Life


@dataclass(slots=True)
class Host:
    """What a host has of a package: the label of the version that was applied to its end, and the data that was
    configured to the end.
    """

    there: bool = False
    installed: str = ""
    config: Mapping[str, str] | None = None
    forgotten: bool = False
    """Somebody removed its entry (CHG-14)."""


class Truth(Life):
    """A life in which the hosts are asked."""

    def __init__(self, seed: int, *, wild: bool, crs: tuple[str, ...] = ("tuning",)) -> None:
        self.hosts: defaultdict[tuple[str, str, str], Host] = defaultdict(Host)
        self._seen = [0, 0]
        super().__init__(seed, wild=wild, crs=crs)

    def step(self) -> None:
        """Something happens, and the operator and the kubelets go on for a while."""
        super().step()
        for _ in range(self.random.choice([0, 1, 2, 5])):
            for cr in self.crs:
                self.apply(cr)
            self._job_moves()
            self.check()

    def moves(self) -> list[tuple[int, Callable[[], None]]]:
        """Those of every life, and more changes of what packages are."""
        return [*super().moves(), (8, self._edit_config), (3, self._ignore), (3, self._uninstall)]

    def check(self) -> None:
        """The invariants, with what the hosts have now."""
        self._look()
        super().check()

    def _look(self) -> None:
        """What ran since the last look is on the hosts now."""
        world = self.world
        runs = {(world.describe(job), job.metadata.annotations[keys.RUN]): job for job in world.jobs.values()}
        for what in world.started[self._seen[0] :]:
            if what in runs:
                self._begins(runs[what])
        for name, _ in world.completed[self._seen[1] :]:
            if name in world.jobs:
                self._ends(world.jobs[name])
        self._seen = [len(world.started), len(world.completed)]

    def _host(self, job: Job) -> Host:
        labels = job.metadata.labels
        return self.hosts[
            job.metadata.annotations[keys.NODE_UID], labels[keys.LABEL_NAME], labels[keys.LABEL_PACKAGE].split("-")[0]
        ]

    def _begins(self, job: Job) -> None:
        host = self._host(job)
        match job.metadata.labels[keys.LABEL_STAGE]:
            case "apply" | "upgrade":
                host.there, host.installed, host.config, host.forgotten = True, "", None, False
            case "config":
                host.config = None
            case "uninstall":
                host.installed = ""

    def _ends(self, job: Job) -> None:
        host, label = self._host(job), job.metadata.labels[keys.LABEL_PACKAGE]
        match job.metadata.labels[keys.LABEL_STAGE]:
            case "apply" | "upgrade":
                host.installed = label
            case "config":
                configmap = self.world.configmaps.get(f"{job.metadata.labels[keys.LABEL_NAME]}-{label}")
                host.config = dict(configmap.data) if configmap is not None else {}
            case "uninstall":
                host.there = False

    def _completion_stays(self, cr: str) -> None:
        """The hosts say more than entries do, also of nodes that were out of the selection for a while."""

    def _reset(self) -> None:
        before = {(node, cr): self.world.state(node, cr) for node in self.world.nodes for cr in self.crs}
        super()._reset()
        for (node, cr), entries in before.items():
            for key in entries.keys() - self.world.state(node, cr).keys():
                self.hosts[self.world.nodes[node].metadata.uid, cr, entries[key].name].forgotten = True

    def _carry_out(self, cr: str, plan: Plan, writes: int | None) -> int:
        self._look()
        self.done = {one for one in self.done if one[3] not in ("config", "post-interrupt")}  # changes repeat them
        written = super()._carry_out(cr, plan, writes)
        if plan is self.latest and writes is None and not self.world.status_lost and cr in self.world.crs:
            self._is_honest(cr)
        return written

    def _is_honest(self, cr: str) -> None:
        """A NodeWright that reads complete is what its spec says on every host."""
        meta, published = self.world.crs[cr].meta, self.world.crs[cr].published
        held = {meta.annotations.get(f"{keys.PREFIX}{word}") for word in ("pause", "disable")}
        current = published.get("observedGeneration") == meta.generation and meta.deletion_timestamp is None
        if published.get("status") != "complete" or not current or "true" in held:
            return
        for name, node in self.world.nodes.items():
            for each, package in self.spec(cr).packages.items() if node.metadata.labels.get("pool") == "a" else ():
                host = self.hosts[node.metadata.uid, cr, each]
                assert self._is_as_wanted(host, each, package), f"{cr} reads complete, and {name} has {host} of {each}"

    def _is_as_wanted(self, host: Host, name: str, package: Package) -> bool:
        if (
            package.uninstall.apply
        ):  # one that got `uninstall.enabled` after a reboot took its entry reads as uninstalled
            return not host.there or host.forgotten or self.world.settings.reapply_on_reboot
        return host.installed == package_label(name, package.version) and host.config == package.config_map

    def leave(self) -> None:
        """A deletion takes off the hosts what can be uninstalled (CHG-11)."""
        had = {cr: self.spec(cr) for cr in self.crs}
        super().leave()
        for (uid, cr, name), host in self.hosts.items():
            package = had[cr].packages.get(name)
            alive = uid in {node.metadata.uid for node in self.world.nodes.values()}
            if (
                alive
                and package is not None
                and package.uninstall.enabled
                and not self.world.settings.reapply_on_reboot
            ):
                assert not host.there or host.forgotten, f"{name} of {cr} was left on a host: {host}"

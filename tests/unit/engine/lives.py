"""Random histories with what else a package and a node may have: interrupts, drains, configurations, uninstalls,
reboots, the runtime-required taint; and at the end a deletion that leaves nothing (invariants 1 to 5, 7, CHG-11).
"""

from collections.abc import Callable
from dataclasses import replace as replaced
from typing import Any

from nodewright.api import keys
from nodewright.api.nodewright import NodeWrightSpec
from nodewright.api.status import Status
from nodewright.api.validation import validate_nodewright
from nodewright.model.node_plan import JobCreate
from nodewright.model.node_state import Entry, Stage, State
from nodewright.model.objects import Job, NodeInfo, Taint
from nodewright.model.plan import Plan
from nodewright.operator.admission.uninstall_rules import holders, update_faults
from tests.unit.engine.following import mounted_keys
from tests.unit.engine.histories import PACKAGES, History, comparable
from tests.unit.engine.machines import replace
from tests.unit.engine.world import SETTINGS, package, spec_of

GATE = Taint("nodewright.nvidia.com", "NoSchedule", "runtime-required")
GUARD = {"app": "guard"}
INTERRUPTS: tuple[dict[str, Any], ...] = (
    {"type": "noop"},
    {"type": "service", "services": ["kubelet"]},
    {"type": "service", "services": ["crio"]},
    {"type": "restartAllServices"},
    {"type": "reboot"},
)
FILES = ("a.conf", "b.conf", "c.ini")
STAYS = {"nodeState", "version", "autoTaint", "runtimeRequiredCordon"}


class Life(History):
    """A history of packages with everything that a package may have, from the first node to the deletion."""

    def __init__(self, seed: int, *, wild: bool, crs: tuple[str, ...] = ("tuning",)) -> None:
        self.extras: dict[str, dict[str, Any]] = {}
        self.options: dict[str, Any] = {}
        self.mending = False
        self.latest: Plan | None = None
        self.admitted: dict[str, dict[str, Any]] = {}
        settings = replaced(SETTINGS, reapply_on_reboot=seed % 3 == 0)
        super().__init__(seed, wild=wild, crs=crs, settings=settings)
        rnd = self.random
        self.extras = {name: self._draw_extras() for name in PACKAGES}
        self.options = {"podNonInterruptLabels": {"matchLabels": GUARD}} if rnd.random() < 0.5 else {}
        if rnd.random() < 0.4:
            self.options["drainConfig"] = {"timeout": "1m", "force": rnd.random() < 0.5}
        if rnd.random() < 0.4:
            self.options |= {"runtimeRequired": True, "autoTaintNewNodes": rnd.random() < 0.6}
            self.options["runtimeRequiredCordonAfter"] = rnd.random() < 0.3
        if rnd.random() < 0.2:
            self.options["sequencing"] = "all"
        self._rewrite()

    # --- specs --------------------------------------------------------------------------------------------------------

    def _draw_extras(self) -> dict[str, Any]:
        rnd = self.random
        extras: dict[str, Any] = {"uninstall": {"enabled": rnd.random() < 0.5}}
        if rnd.random() < 0.5:
            extras["interrupt"] = rnd.choice(INTERRUPTS)
        if rnd.random() < 0.6:
            extras["configMap"] = dict.fromkeys(rnd.sample(FILES, rnd.randint(1, 3)), "1")
            if rnd.random() < 0.5:
                extras["configInterrupts"] = {rnd.choice(["*.conf", "a.conf", "*"]): rnd.choice(INTERRUPTS)}
        return extras

    def _write_spec(self, cr: str, index: int) -> None:
        """The spec as people want it, unless admission refuses it: then it stays as it is."""
        packages: dict[str, Any] = {}
        for name, minor in self.versions.items():
            own = self.extras.get(name, {})
            leaves = own.get("uninstall", {}).get("apply", False)
            depends = {
                other: known["version"]
                for other, known in packages.items()
                if self.random.random() < 0.4
                and (
                    leaves
                    or not known.get("uninstall", {}).get("apply")
                    or (not self.mending and self.random.random() < 0.3)
                )
            }
            packages[name] = package(f"1.{minor}.0", dependsOn=depends, **own)
        fields = {
            "packages": packages,
            **({"interruptionBudget": self.budget} if self.policy is None else {"deploymentPolicy": "policy"}),
            "serial": self.serial,
            "priority": 100 + index,
            "nodeSelectors": {"matchLabels": {"pool": "a"}},
            **self.options,
        }
        spec = spec_of(**fields)
        if not self._is_admitted(cr, spec):
            kept = self.admitted[cr]
            if self.mending:
                kept = {name: {**each, "dependsOn": {}} for name, each in kept.items()}
            fields["packages"] = kept
            spec = spec_of(**fields)
        if self._is_admitted(cr, spec):
            self.admitted[cr] = packages = fields["packages"]
            old = self.spec(cr).packages if cr in self.world.crs else {}
            self.world.cr(cr, settled=False, **fields)
            for name in old.keys() | packages.keys():
                if old.get(name) != spec.packages.get(name):  # an edit may land later than people wished
                    self._signal(package=name)

    def _is_admitted(self, cr: str, spec: NodeWrightSpec) -> bool:
        if validate_nodewright(spec):
            return False
        old = self.world.crs.get(cr)
        if old is None:
            return True
        nodes = self.world.nodes
        return not list(update_faults(self.spec(cr), spec, holders(cr, nodes.values()), nodes))

    # --- moves --------------------------------------------------------------------------------------------------------

    def moves(self) -> list[tuple[int, Callable[[], None]]]:
        """Those of every history, and what concerns features that it has not."""
        return [
            *super().moves(),
            (3, self._edit_config),
            (1, self._edit_interrupt),
            (3, self._uninstall),
            (1, self._configmap_gone),
            (2, self._reboot),
            (5, self._pod),
            (5, self._pod_gone),
            (2, self._cordon),
            (1, self._drain_again),
            (1, self._made_anew),
            (2, self._job_gone),
            (4, self.world.end_abandoned),
            (3, self._job_expired),
        ]

    def _edit_config(self) -> None:
        name = self.random.choice(sorted(self.versions))
        data = dict(self.extras[name].get("configMap", {}))
        file = self.random.choice(FILES)
        if file in data and self.random.random() < 0.4:
            del data[file]
        else:
            data[file] = str(self.random.randint(1, 3))
        self._edit(name, configMap=data)

    def _edit_interrupt(self) -> None:
        self._edit(self.random.choice(sorted(self.versions)), interrupt=self.random.choice([None, *INTERRUPTS]))

    def _uninstall(self) -> None:
        name = self.random.choice(sorted(self.versions))
        word = self.random.choice([{"enabled": True, "apply": True}, {"enabled": True}, {"enabled": False}])
        self._edit(name, uninstall=word)

    def _edit(self, name: str, **fields: Any) -> None:
        self.extras[name] = {key: value for key, value in {**self.extras[name], **fields}.items() if value}
        self._rewrite()

    def _configmap_gone(self) -> None:
        if self.world.configmaps:
            del self.world.configmaps[self.random.choice(sorted(self.world.configmaps))]

    def _reboot(self) -> None:
        node = self._node()
        if node is not None:
            self._boot(node)

    def _boot(self, node: str) -> None:
        old = self.world.nodes[node]
        status = replace(old.status, node_info=NodeInfo(boot_id=self.world.new_uid("boot")))
        self.world.nodes[node] = replace(old, status=status, metadata=self.world.moved(old.metadata))
        if self.world.settings.reapply_on_reboot:
            self._signal(node=node)

    def _foreign(self, node: str) -> None:
        super()._foreign(node)
        self._boot(node)

    def _pod(self) -> None:
        node = self._node()
        if node is None:
            return
        name = self.world.new_uid("web")
        labels = GUARD if self.random.random() < 0.3 else {}
        self.world.add_pod(
            node, name, owner=self.random.choice(["ReplicaSet", "ReplicaSet", "DaemonSet", ""]), labels=labels
        )
        if self.random.random() < 0.3:
            self.world.slow_pods.add(f"default/{name}")

    def _pod_gone(self) -> None:
        for key in self.random.sample(sorted(self.world.workloads), min(2, len(self.world.workloads))):
            self.world.remove_pod(key)

    def _cordon(self) -> None:
        node = self._node()
        if node is not None:
            self.world.change_node(node, unschedulable=self.random.random() < 0.4)

    def _drain_again(self) -> None:
        node = self._node()
        if node is not None:
            self.world.annotate(node, **{keys.drain_start_key(self.random.choice(self.crs)): None})

    def _job_gone(self) -> None:
        """As `kubectl delete job` does: the pod ends when it likes (JOB-9a)."""
        if self.world.jobs:
            job = self.random.choice(sorted(self.world.jobs.values(), key=lambda j: j.metadata.name))
            node = job.metadata.labels[keys.LABEL_NODE]
            if node in self.world.nodes:
                self._signal(node=node)
            self.world.delete_in_background(job.metadata.name)

    def _job_expired(self) -> None:
        """The time that a finished Job is kept is over (JOB-3): one that failed for good is tried again (JOB-6)."""
        kept = [
            name for name, j in self.world.jobs.items() if j.finished and j.spec.ttl_seconds_after_finished is not None
        ]
        if kept:
            self.world.drop(self.random.choice(sorted(kept)))

    def _made_anew(self) -> None:
        """Somebody takes the finalizer off a NodeWright, and creates it again: what it did stays on
        the nodes (CHG-13).
        """
        cr, world = self.random.choice(self.crs), self.world
        uid = world.crs.pop(cr).meta.uid
        world.engine.forget(cr)
        world.collect_garbage(uid)
        for name, each in list(world.configmaps.items()):
            if each.metadata.owner_references[0].uid == uid:
                del world.configmaps[name]
        self._rewrite()
        for node in world.nodes:
            self._signal(node=node)

    def _set_taints(self, node: str, *taints: tuple[str, str]) -> None:
        gates = tuple(t for t in self.world.nodes[node].spec.taints if t == GATE)
        self.world.change_node(node, taints=(*gates, *(Taint(key, effect) for key, effect in taints)))

    def _attempt(self, job: Job, end: str) -> None:
        """An interrupt restarts in place until its budget or its time is spent (INT-13)."""
        if (
            not job.metadata.labels[keys.LABEL_STAGE].endswith("interrupt")
            or job.metadata.labels[keys.LABEL_STAGE] == "post-interrupt"
        ):
            super()._attempt(job, end)
            return
        name = job.metadata.name
        if end == "fail":
            self.world.fail_target(name, "DeadlineExceeded")
        elif end == "attempt":
            pod = self.world.pod_of(job)
            assert pod is not None
            self.world.interrupt_attempt(name, 1 + max(s.restart_count for s in pod.status.init_container_statuses))

    def _succeed(self, job: Job) -> None:
        node = job.metadata.labels[keys.LABEL_NODE]
        if job.metadata.annotations.get(keys.BOOT_ID) and node in self.world.nodes:
            self._boot(node)
        super()._succeed(job)

    # --- what must hold -----------------------------------------------------------------------------------------------

    def _agree(self, plan: Plan, fresh: Plan) -> None:
        """A pass that was kept looks at a held configuration when the first one said, not 30 s from now."""
        assert comparable(plan)[:-1] == comparable(fresh)[:-1]
        assert plan.wake_at == fresh.wake_at or (plan.wake_at or 0) < (fresh.wake_at or 0)
        self.latest = plan

    def _carry_out(self, cr: str, plan: Plan, writes: int | None) -> int:
        for name in (write.package for write in plan.configmaps):
            self._signal(package=name)
        known = self.world.crs[cr].published.get("nodeBootIds", {})
        for name, node in self.world.nodes.items():
            if self.world.settings.reapply_on_reboot and known.get(name) != node.status.node_info.boot_id:
                self._signal(node=name)
        written = super()._carry_out(cr, plan, writes)
        quiet = not written and writes is None and not self.world.status_lost and plan.wake_at != self.world.now
        if quiet and plan is self.latest:
            silent = {
                n: o.status for n, o in plan.outcomes.items() if o.reason is None and o.status is not Status.COMPLETE
            }
            assert not silent, f"nobody knows what they wait for: {silent}"
            moving = [n for n, o in plan.outcomes.items() if o.status is Status.IN_PROGRESS]
            assert self.wild or len(moving) <= self._ceiling(), f"too many at once: {moving}"
        for part in plan.nodes if plan is self.latest and writes is None else ():
            for create in part.creates:
                self._is_prepared(cr, part.node.name, create)
        return written

    def _is_prepared(self, cr: str, name: str, create: JobCreate) -> None:
        """What needs an empty node has one, and what is mounted is there (INT-1, INT-2, CON-17)."""
        configmap, mounted = mounted_keys(create.body)
        there = self.world.configmaps.get(
            configmap
        )  # one that somebody deleted is made again, and its pods wait (CHG-5b)
        assert there is None or set(mounted) == there.data.keys(), (
            f"{create.stage} of {create.package} mounts {mounted}"
        )
        node, package_ = self.world.nodes[name], self.spec(cr).packages[create.package]
        interrupts = create.stage.endswith("interrupt") and create.stage != "post-interrupt"
        starts = create.stage in ("apply", "upgrade", "uninstall") and package_.interrupt is not None
        if interrupts or starts:
            assert node.spec.unschedulable, (
                f"{create.stage} of {create.package} {package_.version} on {name} without a cordon"
            )
            pods = [p for p in self.world.workloads.values() if p.spec.node_name == name]
            left = [
                p.key
                for p in pods
                if p.metadata.owner_references and p.metadata.owner_references[0].kind == "ReplicaSet"
            ]
            assert not left, f"{create.stage} of {create.package} on {name} beside {left}"

    def _is_complete(self, cr: str, entry: Entry) -> bool:
        package_ = self.spec(cr).packages.get(entry.name)
        if package_ is None or package_.uninstall.apply or entry.config_keys:
            return False
        name = keys.package_configmap_name(cr=cr, package=entry.name, version=entry.version)
        configmap = self.world.configmaps.get(name)
        if package_.config_map != (dict(configmap.data) if configmap is not None else {}):
            return False  # a change that has not landed sends it back
        return entry.at(Stage.POST_INTERRUPT, State.COMPLETE) or (
            entry.at(Stage.CONFIG, State.COMPLETE) and not entry.interrupt_pending
        )

    # --- the end ------------------------------------------------------------------------------------------------------

    def mend(self) -> None:
        """The rollout ends complete, and nothing is left of the way there."""
        self._clear_the_way()
        super().mend()
        for cr in self.crs:
            self._is_tidy(cr)

    def _clear_the_way(self) -> None:
        """People take away what a drain or an uninstall waits for."""
        self.mending = True
        self.world.workloads.clear()
        self.world.end_abandoned()

    def _is_tidy(self, cr: str) -> None:
        world, spec = self.world, self.spec(cr)
        for name, node in world.nodes.items():
            left = {k for k in node.metadata.annotations if k.endswith(f"_{cr}") and k.startswith(keys.PREFIX)}
            extra = left - {
                keys.PREFIX + f"{word}_{cr}" for word in ("nodeState", "status", "version", "pick", "history")
            }
            assert not extra, (name, extra)
            assert GATE not in node.spec.taints or not spec.runtime_required, name
            for entry in world.state(name, cr).values():
                if entry.name in spec.packages and entry.state is not State.UNKNOWN:
                    package_ = spec.packages[entry.name]
                    assert not package_.uninstall.apply, entry
                    assert entry.version == package_.version, entry
        wanted = {
            keys.package_configmap_name(cr=cr, package=name, version=p.version): p.config_map
            for name, p in spec.packages.items()
            if p.config_map
        }
        there = {c.metadata.name: dict(c.data) for c in world.snapshot(cr).objects.configmaps_of(cr)}
        assert there == wanted or not world.nodes, (there, wanted)

    def leave(self) -> None:
        """All NodeWrights are deleted: what is to be uninstalled goes, and of the rest only the
        marks of CHG-11 stay.
        """
        world = self.world
        self._clear_the_way()
        world.status_lost = False
        for cr in self.random.sample(self.crs, len(self.crs)):
            world.order(cr, pause=None, disable=None)
            world.delete_cr(cr)
        for name in world.nodes:
            self._set_taints(name)
            world.ignore(name, on=False)
        had = {cr: self.spec(cr) for cr in self.crs}
        for _ in range(400):
            moved = sum(self._carry_out(cr, world.plan(cr), None) for cr in self.crs if cr in world.crs)
            self._delete_failed()
            if not world.turn() and not moved:
                world.now += 700
            if not world.crs:
                break
        assert not world.crs, [c.published.get("conditions") for c in world.crs.values()]
        assert not world.configmaps
        assert not [j for j in world.jobs.values() if not j.finished]
        for name, node in world.nodes.items():
            ours = {
                k.removeprefix(keys.PREFIX)
                for k in (*node.metadata.annotations, *node.metadata.labels)
                if k.startswith(keys.PREFIX)
            }
            assert {k.split("_")[0] for k in ours} <= STAYS, (name, ours)
            assert [c.type for c in node.status.conditions] == ["Ready"]
            selected = node.metadata.labels.get("pool") == "a"
            assert not selected or GATE not in node.spec.taints or not any(s.runtime_required for s in had.values()), (
                name
            )
            for cr, spec in had.items():
                kept = {e.name for e in world.state(name, cr).values() if e.begun and e.state is not State.UNKNOWN}
                assert not {n for n in kept if n in spec.packages and spec.packages[n].uninstall.enabled}, (name, kept)

"""A cluster with one operator: plans of the engine carried out in the executor's order, as far as the test lets it
live.

`World` is what tests use: `world.cr(...)`, `world.settle()`, `world.turn()`, and then what is on the nodes.
"""

import dataclasses
from collections.abc import Mapping
from typing import Any

import msgspec

from nodewright.api import keys
from nodewright.engine.plan import Engine
from nodewright.model.node_plan import (
    ConfigMapWrite,
    Event,
    JobCreate,
    JobDelete,
    JobLogs,
    JobMark,
    JobNudge,
    JobSuspend,
    JobVerdict,
    NodeConditions,
    NodePatch,
    NodePlan,
    PodDelete,
    PodEviction,
)
from nodewright.model.node_state import Stage
from nodewright.model.objects import Condition, ConfigMap, Node
from nodewright.model.plan import FinalizerChange, Plan
from nodewright.model.snapshot import PlanSettings
from tests.unit.engine.cluster import CR_NAME, SETTINGS, Cluster, package, replace, spec_of

__all__ = ["CR_NAME", "SETTINGS", "World", "package", "replace", "spec_of"]

_ACTIONS = {"NonInterruptPodsRunning": "Drain", "Interrupt": "RestartLimitExceeded"}
_USUAL_ACTIONS = (*Stage, "Reconcile")


class CrashedError(Exception):
    """The operator died: the writes it was allowed are used up."""


class World(Cluster):
    """A cluster with one operator. `status_lost` loses every write of a status."""

    def __init__(self, *names: str, settings: PlanSettings = SETTINGS) -> None:
        super().__init__(*names, settings=settings)
        self.engine = Engine(settings)
        self.events: list[Event] = []
        self.log: list[str] = []
        self.status_lost = False
        self._budget: int | None = None

    def plan(self, cr: str = CR_NAME) -> Plan:
        """Plan a pass and do nothing."""
        return self.engine.plan(self.snapshot(cr), self.now)

    def step(self, cr: str = CR_NAME, *, writes: int | None = None) -> int:
        """One pass, carried out; after `writes` writes the operator is dead and forgets. Returns how many were done."""
        return self.apply(cr, self.plan(cr), writes=writes)

    def settle(self, *crs: str, limit: int = 30) -> None:
        """Passes, a second apart, until none of the CRs writes anything."""
        for _ in range(limit):
            if not sum(self._stir(cr) for cr in (crs or tuple(self.crs)) if cr in self.crs):
                return
            self.now += 1
        raise AssertionError(f"never silent; last writes: {self.log[-12:]}")

    def _stir(self, cr: str) -> int:
        """A pass: how much it wrote, or that it asks for the next one at once."""
        plan = self.plan(cr)
        return self.apply(cr, plan) + (plan.wake_at is not None and plan.wake_at <= self.now)

    def run(self, *crs: str, rounds: int = 200) -> None:
        """Passes and Jobs until nothing moves; every stage succeeds unless it was told otherwise."""
        for _ in range(rounds):
            self.settle(*crs)
            if not self.turn():
                return
        raise AssertionError(f"never at rest: {self.running()}")

    def restart(self) -> None:
        """The operator starts anew: nothing it remembers is left."""
        self.engine = Engine(self.settings)
        self.unproven.clear()
        self.refused.clear()
        self.busy.clear()

    def apply(self, cr: str, plan: Plan, *, writes: int | None = None) -> int:
        """Carry the plan out in the executor's order."""
        before, self._budget = len(self.log), writes
        try:
            self._carry_out(cr, plan)
        except CrashedError:
            self.restart()
        finally:
            self._budget = None
        return len(self.log) - before

    def _carry_out(self, cr: str, plan: Plan) -> None:
        if plan.finalizer is FinalizerChange.ADD:
            self._write(f"finalizer of {cr}")
            self._set_finalizers(cr, (*self.crs[cr].meta.finalizers, keys.FINALIZER))
        for configmap in plan.configmaps:
            self._write_configmap(configmap)
        for node in plan.nodes:
            self._carry_out_node(node)
        for job in plan.job_deletes:
            self._delete_job(job)
        for gone in plan.configmap_deletes:
            self._write(f"delete ConfigMap {gone.current.metadata.name}")
            self.configmaps.pop(gone.current.metadata.name, None)
        if plan.status is not None:
            self._publish(cr, plan.status.build())
        if plan.finalizer is FinalizerChange.REMOVE:
            self._write(f"finalizer of {cr}")
            self._set_finalizers(cr, tuple(f for f in self.crs[cr].meta.finalizers if f != keys.FINALIZER))
        self._tell(*plan.events)

    def _tell(self, *events: Event) -> None:
        """Keep the events, whose action is what a rule says, else the stage, else `Reconcile` (OBS-6a)."""
        for event in events:
            assert event.action == _ACTIONS.get(event.reason) or event.action in _USUAL_ACTIONS, event
        self.events += events

    def _carry_out_node(self, plan: NodePlan) -> None:
        """One node's steps; a patch whose node is not as it was seen ends them."""
        name = plan.node.metadata.name
        for step in plan.steps():
            match step:
                case NodePatch():
                    if not self._patch(plan.node, step):
                        return
                case Event():
                    self._tell(step)
                case ConfigMapWrite():
                    self._write_configmap(step)
                case NodeConditions():
                    self._set_conditions(name, step)
                case PodEviction():
                    self._write(f"evict {step.pod.key}")
                    self.evict(step)
                case PodDelete():
                    self._write(f"delete pod {step.pod.metadata.name}")
                    self.pods.pop(step.pod.metadata.name, None)
                case JobNudge():
                    self._write(f"nudge {self.describe(step.job)}")
                    self.note_on_job(step.job.metadata.name, {step.key: step.at})
                case _:
                    self._change_job(name, step)

    def _change_job(self, node: str, step: JobSuspend | JobCreate | JobMark | JobVerdict | JobLogs | JobDelete) -> None:
        match step:
            case JobSuspend():
                self._write(f"suspend={step.suspend} {self.describe(step.job)}")
                self.suspend(step.job.metadata.name, on=step.suspend)
            case JobCreate():
                self._write(f"create Job {node}:{step.package}:{step.stage}")
                self.create_job(step.body)
                self.unproven.pop(step.name, None)
            case JobMark():
                self._write(f"mark {self.describe(step.job)}")
                self.mark(step.job, step.ttl_seconds)
            case JobDelete():
                self._delete_job(step)
            case _:
                self._end_interrupt(step)

    def _set_conditions(self, name: str, step: NodeConditions) -> None:
        if name not in self.nodes:
            return
        self._write(f"conditions {name}")
        old = self.nodes[name]
        kept = {c.type: c for c in old.status.conditions}
        for each in step.conditions:
            kept.pop(each.type, None)
            if each.status is not None:
                kept[each.type] = Condition(type=each.type, status=each.status, reason=each.reason)
        self.nodes[name] = replace(
            old, status=replace(old.status, conditions=tuple(kept.values())), metadata=self.moved(old.metadata)
        )

    def _end_interrupt(self, verdict: JobVerdict | JobLogs) -> None:
        if isinstance(verdict, JobLogs):
            self._write(f"keep logs of {self.describe(verdict.job)}")
            self.note_on_job(verdict.job.metadata.name, {keys.LAST_LOGS: "output"})
            return
        self._write(f"end {self.describe(verdict.job)} after {verdict.restarts} restarts")
        self.note_on_job(verdict.job.metadata.name, {keys.RESTART_LIMIT_EXCEEDED: str(verdict.restarts)})
        self.fail_target(verdict.job.metadata.name)

    def _patch(self, planned: Node, patch: NodePatch) -> bool:
        name = planned.metadata.name
        live = self.nodes.get(name)
        touched = [(live.metadata.annotations, planned.metadata.annotations, patch.annotations)] if live else []
        touched += [(live.metadata.labels, planned.metadata.labels, patch.labels)] if live else []
        if (
            live is None
            or live.metadata.uid != planned.metadata.uid
            or any(a.get(k) != b.get(k) for a, b, c in touched for k in c)
            or (patch.unschedulable is not None and live.spec.unschedulable != planned.spec.unschedulable)
            or (patch.unschedulable is False and live.metadata.resource_version != planned.metadata.resource_version)
            or ((patch.add_taint or patch.remove_taints) and live.spec.taints != planned.spec.taints)
        ):
            return False
        self._write(f"patch {name} {sorted(k.removeprefix(keys.PREFIX) for k in (*patch.annotations, *patch.labels))}")
        taints = [taint for taint in live.spec.taints if taint not in patch.remove_taints]
        if patch.add_taint is not None:
            taints.append(patch.add_taint)
        self.change_node(
            name,
            annotations=patch.annotations,
            labels=patch.labels,
            unschedulable=patch.unschedulable,
            taints=tuple(taints),
        )
        return True

    def _delete_job(self, delete: JobDelete) -> None:
        live = self.jobs.get(delete.job.metadata.name)
        if (
            live is None
            or live.metadata.uid != delete.job.metadata.uid
            or live.metadata.resource_version != delete.job.metadata.resource_version
        ):
            return
        self._write(f"delete Job {self.describe(live)}: {delete.why}")
        if delete.unproven:
            self.unproven[live.metadata.name] = delete.unproven
        self.delete_job(live.metadata.name)

    def _write_configmap(self, write: ConfigMapWrite) -> None:
        self._write(f"ConfigMap {write.name}")
        current = self.configmaps.get(write.name)
        wanted = msgspec.convert(dict(write.body), ConfigMap)
        meta = replace(
            wanted.metadata,
            uid=current.metadata.uid if current else self.new_uid("cm"),
            resource_version=self.version(),
        )
        self.configmaps[write.name] = replace(wanted, metadata=meta)

    def _publish(self, cr: str, status: Mapping[str, Any]) -> None:
        plain = msgspec.json.decode(msgspec.json.encode(status))
        old = self.crs[cr]
        if plain == old.published or self.status_lost:
            return
        self._write(f"status of {cr}")
        self.crs[cr] = dataclasses.replace(old, meta=self.moved(old.meta), published=plain)

    def _set_finalizers(self, cr: str, finalizers: tuple[str, ...]) -> None:
        old = self.crs[cr]
        if old.meta.deletion_timestamp is not None and not finalizers:
            del self.crs[cr]
            self.engine.forget(cr)
            self.collect_garbage(old.meta.uid)
            for name in [
                n
                for n, c in self.configmaps.items()
                if c.metadata.owner_references and c.metadata.owner_references[0].uid == old.meta.uid
            ]:
                del self.configmaps[name]
            return
        self.crs[cr] = dataclasses.replace(old, meta=replace(self.moved(old.meta), finalizers=finalizers))

    def _write(self, what: str) -> None:
        if self._budget is not None:
            if self._budget == 0:
                raise CrashedError(what)
            self._budget -= 1
        self.log.append(what)

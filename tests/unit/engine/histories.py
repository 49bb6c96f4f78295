"""Random histories of a cluster: people, kubelets and crashes at any moment, and what must hold all along
(invariants 1 to 5, 7).

A `History` is made from a seed, takes steps, checks after each one, and at the end mends everything and expects
completion and silence.
"""

import random
from collections.abc import Callable
from dataclasses import replace
from typing import Any

from nodewright.api import keys
from nodewright.api.nodewright import NodeWrightSpec
from nodewright.engine.plan import Engine
from nodewright.engine.rollout.predecessors import selects
from nodewright.model.node_state import Entry, Stage, State
from nodewright.model.objects import Job, Node, owner_uid
from nodewright.model.outcome import NodeOutcomes
from nodewright.model.plan import Plan
from nodewright.model.snapshot import PlanSettings
from tests.unit.engine.world import SETTINGS, World, package

NAMES = ("alpha", "beta", "gamma", "delta", "epsilon", "zeta", "eta", "theta")
PACKAGES = ("aa", "bb", "cc")
TIERS = ("t1", "t2")
_LAST = (Stage.CONFIG, Stage.POST_INTERRUPT)
FOREIGN = {"example.com/owner": "somebody", "example.com/nodeState_tuning": "{}"}


class History:
    """One run of a cluster under a seed. `wild` allows what may rightly exceed the budget for a
    moment (ROL-2, ROL-13).
    """

    def __init__(
        self, seed: int, *, wild: bool, crs: tuple[str, ...] = ("tuning",), settings: PlanSettings = SETTINGS
    ) -> None:
        self.random = random.Random(seed)
        self.wild = wild
        self.crs = crs
        self.world = World(*NAMES[: self.random.randint(1, 8)], settings=settings)
        self.done: set[tuple[str, str, str, str]] = set()
        self.complete: set[tuple[str, str, str]] = set()
        self.trace: list[str] = []
        self.pictures: list[tuple[Node, ...]] = [()]  # the nodes as they were after the latest steps
        self.unseen: set[tuple[str, str]] = set()  # (CR, package): edited, and no whole pass since
        self.versions = {name: self.random.randint(0, 2) for name in PACKAGES[: self.random.randint(1, 3)]}
        self.budget = self.random.choice(
            [None, {"count": 1}, {"count": 2}, {"count": 3}, {"percent": 30}, {"percent": 60}]
        )
        self.policy = self._draw_policy() if self.random.random() < 0.5 else None
        self.serial = self.random.random() < 0.3
        for name in self.world.nodes:
            self._foreign(name)
        self._rewrite()

    def _draw_policy(self) -> dict[str, Any]:
        """Up to two compartments and the default, each with a strategy or none; where budgets are held strictly, of one
        size.
        """
        rnd = self.random
        limits = {
            "initialBatch": rnd.randint(1, 2),
            "batchThreshold": rnd.choice([40, 100]),
            "safetyLimit": rnd.choice([1, 50, 100]),
        }
        if self.wild and rnd.random() < 0.4:
            limits["failureThreshold"] = rnd.randint(1, 2)

        def strategy() -> dict[str, Any]:
            kinds = ["fixed", "linear", "exponential"] if self.wild else ["fixed"]
            return {} if rnd.random() < 0.3 else {"strategy": {rnd.choice(kinds): limits}}

        tiers = rnd.sample(TIERS, rnd.randint(0, 2))
        compartments = [
            {
                "name": rnd.choice([tier, f"other-{tier}"]),
                "selector": {"matchLabels": {"tier": tier}},
                "budget": {"count": rnd.randint(1, 2)},
                **strategy(),
            }
            for tier in tiers
        ]
        if self.wild and rnd.random() < 0.4:
            anything = {"matchExpressions": [{"key": "tier", "operator": "Exists"}]}
            compartments.append({"name": "broad", "selector": anything, "budget": {"percent": 50}, **strategy()})
        return {"default": {"budget": {"count": rnd.randint(1, 3)}, **strategy()}, "compartments": compartments}

    def _foreign(self, node: str) -> None:
        self.world.annotate(node, **FOREIGN)
        self.world.label(node, pool="a", **{"example.com/mine": "yes", "tier": self.random.choice([*TIERS, None])})

    def _write_spec(self, cr: str, index: int) -> None:
        packages: dict[str, Any] = {}
        for position, (name, minor) in enumerate(self.versions.items()):
            depends = {d: packages[d]["version"] for d in list(packages)[:position] if self.random.random() < 0.4}
            packages[name] = package(f"1.{minor}.0", dependsOn=depends)
        self.world.cr(
            cr,
            packages=packages,
            **({"interruptionBudget": self.budget} if self.policy is None else {"deploymentPolicy": "policy"}),
            serial=self.serial,
            priority=100 + index,
            settled=False,
            **self.own_fields(cr),
        )

    def own_fields(self, _cr: str) -> dict[str, Any]:
        """What a NodeWright of the history has for itself."""
        return {"nodeSelectors": {"matchLabels": {"pool": "a"}}}

    # --- moves --------------------------------------------------------------------------------------------------------

    def step(self) -> None:
        """One random thing happens, then everything is checked."""
        moves = self.moves()
        move = self.random.choices([m for _, m in moves], [w for w, _ in moves])[0]
        self.trace.append(move.__name__)
        move()
        self.pictures = [*self.pictures[-3:], tuple(self.world.nodes.values())]
        self.check()

    def moves(self) -> list[tuple[int, Callable[[], None]]]:
        """What may happen, and how often."""
        moves: list[tuple[int, Callable[[], None]]] = [
            (40, self._pass),
            (40, self._job_moves),
            (5, self._lagging_pass),
            (6, self._time),
            (3, self._lose_status),
            (2, self._edit_version),
            (2, self._reset),
            (3, self._delete_job),
            (2, self._delete_pod),
            (2, self._order),
            (2, self._taint),
            (2, self._node_gone_or_back),
        ]
        if self.wild:
            moves += [(3, self._ignore), (3, self._relabel), (1, self._edit_packages), (3, self._edit_budget)]
            moves += [(3, self._retier), (2, self._edit_policy), (2, self._policy_gone)]
        return moves

    def _pass(self) -> None:
        cr = self.random.choice(self.crs)
        writes = self.random.randint(0, 6) if self.random.random() < 0.25 else None
        self.trace.append(f"pass of {cr}, {writes}")
        self.apply(cr, writes)

    def apply(self, cr: str, writes: int | None = None) -> int:
        """A pass whose plan equals that of an engine that remembers nothing."""
        world = self.world
        plan = world.plan(cr)
        fresh = Engine(world.settings).plan(world.snapshot(cr), world.now)
        self._agree(plan, fresh)
        known = world.crs[cr].published.get("packageList") == self.spec(cr).package_list
        if writes is None and known:  # until then a pass only returns batch state to its start (ROL-15)
            self.unseen = {one for one in self.unseen if one[0] != cr}
        return self._carry_out(cr, plan, writes)

    def _agree(self, plan: Plan, fresh: Plan) -> None:
        assert comparable(plan) == comparable(fresh)
        kept, counted = plan.outcomes, NodeOutcomes(plan.outcomes)
        assert (kept.statuses, kept.reasons, kept.refused) == (counted.statuses, counted.reasons, counted.refused)
        assert kept.reasons == fresh.outcomes.reasons

    def _carry_out(self, cr: str, plan: Plan, writes: int | None) -> int:
        world = self.world
        before = len(world.started)
        written = world.apply(cr, plan, writes=writes)
        self.trace += [f"  {line}" for line in world.log[len(world.log) - written :]]
        for what, run in world.started[before:]:
            node, label, stage = what.split(":")
            if node in world.nodes:
                key = (world.nodes[node].metadata.uid, cr, label, stage)
                assert key not in self.done, f"{what} ran to its end before, and again as {run}"
        return written

    def _lagging_pass(self) -> None:
        """A pass that sees the nodes as they were some steps ago: its patches are refused wherever that matters
        (CON-11).
        """
        cr = self.random.choice(self.crs)
        plan = self.world.engine.plan(
            replace(self.world.snapshot(cr), nodes=self.random.choice(self.pictures), journal=None), self.world.now
        )
        self._carry_out(cr, plan, None)

    def _job_moves(self) -> None:
        world = self.world
        jobs = [
            j
            for j in world.jobs.values()
            if j.metadata.deletion_timestamp is not None or not (j.finished or j.spec.suspend)
        ]
        for job in self.random.sample(jobs, min(len(jobs), self.random.randint(1, 4))):
            name = job.metadata.name
            if job.metadata.deletion_timestamp is not None:
                world.finish_deletions(name)
                continue
            end = self.random.choices(
                ["start", "succeed", "attempt", "disrupt", "fail", "refuse"], [30, 60, 10, 5, 4, 3]
            )[0]
            if job.condition("FailureTarget") is not None:
                world.end_failed(name)
            elif world.pod_of(job) is None:
                world.start(name)
            elif end == "succeed":
                self._succeed(job)
            elif end != "start":
                self._attempt(job, end)

    def _attempt(self, job: Job, end: str) -> None:
        """An attempt ends, and not well."""
        world = self.world
        ends = {"attempt": world.fail_attempt, "disrupt": world.disrupt, "fail": world.fail, "refuse": world.refuse}
        ends[end](job.metadata.name)

    def _succeed(self, job: Job) -> None:
        world = self.world
        world.succeed(job.metadata.name)
        node, label, stage = world.describe(job).split(":")
        cr = job.metadata.labels[keys.LABEL_NAME]
        live = world.nodes.get(node)
        if live is None or job.metadata.annotations[keys.NODE_UID] != live.metadata.uid:
            return
        for entry in world.state(node, cr).values():
            if (
                f"{entry.name}-{entry.version}" == label
                and entry.stage == stage
                and entry.run == job.metadata.annotations[keys.RUN]
            ):
                self.done.add((live.metadata.uid, cr, label, stage))

    def _time(self) -> None:
        self.world.now += self.random.choice([1, 5, 20, 90])

    def _lose_status(self) -> None:
        self.world.status_lost = not self.world.status_lost

    def _edit_version(self) -> None:
        name = self.random.choice(sorted(self.versions))
        self.versions[name] = self.random.randint(0, 3)
        self._rewrite()
        self._signal(package=name)

    def _rewrite(self) -> None:
        if self.policy is not None:
            self.world.policy(**self.policy)
        for index, cr in enumerate(self.crs):
            self._write_spec(cr, index)

    def _edit_packages(self) -> None:
        name = self.random.choice(PACKAGES)
        if name in self.versions and len(self.versions) > 1:
            del self.versions[name]
        else:
            self.versions.setdefault(name, 0)
        self._rewrite()
        self._signal(package=name)

    def _edit_budget(self) -> None:
        self.budget = self.random.choice([None, {"count": 1}, {"count": 2}, {"percent": 50}])
        for cr in self.crs:
            self.world.batches(
                cr, {"interruptionBudget": self.budget} if self.policy is None else {"deploymentPolicy": "policy"}
            )

    def _edit_policy(self) -> None:
        """Another policy, one for the first time, or none any more."""
        self.policy = self._draw_policy() if self.random.random() < 0.8 else None
        self._rewrite()

    def _policy_gone(self) -> None:
        if self.world.policies:
            self.world.policies.clear()
        else:
            self._rewrite()

    def _retier(self) -> None:
        node = self._node()
        if node is not None:
            self.world.label(node, tier=self.random.choice([*TIERS, None]))

    def _reset(self) -> None:
        node, cr = self._node(), self.random.choice(self.crs)
        if node is None:
            return
        entries = sorted(self.world.state(node, cr))
        entry = self.random.choice(entries) if entries and self.random.random() < 0.5 else None
        self.world.reset(node, entry, cr)
        self._signal(node=node)

    def _signal(self, *, node: str | None = None, package: str | None = None, label: str | None = None) -> None:
        """From now on what was complete may run again."""
        uid = self.world.nodes[node].metadata.uid if node else None

        def kept(one: tuple[str, ...], packages: str) -> bool:
            return (
                (uid is not None and one[0] != uid)
                or (package is not None and not packages.startswith(package))
                or (label is not None and packages != label)
            )

        self.unseen |= {(cr, package) for cr in self.crs if package is not None}
        self.done = {d for d in self.done if kept(d, d[2])}
        self.complete = {c for c in self.complete if kept(c, c[2])}

    def _delete_job(self) -> None:
        if self.world.jobs:
            job = self.random.choice(sorted(self.world.jobs.values(), key=lambda j: j.metadata.name))
            node, label, _ = self.world.describe(job).split(":")
            if node in self.world.nodes and not job.metadata.annotations.get(keys.STATE_RECORDED):
                self.done = {d for d in self.done if (d[0], d[2]) != (self.world.nodes[node].metadata.uid, label)}
            self.world.delete_job(job.metadata.name)

    def _delete_pod(self) -> None:
        if self.world.pods:
            del self.world.pods[self.random.choice(sorted(self.world.pods))]

    def spec(self, cr: str) -> NodeWrightSpec:
        """The CR's spec as it stands."""
        spec = self.world.crs[cr].spec
        assert spec is not None
        return spec

    def _order(self) -> None:
        what = self.random.choice(["pause", "disable"])
        self.world.order(self.random.choice(self.crs), **{what: self.random.choice(["true", None, "false"])})

    def _taint(self) -> None:
        node = self._node()
        if node is not None:
            choice = self.random.choice(
                [(), (("network", "NoSchedule"),), (("node.kubernetes.io/not-ready", "NoExecute"),)]
            )
            self._set_taints(node, *choice)

    def _set_taints(self, node: str, *taints: tuple[str, str]) -> None:
        self.world.taint(node, *taints)

    def _node_gone_or_back(self) -> None:
        node = self.random.choice(NAMES)
        if node in self.world.nodes:
            self.world.delete_node(node)
        elif self.random.random() < 0.5:
            self.world.add_node(node)
            self._foreign(node)

    def _ignore(self) -> None:
        node = self._node()
        if node is not None:
            self.world.ignore(node, on=self.random.random() < 0.5)

    def _relabel(self) -> None:
        node = self._node()
        if node is not None:
            self.world.label(node, pool=self.random.choice(["a", "a", "b"]))
            self._signal(node=node)
            self.unseen |= {(cr, package) for cr in self.crs for package in PACKAGES}

    def _node(self) -> str | None:
        return self.random.choice(sorted(self.world.nodes)) if self.world.nodes else None

    # --- what must hold -----------------------------------------------------------------------------------------------

    def check(self) -> None:
        """The invariants, at this moment."""
        for cr in self.crs:
            if not self.wild:
                self._within_budget(cr)
            self._orders_differ(cr)
            self._completion_stays(cr)
        for name, node in self.world.nodes.items():
            assert FOREIGN.items() <= node.metadata.annotations.items(), name
            assert node.metadata.labels["example.com/mine"] == "yes"
            assert node.status.conditions[0].type == "Ready"

    def _within_budget(self, cr: str) -> None:
        world = self.world
        under_way = set()
        for job in world.jobs.values():
            node = world.nodes.get(job.metadata.labels[keys.LABEL_NODE])
            ours = (
                owner_uid(job.metadata) == world.crs[cr].meta.uid
                and not job.finished
                and job.condition("FailureTarget") is None
            )
            if ours and node is not None and job.metadata.annotations[keys.NODE_UID] == node.metadata.uid:
                under_way.add(node.name)
        assert len(under_way) <= self._ceiling(), sorted(under_way)

    def _ceiling(self) -> int:
        if self.policy is not None:
            parts = [self.policy["default"], *self.policy["compartments"]]
            return sum(
                part["strategy"]["fixed"]["initialBatch"] if "strategy" in part else part["budget"]["count"]
                for part in parts
            )
        most = len(NAMES)  # nodes come and go: percent of the most there can be
        if self.budget is None:
            return most
        return self.budget["count"] if "count" in self.budget else max(1, most * self.budget["percent"] // 100)

    def _orders_differ(self, cr: str) -> None:
        picks = [
            p
            for n in self.world.nodes
            if selects(self.spec(cr), self.world.nodes[n])  # another's pick is being taken off
            and (p := self.world.pick(n, cr)) is not None
            and not p.over
            and self.world.state(n, cr)
        ]
        assert len({p.order for p in picks}) == len(picks), picks

    def _completion_stays(self, cr: str) -> None:
        world = self.world
        for node in world.nodes:
            uid = world.nodes[node].metadata.uid
            entries = {f"{e.name}-{e.version}": e for e in world.state(node, cr).values()}
            for was in [c for c in self.complete if c[:2] == (uid, cr)]:
                entry = entries.get(was[2])
                stays = entry is not None and entry.state is State.COMPLETE and entry.stage in _LAST
                assert stays, f"{was[2]} on {node} was complete and is {entry}"
            wanted = {
                f"{name}-{p.version}" for name, p in self.spec(cr).packages.items() if (cr, name) not in self.unseen
            }
            self.complete |= {
                (uid, cr, label) for label in wanted & entries.keys() if self._is_complete(cr, entries[label])
            }

    def _is_complete(self, _cr: str, entry: Entry) -> bool:
        return entry.at(Stage.CONFIG, State.COMPLETE)

    # --- the end ------------------------------------------------------------------------------------------------------

    def mend(self) -> None:
        """People set everything right; then the rollout must end, and end in silence (invariants 3 and 9)."""
        world = self.world
        world.status_lost = False
        self._rewrite()
        for cr in self.crs:
            world.order(cr, pause=None, disable=None)
        for node in world.nodes:
            self._set_taints(node)
            world.ignore(node, on=False)
            world.label(node, pool="a")
        for _ in range(400):
            moved = sum(self.apply(cr) for cr in self.crs)
            self._delete_failed()
            moved += world.turn()
            self._stopped()
            self.check()
            if not moved:
                world.now += 700
                if not sum(self.apply(cr) for cr in self.crs):
                    break
        else:
            raise AssertionError("no end")
        for cr in self.crs:
            self._counted(cr)
            assert set(world.statuses(cr).values()) <= {"complete"}, world.statuses(cr)
            assert world.crs[cr].published["status"] == "complete"
        assert not [j for j in world.jobs.values() if not j.finished]

    def _delete_failed(self) -> None:
        """The explicit signal after which a stage that failed for good runs again (JOB-6)."""
        for job in self.world.jobs.values():
            if job.condition("Failed") and job.metadata.annotations.get(keys.STATE_RECORDED):
                self.world.delete_job(job.metadata.name)

    def _stopped(self) -> None:
        """A compartment that stopped is reset, as `deployment-policy reset` does, and again: the failures are mended
        one by one.
        """
        for cr in self.crs:
            states = self.world.compartments(cr).values()
            if any(status["batchState"]["shouldStop"] for status in states):
                self.world.publish(cr, rollout=None, compartmentStatuses=None)

    def _counted(self, cr: str) -> None:
        """Every node is in exactly one compartment of the policy, and none is left of an earlier
        one (ROL-6, ROL-12).
        """
        names = {"__default__"} | {c["name"] for c in (self.policy or {}).get("compartments", ())}
        statuses = self.world.compartments(cr)
        assert set(statuses) == names
        assert sum(status["matched"] for status in statuses.values()) == len(self.world.nodes)
        assert all(status["completed"] == status["matched"] for status in statuses.values())


def comparable(plan: Plan) -> tuple[Any, ...]:
    """All of a plan but its events, which tell what is new since the last pass."""
    status = plan.status.build() if plan.status is not None else None
    return (plan.finalizer, plan.configmaps, plan.nodes, plan.job_deletes, plan.configmap_deletes, status, plan.wake_at)

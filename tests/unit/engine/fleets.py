"""Random lives of two or three NodeWrights on the same nodes, by a DeploymentPolicy with compartments: how many may be
at work in each, what a stop holds and says, whose turn it is, whose cordon (ROL-6 to ROL-17, INT-3, INT-11).
"""

from collections.abc import Callable, Mapping
from typing import Any

from nodewright.api import keys
from nodewright.api.selectors import LabelSelector
from nodewright.api.shape import parse
from nodewright.api.status import Status
from nodewright.engine.rollout.predecessors import complete_by_state, is_disabled, sort_key
from nodewright.model.pick import DEFAULT_COMPARTMENT, Pick
from nodewright.model.plan import Plan
from tests.unit.engine.histories import NAMES, TIERS
from tests.unit.engine.lives import Life

KINDS = ("fixed", "linear", "exponential")
ANYTHING = {"matchExpressions": [{"key": "tier", "operator": "Exists"}]}


class Fleet(Life):
    """A life whose nodes are in compartments, and of several NodeWrights."""

    def __init__(self, seed: int, *, crs: tuple[str, ...]) -> None:
        self.ranks = {cr: index for index, cr in enumerate(crs)}
        self.own_options: dict[str, dict[str, Any]] = {}
        self.theirs: set[str] = set()  # nodes, by UID, that somebody else has cordoned
        self.numbers: dict[tuple[str, int, int], str] = {}
        super().__init__(seed, wild=True, crs=crs)
        for name in NAMES[len(self.world.nodes) : self.random.randint(4, len(NAMES))]:
            self.world.add_node(name)
            self._foreign(name)
        self.policy = self._draw_policy()
        if self.random.random() < 0.5:
            self.options["deploymentPolicyOptions"] = {"resetBatchStateOnCompletion": self.random.random() < 0.5}
        self._rewrite()

    def _draw_policy(self) -> dict[str, Any]:
        """Compartments that overlap, each with a budget and any strategy or none."""
        rnd = self.random

        def part() -> dict[str, Any]:
            budget = rnd.choice([{"count": rnd.randint(1, 3)}, {"percent": rnd.choice([1, 40, 100])}])
            if rnd.random() < 0.25:
                return {"budget": budget}
            kind = rnd.choice(KINDS)
            limits: dict[str, Any] = {"initialBatch": rnd.randint(1, 3), "batchThreshold": rnd.choice([1, 50, 100])}
            limits |= {"safetyLimit": rnd.choice([1, 50, 100])}
            limits |= {"failureThreshold": rnd.randint(1, 2)} if rnd.random() < 0.6 else {}
            limits |= {"linear": {"delta": rnd.randint(1, 2)}, "exponential": {"growthFactor": 2}}.get(kind, {})
            return {"budget": budget, "strategy": {kind: limits}}

        selectors = [(tier, {"matchLabels": {"tier": tier}}) for tier in TIERS] + [("broad", ANYTHING)]
        return {
            "compartments": [
                {"name": rnd.choice([name, f"other-{name}"]), "selector": selector, **part()}
                for name, selector in rnd.sample(selectors, rnd.randint(1, 3))
            ],
            "resetBatchStateOnCompletion": rnd.random() < 0.6,
            **({"default": part()} if rnd.random() < 0.8 else {}),
        }

    def _write_spec(self, cr: str, index: int) -> None:
        super()._write_spec(cr, self.ranks.get(cr, index))

    # --- moves --------------------------------------------------------------------------------------------------------

    def moves(self) -> list[tuple[int, Callable[[], None]]]:
        """Those of every life, more failures, and what people do to batches and to the order;
        batches need time to end.
        """
        return [
            *super().moves(),
            (60, self._round),
            (15, self._at_once),
            (25, self._fail),
            (1, self._start_again),
            (1, self._reorder),
        ]

    def _round(self) -> None:
        """Every NodeWright has a pass, and every Job goes on."""
        for cr in self.crs:
            self.apply(cr)
        self._job_moves()

    def _at_once(self) -> None:
        """Every NodeWright plans before any of them has written."""
        plans = {cr: self.world.plan(cr) for cr in self.crs}
        for cr, plan in plans.items():
            self._carry_out(cr, plan, None)

    def _lose_status(self) -> None:
        self.world.status_lost = not self.world.status_lost and self.random.random() < 0.3

    def _fail(self) -> None:
        """A stage fails for good."""
        running = [j for j in self.world.jobs.values() if not j.finished and j.metadata.deletion_timestamp is None]
        running = [j for j in running if not j.spec.suspend and j.condition("FailureTarget") is None]
        if running:
            self._attempt(self.random.choice(running), "fail")

    def _start_again(self) -> None:
        """As `deployment-policy reset` does."""
        self.world.publish(self.random.choice(self.crs), rollout=None, compartmentStatuses=None)

    def _reorder(self) -> None:
        """Another NodeWright comes first, whatever runs (ROL-17)."""
        ranks = self.random.sample(range(len(self.crs)), len(self.crs))
        self.ranks = dict(zip(self.crs, ranks, strict=True))
        self._rewrite()

    def _cordon(self) -> None:
        before = dict(self.world.nodes)
        super()._cordon()
        for name, node in self.world.nodes.items():
            if node is before[name]:
                continue
            owned = any(k.startswith(keys.PREFIX) and "ordon" in k for k in node.metadata.annotations)
            if not node.spec.unschedulable:
                self.theirs.discard(node.metadata.uid)
            elif not before[name].spec.unschedulable and not owned:
                self.theirs.add(node.metadata.uid)

    # --- what must hold -----------------------------------------------------------------------------------------------

    def check(self) -> None:
        """No node is cordoned by nobody, and nobody's cordon is taken away (INT-3)."""
        super().check()
        for name, node in self.world.nodes.items():
            owned = any(k.startswith(keys.PREFIX) and "ordon" in k for k in node.metadata.annotations)
            if node.metadata.uid in self.theirs:
                assert node.spec.unschedulable, f"{name}: somebody else's cordon is gone"
            else:
                assert owned or not node.spec.unschedulable, f"{name} is cordoned by nobody"

    def _carry_out(self, cr: str, plan: Plan, writes: int | None) -> int:
        if plan is not self.latest:
            return super()._carry_out(cr, plan, writes)  # on an old picture, or in deletion
        world = self.world
        before, published = {name: world.pick(name, cr) for name in world.nodes}, world.crs[cr].published
        held = {name for name in world.nodes if self._holds(cr, name)}
        self._keeps_its_turn(cr, plan)
        written = super()._carry_out(cr, plan, writes)
        status = plan.status.build() if plan.status is not None else None
        fresh = [n for n in world.nodes if self._at_work(cr, n) and not _works(before[n])]
        begun = {n for n in fresh if n not in held and (before[n] is None or _is_over(before[n]))}
        resumed = {n for n in fresh if _has_outcome(before[n])}
        for name in {self._picked(cr, n).compartment for n in begun | resumed}:
            working = [n for n in world.nodes if self._at_work(cr, n) and self._picked(cr, n).compartment == name]
            admits = self._admits(name, published, plan)
            assert len(working) <= admits, f"{name} of {cr} admits {admits}, at work: {working}"
        self._numbers_differ(cr, published)
        if status is not None:
            self._stop_holds(cr, published, status, begun, before)
        if not written and writes is None:
            for name, outcome in plan.outcomes.items():
                meta = world.nodes[name].metadata
                cordoned = keys.cordon_key(cr) in meta.annotations and keys.IGNORE_LABEL not in meta.labels  # ROL-2
                assert not cordoned or outcome.status is not Status.COMPLETE, f"{name} is complete and cordoned"
        return written

    def _holds(self, cr: str, node: str) -> bool:
        """Whether the NodeWright has a Job or a cordon there: such a node is taken in, whatever the batch admits
        (ROL-13).
        """
        if keys.cordon_key(cr) in self.world.nodes[node].metadata.annotations:
            return True
        place = {keys.LABEL_NAME: cr, keys.LABEL_NODE: node}.items()
        return any(place <= job.metadata.labels.items() and not job.finished for job in self.world.jobs.values())

    def _at_work(self, cr: str, node: str) -> bool:
        selected = self.world.nodes[node].metadata.labels.get("pool") == "a"
        begun = bool(self.world.state(node, cr)) or self._holds(cr, node)
        return selected and begun and _works(self.world.pick(node, cr))

    def _picked(self, cr: str, node: str) -> Pick:
        pick = self.world.pick(node, cr)
        assert pick is not None
        return pick

    def _part(self, name: str) -> dict[str, Any]:
        parts = {c["name"]: c for c in (self.policy or {}).get("compartments", ())}
        parts[DEFAULT_COMPARTMENT] = (self.policy or {}).get("default", {})
        found: dict[str, Any] = parts.get(name, {})
        return found

    def _home(self, node: str) -> str:
        """The safest of the compartments that select the node (ROL-6)."""
        pool = {n: v.metadata.labels for n, v in self.world.nodes.items() if v.metadata.labels.get("pool") == "a"}
        ranked = []
        for part in (self.policy or {}).get("compartments", ()):
            selector = parse(LabelSelector, part["selector"], path="")
            assert isinstance(selector, LabelSelector)
            if selector.matches(self.world.nodes[node].metadata.labels):
                reach = sum(selector.matches(labels) for labels in pool.values())
                kind = next(iter(part.get("strategy", {})), "none")
                ranked.append(((*KINDS, "none").index(kind), _ceiling(part["budget"], reach), part["name"]))
        return min(ranked)[2] if ranked else DEFAULT_COMPARTMENT

    def _admits(self, name: str, published: Mapping[str, Any], plan: Plan) -> int:
        """The most that the current batch of a compartment may have (ROL-7, ROL-8)."""
        part = self._part(name)
        members = [n for n in plan.outcomes if n in self.world.nodes and self._home(n) == name]
        if self.policy is None:
            return _ceiling(self.budget or {}, len(plan.outcomes))
        if name == DEFAULT_COMPARTMENT and not part:
            return len(self.world.nodes)  # nothing is batched there (ROL-6)
        if "strategy" not in part:
            return _ceiling(part.get("budget", {}), len(members))
        ((kind, limits),) = part["strategy"].items()
        state = published.get("compartmentStatuses", {}).get(name, {}).get("batchState", {})
        last = state.get("lastBatchSize", 0)
        if kind == "fixed" or not last:
            return int(limits["initialBatch"])
        ended = [n for n, o in plan.outcomes.items() if o.status in (Status.COMPLETE, Status.ERRORING)]
        shrinks = state["lastBatchFailed"] and len(ended) * 100 // max(1, len(members)) < limits["safetyLimit"]
        if kind == "linear":
            return int(max(1, last - limits["delta"] if shrinks else last + limits["delta"]))
        return int(max(1, last // limits["growthFactor"] if shrinks else last * limits["growthFactor"]))

    def _numbers_differ(self, cr: str, published: Mapping[str, Any]) -> None:
        """A number is given once in a rollout, but for that of a node that went before any status had it (ROL-14)."""
        there = {node.metadata.uid for node in self.world.nodes.values()}
        for name, node in self.world.nodes.items():
            pick = self.world.pick(name, cr)
            if pick is None or not self._at_work(cr, name):
                continue
            key = (self.world.crs[cr].meta.uid, pick.rollout, pick.order)
            holder = self.numbers.setdefault(key, node.metadata.uid)
            if holder not in there and published.get("nodeOrderOffset", 0) <= pick.order:
                self.numbers[key] = holder = node.metadata.uid
            assert holder == node.metadata.uid, f"{name} has the number {pick.order} of another"

    def _stop_holds(
        self,
        cr: str,
        published: Mapping[str, Any],
        status: Mapping[str, Any],
        begun: set[str],
        picks: Mapping[str, Pick | None],
    ) -> None:
        """A compartment that stopped picks nobody until its batch state is reset, and names what failed (ROL-11,
        ROL-23).
        """
        if self.policy is None or not self.world.policies:
            return
        conditions = {c["type"]: c for c in status["conditions"]}
        for name, shown in published.get("compartmentStatuses", {}).items():
            limits: dict[str, Any] = next(iter(self._part(name).get("strategy", {}).values()), {})
            if not shown["batchState"]["shouldStop"] or "failureThreshold" not in limits:
                continue
            late = [n for n in begun if self._picked(cr, n).compartment == name]
            assert not late, f"{name} of {cr} stopped, and picks {late}"
            if status["rollout"] != published.get("rollout"):
                continue  # a new packageList, or all is complete (ROL-15)
            assert status["compartmentStatuses"][name]["batchState"]["shouldStop"], f"{name} of {cr} forgot its stop"
            told = conditions.get("RolloutStopped", {})
            assert told.get("status") == "True", told
            assert f"compartment {name} stopped" in told["message"], told
            for node, pick in picks.items():
                if (
                    pick is not None
                    and pick.outcome == "erroring"
                    and pick.compartment == name
                    and pick.rollout == status["rollout"]
                    and node in status["nodeStatus"]
                ):
                    assert node in told["message"] or "failed nodes" in told["message"], (node, told)

    def _keeps_its_turn(self, cr: str, plan: Plan) -> None:
        """Nothing starts before an earlier NodeWright is complete there, nor beside another's interrupt (ROL-17,
        INT-11).
        """
        world = self.world
        own = world.crs[cr]
        earlier = [c for c in world.crs.values() if sort_key(c) < sort_key(own) and not is_disabled(c)]
        for part in plan.nodes:
            others = [
                j
                for j in world.jobs.values()
                if j.metadata.labels[keys.LABEL_NODE] == part.node.name and j.metadata.labels[keys.LABEL_NAME] != cr
            ]
            for create in part.creates:
                what = f"{create.stage} of {create.package} of {cr} on {part.node.name}"
                for each in earlier:
                    assert each.spec is not None
                    assert complete_by_state(each.name, each.spec, part.node), f"{what} before {each.name}"
                for job in others:
                    stage = job.metadata.labels[keys.LABEL_STAGE]
                    interrupts = stage in ("interrupt", "uninstall-interrupt")
                    assert not interrupts or job.finished or job.spec.suspend, f"{what} beside {world.describe(job)}"
                    if create.stage in ("interrupt", "uninstall-interrupt"):
                        assert job.finished or world.pod_of(job) is None, f"{what} beside {world.describe(job)}"


def _ceiling(budget: Mapping[str, int], population: int) -> int:
    if "percent" in budget:
        return max(1, population * budget["percent"] // 100)
    return budget.get("count", population)


def _is_over(pick: Pick | None) -> bool:
    return pick is not None and pick.over


def _has_outcome(pick: Pick | None) -> bool:
    return pick is not None and not pick.over and bool(pick.outcome)


def _works(pick: Pick | None) -> bool:
    return pick is not None and not pick.over and not pick.outcome

"""Histories in which also selectors, `sequencing` and the nodes' readiness change in the middle; each published status
is held against the picks, each evaluation against its members, and nobody waits for what never comes (ROL-1, ROL-10 to
ROL-13, ROL-17).
"""

from collections.abc import Callable, Mapping
from typing import Any

from nodewright.engine.rollout.predecessors import selects
from nodewright.model.objects import Condition
from nodewright.model.pick import Pick
from nodewright.model.plan import Plan
from nodewright.model.reason import Code
from tests.unit.engine.histories import History
from tests.unit.engine.world import replace

POOL: dict[str, Any] = {"matchLabels": {"pool": "a"}}
SELECTORS: tuple[dict[str, Any], ...] = (
    POOL,
    POOL | {"matchExpressions": [{"key": "tier", "operator": "NotIn", "values": ["t1"]}]},
    {"matchExpressions": [{"key": "tier", "operator": "Exists"}]},
    {"matchExpressions": [{"key": "pool", "operator": "In", "values": ["a", "b"]}]},
)
ENDS_BY_ITSELF = frozenset({Code.BATCH_FULL, Code.EVALUATION, Code.RUNNING, Code.RETRY_BACKOFF, Code.JOB_TERMINATING})


class Restless(History):
    """See the module."""

    def __init__(self, seed: int, *, crs: tuple[str, ...]) -> None:
        self.own: dict[str, dict[str, Any]] = {cr: {"nodeSelectors": POOL} for cr in crs}
        self.latest: Plan | None = None
        self.evaluated = 0
        super().__init__(seed, wild=True, crs=crs)

    def own_fields(self, cr: str) -> dict[str, Any]:
        """See `History`."""
        return self.own[cr]

    # --- moves --------------------------------------------------------------------------------------------------------

    def moves(self) -> list[tuple[int, Callable[[], None]]]:
        """Those of every history, and what changes who is selected, ready, or first."""
        return [
            *super().moves(),
            (4, self._edit_selector),
            (2, self._edit_sequencing),
            (4, self._ready),
            (8, self._round),
        ]

    def _edit_selector(self) -> None:
        self._edit_own(nodeSelectors=self.random.choice(SELECTORS))
        for node in self.world.nodes:
            self._signal(node=node)

    def _edit_sequencing(self) -> None:
        self._edit_own(sequencing=self.random.choice(["node", "node", "all"]))

    def _edit_own(self, **fields: Any) -> None:
        self.own[self.random.choice(self.crs)].update(fields)
        self._rewrite()

    def _ready(self) -> None:
        name = self._node()
        if name is not None:
            old = self.world.nodes[name]
            others = tuple(c for c in old.status.conditions if c.type != "Ready")
            ready = Condition(type="Ready", status=self.random.choice(["True", "True", "False", "Unknown"]))
            status = replace(old.status, conditions=(ready, *others))
            self.world.nodes[name] = replace(old, status=status, metadata=self.world.moved(old.metadata))

    def _round(self) -> None:
        for cr in self.crs:
            self.apply(cr)
        self._job_moves()

    def mend(self) -> None:
        """See `History`."""
        self.own = {cr: {"nodeSelectors": POOL} for cr in self.crs}
        super().mend()

    # --- what must hold -----------------------------------------------------------------------------------------------

    def _is_selected(self, cr: str, node: str) -> bool:
        return selects(self.spec(cr), self.world.nodes[node])

    def _agree(self, plan: Plan, fresh: Plan) -> None:
        super()._agree(plan, fresh)
        self.latest = plan

    def _carry_out(self, cr: str, plan: Plan, writes: int | None) -> int:
        world, before = self.world, self.world.crs[cr].published
        picks = [pick for n in world.nodes if self._is_selected(cr, n) and (pick := world.pick(n, cr)) is not None]
        written = super()._carry_out(cr, plan, writes)
        if writes is None and plan is self.latest and plan.status is not None and not world.status_lost:
            self._adds_up(cr)
            if self.policy is None or world.policies:
                self._evaluates_by_its_members(before, world.crs[cr].published, picks)
        return written

    def _adds_up(self, cr: str) -> None:
        """CON-5: every count of the status is that of its nodes."""
        status = self.world.crs[cr].published
        nodes = list(status["nodeStatus"].values())
        assert status["completeNodes"] == f"{nodes.count('complete')}/{len(nodes)}"
        assert status["nodesInProgress"] == nodes.count("in_progress")
        assert status["nodePriority"].keys() == status["nodeOrder"].keys() <= status["nodeStatus"].keys()
        parts = status["compartmentStatuses"].values()
        if self.policy is None or self.world.policies:
            assert sum(part["matched"] for part in parts) == len(nodes)
            assert sum(part["completed"] for part in parts) == nodes.count("complete")

    def _evaluates_by_its_members(self, old: Mapping[str, Any], new: Mapping[str, Any], picks: list[Pick]) -> None:
        """ROL-10, ROL-11: batch numbers rise, a batch is evaluated once all its members have an outcome, and by these
        alone.
        """
        if old.get("rollout") != new["rollout"]:
            return
        for name, part in new["compartmentStatuses"].items():
            before = old["compartmentStatuses"].get(name, {}).get("batchState")
            state = part["batchState"]
            if before is None:
                continue
            assert state["currentBatch"] >= before["currentBatch"]
            if not state["evaluated"] or before["evaluated"]:
                continue
            place = (new["rollout"], name, state["currentBatch"])
            members = [pick for pick in picks if (pick.rollout, pick.compartment, pick.batch) == place]
            succeeded = sum(pick.completed for pick in members)
            failed = sum(pick.outcome == "erroring" for pick in members)
            assert all(pick.completed or pick.outcome for pick in members), members
            lost = succeeded * 100 // (succeeded + failed) < self._threshold(name)
            assert state["lastBatchFailed"] is lost, (state, members)
            assert state["consecutiveFailures"] == (before["consecutiveFailures"] + 1 if lost else 0)
            self.evaluated += 1

    def _threshold(self, name: str) -> int:
        parts = {part["name"]: part for part in (self.policy or {}).get("compartments", ())}
        part = parts.get(name, (self.policy or {}).get("default", {}))
        limits: dict[str, int] = next(iter(part.get("strategy", {}).values()), {})
        return limits.get("batchThreshold", 100)

    def rest(self) -> None:
        """Nobody mends anything, and stages end: then whoever still waits waits for a person, not for a batch without
        members.
        """
        world = self.world
        world.status_lost = False
        for _ in range(400):
            if not sum(self.apply(cr) for cr in self.crs) and not world.turn():
                world.now += 700
                if not sum(self.apply(cr) for cr in self.crs) and not world.turn():
                    break
        else:
            raise AssertionError("no end")
        for cr in self.crs:
            outcomes = world.plan(cr).outcomes
            reasons = {name: outcome.reason for name, outcome in outcomes.items() if outcome.reason is not None}
            held = any(reason.code is Code.PREDECESSOR and world.pick(n, cr) for n, reason in reasons.items())
            for name, reason in reasons.items():
                # A member that an earlier NodeWright holds keeps its slot (ROL-17).
                assert reason.code not in ENDS_BY_ITSELF or (held and reason.code is Code.BATCH_FULL), (name, reason)

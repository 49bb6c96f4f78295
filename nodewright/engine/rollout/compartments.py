"""Assigns each node to a compartment by its labels (ROL-5 to ROL-7, ROL-12).

A node whose labels change while it is in a batch stays in that batch. The node moves to its new compartment once the
batch has finished and its result is recorded.
"""

from collections import Counter
from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass, replace

from nodewright.api.deployment_policy import Compartment as PolicyCompartment
from nodewright.api.deployment_policy import DeploymentPolicySpec, FixedStrategy, StrategyKind
from nodewright.api.nodewright import NodeWrightSpec
from nodewright.engine.node.facts import NodeFacts
from nodewright.engine.rollout.batch_size import BatchState, ceiling
from nodewright.engine.rollout.cohorts import Cohort, Traits
from nodewright.engine.rollout.membership import Membership, counts_in_its_batch
from nodewright.model.membership import has_completed
from nodewright.model.pick import DEFAULT_COMPARTMENT, Pick
from nodewright.model.reason import Code, Reason
from nodewright.model.snapshot import Policy


@dataclass(frozen=True, slots=True)
class Compartment:
    """A named group of selected nodes with its own batches.

    With `unlimited` there are no batches and all candidates start. `ceiling` is how many nodes the budget allows at a
    time. If there is a `strategy`, the strategy alone sets the batch size (ROL-7).
    """

    name: str
    ceiling: int
    unlimited: bool = False
    strategy: FixedStrategy | None = None


@dataclass(frozen=True, slots=True)
class Layout:
    """The compartments of a NodeWright in one reconcile.

    `of` maps a node's `Traits.matched` to the name of its compartment. Nodes without an entry are in `__default__`.
    """

    compartments: Mapping[str, Compartment]
    of: Mapping[tuple[int, ...], str]

    def named(self, cohort: Cohort) -> str:
        """Return the name of the compartment to which the nodes of this `Cohort` belong by their labels."""
        return self.of.get(cohort.traits.matched, DEFAULT_COMPARTMENT)

    def members(self, cohorts: Iterable[Cohort]) -> dict[str, list[NodeFacts]]:
        """Return the nodes of each compartment, as assigned by node labels.

        The lists are unordered. A compartment without nodes has an empty list.
        """
        found: dict[str, list[NodeFacts]] = {name: [] for name in self.compartments}
        for cohort in cohorts:
            found[self.named(cohort)] += cohort.nodes.values()
        return found


def policy_of(
    spec: NodeWrightSpec, policies: Mapping[str, Policy]
) -> tuple[DeploymentPolicySpec | None, Reason | None]:
    """Return the NodeWright's DeploymentPolicy, and a reason if that is missing (ROL-16) or invalid (LIF-4)."""
    name = spec.deployment_policy
    if not name:
        return None, None
    policy = policies.get(name)
    if policy is None:
        text = f"the DeploymentPolicy {name} does not exist"
        release = f"you create {name}, or set spec.deploymentPolicy to another policy"
        return None, Reason(Code.POLICY_MISSING, text, release, command="kubectl get deploymentpolicies")
    if policy.spec is None or policy.faults:
        text = f"the DeploymentPolicy {name} is not valid: {'; '.join(map(str, policy.faults))}"
        return policy.spec, Reason(
            Code.INVALID_SPEC, text, f"you fix {name}", command=f"kubectl edit deploymentpolicy {name}"
        )
    return policy.spec, None


def without_policy(spec: NodeWrightSpec, population: int) -> Layout:
    """Put all selected nodes in one compartment. If the spec has no budget, nothing is batched (ROL-5)."""
    budget = spec.interruption_budget
    if budget is None or not budget.is_set:
        only = Compartment(DEFAULT_COMPARTMENT, population, unlimited=True)
    else:
        admits = ceiling(population=population, percent=budget.percent, count=budget.count)
        only = Compartment(DEFAULT_COMPARTMENT, admits)
    return Layout({DEFAULT_COMPARTMENT: only}, {})


def by_policy(policy: DeploymentPolicySpec, cohorts: Iterable[Cohort]) -> Layout:
    """Assign each node to a compartment of the DeploymentPolicy, or to `__default__` if no selector matches (ROL-6).

    If several compartments match a node, the most cautious one wins, as ordered by `_safety`.
    """
    matched, reach, population = Counter[tuple[int, ...]](), Counter[int](), Counter[str]()
    for cohort in cohorts:
        matched[cohort.traits.matched] += len(cohort.nodes)
    for indexes, nodes in matched.items():
        reach.update(dict.fromkeys(indexes, nodes))
    ranked = sorted(
        range(len(policy.compartments)), key=lambda index: _safety(policy.compartments[index], reach[index])
    )
    place = {index: position for position, index in enumerate(ranked)}
    of = {indexes: policy.compartments[min(indexes, key=place.__getitem__)].name for indexes in matched if indexes}
    for indexes, name in of.items():
        population[name] += matched[indexes]
    compartments = {
        each.name: Compartment(
            each.name,
            ceiling(population=population[each.name], percent=each.budget.percent, count=each.budget.count),
            strategy=each.strategy.parameters if each.strategy is not None else None,
        )
        for each in policy.compartments
    }
    compartments[DEFAULT_COMPARTMENT] = _default(policy, matched[()])
    return Layout(compartments, of)


_SAFEST_FIRST: Mapping[StrategyKind | None, int] = {kind: rank for rank, kind in enumerate(StrategyKind)}


def _safety(compartment: PolicyCompartment, reach: int) -> tuple[int, int, str]:
    """Return a sort key that puts the most cautious compartment first (ROL-6).

    Compartments are ordered by strategy (fixed, linear, exponential, none), then by budget, then by name.
    """
    kind = compartment.strategy.kind if compartment.strategy is not None else None
    budget = compartment.budget
    admits = ceiling(population=reach, percent=budget.percent, count=budget.count)
    return (_SAFEST_FIRST.get(kind, len(_SAFEST_FIRST)), admits, compartment.name)


def _default(policy: DeploymentPolicySpec, population: int) -> Compartment:
    """Return the compartment for nodes that no selector matches. It has no batches unless `default` is set (ROL-5)."""
    default = policy.default
    if default is None:
        return Compartment(DEFAULT_COMPARTMENT, population, unlimited=True)
    return Compartment(
        DEFAULT_COMPARTMENT,
        ceiling(population=population, percent=default.budget.percent, count=default.budget.count),
        strategy=default.strategy.parameters if default.strategy is not None else None,
    )


def corrected(name: str, state: BatchState, cohorts: Iterable[Cohort], rollout: int) -> BatchState:
    """Advance the batch state to the newest batch that the nodes record, in case the status lags behind (LIF-1)."""
    newest = max(
        (
            p.batch
            for c in cohorts
            if (p := c.traits.pick) is not None and p.rollout == rollout and p.compartment == name
        ),
        default=0,
    )
    return replace(state, current_batch=newest, evaluated=False) if newest > state.current_batch else state


def counted(state: BatchState, members: Iterable[Cohort], rollout: int) -> BatchState:
    """Return the batch state with its completed and failed nodes recounted from the nodes' `Pick`s (ROL-12)."""
    completed = failed = 0
    for cohort in members:
        pick = cohort.traits.pick
        if pick is not None and pick.rollout == rollout:
            completed += len(cohort.nodes) * has_completed(pick)
            failed += len(cohort.nodes) * (pick.has_failed and not has_completed(pick))
    if completed == state.completed_nodes and failed == state.failed_nodes:
        return state
    return replace(state, completed_nodes=completed, failed_nodes=failed)


def homes(
    layout: Layout,
    cohorts: Iterable[Cohort],
    states: Mapping[str, BatchState],
    rollout: int,
    open_ended: Collection[str] = (),
) -> dict[str, list[Cohort]]:
    """Return, by compartment, the groups of nodes that the compartment's batch is responsible for.

    Nodes are assigned by their labels. But if a node's labels change during a batch, the node stays in that batch's
    compartment until the result of the batch is recorded (ROL-12). The batches of the compartments in `open_ended` may
    never have a result, so they keep a node only while it is in progress.
    """
    found: dict[str, list[Cohort]] = {name: [] for name in layout.compartments}
    for cohort in cohorts:
        home, traits = layout.named(cohort), cohort.traits
        pick = traits.coming if traits.busy else traits.pick
        if pick is not None and pick.compartment != home:
            state = states.get(pick.compartment)
            if state is not None:
                is_current = pick.rollout == rollout and pick.batch == state.current_batch
                is_pending = is_current and not state.evaluated and pick.compartment not in open_ended
                home = pick.compartment if _belongs_to_its_pick(traits, pick, is_pending=is_pending) else home
        found[home].append(cohort)
    return found


def _belongs_to_its_pick(node: Traits, pick: Pick, *, is_pending: bool) -> bool:
    if node.membership is Membership.READMITTING and not node.busy:
        return False  # the compartment of its labels admits the cordon (GUA-2)
    return counts_in_its_batch(pick, node.outcome, busy=node.busy, involved=node.involved, is_pending=is_pending)

"""Compartments of a DeploymentPolicy: who belongs where, batches beside each other, and policies that change or go
(ROL-6 to ROL-16).
"""

from typing import Any

import pytest

from nodewright.api import keys
from tests.unit.engine.world import CR_NAME, World, package

ALL = {"percent": 100}
ONE_BY_ONE = {"fixed": {"initialBatch": 1}}
OF_TIER_A = {"matchLabels": {"tier": "a"}}
HAS_TIER = {"matchExpressions": [{"key": "tier", "operator": "Exists"}]}
A = {"name": "a", "selector": OF_TIER_A, "budget": ALL, "strategy": ONE_BY_ONE}


def rollout(tiers: str, *compartments: dict[str, Any], default: dict[str, Any] | None = None, **cr: Any) -> World:
    """A node per letter, n1 first; `-` is a node without a tier. Every stage hangs until it is told otherwise."""
    world = World()
    for number, tier in enumerate(tiers, start=1):
        world.add_node(f"n{number}")
        if tier != "-":
            world.label(f"n{number}", tier=tier)
    world.policy(default={"budget": ALL, "strategy": ONE_BY_ONE} | (default or {}), compartments=list(compartments))
    world.cr(packages={"kernel": package()}, deploymentPolicy="policy", **cr)
    return world


def ends(world: World, node: str, how: str = "ok") -> None:
    """The node's stages end from now on: well, or its first one for good in failure."""
    for stage in ("apply", "config"):
        world.outcomes[f"{node}:kernel-1.0.0:{stage}"] = how


def hangs(world: World, *nodes: str) -> None:
    for node in nodes or tuple(world.nodes):
        ends(world, node, "hang")


def at_work(world: World) -> list[str]:
    return sorted({job.split(":")[0] for job in world.running()})


def matched(world: World) -> dict[str, int]:
    return {name: status["matched"] for name, status in world.compartments().items()}


def orders(world: World) -> dict[str, int]:
    return {name: pick.order for name in world.nodes if (pick := world.pick(name)) is not None}


def made(name: str, selector: dict[str, Any], strategy: dict[str, Any] | None, count: int) -> dict[str, Any]:
    own = {} if strategy is None else {"strategy": strategy}
    return {"name": name, "selector": selector, "budget": {"count": count}, **own}


LINEAR: dict[str, Any] = {"linear": {}}
EXPONENTIAL: dict[str, Any] = {"exponential": {}}


@pytest.mark.parametrize(
    ("zz", "aa", "winner"),
    [
        ((ONE_BY_ONE, 5), (LINEAR, 1), "zz"),
        ((LINEAR, 5), (EXPONENTIAL, 1), "zz"),
        ((EXPONENTIAL, 5), (None, 1), "zz"),
        ((ONE_BY_ONE, 1), (ONE_BY_ONE, 2), "zz"),
        ((None, 1), (None, 2), "zz"),
        ((ONE_BY_ONE, 2), (ONE_BY_ONE, 2), "aa"),
    ],
)
def test_a_node_belongs_to_the_safest_compartment_that_selects_it(zz: Any, aa: Any, winner: str) -> None:
    """ROL-6: the strategy, then the ceiling, then the name; a node that none selects is in the default."""
    world = rollout("aa-", made("zz", HAS_TIER, *zz), made("aa", OF_TIER_A, *aa))
    world.settle()
    assert matched(world) == {"zz": 0, "aa": 0, winner: 2, "__default__": 1}


def test_the_tie_of_ceilings_counts_all_nodes_that_a_selector_matches() -> None:
    """ROL-6: not only those that are left to it. 50 % of four are more than one node, 50 % of the two left would not
    be.
    """
    half, one = {"percent": 50}, {"count": 1}
    world = rollout(
        "aabb",
        {"name": "broad", "selector": HAS_TIER, "budget": half, "strategy": ONE_BY_ONE},
        {"name": "narrow", "selector": OF_TIER_A, "budget": one, "strategy": ONE_BY_ONE},
    )
    world.settle()
    assert matched(world) == {"broad": 2, "narrow": 2, "__default__": 0}


def test_compartments_roll_out_beside_each_other() -> None:
    """ROL-6, ROL-11: one that hangs does not hold the other."""
    world = rollout("aa--", A)
    hangs(world, "n1")
    world.run()
    assert (at_work(world), world.crs[CR_NAME].published["completeNodes"]) == (["n1"], "2/4")
    assert (world.batch(compartment="a")["currentBatch"], world.batch()["currentBatch"]) == (1, 2)


def test_order_numbers_are_unique_across_compartments_and_go_by_name() -> None:
    """ROL-14: numbered together, whatever compartment a node is picked in."""
    world = rollout("-a-a", A, default={"strategy": {"fixed": {"initialBatch": 2}}})
    hangs(world)
    world.settle()
    assert orders(world) == {"n1": 0, "n2": 1, "n3": 2}
    ends(world, "n2")
    world.run()
    assert orders(world)["n4"] == 3


def test_without_a_strategy_the_batch_is_the_ceiling_of_the_compartments_own_nodes() -> None:
    """ROL-7: percent of the compartment, rounded down, at least one."""
    world = rollout(
        "aaa---",
        {"name": "a", "selector": OF_TIER_A, "budget": {"percent": 67}},
        default={"budget": {"percent": 10}, "strategy": None},
    )
    hangs(world)
    world.settle()
    assert at_work(world) == ["n1", "n2", "n4"]
    assert {name: status["ceiling"] for name, status in world.compartments().items()} == {"a": 2, "__default__": 1}


def test_without_a_default_the_nodes_of_no_compartment_are_not_batched() -> None:
    """ROL-6, ROL-5, ADM-21a: one that hangs keeps none back that joins later, as without a policy."""
    world = World("n1", "n2")
    world.label("n2", tier="a")
    world.policy(compartments=[A])
    world.cr(packages={"kernel": package()}, deploymentPolicy="policy")
    hangs(world)
    world.settle()
    world.add_node("n3")
    world.add_node("n4", tier="a")
    hangs(world, "n3", "n4")
    world.settle()
    assert at_work(world) == ["n1", "n2", "n3"]


def test_a_budget_does_not_cap_a_strategy() -> None:
    """ROL-7: it is only reported."""
    world = rollout("---", default={"budget": {"count": 1}, "strategy": {"fixed": {"initialBatch": 3}}})
    hangs(world)
    world.settle()
    assert (at_work(world), world.compartments()["__default__"]["ceiling"]) == (["n1", "n2", "n3"], 1)


@pytest.mark.parametrize(
    ("strategy", "batches"),
    [
        ({"fixed": {"initialBatch": 3}}, [[1, 2, 3], [4, 5, 6], [7]]),
        ({"linear": {}}, [[1], [2, 3], [4, 5, 6], [7]]),
        ({"exponential": {"growthFactor": 3}}, [[1], [2, 3, 4], [5, 6, 7]]),
    ],
)
def test_batches_grow_by_the_strategy(strategy: dict[str, Any], batches: list[list[int]]) -> None:
    """ROL-8, ROL-9."""
    world = rollout(
        "-------", default={"strategy": strategy}, deploymentPolicyOptions={"resetBatchStateOnCompletion": False}
    )
    world.run()
    found: dict[int, list[int]] = {}
    for name in world.nodes:
        pick = world.pick(name)
        assert pick is not None
        found.setdefault(pick.batch, []).append(int(name[1:]))
    assert [found[batch] for batch in sorted(found)] == batches


def test_growth_goes_on_from_a_batch_whose_size_was_never_published() -> None:
    """ROL-8, LIF-2: status is written at its own pace, and the picks of a batch are on its nodes before."""
    world = rollout("---", default={"strategy": LINEAR})
    hangs(world, "n2", "n3")
    world.status_lost = True
    world.step()
    world.status_lost = False
    world.run()
    assert at_work(world) == ["n2", "n3"]


def test_a_failed_batch_stops_its_own_compartment_only() -> None:
    """ROL-11: the other goes on, and the stop is told."""
    stopping = {"fixed": {"initialBatch": 1, "failureThreshold": 1, "safetyLimit": 100}}
    world = rollout("aa--", A | {"strategy": stopping})
    ends(world, "n1", "fail")
    world.run()
    assert world.statuses() == {"n1": "erroring", "n2": "waiting", "n3": "complete", "n4": "complete"}
    assert (world.batch(compartment="a")["shouldStop"], world.batch()["shouldStop"]) == (True, False)
    assert "compartment a stopped" in (world.condition("RolloutStopped") or {})["message"]
    assert (world.condition("Stalled") or {})["reason"] == "RolloutStopped"


# --- nodes and compartments that move ---------------------------------------------------------------------------------


def relabelled() -> World:
    """n1 at work in a, n3 in the default; then n1 loses its label."""
    world = rollout("aa--", A, deploymentPolicyOptions={"resetBatchStateOnCompletion": False})
    hangs(world)
    world.settle()
    world.label("n1", tier=None)
    world.settle()
    return world


def test_a_relabelled_member_holds_the_batch_it_was_picked_in() -> None:
    """ROL-12, ROL-10: its compartment picks nobody else while it is under way, though it is matched by another."""
    world = relabelled()
    assert (matched(world), at_work(world)) == ({"a": 1, "__default__": 3}, ["n1", "n3"])
    ends(world, "n3")
    world.run()
    assert at_work(world) == ["n1", "n4"]


def test_the_outcome_of_a_relabelled_member_counts_once_and_then_it_belongs_where_its_labels_say() -> None:
    """ROL-12."""
    world = relabelled()
    for node in world.nodes:
        ends(world, node)
    world.run()
    assert world.crs[CR_NAME].published["status"] == "complete"
    counts = {name: world.batch(compartment=name)["completedNodes"] for name in world.compartments()}
    assert counts == {"a": 1, "__default__": 3}


def test_a_relabelled_member_that_failed_fails_its_old_batch_and_goes_on_in_the_new_compartment() -> None:
    """ROL-12, ROL-10a."""
    world = relabelled()
    ends(world, "n1", "fail")
    ends(world, "n2", "hang")
    world.run()
    assert world.batch(compartment="a")["consecutiveFailures"] == 1
    assert at_work(world) == ["n2", "n3"]
    ends(world, "n1")
    world.delete_job(world.job("n1:kernel-1.0.0:apply").metadata.name)
    for node in ("n3", "n4"):
        ends(world, node)
    world.run()
    pick = world.pick("n1")
    assert (world.status("n1"), pick and pick.compartment) == ("complete", "__default__")
    assert world.batch(compartment="a")["failedNodes"] + world.batch()["failedNodes"] == 0


def test_a_blocked_member_that_is_relabelled_goes_on_where_its_labels_say() -> None:
    """ROL-12, ROL-10a: it counts in no batch, and the one it was picked in has no room when nobody is left there."""
    world = rollout("-", A, default={"budget": {"percent": 30}, "strategy": None})
    hangs(world)
    world.settle()
    world.ignore("n1")
    world.settle()
    ends(world, "n1")
    world.run()
    world.label("n1", tier="a")
    world.settle()
    world.ignore("n1", on=False)
    world.run()
    assert world.status("n1") == "complete"


@pytest.mark.parametrize("left", [[], [A | {"name": "renamed"}]], ids=["removed", "renamed"])
def test_a_compartment_that_is_gone_takes_its_status_along_and_its_members_go_on(left: list[dict[str, Any]]) -> None:
    """ROL-12, ROL-16: their picks name the compartment they are in now, and keep their numbers."""
    world = rollout("aa-", A)
    hangs(world)
    world.settle()
    world.policy(default={"budget": ALL, "strategy": ONE_BY_ONE}, compartments=left)
    world.settle()
    home = left[0]["name"] if left else "__default__"
    pick = world.pick("n1")
    assert set(world.compartments()) == {"__default__", home}
    assert (pick and pick.compartment, at_work(world), orders(world)) == (home, ["n1", "n3"], {"n1": 0, "n3": 1})
    for node in world.nodes:
        ends(world, node)
    world.run()
    assert world.crs[CR_NAME].published["status"] == "complete"


@pytest.mark.parametrize(("end", "times"), [("ok", 1), ("fail", 1), ("hang", 0)])
def test_a_compartment_that_goes_with_what_it_had_counted_is_told_once(end: str, times: int) -> None:
    """ROL-12, B17: a new name is a new compartment, which begins with its first batch; a stop goes with the old one."""
    world = rollout("aaa", A)
    hangs(world)
    ends(world, "n1", end)
    world.run()
    world.policy(default={"budget": ALL, "strategy": ONE_BY_ONE}, compartments=[A | {"name": "renamed"}])
    world.run()
    told = [event.note for event in world.events if event.reason == "CompartmentRemoved"]
    assert len(told) == times
    assert all(note.startswith("compartment a was removed or renamed") for note in told)


def test_a_compartment_that_comes_back_goes_on_from_its_picks() -> None:
    """ROL-12, ROL-11: its last batch counts once, as what was counted before went with its status."""
    strict = A | {"strategy": {"fixed": {"initialBatch": 1, "failureThreshold": 2, "safetyLimit": 100}}}
    world = rollout("a", strict)
    ends(world, "n1", "fail")
    world.run()
    before = world.batch(compartment="a")
    assert (before["currentBatch"], before["consecutiveFailures"]) == (1, 1)
    for compartments in ([], [strict]):
        world.policy(default={"budget": ALL, "strategy": ONE_BY_ONE}, compartments=compartments)
        world.run()
        assert world.compartments().keys() == {"__default__", *(each["name"] for each in compartments)}
    assert world.batch(compartment="a") == before


def test_a_changed_strategy_is_that_of_the_next_batch() -> None:
    """ROL-16."""
    world = rollout("----")
    hangs(world)
    world.settle()
    world.policy(default={"budget": ALL, "strategy": {"fixed": {"initialBatch": 3}}})
    world.settle()
    assert at_work(world) == ["n1"]
    ends(world, "n1")
    world.run()
    assert at_work(world) == ["n2", "n3", "n4"]


# --- policies that are missing, invalid, or decide about the reset ----------------------------------------------------


def test_a_missing_policy_blocks_until_it_appears() -> None:
    """ROL-16, ROL-21, ROL-22a, ROL-23a: nothing starts; every node says that it waits."""
    world = rollout("--", settled=False)
    policy = world.policies.pop("policy")
    world.run()
    assert (world.started, world.crs[CR_NAME].published["status"], world.statuses()) == (
        [],
        "blocked",
        {"n1": "waiting", "n2": "waiting"},
    )
    assert (world.condition("DeploymentPolicyNotFound") or {})["status"] == "True"
    assert (world.condition("Stalled") or {})["reason"] == "DeploymentPolicyNotFound"
    world.policies["policy"] = policy
    world.run()
    assert world.crs[CR_NAME].published["status"] == "complete"
    gone = world.condition("DeploymentPolicyNotFound") or {}
    assert (gone["status"], gone["reason"], gone["message"]) == ("False", "Resolved", "")


def test_under_a_policy_that_went_a_running_stage_ends_and_no_next_one_starts() -> None:
    """ROL-16: and batch state is as it was when the policy is back."""
    world = rollout("--")
    hangs(world)
    world.settle()
    policy = world.policies.pop("policy")
    world.settle()
    before = world.compartments()
    ends(world, "n1")
    ends(world, "n2")
    world.run()
    assert world.stages("n1") == {"kernel|1.0.0": "apply/complete"}
    assert (len(world.started), world.crs[CR_NAME].published["status"], world.compartments()) == (1, "blocked", before)
    world.policies["policy"] = policy
    world.run()
    assert world.crs[CR_NAME].published["status"] == "complete"


def test_a_complete_rollout_without_its_policy_is_blocked_too() -> None:
    """ROL-21: though all its nodes are complete, paused or not."""
    world = rollout("--")
    world.run()
    world.policies.clear()
    world.order(pause="true")
    world.settle()
    assert (world.crs[CR_NAME].published["status"], world.status("n1")) == ("blocked", "complete")


def test_packages_that_change_while_the_policy_is_missing_reset_when_it_is_back() -> None:
    """ROL-15: the reset is neither missed nor done twice."""
    world = rollout("--")
    world.run()
    policy = world.policies.pop("policy")
    world.cr(packages={"kernel": package("1.1.0")}, deploymentPolicy="policy")
    world.run()
    assert (world.crs[CR_NAME].published["packageList"], world.crs[CR_NAME].published["rollout"]) == ("kernel:1.0.0", 2)
    world.policies["policy"] = policy
    world.settle()
    assert (world.crs[CR_NAME].published["packageList"], world.crs[CR_NAME].published["rollout"]) == ("kernel:1.1.0", 3)
    world.run()
    assert world.crs[CR_NAME].published["status"] == "complete"


def test_a_node_that_ends_under_a_missing_policy_counts_in_its_batch_when_the_policy_is_back() -> None:
    """ROL-11, ROL-12: its outcome is in its pick."""
    world = rollout("--", deploymentPolicyOptions={"resetBatchStateOnCompletion": False})
    ends(world, "n1", "hang")
    world.settle()
    policy = world.policies.pop("policy")
    ends(world, "n1", "fail")
    world.run()
    assert (world.status("n1"), getattr(world.pick("n1"), "outcome", None)) == ("erroring", "erroring")
    world.policies["policy"] = policy
    world.run()
    assert (world.batch()["failedNodes"], world.batch()["completedNodes"], world.batch()["currentBatch"]) == (1, 1, 2)


def test_an_invalid_policy_starts_nothing_and_names_the_field() -> None:
    """LIF-4: one that got past admission is never half-obeyed."""
    world = rollout("--", {**A, "name": "__default__"})
    world.run()
    stalled = world.condition("Stalled") or {}
    assert (world.started, world.crs[CR_NAME].published["status"], stalled["reason"]) == ([], "blocked", "InvalidSpec")
    assert "spec.compartments[0].name" in stalled["message"]


@pytest.mark.parametrize(
    ("own", "of_policy", "resets"),
    [(None, None, True), (None, True, True), (None, False, False), (True, False, True), (False, True, False)],
)
def test_the_crs_option_decides_about_the_reset_before_the_policy(own: Any, of_policy: Any, resets: bool) -> None:
    """ROL-15."""
    world = rollout("--", deploymentPolicyOptions={} if own is None else {"resetBatchStateOnCompletion": own})
    if of_policy is not None:
        world.policy(default={"budget": ALL}, resetBatchStateOnCompletion=of_policy)
    world.run()
    assert world.crs[CR_NAME].published["rollout"] == (2 if resets else 1)


def test_a_quiet_pass_sees_that_the_policy_changed() -> None:
    """ROL-16: a change of the policy is seen although no node changed."""
    world = rollout("----")
    hangs(world)
    world.settle()
    assert world.step() == 0
    world.policies.clear()
    world.settle()
    assert world.crs[CR_NAME].published["status"] == "blocked"


def test_the_picks_win_over_a_status_that_was_lost() -> None:
    """LIF-1, LIF-2: a restart with an old status goes on in the batches that the picks name, compartment by
    compartment.
    """
    world = rollout("aaa---", A)
    hangs(world, "n2", "n5")
    world.run()
    world.publish(compartmentStatuses=None)
    world.restart()
    world.settle()
    assert (world.batch(compartment="a")["currentBatch"], world.batch()["currentBatch"]) == (2, 2)
    assert at_work(world) == ["n2", "n5"]
    assert keys.DEFAULT_COMPARTMENT in world.compartments()

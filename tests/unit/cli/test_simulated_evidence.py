"""`simulate` lets a user try what counts against a change, on the shipped recipes (HLT-12, UNA-10)."""

import pytest

from nodewright.api.crd import DIRECTORY

SAMPLES = DIRECTORY.parent / "deploy/samples"
UPDATES = f"{SAMPLES}/everyday/security-updates.yaml --start 2027-01-09T22:00:00Z"
SYSCTLS = f"{SAMPLES}/host/sysctls.yaml"


def test_the_update_recipe_stops_at_a_node_that_loses_a_gpu(world):
    done = world.run(f"simulate {UPDATES} --nodes 2 --fail :lose_gpus=1")
    assert (done.code, "was 8 before the change and is 7 now" in done.out) == (1, True)


@pytest.mark.parametrize(
    ("rule", "code", "harmed"),
    [
        (":down_after=900", 1, "2 nodes"),
        pytest.param(":crash_after=900", 1, "2 nodes", marks=pytest.mark.slow),
        pytest.param(":down_after=4000", 0, "2 nodes", marks=pytest.mark.slow),
        pytest.param("node=node-0001:down_after=900", 0, "1 node", marks=pytest.mark.slow),
    ],
)
def test_the_simulation_waits_for_nodes_that_go_down_after_the_last_one_has_finished(world, rule, code, harmed):
    done = world.run(f"simulate {SYSCTLS} --nodes 2 --fail {rule}")
    assert (done.code, "Stalled: 2 of 2 changed nodes went down" in done.out) == (code, bool(code))
    assert f"{harmed} went down after the change: node-0001" in done.out


@pytest.mark.slow
def test_nodes_go_down_after_a_change_without_health_too(world):
    done = world.run(f"simulate {SAMPLES}/demo.yaml --nodes 3 --fail :down_after=600 --fail node=typo:crash_after=1")
    assert (done.code, "changed nodes went down" in done.out, "crash_after=1 matched nothing" in done.out) == (
        1,
        True,
        True,
    )


@pytest.mark.slow
@pytest.mark.parametrize("check", ["plugin", "gpus"])
def test_a_rollout_waits_out_a_check_that_fails_on_all_nodes(world, check):
    done = world.run(f"simulate {SAMPLES}/gpu-driver.yaml --nodes 3 --fail check={check}:outage=7200 -o json")
    assert (done.code, done.json["virtualSeconds"] > 7200 + 3 * 1800) == (0, True)


@pytest.mark.parametrize("rule", [":down_after", ":crash_after=0", ":outage=86401", "check=gpus:down_after=5"])
def test_a_bad_rule_is_quoted_as_written(world, rule):
    done = world.run(f"simulate {SYSCTLS} --fail {rule}")
    assert (done.code, repr(rule) in done.err) == (2, True)

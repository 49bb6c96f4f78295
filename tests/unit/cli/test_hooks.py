"""The plugin calls no hook."""

import json

from nodewright.cli.preview.plan import foresee
from nodewright.manifests.reader import documents_in
from tests.unit.cli.held_hook_states import asked
from tests.unit.engine.hook_world import DENY, TICKET

HEAD = {"apiVersion": "nodewright.nvidia.com/v1alpha1", "kind": "NodeWright", "metadata": {"name": "tuning"}}


def test_explain_shows_the_reply_for_nodes_that_the_condition_only_counts():
    """HOK-7, HOK-8"""
    names = [f"n{number:02}" for number in range(14)]
    world = asked(TICKET, {**dict.fromkeys(names, DENY), "n13": (DENY[0], "another reason")}, *names)
    found = world.explained()
    assert [each.text.rpartition(": ")[2] for each in found.held] == [DENY[1]] * 13 + ["another reason"]
    assert found.conditions["Waiting"] == world.says("Waiting")[1]


def test_plan_lists_the_hooks_and_assumes_that_they_allow():
    """HOK-8"""
    world = asked(TICKET, {"n1": DENY})
    (document,) = documents_in("x.yaml", json.dumps({**HEAD, "spec": world.manifests["tuning"]}))
    fields = foresee(world.sight(), document).to_fields()
    assert (fields["nodes"], fields["held"], fields["hooks"]) == (1, {}, [TICKET])


def test_simulate_lists_the_hooks_and_only_a_fail_rule_denies(world, tmp_path):
    """HOK-8, HLT-12: no endpoint is defined, so any call would hold the rollout."""
    spec = {
        "packages": {"tuning": {"version": "1.0.0", "image": "registry.example/tuning"}},
        "interruptionBudget": {"count": 1},
        "health": {"checks": [{"name": "burn", "hook": "burn-in"}]},
        "hooks": [TICKET, {"name": "burn-in", "when": "Health", "endpoint": "lab"}],
    }
    (tmp_path / "x.yaml").write_text(json.dumps({**HEAD, "spec": spec}))
    done = world.run(f"simulate {tmp_path / 'x.yaml'} --nodes 2 --fail node=node-0002:unhealthy -o json").json
    assert "allow the rollout: ticket (BeforeNode, endpoint desk), burn-in (Health" in done["notes"][0]
    (failed,) = done["nodewrights"][0]["unfinished"]
    assert failed["reason"] == "HealthCheckFailed"
    assert "hook burn-in denied the node" in json.dumps(failed)

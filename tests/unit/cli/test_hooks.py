"""The plugin calls no hook."""

import json

import pytest

from nodewright.api.hooks import Hook, When
from nodewright.cli.preview.plan import foresee
from nodewright.manifests.reader import documents_in
from nodewright.model import hook_summary
from nodewright.model.hooks import HookCall, HookReply, Verdict, refusal_text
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


@pytest.mark.parametrize(
    ("verdict", "node", "stored"),
    [
        (Verdict.DENIED, "a", "a, b.example: hook ticket denied the node: no: later; ask"),
        (Verdict.DENIED, "", "a, b.example: hook ticket denied batch 2: no: later; ask"),
        (Verdict.UNKNOWN, "a", "a, b.example: hook ticket got no decision from endpoint desk: no: later; ask"),
    ],
)
def test_the_operator_and_the_plugin_of_any_release_agree_on_the_wording_of_responses(verdict, node, stored):
    """HOK-7, HOK-8"""
    text = refusal_text(
        HookCall(Hook(**TICKET | {"when": When.BEFORE_NODE}), "", node, batch=2), HookReply(verdict, "no: later; ask")
    )
    assert hook_summary.dump({"b.example": text, "a": text}) == stored
    assert hook_summary.parse(f"{stored}; {stored}") == [("ticket", "no: later; ask", ["a", "b.example"], 0)] * 2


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

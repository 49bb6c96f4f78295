"""The note on a `--fail` rule that matched nothing."""

import pytest

from nodewright.api.status import Stage
from nodewright.simulator.unused_rules import unused_rule_note


@pytest.mark.parametrize("stage", ["aply", "Apply", "~apl.*"])
def test_an_unknown_stage_gets_the_list_of_stages(stage: str) -> None:
    problem, _, listed = unused_rule_note(f"node=a,stage={stage}:fail=1").partition("; the stages are ")
    assert problem.endswith(f"matched nothing: there is no stage {stage!r}")
    assert set(listed.split(", ")) == {*Stage, "pull", "inspect"}


@pytest.mark.parametrize(
    "rule",
    ["stage=upgrade:fail=1", "stage=pull:pull_failure", "stage=~up.*:fail=1", "node=a:fail=1", "check=a:unhealthy"],
)
def test_other_rules_get_no_list_of_stages(rule: str) -> None:
    assert unused_rule_note(rule) == f"--fail {rule} matched nothing; check the names in the rule"

"""Tells the user about a `--fail` rule that matched nothing."""

import re
from typing import Final

from controller_runtime.testing.rules import Rule
from nodewright.api.keys import INSPECT_STAGE
from nodewright.simulator.durations import PULL, STAGES
from nodewright.simulator.simulated_machines import parse_fail_rule

_STAGES: Final = (*STAGES, PULL, INSPECT_STAGE)


def unused_rule_note(text: str) -> str:
    """Return the note that tells the user that the `--fail` rule `text` matched nothing.

    `text` must be a valid rule. If the rule names a stage that does not exist, the note lists the existing stages.
    """
    stage = rule.stage if isinstance(rule := parse_fail_rule(text), Rule) else None
    if stage is None or _matches_a_stage(stage):
        return f"--fail {text} matched nothing; check the names in the rule"
    return f"--fail {text} matched nothing: there is no stage {stage!r}; the stages are {', '.join(_STAGES)}"


def _matches_a_stage(pattern: str) -> bool:
    if pattern.startswith("~"):
        return any(re.fullmatch(pattern[1:], stage) for stage in _STAGES)
    return pattern in _STAGES

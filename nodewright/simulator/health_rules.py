"""Parses the `--fail` rules that make health checks fail. They have the same syntax as rules for containers."""

import re
from dataclasses import dataclass, replace
from enum import StrEnum
from typing import Final

from controller_runtime.testing.rules import Rule, parse_rule


class Harm(StrEnum):
    """The ways in which a `--fail` rule can make a node unhealthy after its packages are complete."""

    UNHEALTHY = "unhealthy"
    """The health check never passes."""
    UNHEALTHY_IN_SOAK = "unhealthy_in_soak"
    """The check starts to fail the given number of seconds after the soak begins."""
    LOSE_GPUS = "lose_gpus"
    """The node loses the given amount of an allocatable resource that a health check requires, such as GPUs."""
    OUTAGE = "outage"
    """When the node's checks begin, the check fails on all nodes for the given number of seconds."""
    DOWN_AFTER = "down_after"
    """The node goes down permanently, the given number of seconds after it has returned to service."""
    CRASH_AFTER = "crash_after"
    """Likewise, but it reboots and returns."""


_FORM: Final = re.compile(rf"(.*):({'|'.join(Harm)})((?:[=,].*)?)", re.DOTALL)
_KEYS: Final = ("cr", "package", "version", "node", "check")
_LONGEST: Final = 86400


@dataclass(frozen=True, slots=True)
class HealthRule:
    """A parsed `--fail` rule for health checks.

    `amount` is the number after `=` in the outcome: a delay in seconds, or how much of a resource is lost. `rule`
    selects the nodes and checks. Its `container` pattern is matched against the name of the health check.
    """

    harm: Harm
    amount: float
    rule: Rule


def parse_health_rule(text: str) -> HealthRule | None:
    """Parse a rule of the form `key=pattern,...:OUTCOME[=number][,option=value]`.

    Return None if OUTCOME is not a `Harm`, which means that the rule is not about health checks. Raises ValueError for
    an invalid health rule.
    """
    found = _FORM.fullmatch(text)
    if found is None:
        return None
    match, harm, rest = found[1], Harm(found[2]), found[3]
    is_late = harm in (Harm.DOWN_AFTER, Harm.CRASH_AFTER)
    allowed = _KEYS[:-1] if is_late else _KEYS
    for key in re.findall(r"(?:^|,)(\w+)=", match):
        if key not in allowed:
            raise ValueError(f"rule {text!r}: {key!r} is not one of {', '.join(allowed)}")
    if harm is Harm.UNHEALTHY and rest.startswith("="):
        raise ValueError(f"rule {text!r}: unhealthy takes no value; for a later failure use unhealthy_in_soak=SECONDS")
    if harm is Harm.LOSE_GPUS and not re.match(r"$|,|=[1-9][0-9]{0,8}(,|$)", rest):
        raise ValueError(f"rule {text!r}: lose_gpus takes a whole number of 1 or more")
    translated = re.sub(r"(^|,)check=", r"\1container=", match) + f":hang{rest}"
    try:
        rule = parse_rule(translated)
    except ValueError as error:
        raise ValueError(str(error).replace(repr(translated), repr(text))) from None
    if (is_late or harm is Harm.OUTAGE) and not 0 < (rule.outcome.seconds or 0) <= _LONGEST:
        raise ValueError(f"rule {text!r}: {harm} takes 1 to {_LONGEST} seconds, as in {harm}=900")
    return HealthRule(harm, rule.outcome.seconds or float(harm is Harm.LOSE_GPUS), replace(rule, text=text))

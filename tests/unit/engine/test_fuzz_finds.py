"""The fuzzer of `test_fuzz_published` is worth its time: defects that were mended once are found when they are planted
again (LIF-4b).

What protects from each has more than one layer, so all of them are taken away.
"""

from collections.abc import Callable
from typing import Any

import pytest
from hypothesis import HealthCheck, Phase, given, settings

from controller_runtime.cache.decoding import ObjectDecoder
from nodewright.engine.status import conditions, status
from nodewright.engine.status.pass_result import PassResult
from nodewright.model import node_state, objects
from tests.unit.engine import test_fuzz_published as fuzz

EXAMPLES = 2000


def deep_annotation(patch: pytest.MonkeyPatch) -> None:
    """One node's annotation, nested deep, cannot be published, and with it no status."""

    def shown(result: PassResult) -> tuple[dict[str, Any], list[str]]:
        return {name: node_state.to_plain(each.entries) for name, each in result.outcomes.items() if each.entries}, []

    patch.setattr(node_state, "_is_shallow", lambda _value, _depth: True)
    patch.setattr(node_state, "_known_entries", {})  # what was let through here must not be met by other tests
    patch.setattr(status, "_node_states", shown)


def deep_status(patch: pytest.MonkeyPatch) -> None:
    """One object's status, nested deep, ends the watch of its kind."""

    def raises(_decoder: object, _raw: object, error: RecursionError) -> None:
        raise error

    patch.setattr(ObjectDecoder, "_nested_too_deep", raises)


def long_message(patch: pytest.MonkeyPatch) -> None:
    """One pod's message makes the status too large for the API server."""
    patch.setattr(objects, "_keep_short", lambda _each, *_fields: None)
    patch.setattr(conditions, "shorten", lambda text, _limit=0: text)


@pytest.mark.slow
@pytest.mark.filterwarnings("ignore::hypothesis.errors.HypothesisWarning")
@pytest.mark.parametrize("plant", [deep_annotation, deep_status, long_message])
def test_what_was_found_once_is_found_when_it_is_planted_again(
    monkeypatch: pytest.MonkeyPatch, plant: Callable[[pytest.MonkeyPatch], None]
) -> None:
    plant(monkeypatch)
    test = fuzz.test_whatever_one_object_contains_the_others_go_on.hypothesis.inner_test
    drawn = given(fuzz.annotations, fuzz.picks, fuzz.annotations, fuzz.words, fuzz.statuses)
    quick = settings(
        max_examples=EXAMPLES,
        phases=[Phase.generate],
        deadline=None,
        database=None,
        derandomize=True,
        suppress_health_check=list(HealthCheck),
    )
    with pytest.raises((AssertionError, RecursionError)):
        quick(drawn(test))()

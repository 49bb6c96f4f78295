"""The field `revertAfter`."""

import pytest

from nodewright.api.nodewright import parse_nodewright_spec
from nodewright.api.revert_validation import revert_faults
from nodewright.api.warnings import warn_nodewright

HOST = {"version": "1.0.0", "host": {"sysctls": {"vm.swappiness": 1}}}


def spec_of(package, **fields):
    return parse_nodewright_spec({"packages": {"tuning": package}, **fields})


@pytest.mark.parametrize(("written", "seconds"), [(None, 0), ("0s", 0), (0, 0), ("1m", 60), ("1h30m", 5400)])
def test_revert_after_is_off_or_at_least_a_minute(written, seconds):
    """RVT-1"""
    package = spec_of(HOST | {"revertAfter": written}).packages["tuning"]
    assert list(revert_faults(package, "p")) == []
    assert package.revert_after_seconds == seconds


@pytest.mark.parametrize(
    "package",
    [
        *(HOST | {"revertAfter": each} for each in ("59s", "-5m", "soon", "", 600)),
        {"version": "1.0.0", "image": "example.com/a", "revertAfter": "10m"},
    ],
)
def test_other_values_and_image_packages_are_rejected(package):
    """RVT-1"""
    assert [each.path for each in revert_faults(spec_of(package).packages["tuning"], "p")] == ["p.revertAfter"]


def test_editing_revert_after_does_not_change_the_configuration():
    """RVT-1"""
    with_field, without = (spec_of(each).packages["tuning"] for each in (HOST | {"revertAfter": "5m"}, HOST))
    assert with_field.config_map == without.config_map


@pytest.mark.parametrize(
    ("fields", "warned"),
    [
        ({}, True),
        ({"interruptionBudget": {}}, True),
        ({"interruptionBudget": {"count": 1}}, False),
        ({"deploymentPolicy": "careful"}, False),
    ],
)
def test_revert_after_without_a_budget_is_warned_about(fields, warned):
    """RVT-8"""
    found = warn_nodewright(spec_of(HOST | {"revertAfter": "5m"}, **fields), labels={}, annotations={})
    assert any(each.path.endswith("revertAfter") for each in found) == warned

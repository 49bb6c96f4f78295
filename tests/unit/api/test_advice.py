"""A message names the real cause, and what it suggests is valid and means the same (ADM-8, ADM-9, ADM-20, WIN-10)."""

import json

import pytest

from nodewright.api.instants import intended_zone
from nodewright.api.maintenance_validation import maintenance_warnings
from nodewright.api.nodewright import NodeWrightSpec
from nodewright.api.validation import check_nodewright
from nodewright.api.warnings import warn_nodewright
from nodewright.model.maintenance import read_maintenance
from tests.unit.operator.reviewing import cr, package

REBOOT = {"type": "reboot"}
NIGHT = {"start": "22:00", "duration": "6h"}
ONE = {"interruptionBudget": {"count": 1}}


@pytest.mark.parametrize(
    ("name", "version", "cause"),
    [
        ("ok", "570.124.06", "leading zero, so write 570.124.6;"),
        ("ok", "22.04.00-01", "write 22.4.0-1;"),
        ("ok", "v1.2.3", "leading v"),
        ("ok", "1.2", "three numbers"),
        ("ok", "1.2.3.4", "three numbers"),
        ("ok", "latest", "three numbers"),
        ("ok", "5.14.0-427.el9_4", "contains '_'"),
        ("ok", "1.2.3-", "empty part"),
        ("mlx5", "1.0.0", "end with a letter, like mlx5-pkg"),
        ("9p", "1.0.0", "start with a letter"),
        ("a_b", "1.0.0", "contains '_'"),
        ("a", "1.0.0", "2 to 43"),
        ("a" * 44, "1.0.0", "2 to 43"),
    ],
)
def test_an_invalid_name_or_version_is_rejected_for_its_own_cause(name, version, cause):
    (fault,) = check_nodewright(cr({"packages": {name: package(version)}}))
    assert cause in fault.message
    assert ("leading v" in fault.message) == version.startswith("v")


@pytest.mark.parametrize(
    ("written", "zone"),
    [
        *((each, "Europe/Berlin") for each in ("CEST", "europe/berlin", "Berlin", "Europe/Berlim")),
        ("America/New York", "America/New_York"),
        *(
            (each, None)
            for each in ("IST", "CST", "BST", "AEST", "GMT+2", "UTC-5", "Asia/Mumbai", "America/Boston", "")
        ),
    ],
)
def test_a_time_zone_is_suggested_only_if_it_is_equivalent(written, zone):
    assert intended_zone(written) == zone


@pytest.mark.parametrize(
    ("spec", "fields", "warned"),
    [
        ({"health": {}}, {}, ["interruptionBudget"]),
        ({"health": {}, **ONE}, {}, []),
        ({"health": {}, "deploymentPolicy": "slow"}, {}, []),
        ({"interruptionBudget": {"percent": 0}}, {}, ["percent"]),
        (ONE, {"configMap": {"a": ""}, "interrupt": REBOOT}, ["configInterrupts"]),
        (ONE, {"configMap": {"a": ""}, "interrupt": {"type": "service", "services": ["a"]}}, ["configInterrupts"]),
        (ONE, {"configMap": {"a": ""}, "interrupt": REBOOT, "configInterrupts": {"*": REBOOT}}, []),
        (ONE, {"configMap": {"a": ""}}, []),
    ],
)
def test_a_spec_that_does_less_than_it_suggests_gets_a_warning(spec, fields, warned):
    parsed = NodeWrightSpec.from_json(json.dumps({**spec, "packages": {"ok": package(**fields)}}))
    assert [each.path.split(".")[-1] for each in warn_nodewright(parsed, labels={}, annotations={})] == warned


@pytest.mark.parametrize(
    ("windows", "warned"),
    [([], ["spec.windows"]), ([{**NIGHT, "days": []}], ["spec.windows[0].days"]), ([NIGHT], []), (None, [])],
)
def test_an_empty_list_that_means_always_gets_a_warning(windows, warned):
    assert [each.path for each in maintenance_warnings(read_maintenance("a", {"windows": windows}).spec)] == warned

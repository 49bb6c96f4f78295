"""The chart renders the package policy that `tests/cluster/test_package_policy.py` tries (POL-1)."""

import json

import pytest
import yaml

from nodewright.manifests.package_policy import PackagePolicy, policy_objects
from tests.chart.conftest import CHART, HelmError
from tests.chart.test_chart import without_helms_marks
from tests.cluster.policed import SETTINGS


def test_the_policy_is_off_by_default(render):
    for values in ((), ("packagePolicy=null",)):
        assert not [each for each in render(*values) if each["kind"].startswith("ValidatingAdmissionPolicy")]


@pytest.mark.parametrize(
    "settings",
    [
        SETTINGS,
        {"enabled": True},
        {"enabled": True, "action": "Warn", "services": [], "exemptGroups": ['oidc:R&D "ops" \\ é', "a'] + ['b"]},
    ],
)
def test_the_chart_and_the_command_write_the_same_objects(helm, settings):
    values = f"packagePolicy={json.dumps(settings)}"
    only = "--show-only=templates/package-policy.yaml"
    text = helm("template", "release", str(CHART), "--namespace", "other", "--set-json", values, only)

    rendered = [without_helms_marks(each) for each in yaml.safe_load_all(text) if each]
    assert rendered == policy_objects(PackagePolicy.model_validate(settings), "other")


@pytest.mark.parametrize(
    ("name", "value"),
    [
        ("action", "Audit"),
        ("images", [""]),
        ("images", ["https://registry.example.com/"]),
        ("images", ["registry.example.com/*"]),
        ("images", ["registry.example.com/a:1"]),
        ("images", "registry.example.com/"),
        ("requireDigest", "yes"),
        ("hostKinds", ["sysctl"]),
        ("sysctls", ["."]),
        ("sysctls", ["net.core.*"]),
        ("sysctls", ["net.core/"]),
        ("env", ["A B"]),
        ("services", ["--all"]),
        ("exemptGroups", [""]),
        ("exemptGroup", ["admins"]),
    ],
)
def test_an_invalid_value_is_rejected_by_name(render, name, value):
    with pytest.raises(HelmError, match=name):
        render("packagePolicy.enabled=true", f"packagePolicy.{name}={json.dumps(value)}")
    with pytest.raises(ValueError, match=name):
        PackagePolicy.model_validate({name: value})

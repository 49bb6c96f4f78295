"""The package policy knows every field of the API, and `manifests` writes it (POL-1, POL-2)."""

import json
import re
from pathlib import Path

import yaml

from nodewright.api.crd import nodewright_crd
from nodewright.api.host import DECLARATION_FILE
from nodewright.manifests.package_policy import HOST_KINDS, PATTERNS, PackagePolicy, policy_objects
from tests.unit.docs.pages import blocks

CHART = Path(__file__).resolve().parents[3] / "deploy/chart"
SPEC = nodewright_crd()["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["properties"]["spec"]["properties"]
PACKAGE = SPEC["packages"]["additionalProperties"]
POLICY = policy_objects(PackagePolicy(enabled=True), "nodewright")[0]
VARIABLES = {each["name"]: each["expression"] for each in POLICY["spec"]["variables"]}
SCHEMA = json.loads((CHART / "values.schema.json").read_text())["properties"]["packagePolicy"]["properties"]

# Fields that select code or reach root, by the policy's variable that checks them.
CHECKED = {
    "imageProblems": "image",
    "digestProblems": "containerSHA",
    "agentProblems": "agentImageOverride",
    "configMapProblems": "configMap",
    "envProblems": "env",
    "serviceProblems": "interrupt.services",
    "configServiceProblems": "configInterrupts.services",
    "sysctlProblems": "host.sysctls",
    "validateProblems": "host.files.validate host.lines.validate host.configFiles.validate",
}
# Fields that can do no more than their kind, which `hostKinds` must list.
WITHIN_KIND = {
    "osPackages": "name version state manager",
    "files": "path content contentFrom mode owner group state",
    "lines": "path line match state before all",
    "configFiles": "path format set remove",
    "kubelet": "",
    "kernelModules": "name parameters state",
    "sysfs": "",
    "kernelArguments": "",
    "units": "name content dropins enabled state",
    "scripts": "name apply check undo recurring",
    "osUpdates": "scope exclude include keepKernels live",
    "rebootWhenRequired": "",
    "bootedAfter": "",
    "maxUptime": "",
}
# Fields that only say when and how an allowed package runs.
UNCHECKED = """
    name version dependsOn resources gracefulShutdown stageTimeout revertAfter interruptPolicy interrupt.type
    configInterrupts.type driftDetection.interval driftDetection.mode uninstall.enabled uninstall.apply
"""
# Fields of the spec that decide which packages reach which nodes (POL-4), and those that only set the pace.
REACH = "packages nodeSelectors additionalTolerations health drainConfig"
PACE = """
    interruptionBudget deploymentPolicy deploymentPolicyOptions pacing prePullImages workloads priority sequencing hooks
    serial podNonInterruptLabels newNodeBudget runtimeRequired autoTaintNewNodes runtimeRequiredCordonAfter
"""
WHOLE = ("env", "resources", "host.files.contentFrom", "host.units.dropins")


def fields(schema, path=""):
    for step in ("items", "additionalProperties"):
        schema = schema[step] if isinstance(schema.get(step), dict) else schema
    if "properties" not in schema or path in WHOLE:
        return {path}
    return {each for name, of in schema["properties"].items() for each in fields(of, f"{path}.{name}".lstrip("."))}


def test_every_field_of_a_package_is_classified():
    """POL-2. Add a new field to one of the tables above. If it selects code or reaches root, add a check for it."""
    within = {f"host.{kind}.{name}".rstrip(".") for kind, names in WITHIN_KIND.items() for name in names.split(" ")}

    assert fields(PACKAGE) == {*" ".join(CHECKED.values()).split(), *within, *UNCHECKED.split()}


def test_every_field_of_the_spec_is_classified():
    """POL-4."""
    assert set(SPEC) == {*REACH.split(), *PACE.split()}
    assert all(f"variables.spec.?{name}" in str(VARIABLES) for name in REACH.split())


def test_the_policy_lists_the_fields_of_a_package_and_denies_others():
    """POL-2."""
    (listed,) = re.findall(r"field in (\[.*?\])", VARIABLES["fieldProblems"], re.DOTALL)

    assert set(yaml.safe_load(listed)) == set(PACKAGE["properties"])


def test_each_checked_field_is_read_by_its_check_and_each_check_is_used():
    """POL-2."""
    for variable, paths in CHECKED.items():
        assert all(name in VARIABLES[variable] for path in paths.split() for name in path.split(".")), variable
    assert set(re.findall(r"\w+Problems", VARIABLES["problems"])) == {n for n in VARIABLES if n.endswith("Problems")}
    assert DECLARATION_FILE in VARIABLES["configMapProblems"]


def test_the_chart_and_the_command_accept_the_same_values_and_have_the_same_defaults():
    """POL-1."""
    defaults = yaml.safe_load((CHART / "values.yaml").read_text())["packagePolicy"]

    assert list(SCHEMA) == list(defaults) == [field.alias for field in PackagePolicy.model_fields.values()]
    assert {name: SCHEMA[name]["items"]["pattern"] for name in PATTERNS} == PATTERNS
    assert set(SCHEMA["hostKinds"]["items"]["enum"]) == set(HOST_KINDS)
    assert policy_objects(PackagePolicy.model_validate(defaults), "nodewright") == []
    assert policy_objects(PackagePolicy.model_validate(defaults | {"enabled": True}), "nodewright")[0] == POLICY


def test_the_guides_example_is_valid_and_allows_nothing_that_the_guide_calls_root():
    """POL-5."""
    guide = (CHART.parents[1] / "docs/security.md").read_text()
    policy = PackagePolicy.model_validate(yaml.safe_load(blocks(guide, "text")[0])["packagePolicy"])
    rows = dict(re.findall(r"^\| `(\w+)` \| (.*) \|$", guide, re.MULTILINE))
    harmless = re.findall(r"`(\w+)`", rows["hostKinds"].partition("except")[2])
    root = re.findall(r"`([\w.*]+)`", rows["sysctls"])

    assert set(policy.host_kinds) <= set(harmless) <= set(HOST_KINDS)
    assert "kernel.core_pattern" in root
    assert not [key for key in root if key.startswith(tuple(policy.sysctls))]
    assert "revision that an exempt user applied" in guide.partition("does not prevent\n")[2]

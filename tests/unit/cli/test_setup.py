"""`init` and `manifests` (CLI-19)."""

import re
import tomllib
from pathlib import Path

import pytest

from nodewright.manifests import installation
from nodewright.manifests.objects import objects_in
from tests.unit.cli.test_simulate import simulate

ROOT = Path(__file__).parents[3]
IMAGE = "registry.example:5000/nodewright:1.2.3"


def test_the_first_nodewright_passes_lint_and_completes_in_a_simulation(world):
    text = world.run("init").out
    linted = world.run("lint - -v", stdin=text)
    assert (linted.code, linted.out, world.requests) == (0, "", [])
    assert simulate("-", "--nodes", "2", stdin=text).returncode == 0


@pytest.mark.parametrize("command", ["init", "init --image"])
def test_the_first_nodewright_earns_tolerance(world, command):
    """UNA-1."""
    assert objects_in(world.run(command).out, plural="")[0]["spec"]["health"] == {"maxFailed": 1, "maxFailedPercent": 5}


def test_the_commented_out_fields_are_valid_too(world):
    text = re.sub(r"(?m)^(    +)# (?= *\w+:( \S+)?$)", r"\1", world.run("init").out)
    packages = objects_in(text, plural="")[0]["spec"]["packages"]
    assert {"interrupt", "uninstall"} < packages["tuning"].keys()
    assert "dependsOn" in packages["drivers"]
    assert world.run("lint -", stdin=text).code == 0


@pytest.mark.parametrize("name", ["gpu-tuning", "123", "yes"])
def test_init_takes_a_name(world, name):
    assert objects_in(world.run(f"init {name}").out, plural="")[0]["metadata"] == {"name": name}


@pytest.mark.parametrize(
    ("line", "said"),
    [
        ("init Not_A_Name", "lower-case letters"),
        ("manifests", "--image"),
        ("manifests --image registry.example:5000/nodewright", "with a tag or digest"),
        (f"manifests --image {IMAGE} --agent-image 'a b:1'", "--agent-image"),
        (f"manifests --image {IMAGE} -n a.b", "is not a namespace name"),
    ],
)
def test_a_wrong_argument_prints_no_manifest(world, line, said):
    done = world.run(line)
    assert (done.code, done.out, said in done.err) == (2, "", True)


def test_the_images_and_the_namespace_are_set_everywhere(world):
    line = f"manifests --image {IMAGE} --agent-image a/b:2 -n y"
    objects = objects_in(world.run(line).out, plural="")
    assert objects == world.run(f"{line} -o json").json["items"]
    assert (objects[0]["kind"], objects[0]["metadata"]["name"]) == ("Namespace", "y")
    assert objects[-1]["kind"] == "ValidatingWebhookConfiguration"
    assert set(re.findall(r"'namespace': '([^']*)'", str(objects))) == {"y"}
    (container,) = next(each for each in objects if each["kind"] == "Deployment")["spec"]["template"]["spec"][
        "containers"
    ]
    assert container["image"] == IMAGE
    assert {"name": "AGENT_IMAGE", "value": "a/b:2"} in container["env"]


def test_manifests_notes_that_the_default_agent_image_is_not_published(world):
    without, given = (world.run(f"manifests --image {IMAGE} {flag}").err for flag in ("", "--agent-image a/b:2"))
    assert ("--agent-image" in without, given) == (True, "")


def test_the_wheel_and_the_image_build_get_every_file_that_manifests_reads(monkeypatch):
    read, load = [], installation._load
    monkeypatch.setattr(installation, "_load", lambda file: read.append(file.resolve()) or load(file))
    installation.installation()
    build = tomllib.loads((ROOT / "pyproject.toml").read_text())["tool"]["hatch"]["build"]
    included = build["targets"]["wheel"]["force-include"]
    assert read
    assert all(any(file.is_relative_to(ROOT.resolve() / source) for source in included) for file in read)
    for source, target in included.items():
        assert target == f"nodewright/manifests/bundled/{source}"
        assert f"!{source}" in (ROOT / ".dockerignore").read_text()
        assert f"COPY {source}" in (ROOT / "Dockerfile").read_text()


def test_manifests_adds_the_package_policy_of_a_values_file_before_the_crds(world):
    """POL-1."""
    values = "replicas: 3\npackagePolicy: {enabled: true, action: Warn, hostKinds: [sysctls]}\n"
    line = f"manifests --image {IMAGE} -n other"
    namespace, policy, binding, *others = objects_in(
        world.run(f"{line} --package-policy -", stdin=values).out, plural=""
    )
    variables = {each["name"]: each["expression"] for each in policy["spec"]["variables"]}

    assert [namespace, *others] == objects_in(world.run(line).out, plural="")
    assert binding["spec"] == {"policyName": policy["metadata"]["name"], "validationActions": ["Warn"]}
    assert variables["hostKinds"] == '["sysctls"]'
    assert variables["operator"] == '"system:serviceaccount:other:nodewright-operator"'


@pytest.mark.parametrize(
    ("values", "named"),
    [
        ("", "packagePolicy"),
        ("enabled: true", "packagePolicy"),
        ("packagePolicy: [", "YAML"),
        ("packagePolicy:", "packagePolicy"),
        ("packagePolicy: {hostKinds: [sysctls]}", "packagePolicy.enabled"),
        ("packagePolicy: {enabled: true, hostKinds: [sysctl]}", "packagePolicy.hostKinds[0]"),
        ("packagePolicy: {enabled: true, require_digest: true}", "packagePolicy.require_digest"),
        ("packagePolicy: {enabled: true, images: ['']}", "packagePolicy.images[0]"),
        ("packagePolicy: {enabled: true, sysctls: [net.core.*]}", "packagePolicy.sysctls[0]"),
        ("packagePolicy: {enabled: true, action: deny}", "packagePolicy.action"),
    ],
)
def test_a_wrong_package_policy_prints_no_manifest(world, values, named):
    """POL-1."""
    done = world.run(f"manifests --image {IMAGE} --package-policy -", stdin=values)
    assert (done.code, done.out, named in done.err) == (2, "", True)

"""The package policy on a real API server, for users with and without the exemption (POL)."""

import uuid

import pytest

from controller_runtime.testing.control_plane import ControlPlane
from nodewright.api import keys
from nodewright.manifests.package_policy import HOST_KINDS
from nodewright.simulator.installation import install
from tests.cluster.admission_place import ROOT, eventually
from tests.cluster.plugin import run_plugin
from tests.cluster.policed import (
    APPLY,
    DIGEST,
    NODEWRIGHTS,
    SCRIPT,
    SKYHOOKS,
    TUNING,
    Policed,
    User,
    host,
    image,
    manifest,
)
from tests.patience import Deadline
from tests.unit.docs.pages import blocks

BOTH_KINDS = pytest.mark.parametrize("path", [NODEWRIGHTS, SKYHOOKS], ids=["NodeWright", "Skyhook"])
ITEMS = {
    "osPackages": [{"name": "jq"}],
    "files": [{"path": "/etc/motd", "content": ""}],
    "lines": [{"path": "/etc/motd", "line": "a"}],
    "configFiles": [{"path": "/etc/a.json", "set": {"a": 1}}],
    "kubelet": {"maxPods": 200},
    "kernelModules": [{"name": "dummy"}],
    "sysctls": {"vm.swappiness": 1},
    "sysfs": {"/sys/block/*/ro": 0},
    "kernelArguments": ["quiet"],
    "units": [{"name": "a.service"}],
    "scripts": SCRIPT["host"]["scripts"],
    "osUpdates": {},
    "rebootWhenRequired": True,
    "bootedAfter": "2026-01-01T00:00:00Z",
    "maxUptime": "720h",
}
ZONES = {"key": "zone", "operator": "In", "values": ["a", "b"]}
NOT_DATABASES = {"key": "role", "operator": "NotIn", "values": ["db"]}
GPU = {"key": "gpu", "operator": "Exists"}
PLACED = {
    "nodeSelectors": {"matchLabels": {"pool": "gpu"}, "matchExpressions": [ZONES, NOT_DATABASES]},
    "additionalTolerations": [GPU],
}


@pytest.fixture(scope="module")
def plane(control_plane_programs):
    with ControlPlane(programs=control_plane_programs) as running:
        install(running)
        yield Policed(running)


@pytest.fixture
def policed(plane):
    plane.enforce()
    return plane


def stored(policed, package=SCRIPT, *, path=NODEWRIGHTS, **metadata):
    """The name of a new object that an exempt user has created."""
    name, spec = f"stored-{uuid.uuid4().hex[:8]}", {**PLACED, "packages": {"theirs": package}}
    assert policed.admin.create(spec, name, path=path, keep=True, **metadata).denial == ""
    return name


def expressions(*requirements):
    return {"nodeSelectors": {"matchExpressions": list(requirements)}}


def restarting(*services):
    return {"type": "service", "services": list(services)}


# --- what a package may contain


@BOTH_KINDS
@pytest.mark.parametrize(
    "package",
    [
        TUNING,
        TUNING | {"interrupt": {"type": "reboot"}, "uninstall": {"enabled": True}, "stageTimeout": "5m"},
        TUNING | {"interrupt": restarting("kubelet", "containerd.service")},
        host(sysctls={"vm.swappiness": 1}, scripts=[], kubelet={}, rebootWhenRequired=False),
        image(configMap={"a.conf": "1"}, configInterrupts={"a.conf": restarting("kubelet")}),
        image(env=[{"name": "LOG_LEVEL", "value": "debug"}]),
        image("registry.example.com/packages/deep/er"),
        image("registry.example.com/team/tool"),
        image("registry.example.com/team/tool/part"),
        image("mirror.example.com/any"),
        image(agentImageOverride=f"registry.example.com/packages/agent:1@{DIGEST}"),
        image(agentImageOverride=f"registry.example.com/team/tool@{DIGEST}"),
    ],
)
def test_what_is_listed_is_allowed(policed, path, package):
    """POL-2."""
    assert policed.author.tries(package, path=path) == ""


@BOTH_KINDS
@pytest.mark.parametrize(
    ("package", "field", "setting"),
    [
        (SCRIPT, "host.scripts", "hostKinds"),
        (host(sysctls={"kernel.core_pattern": "core"}), "kernel.core_pattern", "sysctls"),
        (image("other.example/tuning"), 'image "other.example/tuning"', "images"),
        (image(containerSHA=""), "containerSHA", "requireDigest"),
        ({"version": "1.0.0", "image": "registry.example.com/packages/a"}, "containerSHA", "requireDigest"),
        (TUNING | {"agentImageOverride": f"other.example/agent@{DIGEST}"}, "agentImageOverride", "images"),
        (image(agentImageOverride="registry.example.com/packages/agent:1"), "agentImageOverride", "requireDigest"),
        (TUNING | {"env": [{"name": "LOG_LEVEL"}, {"name": "LD_PRELOAD"}]}, 'env "LD_PRELOAD"', "env"),
        (TUNING | {"interrupt": restarting("kubelet", "debug-shell")}, 'services "debug-shell"', "services"),
        (TUNING | {"interrupt": restarting("kubelet.socket")}, "interrupt.services", "services"),
        (image(interrupt={"type": "restartAllServices", "services": ["sshd"]}), "interrupt.services", "services"),
        (image(configMap={"a": ""}, configInterrupts={"a": restarting("sshd")}), 'configInterrupts "a"', "services"),
        (image(configMap={"nodewright-host.json": "{}"}), "nodewright-host.json", "exemptGroups"),
    ],
)
def test_a_denial_names_the_package_the_field_and_the_setting(policed, path, package, field, setting):
    """POL-2, POL-3. No operator is running (POL-1)."""
    denial = policed.author.tries(package, path=path)

    assert (denial.startswith("package mine: "), field in denial, f"packagePolicy.{setting}" in denial) == (True,) * 3
    assert policed.admin.tries(package, path=path) == ""


def test_one_denial_reports_each_sort_of_problem(policed):
    """POL-3."""
    packages = {"fine": TUNING, "first": SCRIPT, "second": image("other.example/a")}

    assert policed.author.create({"packages": packages}).denial == (
        'package second: image "other.example/a" is not allowed by packagePolicy.images; '
        "package first: host.scripts is not allowed by packagePolicy.hostKinds"
    )


@pytest.mark.parametrize("kind", [kind for kind in HOST_KINDS if kind != "sysctls"])
def test_a_host_kind_that_is_not_listed_is_denied(policed, kind):
    """POL-2."""
    assert f"host.{kind} is not allowed" in policed.author.tries(host(**{kind: ITEMS[kind]}))


@pytest.mark.parametrize(
    "name",
    [
        "registry.example.com/packages",
        "registry.example.com/packages-other/tuning",
        "registry.example.com.other.example/packages/tuning",
        "registry.example.com:5000/packages/tuning",
        "other.example/registry.example.com/packages/tuning",
        "registry.example.com/packages/../other/tuning",
        "registry.example.com/team/tools",
        "registry.example.com/team/tool-2/part",
        "mirror.example.com",  # a repository on the default registry
        "mirror.example.com:5000/tuning",
        "mirror.example.com.other.example/tuning",
        "mirror.example.com@other.example/tuning",
        "packages/tuning",
    ],
)
def test_an_image_that_only_looks_allowed_is_denied(policed, name):
    """POL-2. The legacy kind's schema accepts any text."""
    for package in (image(name), image(agentImageOverride=f"{name}:1@{DIGEST}")):
        assert "packagePolicy.images" in policed.author.tries(package, path=SKYHOOKS)


@pytest.mark.parametrize(
    ("key", "is_allowed"),
    [
        ("net.core.rmem_max", True),
        ("net/core/rmem_max", True),
        ("vm.swappiness", True),
        ("vm/swappiness", True),
        ("net.ipv4.conf.eth0/100.rp_filter", True),
        ("net/ipv4/conf/eth0.100/rp_filter", True),
        ("net.ipv4.conf.eth0.100.rp_filter", False),
        ("kernel/core_pattern", False),
        ("vm.swappiness_more", False),
        ("vm.swappiness.more", False),
        ("net.core", False),
        ("net.core_other.a", False),
        ("net.core/a", False),
        ("net/core.a", False),
        ("net/core/../../kernel/core_pattern", False),
        ("net.core.//.//.kernel.core_pattern", False),
        ("net.core.a\nkernel.core_pattern", False),
    ],
)
def test_a_sysctl_is_judged_by_its_path_in_either_spelling(policed, key, is_allowed):
    """POL-2."""
    denial = policed.author.tries(host(sysctls={"net.core.wmem_max": 1, key: 1}))

    assert denial == "" if is_allowed else "packagePolicy.sysctls" in denial


@pytest.mark.parametrize(
    "package",
    [
        image(agent_image_override="other.example/agent:1"),
        image(host=SCRIPT["host"]),
        host(newKind=["a"]),
        {"version": "1.0.0"},
        {"version": "1.0.0", "host": "text"},
        host(sysctls=["kernel.core_pattern"]),
    ],
)
def test_unknown_and_malformed_fields_of_a_skyhook_are_denied(policed, package):
    """POL-2: the legacy kind's schema keeps them, and the operator is exempt when it mirrors them."""
    assert policed.author.create({"packages": {"mine": package}}, path=SKYHOOKS).status in (403, 422)
    assert policed.admin.tries(package, path=SKYHOOKS) == ""


def test_an_object_without_packages_is_allowed(policed):
    assert policed.author.create({}).denial == policed.author.create(None, path=SKYHOOKS).denial == ""


# --- edits of a NodeWright that has a package which the user could not create


@BOTH_KINDS
@pytest.mark.parametrize(
    "spec",
    [
        {"packages": {"mine": TUNING}},
        {"packages": {"theirs": None}},
        {"packages": {"theirs": None, "mine": TUNING}, "nodeSelectors": None},
        {"interruptionBudget": {"count": 2}, "priority": 5},
        {"nodeSelectors": {"matchLabels": {"rack": "1"}}},
        expressions(NOT_DATABASES, ZONES, GPU),
        expressions(ZONES | {"values": ["b"]}, NOT_DATABASES | {"values": ["web", "db"]}),
        {"additionalTolerations": None},
    ],
)
def test_an_edit_that_takes_the_package_to_no_other_node_is_allowed(policed, path, spec):
    """POL-4."""
    assert policed.author.patch(stored(policed, path=path), {"spec": spec}, path=path).denial == ""


@BOTH_KINDS
@pytest.mark.parametrize(
    "edit",
    [
        {"version": "1.0.1"},
        {"host": {"scripts": [{"name": "hello", "apply": "false"}]}},
        {"uninstall": {"enabled": True, "apply": True}},
        {"interrupt": {"type": "reboot"}},
        {"driftDetection": {"mode": "Repair"}},
    ],
)
def test_any_edit_of_the_package_is_denied(policed, path, edit):
    """POL-4."""
    name, body = stored(policed, path=path), {"spec": {"packages": {"theirs": edit}}}

    assert policed.author.patch(name, body, path=path).denial.startswith("package theirs: host.scripts")
    assert policed.admin.patch(name, body, path=path).denial == ""


def test_a_copy_of_the_package_is_denied(policed):
    """POL-4."""
    body = {"spec": {"packages": {"theirs": None, "copy": SCRIPT}}}

    assert policed.author.patch(stored(policed), body).denial.startswith("package copy: host.scripts")


@BOTH_KINDS
@pytest.mark.parametrize(
    ("spec", "change"),
    [
        ({"nodeSelectors": None}, "spec.nodeSelectors"),
        ({"nodeSelectors": {"matchLabels": None}}, "spec.nodeSelectors"),
        ({"nodeSelectors": {"matchLabels": {"pool": "cpu"}}}, "spec.nodeSelectors"),
        (expressions(ZONES), "spec.nodeSelectors"),
        (expressions(ZONES | {"values": ["a", "c"]}, NOT_DATABASES), "spec.nodeSelectors"),
        (expressions(ZONES | {"operator": "NotIn"}, NOT_DATABASES), "spec.nodeSelectors"),
        (expressions(ZONES | {"key": "other"}, NOT_DATABASES), "spec.nodeSelectors"),
        (expressions(ZONES, NOT_DATABASES | {"values": ["web"]}), "spec.nodeSelectors"),
        ({"additionalTolerations": [GPU, {"key": "control-plane", "operator": "Exists"}]}, "spec.additionalTol"),
        ({"additionalTolerations": [{"operator": "Exists"}]}, "spec.additionalTol"),
        ({"health": {"onHalt": "Rollback"}}, "spec.health.onHalt"),
        ({"drainConfig": {"replaceFirst": {}}}, "spec.drainConfig.replaceFirst"),
    ],
)
def test_only_an_allowed_package_may_be_taken_to_other_nodes(policed, path, spec, change):
    """POL-4."""
    name, body = stored(policed, path=path), {"spec": spec}
    denial = policed.author.patch(name, body, path=path).denial

    assert (change in denial, "package theirs: host.scripts" in denial) == (True, True), denial
    assert policed.admin.patch(name, body, path=path).denial == ""
    assert policed.author.patch(stored(policed, TUNING, path=path), body, path=path).denial == ""


@pytest.mark.parametrize(
    ("before", "after"),
    [
        ({}, {keys.ROLLBACK: "{}"}),
        ({}, {keys.ROLLBACK_COUNT: "1"}),
        ({keys.ROLLBACK: "{}"}, {keys.ROLLBACK: '{"to":1}'}),
        ({keys.ROLLBACK: "{}"}, {keys.ROLLBACK: None}),
        ({keys.ROLLBACK: "{}"}, None),
    ],
)
def test_a_rollback_and_its_cancellation_need_every_package_to_be_allowed(policed, before, after):
    """POL-4."""
    name, body = stored(policed, annotations=before), {"metadata": {"annotations": after}}
    denial = policed.author.patch(name, body).denial

    assert ("start or cancel a rollback" in denial, "package theirs: host.scripts" in denial) == (True, True), denial
    assert policed.admin.patch(name, body).denial == policed.operator.patch(name, body).denial == ""
    assert policed.author.patch(stored(policed, TUNING, annotations=before), body).denial == ""


@BOTH_KINDS
def test_everyone_may_pause_resume_and_delete(policed, path):
    """POL-4."""
    name = stored(policed, path=path, finalizers=[keys.FINALIZER], annotations={keys.ROLLBACK: "{}"})
    for value in ("true", None):
        body = {"metadata": {"annotations": {keys.PAUSE: value, keys.DISABLE: value}, "labels": {"a": value}}}
        assert policed.author.patch(name, body, path=path, keep=True).denial == ""

    assert policed.author.send("DELETE", f"{path}/{name}").denial == ""
    assert policed.author.patch(name, {"metadata": {"finalizers": None}}, path=path, keep=True).denial == ""
    assert policed.author.send("GET", f"{path}/{name}").status == 404


def test_server_side_apply_and_replace_are_checked_like_a_patch(policed):
    """POL-4."""
    name = stored(policed)

    def applied(spec, name=name):
        query = "fieldManager=alice&force=true&dryRun=All"
        return policed.author.send("PATCH", f"{NODEWRIGHTS}/{name}?{query}", manifest(name, spec), APPLY).denial

    assert applied({**PLACED, "packages": {"theirs": SCRIPT, "mine": TUNING}}) == ""
    assert "package mine: host.scripts" in applied({"packages": {"mine": SCRIPT}})
    assert "package mine: host.scripts" in applied({"packages": {"mine": SCRIPT}}, "new")
    assert "spec.nodeSelectors" in applied({"nodeSelectors": {}})

    live = policed.author.send("GET", f"{NODEWRIGHTS}/{name}").body
    assert policed.author.send("PUT", f"{NODEWRIGHTS}/{name}?dryRun=All", live).denial == ""
    del live["spec"]["nodeSelectors"]
    assert "spec.nodeSelectors" in policed.author.send("PUT", f"{NODEWRIGHTS}/{name}?dryRun=All", live).denial


def test_the_status_subresource_changes_neither_the_spec_nor_the_annotations(policed):
    """POL-4: the policy does not need to match it."""
    name = stored(policed)
    before = policed.author.send("GET", f"{NODEWRIGHTS}/{name}").body
    body = {
        "metadata": {"annotations": {keys.ROLLBACK: "{}"}},
        "spec": {"nodeSelectors": None, "packages": {"mine": SCRIPT}},
        "status": {"status": "waiting"},
    }
    after = policed.author.patch(f"{name}/status", body, keep=True).body

    assert after["status"]["status"] == "waiting"
    assert (after["spec"], after["metadata"].get("annotations")) == (before["spec"], None)


def test_only_the_operator_of_the_policys_namespace_is_exempt(policed):
    """POL-4."""
    other = User(policed.cluster, "system:serviceaccount:other:nodewright-operator", "authors")

    assert (policed.operator.tries(SCRIPT), "host.scripts" in other.tries(SCRIPT)) == ("", True)


def test_the_guides_roles_let_a_team_write_only_its_own_nodewright(policed):
    """POL-5."""
    guide = (ROOT / "docs/security.md").read_text()
    for line in blocks(guide, "sh")[0].splitlines():
        policed.cluster.kubectl(*line.split()[1:])
    member, pause = User(policed.cluster, "dave", "network-team"), {"metadata": {"annotations": {keys.PAUSE: "true"}}}

    def applied(name):
        body = manifest(name, {"packages": {"tuning": TUNING}})
        return member.send("PATCH", f"{NODEWRIGHTS}/{name}?fieldManager=dave", body, APPLY).status

    eventually(lambda: applied("network") == 201)
    assert member.patch("network", pause).status == 200
    assert applied("other") == member.create({}, "other").status == 403

    edit = {"spec": {"packages": {"tuning": host(sysctls={"kernel.core_pattern": "core"})}}}
    assert member.patch("network", edit).denial == blocks(guide, "text")[1].strip()
    assert member.patch(stored(policed), pause).status == 403

    def reads(path):
        return member.send("GET", path).status != 403

    eventually(lambda: reads("/api/v1/nodes"))
    for path in ("configmaps", "pods/any/log"):
        assert reads(f"/api/v1/namespaces/nodewright/{path}")
        assert not reads(f"/api/v1/namespaces/kube-system/{path}")
    for command in ("status", "explain"):
        done = run_plugin(policed.cluster, [command, "network", "--as=dave", "--as-group=network-team"])
        assert (done.returncode, "network" in done.stdout) == (0, True), done.stderr


@pytest.mark.parametrize(
    ("value", "is_allowed"), [(1, True), ("1 2\t3", True), ("1\na.b=2", False), ("1\ra.b=2", False), ("1\0a", False)]
)
def test_a_sysctls_value_has_one_line(policed, value, is_allowed):
    """POL-2."""
    denial = policed.author.tries(host(sysctls={"vm.swappiness": value}))
    assert denial == "" if is_allowed else "needs a value of one line" in denial


# --- other settings


def test_validate_needs_scripts_and_each_listed_kind_is_allowed(plane):
    """POL-2."""
    plane.enforce(hostKinds=[kind for kind in HOST_KINDS if kind != "scripts"])
    for kind in ("files", "lines", "configFiles"):
        denial = plane.author.tries(host(**{kind: [*ITEMS[kind], ITEMS[kind][0] | {"validate": ["true"]}]}))
        assert (f"validate in host.{kind}" in denial, "scripts in packagePolicy.hostKinds" in denial) == (True, True)

    plane.enforce(hostKinds=list(HOST_KINDS), requireDigest=False)
    assert plane.author.tries(host(**ITEMS | {"files": [ITEMS["files"][0] | {"validate": ["true"]}]})) == ""
    assert plane.author.tries(image(containerSHA="", agentImageOverride="mirror.example.com/agent:1")) == ""
    assert "packagePolicy.sysctls" in plane.author.tries(host(sysctls={"kernel.core_pattern": "core"}))


def test_empty_lists_allow_nothing(plane):
    """POL-2."""
    plane.enforce(images=[], hostKinds=[], sysctls=[], env=[], services=[], exemptGroups=[])
    denial = plane.admin.create({"packages": {"a": TUNING, "b": image(interrupt=restarting("kubelet"))}}).denial

    assert all(f"packagePolicy.{name}" in denial for name in ("images", "hostKinds", "sysctls", "services"))


def test_warn_accepts_the_write_and_sends_the_same_message(plane):
    """POL-1."""
    plane.enforce(action="Warn")
    response = plane.author.create({"packages": {"mine": SCRIPT}})

    assert (response.status, "package mine: host.scripts is not allowed" in response.warning) == (201, True)


@BOTH_KINDS
def test_a_user_cannot_go_ahead_of_the_administrators_rollouts(plane, path):
    """POL-6."""
    plane.enforce(minPriority=201)
    assert plane.author.create({"priority": 201}, path=path).denial == ""
    for spec in ({}, {"priority": 1}):
        assert "packagePolicy.minPriority; set it to at least 201" in plane.author.create(spec, path=path).denial
    name = stored(plane, TUNING, path=path)
    assert plane.author.patch(name, {"spec": {"serial": True}}, path=path).denial == ""
    for spec in ({"priority": 199}, {"nodeSelectors": None}):
        assert "minPriority" in plane.author.patch(name, {"spec": spec}, path=path).denial


def test_the_policy_lets_check_test_the_webhooks(plane):
    """CLI-21. This cluster has none."""
    plane.enforce(minPriority=201)
    deadline = Deadline(60)  # on a busy machine, a request of the plugin can time out
    while "no webhook validates NodeWrights" not in (done := run_plugin(plane.cluster, ["check"])).stdout:
        assert deadline.left() > 0, done.stdout + done.stderr

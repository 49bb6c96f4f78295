"""`nodewright host`, `lint` and `init` with host packages."""

import subprocess
from pathlib import Path

import pytest
import yaml
from typer.testing import CliRunner

from nodewright.cli.main import application
from tests.unit.host.trees import manifest

RECIPES = Path(__file__).parents[3] / "deploy/samples/host"
APP = application(with_operator=False)
ONE, TWO = ({"host": {"sysctls": {"vm.swappiness": value}}} for value in (1, 2))


def run(*arguments, documents=(), text=None):
    done = CliRunner().invoke(
        APP, list(map(str, arguments)), text or yaml.safe_dump_all(documents), catch_exceptions=False
    )
    return done.exit_code, done.output


def host(action, tree, *documents):
    return run("host", action, "-f", "-", "--root", tree.root, documents=documents)


def linted(package):
    text = yaml.safe_dump(manifest(tuning={"FIELDS": 0})).replace("FIELDS: 0", package.replace("\n", "\n      "))
    return run("lint", "-", text=text)


def test_all_recipes_apply_to_a_directory_without_starting_a_program(tree, monkeypatch):
    """HST-10."""
    monkeypatch.delattr(subprocess, "Popen")
    tree.put("/var/lib/kubelet/config.yaml", "kind: KubeletConfiguration\n")
    tree.put("/etc/default/grub")
    tree.put("/etc/nvidia-container-runtime/config.toml", "disable-require = false\n")
    tree.put("/proc/sys/net/core/somaxconn", "4096\n")
    recipes, original = [yaml.safe_load(path.read_text()) for path in RECIPES.iterdir()], tree.snapshot()
    assert run("lint", RECIPES) == (0, "0 errors, 0 warnings\n")
    assert (host("diff", tree, *recipes)[0], tree.snapshot()) == (1, original)
    code, output = host("apply", tree, *recipes)
    assert code == 0
    for skipped in ("osPackages[open-iscsi]", "scripts[vendor-agent]", "kernelArguments", "files[/opt/vendor/install"):
        assert f"skipped {skipped}" in output
    assert tree.text("/proc/sys/net/core/somaxconn") == "4096\n"
    assert host("diff", tree, *recipes)[0] == 0
    assert (host("undo", tree, *recipes)[0], tree.snapshot()) == (0, original)


@pytest.mark.parametrize("relative", [False, True])
def test_a_link_never_leads_out_of_the_root(tree, tmp_path, relative):
    """HST-10."""
    (tmp_path / "outside").mkdir()
    (tree / "etc").symlink_to("../outside" if relative else tmp_path / "outside")
    assert host("apply", tree, manifest(tuning=ONE))[0] == 0
    assert list((tmp_path / "outside").iterdir()) == []


def test_a_renamed_package_takes_over_and_another_nodewright_does_not(tree):
    """HST-6."""
    original = tree.snapshot()
    assert host("apply", tree, manifest(tuning=ONE))[0] == host("apply", tree, manifest(renamed=TWO))[0] == 0
    code, output = host("apply", tree, manifest("other", tuning=ONE))
    assert (code, "package renamed of NodeWright demo" in output) == (2, True)
    assert (host("undo", tree, manifest(third=ONE))[0], tree.snapshot()) == (0, original)


def test_a_secret_reaches_only_its_file(tree):
    """HST-8."""
    tree.put("/key", "old")
    cr = manifest(
        tuning={"host": {"files": [{"path": "/key", "contentFrom": {"secretKeyRef": {"name": "a", "key": "b"}}}]}}
    )
    secret = {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "a"}, "data": {"b": "aHVudGVyMg=="}}
    assert "hunter2" not in host("diff", tree, cr, secret)[1] + host("apply", tree, cr, secret)[1]
    assert {name: each[1] for name, each in tree.snapshot().items() if "hunter2" in str(each)} == {"key": "-rw-------"}


def test_bad_input_exits_with_2(tree):
    assert host("diff", tree, manifest(tuning={"image": "a/b"}))[0] == 2
    assert host("diff", tree, manifest(tuning={"host": {"sysctl": {}}}))[0] == 2
    assert run("host", "diff", "-f", "-", "--root", "", documents=[manifest(tuning=ONE)])[0] == 2
    assert run("host", "diff", "-f", tree / "none", "--root", tree.root)[0] == 2


@pytest.mark.parametrize(
    ("package", "message"),
    [
        ("host: {}\nimage: a/b", "image: cannot be used with host"),
        ("host: {}\nconfigMap: {a: b}", "configMap: cannot be used with host"),
        ("host: {}\nconfigInterrupts: {'*': {type: reboot}}", "configInterrupts: cannot be used with host"),
        (f"host: {{}}\ncontainerSHA: sha256:{'0' * 64}", "containerSHA: cannot be used with host"),
        ("env: []", "is required unless host is set"),
        ("host: {kernelArguments: [nosmt]}", "add interrupt: {type: reboot}"),
        ("host: {kernelArguments: [a b]}\ninterrupt: {type: reboot}", "must be one kernel argument"),
        ("host: {files: [{path: etc/a, content: a}]}", "absolute path"),
        ("host: {files: [{path: /etc/../a, content: a}]}", "without .."),
        ("host: {files: [{path: /a, content: a}, {path: //a, content: a}]}", "listed twice"),
        ("host: {files: [{path: /a, content: a}, {path: /a/b, content: a}]}", "below another listed file"),
        ("host: {files: [{path: /a, content: a, mode: 0644}]}", 'quote it: "0644"'),
        ("host: {files: [{path: /a, content: a, mode: 644}]}", 'quote it: "644"'),
        ("host: {files: [{path: /a, content: a}], lines: [{path: /a, line: b}]}", "conflicts with"),
        ("host: {lines: [{path: /a, line: a, match: '[[:space:]]'}]}", "not a regular expression"),
        ('host: {lines: [{path: /a, line: "a\\nb"}]}', "line break"),
        ("host: {sysfs: {/sys/a: n}}", 'quote it: "n"'),
        ("host: {sysfs: {/sys/a: off}}", 'quote it: "off"'),
        ("host: {sysfs: {/sys/../etc/a: 1}}", "below /sys"),
        ('host: {sysctls: {vm.a: "1\\nvm.b=2"}}', "line break"),
        ("host: {sysctls: {vm.a: 1.5}}", 'quote it: "1.5"'),
        ("host: {sysctls: {vm.a: }}", "has no value"),
        ("host: {sysctls: {kernel.shmmax: 18446744073692774399}}", "quote"),
        ("host: {sysctls: {vm.//.a: 1}}", "must be a sysctl key"),
        ("host: {sysctls: {vm.a: 1, vm/a: 1}}", "listed twice"),
        ("host: {kernelModules: [{name: a-b}, {name: a_b}]}", "listed twice"),
        ("host: {kernelModules: [{name: -r}]}", "must be a module name"),
        ("host: {osPackages: [{name: systemd-}]}", "must be a package name"),
        ("host: {units: [{name: '*.service'}]}", "must be a full unit name"),
        ("host: {units: [{name: a.service, dropins: [{name: ../a.conf, content: a}]}]}", "must be a file name"),
    ],
)
def test_a_mistake_gets_one_error_that_names_its_cause(package, message):
    """HST-7, HST-8."""
    code, output = linted(package)
    assert (code, output.count(": error: "), message in output) == (1, 1, True), output


@pytest.mark.parametrize(
    ("declared", "with_interrupt"),
    [
        ("sysctls: {vm.overcommit_memory: 2}", 1),
        ("sysctls: {net/netfilter/nf_conntrack_max: 2}", 1),
        ("units: [{name: a.service, content: a}]", 0),
        ("files: [{path: /etc/containerd/config.toml, content: a = 1}]", 0),
        ("configFiles: [{path: /etc/containerd/config.toml, set: {a: 1}}]", 0),
        ("lines: [{path: /var/lib/kubelet/kubeadm-flags.env, line: a}]", 0),
    ],
)
def test_a_setting_that_would_not_take_effect_gets_a_warning(declared, with_interrupt):
    """HST-7."""
    assert "0 errors, 1 warning" in linted(f"host: {{{declared}}}")[1]
    assert f"0 errors, {with_interrupt} warning" in linted(f"host: {{{declared}}}\ninterrupt: {{type: reboot}}")[1]


@pytest.mark.parametrize(
    ("selector", "package", "reported"),
    [
        ({}, TWO, True),
        ({}, ONE, False),
        ({"matchLabels": {"zone": "b"}}, TWO, True),
        ({"matchLabels": {"pool": "b"}}, TWO, False),
        ({"matchExpressions": [{"key": "pool", "operator": "DoesNotExist"}]}, TWO, False),
    ],
)
def test_lint_reports_a_conflict_if_both_can_select_one_node(selector, package, reported):
    """HST-6."""
    documents = [manifest("one", {"matchLabels": {"pool": "a"}}, aa=ONE), manifest("two", selector, bb=package)]
    assert ("package aa of NodeWright one" in run("lint", "-", documents=documents)[1]) is reported


@pytest.mark.timeout(60)
@pytest.mark.parametrize(("match", "code"), [("^a", 1), (r"^#?\s*a+:", 1), ("^b", 0), ("^(a+)+$", 0)])
def test_lint_tries_a_match_on_other_declared_lines_unless_that_may_take_long(match, code):
    """HST-6."""
    lines = [{"path": "/a", "line": f"{'a' * 80}: 1"}, {"path": "/a", "line": "b", "match": match}]
    assert run("lint", "-", documents=[manifest(tuning={"host": {"lines": lines}})])[0] == code


def test_init_prints_a_host_package_unless_an_image_is_asked_for():
    assert yaml.safe_load(run("init")[1])["spec"]["packages"]["tuning"]["host"] == ONE["host"]
    text = run("init", "--image")[1]
    assert "image" in yaml.safe_load(text)["spec"]["packages"]["tuning"]
    assert run("lint", "-", text=text)[0] == 0

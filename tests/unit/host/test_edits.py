"""No edit leaves a file that its program cannot read."""

import os
import stat

import pytest

from nodewright.agent.errors import AgentError
from tests.unit.host.test_commands import linted

SSHD = "#PermitRootLogin yes\nUsePAM yes\n\nMatch Group uploads\n\tX11Forwarding no\n"
FSTAB = "a / ext4\r\nb none swap sw\r\n# keep\r\nc none swap sw\r\n"
CHECK = ["check", "-f", "{path}"]


def lines(path, *items):
    return {"lines": [{"path": path, **each} for each in items]}


@pytest.mark.parametrize(
    ("path", "content", "item", "form"),
    [
        ("/k/config.json", '{\n  "a": true\n}\n', {"match": "^a:", "line": "a: false"}, "JSON"),
        ("/k/config", '{\n  "a": true\n}\n', {"line": "a: false"}, "JSON"),
        ("/k/config.yaml", '{\n  "a": true\n}\n', {"line": "# note"}, "JSON"),
        ("/k/config.json", '{\n"a": 1,\n"b": 2\n}\n', {"match": '"b"', "state": "Absent"}, "JSON"),
        ("/k/config.yaml", "a:\n  b: 1\nc: 0s\n", {"line": "  d: 500Mi"}, "YAML"),
        ("/k/config.yml", "a: &x 1\nb: *x\n", {"match": "^a:", "line": "a: 2"}, "YAML"),
        ("/k/config.toml", "a = 1\n", {"line": "a = 2"}, "TOML"),
    ],
)
def test_a_line_that_would_break_the_file_fails_before_any_write(tree, path, content, item, form):
    """CFG-3."""
    tree.put(path, content)
    original = tree.snapshot()
    for run in (tree.compare, tree.apply):
        with pytest.raises(AgentError, match=rf"lines\[{path}\]: .* no longer be {form}: .*configFiles"):
            run({"files": [{"path": "/first", "content": ""}], **lines(path, item)})
    assert tree.snapshot() == original


@pytest.mark.parametrize(
    ("path", "content", "items"),
    [
        ("/a.json", '{\n"a": 1\n}\n', [{"match": '"a"', "line": '"a": 1,'}, {"line": '"b": 2', "before": "^}"}]),
        ("/a.json", "// a comment\n{}\n", [{"line": "// another"}]),
        ("/a.yaml", "a: !own 1\n---\n- b\n", [{"line": "- c"}]),
        ("/a.conf", "a = 1\n", [{"line": "a = 2"}]),
    ],
)
def test_only_the_result_of_all_lines_counts_and_only_in_a_file_that_parsed(tree, path, content, items):
    """CFG-3."""
    tree.put(path, content)
    assert len(tree.apply(lines(path, *items)).differences) == len(items)
    tree.apply({})
    assert tree.text(path) == content


def test_a_rejected_edit_of_a_line_keeps_the_earlier_line(tree):
    """CFG-3."""
    tree.put("/a.toml", "a = 1\n")
    tree.apply(lines("/a.toml", {"match": "^a", "line": "a = 2"}))
    with pytest.raises(AgentError, match="no longer be TOML"):
        tree.apply(lines("/a.toml", {"match": "^a", "line": "a = two"}))
    assert tree.text("/a.toml") == "a = 2\n"


def test_a_file_that_an_os_package_brings_is_checked_in_its_turn(tools, tree):
    """CFG-3."""
    tools.packages("dnf", tool=("tool", "tool.service"))
    install = tools.programs["dnf"]
    tools.programs["dnf"] = lambda *each: ("install" in each and tree.put("/a.json", "{}\n")) or install(*each)
    with pytest.raises(AgentError, match="no longer be JSON"):
        tools.apply({"osPackages": [{"name": "tool"}], **lines("/a.json", {"line": "a: 1"})})
    assert tree.text("/a.json") == "{}\n"


def test_before_places_a_new_line_and_moves_one_that_was_appended(tree):
    """CFG-3."""
    tree.put("/sshd_config", SSHD)
    item = {"match": "^PermitRootLogin", "line": "PermitRootLogin no"}
    for before, result in (
        ("^Host ", f"{SSHD}PermitRootLogin no\n"),
        ("^Match ", SSHD.replace("Match", "PermitRootLogin no\nMatch")),
    ):
        host = lines("/sshd_config", {**item, "before": before})
        tree.apply(host)
        assert (tree.text("/sshd_config"), tree.compare(host)) == (result, [])
    tree.apply({})
    assert tree.text("/sshd_config") == SSHD


@pytest.mark.parametrize(
    ("item", "result"),
    [({"state": "Absent"}, "a / ext4\r\n# keep\r\n"), ({"line": "#"}, "a / ext4\r\n#\r\n# keep\r\n#\r\n")],
)
def test_several_matches_need_all_and_each_of_them_returns(tree, item, result):
    """CFG-3."""
    tree.put("/fstab", FSTAB)
    with pytest.raises(AgentError, match=r"matches 2 lines .* all: true"):
        tree.apply(lines("/fstab", {"match": r"\sswap\s", **item}))
    host = lines("/fstab", {"match": r"\sswap\s", "all": True, **item})
    tree.apply(host)
    assert (tree.text("/fstab"), tree.compare(host)) == (result, [])
    tree.put("/fstab", f"theirs\r\n{result}")
    tree.apply({})
    assert tree.text("/fstab") == f"theirs\r\n{FSTAB}"


def declared(kind, value):
    fields = {
        "files": {"content": f"a = {value}\nb = {value}\n"},
        "lines": {"match": "^a", "line": f"a = {value}"},
        "configFiles": {"set": {"a": value, "b": value}},
    }
    more = [{"path": "/etc/a.toml", "match": "^b", "line": f"b = {value}"}] * (kind == "lines")
    return {kind: [{"path": "/etc/a.toml", **fields[kind], "validate": CHECK}, *more]}


@pytest.mark.parametrize("kind", ["files", "lines", "configFiles"])
def test_validate_sees_a_private_copy_of_the_whole_result_and_can_reject_it(tools, tree, kind):
    """CFG-3, HST-8."""
    seen = []

    def check(_option, path):
        modes = (stat.S_IMODE(each.stat().st_mode) for each in (tree / path, (tree / path).parent))
        seen.append((os.path.basename(path), tree.text(path), tree.text("/etc/a.toml"), *modes))  # noqa: PTH119
        return int("3" in tree.text(path)), f"{path}: line 1 is wrong"

    tools.add("check", check)
    tree.put("/etc/a.toml", "a = 1\nb = 1\n", 0o640)
    (tree / "run").mkdir()
    assert tools.compare(declared(kind, 2)).differences
    tools.apply(declared(kind, 2))
    tools.apply(declared(kind, 2))
    assert seen == [("a.toml", "a = 2\nb = 2\n", "a = 1\nb = 1\n", 0o640, 0o700)]
    applied = tree.snapshot()
    with pytest.raises(AgentError, match=r"validate rejected .*: check exited with 1: /etc/a\.toml: line 1 is wrong"):
        tools.apply(declared(kind, 3))
    assert tree.snapshot() == applied


def test_validate_may_need_an_earlier_item_and_its_error_hides_secrets(tools, tree):
    """CFG-3, HST-8."""
    tools.add(
        "check", lambda *each: (int(not (tree / "key").exists() or "bad" in tree.text(each[1])), tree.text(each[1]))
    )
    file = {"path": "/conf", "contentFrom": {"secretKeyRef": {"name": "a", "key": "b"}}, "validate": CHECK}
    host = {"files": [{"path": "/key", "content": ""}, file]}
    tools.apply(host, sources={"Secret/a/b": b"hunter2"})
    with pytest.raises(AgentError, match=r"exited with 1: \*\*\*$"):
        tools.apply(host, sources={"Secret/a/b": b"bad hunter2"}, secrets=["bad hunter2"])
    assert tree.text("/conf") == "hunter2"


@pytest.mark.parametrize("kind", ["files", "lines", "configFiles"])
def test_without_a_running_system_validate_is_listed_as_skipped(tree, kind):
    """CFG-3, HST-10."""
    tree.put("/etc/a.toml")
    assert tree.apply(declared(kind, 2)).skipped == {
        f"{kind}[/etc/a.toml]": "only validate, which needs the running system"
    }


@pytest.mark.parametrize(
    ("host", "message"),
    [
        ("files: [{path: /a.json, content: '{a: 1}'}]", "is not JSON"),
        ("files: [{path: /a, content: '{\"a\": 1,}'}]", "is not JSON"),
        ("files: [{path: /a.yaml, content: 'a: b: c'}]", "is not YAML"),
        ("files: [{path: /a.toml, content: 'a: b'}]", "is not TOML"),
        ("lines: [{path: /etc/containerd/config.toml, line: a = 1}]", "use configFiles"),
        ("lines: [{path: /etc/kubernetes/kubelet/config.json, line: a}]", "use kubelet"),
        ("lines: [{path: /etc/ssh/sshd_config, line: UsePAM no}]", 'add before: "^Match "'),
        (r"lines: [{path: /a, match: 'A=(.*)', line: 'A=\1 b'}]", r"\1 does not stand for a group"),
        ("lines: [{path: /a, line: a, validate: [sshd, -t]}]", 'add "{path}"'),
        ("configFiles: [{path: /var/lib/kubelet/config.yaml, set: {a: 1}}]", "use kubelet"),
    ],
)
def test_lint_warns_about_an_edit_that_may_go_wrong(host, message):
    """CFG-3."""
    output = linted(f"interrupt: {{type: reboot}}\nhost: {{{host}}}")[1]
    assert ("0 errors, 1 warning" in output, message in output) == (True, True), output


@pytest.mark.parametrize(
    ("host", "message"),
    [
        ("configFiles: [{path: /a}]", "changes nothing"),
        ("configFiles: [{path: a, set: {a: 1}}]", "absolute path"),
        ("configFiles: [{path: /a, set: {a: {b: null}}}]", "has no value"),
        ("configFiles: [{path: /a, set: {a: 1}, format: ini}]", "must be JSON, YAML or TOML"),
        ("configFiles: [{path: /a, remove: [a.b]}]", "must be a list"),
        ("configFiles: [{path: /a, remove: [[]]}]", "is empty"),
        ("configFiles: [{path: /a, set: {a: {b: 1}}, remove: [[a]]}]", "conflicts with"),
        ("lines: [{path: /a, line: a, before: '('}]", "not a regular expression"),
        ("lines: [{path: /a, line: a, before: b, state: Absent}]", "cannot be used with state"),
        ("lines: [{path: /a, line: a, validate: ['sshd -t -f {path}']}]", "list each argument"),
        ("files: [{path: /a, state: Absent, validate: [a]}]", "cannot be used with state"),
    ],
)
def test_a_mistake_in_the_new_fields_gets_one_error(host, message):
    """CFG-1, CFG-3."""
    code, output = linted(f"host: {{{host}}}")
    assert (code, output.count(": error: "), message in output) == (1, 1, True), output

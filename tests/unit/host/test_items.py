"""The kinds and their ownership, on a directory. tests/vm runs them on a real kernel."""

import subprocess

import pytest

from nodewright.agent.declared.item import digest
from nodewright.agent.declared.machine import Machine, Result
from nodewright.agent.errors import AgentError
from tests.unit.host.trees import declared

BOTH = {"one/aa": "", "two/bb": ""}


def file(content, **more):
    return {"files": [{"path": "/etc/conf", "content": content, **more}]}


def line(text, **more):
    return {"lines": [{"path": "/etc/conf", "line": text, **more}]}


def backups(tree):
    return [path.read_text() for path in sorted((tree / "var/lib/nodewright/backups").iterdir())]


@pytest.mark.parametrize("declare", [file, lambda text: line(text, match="^a=")])
@pytest.mark.parametrize("then", [None, "a=1", "a=2"])
def test_a_change_by_others_is_kept_as_a_backup(tree, declare, then):
    """HST-4."""
    tree.put("/etc/conf", "a=0\n")
    tree.apply(declare("a=1"))
    tree.put("/etc/conf", "a=theirs\n")
    tree.apply(declare(then) if then else {})
    tree.apply({})
    assert (tree.text("/etc/conf"), backups(tree)) == ("a=0\n", ["a=theirs\n"])


@pytest.mark.parametrize("host", [line("b=1", match="^b="), line("b=0", state="Absent"), line("new")])
def test_undoing_a_line_keeps_the_changes_of_others_to_other_lines(tree, host):
    tree.put("/etc/conf", "a=0\nb=0\nc=0\n")
    tree.apply(host)
    tree.put("/etc/conf", f"first\n{tree.text('/etc/conf')}last\n")
    tree.apply({})
    assert tree.text("/etc/conf") == "first\na=0\nb=0\nc=0\nlast\n"


@pytest.mark.parametrize(
    ("host", "error"),
    [
        (line("a=1", match="^a"), r"lines\[/etc/conf\]: \^a matches 2 lines"),
        ({"lines": [{"path": "/etc/none", "line": "a"}]}, r"lines\[/etc/none\]: the file does not exist"),
        ({"files": [{"path": "/etc", "content": ""}]}, r"files\[/etc\]: /etc is a directory"),
        ({"files": [{"path": "/etc/conf/a", "content": ""}]}, "/etc/conf is not a directory"),
        (file("", owner="nobody-here"), "nobody-here is not in the host's /etc/passwd"),
        ({"sysctls": {"vm.typo": 1}}, r"sysctls\[vm.typo\]: the kernel has no /proc/sys/vm/typo"),
        ({"sysfs": {"/sys/a": 1}}, "no systemd-tmpfiles"),
        ({"kernelArguments": ["nosmt"]}, "kernelArguments: the host has neither update-grub nor grubby"),
        ({"kernelModules": [{"name": "dummy"}]}, r"kernelModules\[dummy\]: the host has no modprobe"),
        ({"osPackages": [{"name": "jq"}]}, r"osPackages\[jq\]: the host has neither apt-get nor dnf"),
        ({"units": [{"name": "a.service", "state": "Started"}]}, "does not run systemd"),
        ({"scripts": [{"name": "a", "apply": "#!/bin/zsh\n"}]}, r"scripts\[a\]: apply needs /bin/zsh"),
    ],
)
def test_an_unsupported_item_is_named_before_any_write(tree, host, error):
    """HST-5."""
    tree.put("/etc/conf", "a=0\nab=0\n")
    before = tree.snapshot(times=True)
    with pytest.raises(AgentError, match=error):
        tree.apply(host | {"files": [{"path": "/first", "content": ""}, *host.get("files", [])]}, live=True)
    assert tree.snapshot(times=True) == before


@pytest.mark.parametrize(
    ("first", "second"),
    [
        (file("1"), file("2")),
        (file("1"), {"files": [{"path": "/alias/conf", "content": "2"}]}),
        (file("1"), line("2")),
        (line("a=1"), file("2")),
        (line("a=1", match="^a="), line("a=2", match="^a ?=")),
        ({"sysctls": {"vm.swappiness": 1}}, {"sysctls": {"vm/swappiness": 2}}),
        ({"kernelArguments": ["nosmt", "iommu=pt"]}, {"kernelArguments": ["iommu=off"]}),
        ({"kernelModules": [{"name": "a-b"}]}, {"kernelModules": [{"name": "a_b", "state": "Blocked"}]}),
    ],
)
def test_an_item_has_one_owner_and_passes_on_when_the_owner_is_gone(tree, first, second):
    """HST-6."""
    tree.put("/etc/conf", "a=0\n")
    tree.put("/etc/default/grub")
    (tree / "alias").symlink_to("/etc")
    original = tree.snapshot()
    tree.apply(first, "one/aa")
    before = tree.snapshot()
    for peers in (BOTH, {"one/*": ""}, {"one/aa": digest(declared(first))}):
        with pytest.raises(AgentError, match="is owned by package aa of NodeWright one"):
            tree.apply(second, "two/bb", peers=peers)
    assert tree.snapshot() == before
    tree.apply(second, "two/bb")
    assert tree.compare(second, "two/bb") == []
    tree.apply({}, "two/bb")
    assert tree.snapshot() == original


@pytest.mark.parametrize("declare", [file, lambda text: line(text, match="^a=")])
def test_packages_can_edit_a_shared_item_and_the_last_to_leave_restores_it(tree, declare):
    """HST-6."""
    tree.put("/etc/conf", "a=0\n")
    for value in ("a=1", "a=2"):
        for owner in BOTH:
            tree.apply(declare(value), owner, peers=dict.fromkeys(BOTH, digest(declared(declare(value)))))
    tree.apply({}, "one/aa", peers=BOTH)
    assert tree.text("/etc/conf").strip() == "a=2"
    tree.apply({}, "two/bb", peers=BOTH)
    assert tree.text("/etc/conf") == "a=0\n"


@pytest.mark.parametrize("key", ["net/ipv4/conf/eth0.7/rp_filter", "net.ipv4.conf.eth0/7.rp_filter"])
def test_an_interface_name_can_have_a_dot_and_the_file_sorts_last(tree, key):
    tree.put("/proc/sys/net/ipv4/conf/eth0.7/rp_filter", "0\n")
    (live, _) = tree.apply({"sysctls": {key: 2}}, live=True).differences
    assert (live.item, live.before, live.after, live.needs_interrupt) == (f"sysctls[{key}]", "0", "2", False)
    (written,) = (tree / "etc/sysctl.d").iterdir()
    assert written.name > "99-sysctl.conf"
    assert written.read_text().endswith("\nnet.ipv4.conf.eth0/7.rp_filter = 2\n")


def test_kernel_arguments_keep_their_order_and_stay_data(tree):
    """HST-8: GRUB splits and unquotes words as a shell does."""
    arguments = ["hugepagesz=1G", "hugepages=2", "hugepagesz=2M", "hugepages=2", "nosmt", "a=$(id);`id`", "b=4G$0x1"]
    tree.put("/etc/default/grub")
    tree.apply({"kernelArguments": arguments})
    (written,) = (tree / "etc/default/grub.d").iterdir()
    script = f'GRUB_CMDLINE_LINUX_DEFAULT=quiet; . {written}; eval "echo $GRUB_CMDLINE_LINUX_DEFAULT"'
    assert subprocess.check_output(["sh", "-c", script], text=True).split() == ["quiet", *arguments]


def test_grubby_gets_the_replaced_arguments_back_when_the_last_package_leaves(tree):
    """The stand-in follows grubby's manual. The real tool was not run."""
    entry = ["ro", "console=tty0", "console=ttyS0"]

    class WithGrubby(Machine):
        def ask(self, *command, environment=None):
            options = dict(each.split("=", 1) for each in command[1:])
            entry[:] = [each for each in entry if each.split("=")[0] not in options.get("--remove-args", "").split()]
            entry.extend(options.get("--args", "").split())
            return Result(command[0], 0, f'index=0\nargs="{" ".join(entry)}"\n', "")

    tree.put("/usr/sbin/grubby")
    options = {"live": True, "machine": WithGrubby, "peers": BOTH}
    tree.apply({"kernelArguments": ["console=ttyS1", "nosmt"]}, "one/aa", **options)
    tree.apply({"kernelArguments": ["console=ttyS1"]}, "two/bb", **options)
    assert entry == ["ro", "console=ttyS1", "nosmt"]
    tree.apply({}, "one/aa", **options)
    assert entry == ["ro", "console=ttyS1"]
    tree.apply({}, "two/bb", **options)
    assert entry == ["ro", "console=tty0", "console=ttyS0"]


@pytest.mark.parametrize("text", ["", "[]", '{"format": 2}', '{"format": 1, "records": [{"type": "new"}]}'])
def test_an_unreadable_ledger_is_never_overwritten(tree, text):
    tree.put("/var/lib/nodewright/host/ledger.json", text)
    before = tree.snapshot()
    with pytest.raises(AgentError, match="newer agent"):
        tree.apply(file("1"))
    assert tree.snapshot() == before

"""No item succeeds without its effect (CFG-4), and one failure blocks nothing else (CFG-5)."""

import os
import struct
from types import SimpleNamespace

import pytest

from nodewright.agent.declared.kernel import huge_pages
from nodewright.agent.declared.kinds import TYPES
from nodewright.agent.declared.ledger import Ledger
from nodewright.agent.declared.machine import Machine
from nodewright.agent.errors import AgentError
from nodewright.agent.host import Host
from tests.unit.host.tools import UNITS

BLOCKED = {"kernelModules": [{"name": "tipc", "state": "Blocked"}]}
FILE = {"files": [{"path": "/etc/new/deep/file", "content": "a"}]}
PAGES = "/sys/kernel/mm/hugepages/hugepages-{}kB/nr_hugepages"
THP = "/sys/kernel/mm/transparent_hugepage/enabled"
GOVERNOR = "/sys/devices/system/cpu/cpu*/cpufreq/scaling_governor"
LEDGER = "/var/lib/nodewright/host/ledger.json"


def rejected(tools, host, error):
    before = tools.tree.snapshot()
    with pytest.raises(AgentError, match=error):
        tools.apply(host)
    assert tools.tree.snapshot() == before


def hidden(value):
    return {"kernelModules": [{"name": "nvidia", "parameters": [f"NVreg_A={value}"]}]}


def dropin(name, setting, unit="containerd.service"):
    return {"units": [{"name": unit, "dropins": [{"name": name, "content": f"[Service]\n{setting}\n"}]}]}


def test_a_failed_initramfs_build_blocks_neither_its_undo_nor_another_package(tools):
    """CFG-5"""
    tools.modprobe("dummy")
    tools.add("dracut", lambda *_: (1, "no space left"))
    original, peers = tools.tree.snapshot(), {"demo/tuning": "", "other/one": ""}
    for _ in range(2):
        with pytest.raises(AgentError, match="no space left"):
            tools.apply(BLOCKED)
    assert [each.before for each in tools.compare(BLOCKED).differences] == ["waiting for dracut"]
    assert tools.apply(FILE, "other/one", peers=peers).warnings == []
    tools.apply({}, "other/one", peers=peers)
    assert len(tools.ran("dracut")) == 2
    (warning,) = tools.apply({}).warnings
    assert ("no space left" in warning, tools.tree.snapshot()) == (True, original)


def test_a_build_that_an_earlier_agent_left_pending_blocks_no_package(tools):
    """CFG-5"""
    tools.add("dracut", lambda *_: (1, "read-only"))
    tools.apply(FILE)
    tools.tree.put(LEDGER, tools.tree.text(LEDGER).replace('"pending": []', '"pending": ["kernelModules"]'))
    assert [len(tools.apply(FILE).warnings) for _ in range(2)] == [1, 0]


def test_a_failed_update_grub_does_not_block_its_undo(tools):
    """CFG-5"""
    tools.add("update-grub", lambda: (1, "syntax error"))
    original = tools.tree.snapshot()
    with pytest.raises(AgentError, match="syntax error"):
        tools.apply({"kernelArguments": ["nosmt"]})
    tools.apply({})
    assert tools.tree.snapshot() == original


def test_a_package_that_apt_cannot_configure_blocks_no_other(tools):
    """CFG-5"""
    tools.packages("apt-get", jq=("jq", "jq.service"))
    install = tools.programs["apt-get"]
    tools.add("apt-get", lambda *each: install(*each) or (100, "Errors were encountered: broken"))
    assert "is installed, although" in tools.apply({"osPackages": [{"name": "jq"}]}).warnings[0]
    with pytest.raises(AgentError, match="Unable to find"):
        tools.apply({"osPackages": [{"name": "none"}]})


@pytest.mark.parametrize(("flag", "free", "error"), [(os.ST_RDONLY, 99, "/boot is read-only"), (0, 1, "/boot lacks")])
def test_a_boot_partition_that_takes_no_initramfs_is_found_before_any_write(tools, monkeypatch, flag, free, error):
    """HST-5, CFG-5"""
    tools.modprobe()
    tools.add("dracut")
    tools.tree.put("/boot/initramfs-1.img", "a" * 2000)
    boot, real = SimpleNamespace(f_flag=flag, f_bfree=free, f_frsize=1024), os.statvfs
    monkeypatch.setattr(os, "statvfs", lambda path: boot if path.name == "boot" else real(path))
    rejected(tools, FILE | BLOCKED, error)


@pytest.mark.parametrize(("program", "option"), [("dracut", "--regenerate-all"), ("update-initramfs", "all")])
def test_the_initramfs_of_every_kernel_is_rebuilt(tools, program, option):
    """CFG-4"""
    tools.modprobe()
    tools.add(program)
    tools.apply(BLOCKED)
    assert [each[-1] for each in tools.ran(program)] == [option]


def test_grubby_without_entries_is_rejected(tools):
    """CFG-4"""
    tools.add("grubby")
    rejected(tools, {"kernelArguments": ["nosmt"]}, "grubby shows no boot entry")


@pytest.mark.parametrize(
    "defaults",
    [
        'GRUB_CMDLINE_LINUX="ro"\nGRUB_CMDLINE_LINUX_DEFAULT="quiet"\n',
        'GRUB_CMDLINE_LINUX_DEFAULT="quiet"\nGRUB_TIMEOUT=0\n',
        'GRUB_CMDLINE_LINUX=""\nGRUB_CMDLINE_LINUX_DEFAULT="quiet"\n',
    ],
)
@pytest.mark.parametrize("is_killed", [False, True])
def test_with_grubby_the_defaults_keep_their_lines_and_have_the_arguments(tools, monkeypatch, defaults, is_killed):
    """CFG-4, HST-4"""
    tools.grubby(defaults)
    host = {"kernelArguments": ["nosmt", "a=1"]}
    if is_killed:
        with monkeypatch.context() as patch:
            patch.setattr(Machine, "flush", lambda _: 1 / 0)
            with pytest.raises(ZeroDivisionError):
                tools.apply(host)
    assert tools.apply(host).warnings == []
    text = tools.tree.text("/etc/default/grub")
    assert ('\nGRUB_CMDLINE_LINUX_DEFAULT="quiet"\n' in f"\n{text}", text.count(" nosmt a=1")) == (True, 1)
    tools.apply({})
    assert (tools.tree.text("/etc/default/grub"), tools.entry) == (defaults, ["ro"])


@pytest.mark.parametrize(
    ("line", "pages"),
    [
        ("hugepages=4", {0: 4}),
        ("hugepagesz=2M hugepages=4 hugepagesz=2048k hugepages=9", {2048: 4}),
        ("default_hugepagesz=1G hugepagesz=1G hugepages=0:1,1:3 hugepagesz=2M", {1048576: 4, 2048: None}),
        ("hugepages=4 default_hugepagesz=2M", {2048: 4}),
        ("hugepagesz=nonsense hugepages=4", {}),
    ],
)
def test_huge_pages_are_read_as_the_kernel_reads_them(line, pages):
    assert huge_pages.requested(line.split()) == pages


@pytest.mark.parametrize(("shown", "before"), [(None, "no support for pages of 1G"), ("1", "only 1"), ("2", None)])
def test_the_reserved_huge_pages_are_compared(tools, shown, before):
    """CFG-4"""
    tools.update_grub()
    host = {"kernelArguments": ["hugepagesz=1G", "hugepages=2"]}
    tools.apply(host)
    tools.reboot()
    if shown:
        tools.tree.put(PAGES.format(1048576), shown)
    assert [before in each.before for each in tools.compare(host).differences] == [True] * bool(before)


def test_huge_pages_that_the_kernel_would_ignore_are_rejected_but_an_edit_is_not(tools):
    """CFG-4"""
    tools.update_grub("hugepagesz=2M", "hugepages=512")
    rejected(tools, {"kernelArguments": ["hugepagesz=2M", "hugepages=128"]}, "already has pages of 2M")
    for count in (2, 4):
        tools.apply({"kernelArguments": ["hugepagesz=1G", f"hugepages={count}"]})
    assert tools.entry[-3:] == ["hugepages=512", "hugepagesz=1G", "hugepages=4"]
    tools.apply({})
    tools.tree.put("/proc/cpuinfo", "flags\t\t: fpu pse\n")
    rejected(tools, {"kernelArguments": ["hugepagesz=1G"]}, "the CPU has no pages of 1G")


def test_an_argument_that_is_not_in_force_gets_a_warning(tools, monkeypatch):
    """CFG-4"""
    tools.update_grub()
    monkeypatch.setattr(os, "uname", lambda: SimpleNamespace(machine="aarch64"))
    tools.tree.put("/proc/cmdline", "iommu=pt mitigations=off mitigations=auto")
    first, second = tools.compare({"kernelArguments": ["iommu=pt", "mitigations=off"]}).warnings
    assert ("iommu.passthrough=1" in first, "mitigations=auto comes later" in second) == (True, True)


def test_a_hidden_parameter_of_a_loaded_module_needs_a_reboot(tools):
    """CFG-4"""
    tools.modprobe("nvidia")
    tools.apply(hidden(0))
    assert tools.compare(hidden(0)).differences == []  # NodeWright loaded the module with it
    for value in (1, 2):
        tools.apply(hidden(value))
        assert [each.awaits for each in tools.compare(hidden(value)).differences] == ["reboot"]
        tools.reboot()
        found = tools.compare(hidden(value))
        assert (found.differences, found.unknown) == ([], {})


def test_a_hidden_parameter_of_an_earlier_agent_is_unknown_until_a_reboot(tools):
    """CFG-4"""
    tools.modprobe("nvidia")
    tools.apply(hidden(0))
    ledger = Ledger(Host(str(tools.tree.root)), TYPES)
    for record in ledger.records.values():
        record.notes.pop("loaded", None)
    ledger.save()
    found = tools.compare(hidden(0))
    assert (found.differences, list(found.unknown)) == ([], ["kernelModules[nvidia]"])
    os.utime(tools.tree / "/etc/modprobe.d/zz-nodewright-nvidia.conf", (0, 0))
    assert tools.compare(hidden(0)).unknown == {}


def test_a_parameter_that_modprobe_cannot_pass_is_named(tools):
    """CFG-4"""
    tools.modprobe("nvidia")
    tools.add("modinfo", lambda *_: "NVreg_B:int\n")
    assert "modinfo lists no parameter NVreg_A" in tools.compare(hidden(0)).warnings[0]
    tools.tree.put(f"/lib/modules/{os.uname().release}/modules.builtin", "kernel/nvidia.ko\n")
    rejected(tools, hidden(0), "use the kernel argument nvidia.NVreg_A=0")
    tools.tree.put("/proc/cmdline", "nvidia.NVreg_A=0")
    assert tools.apply(hidden(0)).warnings == []


@pytest.mark.parametrize("command", ["/bin/true", "/usr/bin/false"])
def test_an_install_rule_that_disables_a_module_is_named_before_any_write(tools, command):
    """CFG-4"""
    tools.modprobe("sctp")
    host = {"kernelModules": [{"name": "sctp"}]}
    tools.tree.put("/etc/modprobe.d/CIS.conf", f"install sctp {command}\n")
    rejected(tools, host, "/etc/modprobe.d/CIS.conf has an install rule")
    tools.tree.put("/etc/modprobe.d/CIS.conf", "install sctp /sbin/modprobe --ignore-install sctp || /bin/true\n")
    tools.apply(host)


@pytest.mark.parametrize(
    ("file", "line", "warns"),
    [
        ("/etc/sysctl.conf", "vm.swappiness=60", True),
        ("/etc/sysctl.conf", "vm.swappiness = 1", False),
        ("/etc/sysctl.conf", "#vm.swappiness=60", False),
        ("/usr/lib/sysctl.d/zzz.conf", "-vm/swappiness = 60", True),
        ("/etc/sysctl.d/99-a.conf", "vm.swappiness=60", False),
    ],
)
def test_a_sysctl_that_a_later_file_sets_gets_a_warning(tools, file, line, warns):
    """CFG-4"""
    tools.tree.put("/proc/sys/vm/swappiness", "60")
    tools.tree.put(file, f"{line}\n")
    assert [file in each for each in tools.apply({"sysctls": {"vm.swappiness": 1}}).warnings] == [True] * warns


@pytest.mark.parametrize(("value", "warns"), [("always", False), ("never", True)])
def test_a_value_that_tuned_sets_gets_a_warning(tools, value, warns):
    """CFG-4"""
    tools.add("systemd-tmpfiles")
    tools.tree.put(THP, "always [madvise] never")
    tools.tree.put("/etc/tuned/active_profile", "guest\n")
    tools.tree.put("/etc/tuned/guest/tuned.conf", "[main]\ninclude=base,guest,${f:x}\n")
    tools.tree.put("/usr/lib/tuned/base/tuned.conf", "[vm]\ntransparent_hugepages=always\n")
    assert tools.compare({"sysfs": {THP: value}}).warnings == []
    tools.tree.put("/etc/systemd/system/multi-user.target.wants/other")
    (tools.tree / "/etc/systemd/system/multi-user.target.wants/tuned.service").symlink_to(f"{UNITS}/tuned.service")
    assert ["profile base" in each for each in tools.compare({"sysfs": {THP: value}}).warnings] == [True] * warns


def test_a_path_that_no_earlier_item_provides_changes_nothing_and_can_be_optional(tools):
    """HST-5"""
    tools.modprobe("ib_umad")
    tools.add("systemd-tmpfiles")
    tools.tree.put("/proc/sys/vm/swappiness", "60\n")
    (tools.tree / "/sys/module/ib_umad").mkdir(parents=True)
    host = FILE | {"sysctls": {"vm.swappiness": 1}, "kernelModules": [{"name": "ib_umad"}]}
    rejected(tools, host | {"sysfs": {GOVERNOR: "performance"}}, "put - before it")
    host |= {"sysfs": {f"-{GOVERNOR}": "performance"}}
    assert list(tools.apply(host).skipped) == [f"sysfs[-{GOVERNOR}]"]
    assert (tools.compare(host).differences, tools.compare(host).unknown) == ([], {})
    tools.tree.put(GOVERNOR.replace("*", "0"), "powersave\n")
    tools.apply(host)
    assert tools.tree.text(GOVERNOR.replace("*", "0")) == "performance\n"


def test_an_alias_turns_off_its_unit_and_the_undo_finds_it_again(tools):
    """CFG-4, HST-4"""
    tools.systemd("ssh.service")
    tools.aliases["sshd.service"] = "ssh.service"
    rejected(tools, {"units": [{"name": "sshd.service", "state": "Masked"}]}, "write ssh.service")
    host = {"units": [{"name": "sshd.service", "state": "Stopped"}]}
    assert (tools.apply(host).warnings, tools.enabled, tools.active) == ([], set(), set())
    tools.active.add("ssh.service")
    assert [each.after for each in tools.compare(host).differences] == ["stopped"]
    tools.apply(host)
    tools.apply({})
    assert tools.enabled == tools.active == {"ssh.service"}


@pytest.mark.parametrize(
    ("host", "warning"),
    [
        (dropin("a.conf", "Nice=1", "later.service"), "until the unit is installed"),
        ({"units": [dropin("a.conf", "Nice=1", "own.service")["units"][0] | {"content": "a"}]}, None),
        ({"units": [{"name": "typo.service", "state": "Stopped"}]}, "nothing to turn off"),
        (dropin("90-a.conf", "LimitCORE=0"), "set_ulimits.conf overrides LimitCORE"),
        (dropin("90-a.conf", "ExecStart=\nExecStart=/a"), "set_ulimits.conf overrides ExecStart"),
        (dropin("90-a.conf", "Environment=B=1"), None),
        (dropin("zz-a.conf", "LimitCORE=0"), None),
        (dropin("zz-a.conf", "LimitNOFILE=1"), "containers do not inherit LimitNOFILE"),
    ],
)
def test_a_unit_setting_without_effect_gets_a_warning(tools, host, warning):
    """CFG-4"""
    tools.systemd("containerd.service")
    later = "LimitCORE=9\nEnvironment=A=1\nExecStart=\nExecStart=/b\n"
    tools.tree.put("/etc/systemd/system/containerd.service.d/set_ulimits.conf", later)
    tools.tree.put("/etc/containerd/config.toml", 'base_runtime_spec = "/etc/spec.json"\n')
    tools.tree.put("/etc/spec.json", '{"process": {"rlimits": [{"type": "RLIMIT_NOFILE"}]}}')
    for found in (tools.compare(host), tools.apply(host)):
        assert [warning in each for each in found.warnings] == [True] * bool(warning), found.warnings


@pytest.mark.parametrize("manager", ["apt-get", "dnf"])
def test_the_provider_of_a_virtual_package_counts(tools, manager):
    """CFG-4"""
    tools.packages(manager, **{"libz-dev": ("zlib1g-dev", "z.service"), "real": ("real", "r.service")})
    tools.installed["rival"] = ("real", "rival.service")  # it provides the name of a real package
    host = {"osPackages": [{"name": "libz-dev"}, {"name": "real"}]}
    tools.apply(host)
    assert (tools.compare(host).differences, set(tools.installed)) == ([], {"zlib1g-dev", "real", "rival"})
    del tools.installed["zlib1g-dev"]
    assert [each.item for each in tools.compare(host).differences] == ["osPackages[libz-dev]"]


@pytest.mark.parametrize("manager", ["apt-get", "dnf"])
def test_an_undo_names_the_package_and_the_units_that_stay(tools, manager):
    """HST-4"""
    tools.systemd()
    tools.packages(manager, kdump=("kdump", "kdump.service"))
    tools.apply({"osPackages": [{"name": "kdump"}]})
    (warning,) = tools.apply({}).warnings
    assert "osPackages[kdump]: stays installed, with the enabled unit kdump.service" in warning


def test_the_apt_get_of_zypper_is_not_taken_for_apt(tools):
    """HST-5"""
    tools.add("apt-get")
    rejected(tools, {"osPackages": [{"name": "jq"}]}, "install the package with a script")


def test_the_output_of_a_package_manager_is_logged_while_it_runs(tree, tmp_path):
    """The program ends only when its first line has been logged."""
    seen, lines = tmp_path / "seen", []
    output = SimpleNamespace(say=lambda text: (lines.append(text), seen.touch()))
    machine = Machine(Host("/"), None, output, True, secrets=["hunter2"])
    script = f"echo hunter2; for n in $(seq 600); do [ -e {seen} ] && break; sleep 0.1; done; printf $n >&2; exit 3"
    result = machine.follow("sh", "-c", script)
    assert (lines, result.code, int(result.err) < 600) == (["***\n", result.err], 3, True)


def test_a_tool_answers_through_pipes_where_selinux_enforces(monkeypatch):
    """HST-9. SELinux takes the agent's files away from a confined tool, so its output would be lost."""
    monkeypatch.setattr(Machine, "text", lambda _, path: {"/sys/fs/selinux/enforce": "1"}[path])
    script = '[ -p /dev/stdout ] && [ -p /dev/stderr ] && echo "$A" && echo b >&2; exit 3'
    result = Machine(Host("/"), None, None, True).ask("sh", "-c", script, environment={"A": "a\n\na"})
    assert (result.code, result.out, result.err) == (3, "a\n\na\n", "b\n")


@pytest.mark.parametrize(
    ("answer", "differs", "unknown"),
    [((0, ""), 0, 0), ((1, "Reboot is required"), 1, 0), ((1, "No such command"), 0, 1), (None, 0, 0)],
)
def test_dnf_is_asked_about_a_reboot_and_no_answer_is_unknown(tools, answer, differs, unknown):
    """CFG-4, INS-9"""
    if answer:
        tools.add("dnf", lambda *each: answer if each == ("needs-restarting", "-r") else None)
    found = tools.compare({"rebootWhenRequired": True})
    assert (len(found.differences), len(found.unknown)) == (differs, unknown)


@pytest.mark.parametrize(("mode", "shown"), [({}, 0o660), ({"mode": "0600"}, 0o600)])
def test_a_replaced_file_keeps_its_acl(tree, mode, shown):
    """HST-4: without it, the file's group would get the rights of the mask."""

    def acl(mask):
        rules = ((1, 6, -1), (2, 6, 1234), (4, 0, -1), (16, mask, -1), (32, 0, -1))
        return struct.pack("<I", 2) + b"".join(struct.pack("<HHi", *each) for each in rules)

    tree.put("/a", "old")
    try:
        os.setxattr(tree / "/a", "system.posix_acl_access", acl(6))
    except OSError:
        pytest.skip("the file system has no ACLs")
    for host, bits in (({"files": [{"path": "/a", "content": "new", **mode}]}, shown), ({}, 0o660)):
        tree.apply(host)
        assert (tree / "/a").stat().st_mode & 0o777 == bits
        assert os.getxattr(tree / "/a", "system.posix_acl_access") == acl(bits >> 3 & 7)


def test_new_directories_and_files_get_their_selinux_labels(tools):
    """CFG-4"""
    (tools.tree / "/etc").mkdir()
    tools.add("restorecon", lambda *paths: (int(len(paths) == 1), "denied"))
    (warning,) = tools.apply(FILE).warnings
    assert [each[1:] for each in tools.calls] == [("/etc/new", "/etc/new/deep"), ("/etc/new/deep/file",)]
    assert "may have the wrong SELinux label" in warning


@pytest.mark.parametrize(
    ("mount", "warns"),
    [
        ("tmpfs /etc tmpfs rw", True),
        ("overlay /etc overlay rw,lowerdir=/etc,upperdir=/tmp/etc/upper,workdir=/a", True),
        ("overlay /etc overlay rw,lowerdir=/etc,upperdir=/var/etc,workdir=/a", False),
        ("tmpfs /et tmpfs rw", False),
    ],
)
def test_a_file_that_a_reboot_removes_gets_a_warning(tools, mount, warns):
    """CFG-4"""
    tools.tree.put("/proc/1/mounts", f"/dev/root / ext4 rw 0 0\ntmpfs /tmp tmpfs rw 0 0\n{mount} 0 0\n")
    assert ["/etc is kept in memory" in each for each in tools.apply(FILE).warnings] == [True] * warns


def test_dracut_is_told_to_copy_the_rules_of_modules_while_there_are_any(tools, tree):
    """CFG-4. For a generic initramfs, it was seen to skip /etc/modprobe.d."""
    seen, settings = [], tree / "/etc/dracut.conf.d"
    tools.modprobe()
    tools.add("dracut", lambda *_: seen.append("".join(each.read_text() for each in settings.glob("*.conf"))))
    original = tree.snapshot()
    tools.apply({"kernelModules": [{"name": "nouveau", "state": "Blocked"}]})
    tools.apply({})
    assert ['items+=" /etc/modprobe.d/zz-nodewright-*.conf "' in each for each in seen] == [True, False]
    assert tree.snapshot() == original

"""What a real host rejects, and the package managers."""

import pytest

from tests.vm.host_packages import apt_repository, dnf_repository, stage


@pytest.mark.parametrize(
    ("host", "error"),
    [
        ({"files": [{"path": "/media/a", "content": ""}]}, "/media is mounted read-only"),
        ({"kernelModules": [{"name": "nw_none"}]}, "Module nw_none not found"),
        ({"kernelModules": [{"name": "unix", "state": "Blocked"}]}, "built into the kernel"),
        ({"kernelModules": [{"name": "nbd"}]}, "/etc/modprobe.d/theirs.conf blacklists the module"),
        ({"units": [{"name": "systemd-journald.service", "enabled": True}]}, "is static and cannot be enabled"),
        ({"units": [{"name": "nw-none.service", "state": "Started"}]}, "no such unit"),
        ({"sysctls": {"kernel.ostype": "a"}}, "is read-only"),
    ],
)
def test_an_unsupported_item_changes_nothing(quick, guest, host, error):
    """HST-5."""
    guest.sh("mount -t tmpfs -o ro none /media; echo blacklist nbd >/etc/modprobe.d/theirs.conf")
    files = [{"path": "/etc/nw-first", "content": ""}, *host.get("files", [])]
    result = stage(quick, "unsupported", host | {"files": files}, check=False)
    guest.sh("umount /media; rm /etc/modprobe.d/theirs.conf")
    assert (result.code, error in result.log, guest.exists("/etc/nw-first")) == (1, True, False)


def test_a_failure_names_the_item_and_an_edit_recovers(quick, guest):
    """HST-4, HST-9."""
    crashing = {"name": "nw-crash.service", "content": "[Service]\nExecStart=/bin/false\n", "state": "Started"}
    containerd = {"path": "/etc/containerd/config.toml"}
    for host, error in (
        ({"sysctls": {"vm.swappiness": "1 2"}}, "sysctls[vm.swappiness]: the kernel accepted only a part"),
        ({"scripts": [{"name": "a", "apply": "true", "check": "echo odd; exit 3"}]}, "check exited with 3: odd"),
        ({"scripts": [{"name": "a", "apply": "false", "undo": "false"}]}, "scripts[a]: apply exited with 1"),
        ({"lines": [containerd | {"line": "["}]}, "it would no longer be TOML"),
        ({"lines": [containerd | {"match": "^version", "line": 'version = "a"'}]}, "]: containerd exited with 1"),
        ({"units": [crashing]}, "units[nw-crash.service]: "),
    ):
        result = stage(quick, "failing", host, check=False)
        assert (result.code, error in result.log) == (1, True)
    stage(quick, "failing", {}, mode="uninstall")
    assert guest.sh("sysctl -n vm.swappiness; find /etc -name 'nw-crash*'") == "60"


def test_the_interrupt_after_an_uninstall_skips_the_removed_unit(quick, guest):
    """HST-4."""
    unit = {"name": "nw-own.service", "content": "[Service]\nExecStart=/bin/sleep infinity\n"}
    package = {"version": "1.0.0", "host": {"units": [unit]}, "interrupt": {"type": "service", "services": ["nw-own"]}}
    for stages, state in ((("config", "interrupt"), "active"), (("uninstall", "uninstall-interrupt"), "inactive")):
        for name in stages:
            quick.stage(name, "own-unit", package)
        assert guest.attempt("systemctl is-active nw-own").stdout.strip() == state


def test_a_module_in_use_or_with_a_read_only_parameter_needs_a_declared_reboot(quick, guest):
    """HST-2, HST-3."""
    guest.sh("modprobe -a br_netfilter nbd; ln -s /bin/true /usr/local/sbin/update-initramfs")  # it takes minutes
    host = {"kernelModules": [{"name": "bridge", "state": "Blocked"}, {"name": "nbd", "parameters": ["nbds_max=2"]}]}
    try:
        log = stage(quick, "in-use", host, check=False).log
        assert "kernelModules[bridge]: is loaded, expected not loaded" in log
        assert "kernelModules[nbd]: is nbds_max=16, expected 2" in log
        stage(quick, "in-use", host, reboot=True)
    finally:
        stage(quick, "in-use", {})
        guest.sh("rm /usr/local/sbin/update-initramfs; modprobe -r br_netfilter nbd")


def test_apt_waits_for_its_lock_and_removes_only_what_is_listed(quick, guest):
    apt_repository(guest, ("nw-base", "1", ""), ("nw-user", "1", "nw-base"))
    waits = "until grep -rqs waiting.for.another /var/log/skyhook/apt; do sleep 2; done"
    lock = "fcntl.lockf(file := open('/var/lib/apt/lists/lock', 'w'), fcntl.LOCK_EX)"
    guest.write("/tmp/holder.py", f"import fcntl, os\n{lock}\nos.system('{waits}')")
    guest.sh("systemd-run -q python3 /tmp/holder.py")
    assert "waiting for another process" in stage(quick, "apt", {"osPackages": [{"name": "nw-user"}]}).log
    absent = [{"name": name, "state": "Absent"} for name in ("nw-base", "nw-user")]
    assert "apt would also remove nw-user" in stage(quick, "apt", {"osPackages": absent[:1]}, check=False).log
    stage(quick, "apt", {"osPackages": absent})
    assert guest.sh("dpkg-query -Wf '${db:Status-Status}' nw-base") == "config-files"
    stage(quick, "apt", {})


def test_dnf_installs_downgrades_and_removes(quick, guest):
    """HST-3."""
    dnf_repository(guest, "nw-rpm", "1.0", "2.0")
    guest.sh("mv /usr/bin/apt-get /usr/bin/apt-get.hidden")
    try:
        for item, shown in (({}, "-2.0-1"), ({"version": "1.0"}, "-1.0-1"), ({"state": "Absent"}, "not installed")):
            stage(quick, "dnf", {"osPackages": [{"name": "nw-rpm", **item}]})
            assert shown in guest.attempt("rpm -q nw-rpm").stdout
    finally:
        guest.sh("mv /usr/bin/apt-get.hidden /usr/bin/apt-get")
        stage(quick, "dnf", {})

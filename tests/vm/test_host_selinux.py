"""Host packages with dracut, dnf, tuned and enforcing SELinux. One package has all the items and one reboot."""

import pytest

from tests.vm import kubelet
from tests.vm.guest import on_the_selinux_guest
from tests.vm.host_packages import dnf_repository, observe, stage

pytestmark = on_the_selinux_guest

THP = "/sys/kernel/mm/transparent_hugepage/enabled"
HOST = {
    "osPackages": [{"name": "nw-rpm-virtual"}],
    "files": [{"path": "/root/.ssh/nw/a", "content": "a"}, {"path": "/var/www/nw/a", "content": "a"}],
    "lines": [{"path": "/etc/hosts", "line": "192.0.2.9 nw"}],
    "kernelModules": [{"name": "dummy", "state": "Blocked"}, {"name": "tcp-bic", "parameters": ["beta=801"]}],
    "sysctls": {"vm.swappiness": 1, "kernel.shmmni": 5000},
    "sysfs": {THP: "never", "/sys/kernel/mm/transparent_hugepage/defrag": "never"},
    "units": [
        {
            "name": "nw-new.service",
            "content": "[Service]\nExecStart=/bin/sleep infinity\n[Install]\nWantedBy=multi-user.target\n",
            "dropins": [{"name": "n.conf", "content": "[Service]\nEnvironment=N=1\n"}],
            "state": "Started",
        }
    ],
}
EFFECTS = {
    "lines": ("grep nw /etc/hosts", "192.0.2.9 nw"),
    "loaded modules": ("cat /sys/module/tcp_bic/parameters/beta", "801"),
    "the initramfs": ("cpio -t </initrd.img | grep -c modprobe.d/zz-nodewright.*dummy", "1"),
    "a sysctl of tuned's profile": ("sysctl -n vm.swappiness", "1"),
    "sysfs": (r"grep -o '\[.*\]' /sys/kernel/mm/transparent_hugepage/defrag", "[never]"),
    "units": ("systemctl is-active nw-new; systemctl show -P Environment nw-new", "active N=1"),
}
_WRITTEN = "/root/.ssh /var/www /etc/{hosts,sysctl.d,modprobe.d,modules-load.d,tmpfiles.d,systemd/system}"
COMMANDS = {kind: command for kind, (command, _) in EFFECTS.items()} | {
    "host": "getenforce; systemctl is-active tuned",
    "package": "rpm -q nw-rpm",
    "wrong labels": f"restorecon -invR {_WRITTEN} | cat",
    "label": "stat -c %C /var/www/nw/a",
    "contested": rf"sysctl -n kernel.shmmni; grep -o '\[.*\]' {THP}",
}


@pytest.fixture(scope="module")
def life(quick, guest):
    """What the guest showed after each step."""
    # Debian's policy keeps the confined depmod out of dracut's folder if a service runs it. This copy is unconfined.
    guest.sh("cp --remove-destination /usr/bin/kmod /usr/sbin/depmod")
    dnf_repository(guest, "nw-rpm", "1.0")
    guest.write("/etc/dnf/plugins/local.conf", "[main]\nenabled = false\n")  # its own repository has no key
    guest.write("/etc/tuned/nw/tuned.conf", "[main]\ninclude=virtual-guest\n[vm]\ntransparent_hugepages=always\n")
    # The two units have no order, so either can write last. The warning is about this case.
    guest.write("/etc/systemd/system/tuned.service.d/last.conf", "[Unit]\nAfter=nodewright-sysfs.service\n")
    guest.sh("echo nw >/etc/tuned/active_profile; echo kernel.shmmni=4097 >>/etc/sysctl.conf")
    seen = {"original": observe(guest, COMMANDS)}
    log = stage(quick, "unlike", HOST).log
    seen["applied"] = observe(guest, COMMANDS) | {"log": log}
    guest.reboot()
    guest.wait("tuned", lambda: guest.sh("sysctl -n vm.dirty_ratio") == "30" and "[always]" in guest.read(THP))
    guest.wait("tuned to read sysctl.conf", lambda: guest.sh("sysctl -n kernel.shmmni") == "4097", within=30)
    seen["rebooted"] = observe(guest, COMMANDS)
    stage(quick, "unlike", {})
    seen["removed"] = observe(guest, COMMANDS)
    return seen


def test_selinux_enforces_and_each_file_has_the_label_of_its_policy(life):
    """HST-8."""
    assert {(each["host"], each["wrong labels"]) for each in life.values()} == {("Enforcing active", "")}
    assert "httpd_sys_content_t" in life["applied"]["label"]


@pytest.mark.parametrize("kind", EFFECTS)
def test_a_setting_is_live_survives_a_reboot_and_is_restored(life, kind):
    """HST-3, HST-4."""
    original, wanted = life["original"][kind], EFFECTS[kind][1]
    assert original != wanted
    assert [life[step][kind] for step in ("applied", "rebooted", "removed")] == [wanted, wanted, original]


def test_dnf_installs_the_provider_of_a_virtual_package(life):
    """CFG-4."""
    assert life["applied"]["package"] == "nw-rpm-1.0-1.noarch" != life["original"]["package"]


def test_the_stage_warns_about_the_values_that_tuned_takes_back(life):
    """CFG-4."""
    assert (life["applied"]["contested"], life["rebooted"]["contested"]) == ("5000 [never]", "4097 [always]")
    assert "tuned's profile nw" in life["applied"]["log"]
    assert "/etc/sysctl.conf sets it" in life["applied"]["log"]


def test_a_read_only_boot_fails_before_any_write(quick, guest):
    """CFG-5."""
    guest.sh("mount --bind -o ro /boot /boot")
    try:
        result = stage(quick, "no-boot", {"kernelModules": [{"name": "nbd", "state": "Blocked"}]}, check=False)
    finally:
        guest.sh("umount /boot")
    assert (result.code, "/boot is read-only" in result.log) == (1, True)
    assert guest.sh("grep -rl nbd /etc/modprobe.d | cat") == ""


def test_the_agent_reads_what_a_confined_tool_says(quick):
    """HST-9. modprobe runs in a domain of its own."""
    result = stage(quick, "confined", {"kernelModules": [{"name": "nw_none"}]}, check=False)
    assert (result.code, "Module nw_none not found" in result.log) == (1, True)


def test_keys_return_at_a_boot_although_another_tool_had_edited_the_files_first(quick, guest):
    """CFG-2. The boot writes both files again, so it drops the other tool's edits."""
    config, port = "/etc/containerd/config.toml", {"io.containerd.grpc.v1.cri": {"stream_server_port": "10010"}}
    unit = f"[Unit]\nBefore=containerd.service\n[Service]\nType=oneshot\nExecStart=cp /root/stock.toml {config}\n"
    guest.write("/etc/systemd/system/nw-stock.service", f"{unit}[Install]\nWantedBy=multi-user.target\n")
    guest.sh(f"cp {config} /root/stock.toml; systemctl -q enable nw-stock")
    host = {"kubelet": {"maxPods": 150}, "configFiles": [{"path": config, "set": {"plugins": port}}]}
    package = {"version": "1.0.0", "host": host, "interrupt": {"type": "reboot"}}
    with kubelet.standalone(guest, "--pod-max-pids=-1"):
        original = kubelet.in_force(guest)
        guest.sh(f"""sed -i '1a "podsPerCore": 99,' /etc/kubernetes/kubelet/config.json; echo '# theirs' >>{config}""")
        quick.stage("config", "theirs", package)
        guest.reboot()
        fields, journal = kubelet.in_force(guest), guest.sh("journalctl -b -u kubelet -u containerd -t sh")
        seen = observe(guest, {"port": "ss -Hltnp sport = :10010 | grep -o containerd", "file": f"grep '#' {config}"})
        quick.stage("uninstall", "theirs", package)
        guest.sh("systemctl -q disable nw-stock")
    assert fields == original | {"maxPods": 150}, journal
    assert (seen["port"], "theirs" in seen["file"]) == ("containerd", False), journal
    assert not guest.exists("/var/lib/nodewright-boot")

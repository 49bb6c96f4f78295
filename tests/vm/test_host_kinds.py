"""Each kind of a host package on a real kernel, with GRUB, systemd, apt and dnf.

A stage is slow under emulation, so one package takes all kinds through their life together.
"""

import pytest

from tests.vm.host_packages import apt_repository, observe, stage

INSTALL = "[Install]\nWantedBy=multi-user.target\n"
SLEEPER = f"[Service]\nExecStart=/bin/sleep infinity\n{INSTALL}"
SECRET = {"token": {"value": "hunter2-secret"}}
ALIAS = '%H $(id) \\n "a"'


def declaration(n):
    return {
        "osPackages": [{"name": "nw-tool", "version": f"{n}.0"}, {"name": "nw-lib", "version": f"{n}.0"}],
        "files": [
            {"path": "/etc/nw/plain", "content": f"text-{n}\n", "mode": "0640", "owner": "daemon"},
            {"path": "/etc/nw/new/token", "contentFrom": {"secretKeyRef": {"name": "token", "key": "value"}}},
        ],
        "lines": [{"path": "/etc/nw/lines", "match": "^b=", "line": f"b={n}"}],
        "kernelModules": [
            {"name": "tcp-bic", "parameters": [f"beta=80{n}"]},
            {"name": "br_netfilter"},
            {"name": "dummy", "state": "Blocked"},
        ],
        "sysctls": {
            "vm.swappiness": n,
            "kernel.shmmni": f"0x{n}100",
            "vm.dirty_bytes": 100_000_000,
            "net.bridge.bridge-nf-call-arptables": 0,
            "net.ipv4.ip_local_reserved_ports": "8082,8080,8081",
            "net.ipv4.neigh.lo.retrans_time_ms": 1001,
            "net.ipv4.tcp_rmem": "4096 87380 268435456",
        },
        "sysfs": {
            "/sys/block/vd*/queue/read_ahead_kb": 512 * n,
            "/sys/kernel/mm/transparent_hugepage/defrag": "never",
            "/sys/class/net/lo/ifalias": ALIAS,
        },
        "kernelArguments": [f"nw.a={n}", "nw.bare", "nw.a=0", "nw.data=$(id);`id`$x"],
        "units": [
            {
                "name": "nw-new.service",
                "content": SLEEPER,
                "dropins": [{"name": "n.conf", "content": f"[Service]\nEnvironment=N={n}\n"}],
                "state": "Started",
            },
            {
                "name": "nw-once.service",
                "content": "[Service]\nType=oneshot\nExecStart=/bin/mkdir /run/nw-once\n",
                "state": "Started",
            },
            {"name": "nw-old.service", "state": "Masked" if n == 1 else "Stopped"},
        ],
        "scripts": [
            {
                "name": "once",
                "apply": f"#!/bin/bash\r\necho {n} >>/etc/nw/ran\r\ncat /etc/nw/new/token\r\n",
                "undo": "rm /etc/nw/ran",
            },
            {
                "name": "mount",
                "check": "grep -q ' /mnt ' /proc/mounts",
                "apply": "echo 'nw /mnt tmpfs defaults' >>/etc/fstab; mount /mnt",
                "undo": "umount /mnt; sed -i '/^nw /d' /etc/fstab",
            },
        ],
    }


# The command, and its output after the first and the second declaration.
EFFECTS = {
    "osPackages": ("dpkg-query -W nw-tool", "nw-tool 1.0", "nw-tool 2.0"),
    "files": ("cat /etc/nw/plain; stat -c '%a %U' /etc/nw/plain", "text-1 640 daemon", "text-2 640 daemon"),
    "files from a Secret": ("stat -c %a /etc/nw/new/token; cat /etc/nw/new/token", *["600 hunter2-secret"] * 2),
    "lines": ("cat /etc/nw/lines", "a=0 b=1 c=0", "a=0 b=2 c=0"),
    "loaded modules": ("cat /sys/module/tcp_bic/parameters/beta", "801", "802"),
    "blocked modules": ("cat /sys/module/dummy/initstate || modprobe dummy || echo blocked", "blocked", "blocked"),
    "sysctls": ("sysctl -n vm.swappiness kernel.shmmni vm.dirty_ratio", "1 4352 0", "2 8448 0"),
    "sysctls of a module": ("sysctl -n net.bridge.bridge-nf-call-arptables", "0", "0"),
    "reformatted sysctls": (
        "sysctl -n net.ipv4.{ip_local_reserved_ports,neigh.lo.retrans_time_ms}",
        *["8080-8082 1004"] * 2,
    ),
    "sysfs": ("cat /sys/block/vda/queue/read_ahead_kb", "512", "1024"),
    "sysfs choices": (r"grep -o '\[.*\]' /sys/kernel/mm/transparent_hugepage/defrag", "[never]", "[never]"),
    "sysfs text": ("cat /sys/class/net/lo/ifalias", ALIAS, ALIAS),
    "kernelArguments": ("grep -m1 -o 'nw.a=. nw.bare' /boot/grub/grub.cfg", "nw.a=1 nw.bare", "nw.a=2 nw.bare"),
    "new units": ("systemctl is-active nw-new; systemctl show -P Environment nw-new", "active N=1", "active N=2"),
    "the host's units": (
        "systemctl is-active nw-old; systemctl is-enabled nw-old",
        "inactive masked",
        "inactive disabled",
    ),
    "scripts": ("cat /etc/nw/ran; findmnt -no SOURCE /mnt", "1 nw", "1 2 nw"),
}
_MANAGED = "/etc/{nw,sysctl.d,modprobe.d,modules-load.d,tmpfiles.d,default,systemd/system}"
_LEDGER = "/var/lib/nodewright"
COMMANDS = {kind: each[0] for kind, each in EFFECTS.items()} | {
    "cmdline": "cat /proc/cmdline",
    "pid": "systemctl show -P MainPID nw-new",
    "tree": f"find {_MANAGED} {_LEDGER} -printf '%p %M %u %l\\n' | sort",
    "writes": f"find {_MANAGED} /boot /var/lib/dpkg/status -printf '%p %i %C@\\n' | sort | md5sum",
    "ledger": f"find {_LEDGER} -printf '%p %i %C@\\n' | sort | md5sum",
    "secret": "grep -rl hunter2 /var/log/skyhook /var/lib/skyhook /var/lib/nodewright",
    "installer": "cat /var/tmp/installer /etc/nw-tool.conf",
}


@pytest.fixture(scope="module")
def life(quick, guest):
    """What the guest showed after each step."""
    versions = ("1.0", "2.0")
    apt_repository(
        guest, *(("nw-lib", v, "") for v in versions), *(("nw-tool", v, f"nw-lib (= {v})") for v in versions)
    )
    guest.write("/etc/nw/plain", "original\n", "604")
    guest.write("/etc/nw/lines", "a=0\nb=0\nc=0")
    guest.write("/etc/default/grub.d/50-cloudimg-settings.cfg", 'GRUB_CMDLINE_LINUX_DEFAULT="nw.cloud"\n')
    guest.write("/usr/lib/systemd/system/nw-old.service", SLEEPER)
    guest.sh("systemctl -q enable --now nw-old; modprobe dummy; echo vm.swappiness=60 >>/etc/sysctl.conf")
    seen = {"original": observe(guest, COMMANDS)}

    def run(step, host, mode="config"):
        log = stage(quick, "life", host, mode=mode, reboot=True, secrets=SECRET).log
        seen[step] = observe(guest, COMMANDS) | {"log": log}

    run("applied", declaration(1))
    guest.cut_power()
    seen["rebooted"] = observe(guest, COMMANDS)
    run("checked", declaration(1), "post-interrupt")
    run("again", declaration(1))
    guest.write("/etc/nw-tool.conf", "edited")
    run("edited", declaration(2))
    run("removed", {})
    guest.cut_power()
    run("removed and rebooted", {}, "post-interrupt")
    return seen


@pytest.mark.parametrize("kind", EFFECTS)
def test_a_setting_is_live_survives_a_power_cut_follows_an_edit_and_is_restored(life, kind):
    """HST-3, HST-4, HST-5."""
    _, first, second = EFFECTS[kind]
    original = second if kind == "osPackages" else life["original"][kind]
    assert life["original"][kind] != first
    assert [life[step][kind] for step in ("applied", "rebooted", "edited", "removed")] == [
        first,
        first,
        second,
        original,
    ]


def test_applying_again_writes_nothing(life):
    """HST-3."""
    assert " -> " not in life["checked"]["log"] + life["again"]["log"]
    assert life["again"]["writes"] == life["rebooted"]["writes"]
    assert life["again"]["ledger"] == life["checked"]["ledger"]  # post-interrupt records that the interrupt is done


def test_an_edit_restarts_no_unit(life):
    """HST-2."""
    assert life["edited"]["pid"] == life["again"]["pid"] != "0"


def test_kernel_arguments_follow_those_of_a_cloud_image_in_order_and_unchanged(life):
    """HST-8."""
    assert life["rebooted"]["cmdline"].split()[-5:] == ["nw.cloud", *declaration(1)["kernelArguments"]]
    assert life["removed and rebooted"]["cmdline"].endswith("nw.cloud")


def test_no_file_is_left_and_no_secret_is_copied(life):
    """HST-4, HST-8."""
    assert life["removed and rebooted"]["tree"] == life["original"]["tree"]
    assert not any(each["secret"] or "hunter2" in each.get("log", "") for each in life.values())


def test_the_initramfs_follows_the_rules_of_modules(life):
    assert [step for step, each in life.items() if "update-initramfs" in each.get("log", "")] == [
        "applied",
        "edited",
        "removed",
    ]


def test_apt_runs_outside_the_pod_without_needrestart_and_keeps_edited_configuration(life):
    suspended, cgroup, configuration = life["edited"]["installer"].split()
    assert (suspended, cgroup.startswith("0::/system.slice/run-"), configuration) == ("1", True, "edited")

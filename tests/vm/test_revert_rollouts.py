"""A real node that a change cuts off comes back by itself, through the operator. Nobody logs in to help."""

import pytest

from tests.vm.machine import ADDRESS
from tests.vm.test_revert import CUT_OFF, LEFTOVERS, REBOOT
from tests.vm.world import is_ready

KUBELET, CONTAINERD = ({"type": "service", "services": [each]} for each in ("kubelet", "containerd"))
NO_START = {"name": "bad.conf", "content": "[Service]\nExecStart=\nExecStart=/usr/bin/containerd --no-such-flag\n"}
BLACKHOLE = f"""[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=ip route add blackhole {ADDRESS}
ExecStop=ip route del blackhole {ADDRESS}
"""
CASES = {
    "runtime": {"host": {"units": [{"name": "containerd.service", "dropins": [NO_START]}]}, "interrupt": CONTAINERD},
    "script": {"host": {"scripts": [CUT_OFF]}},
    "unit": {
        "host": {"units": [{"name": "nw-cut.service", "content": BLACKHOLE}]},
        "interrupt": {"type": "service", "services": ["nw-cut"]},
    },
    "mount": {
        "host": {"lines": [{"path": "/etc/fstab", "line": "/dev/vda1 /mnt xfs defaults 0 0"}]},
        "interrupt": REBOOT,
    },
    "panic": {"host": {"kernelArguments": ["init=/bin/false"]}, "interrupt": REBOOT, "revertAfter": "10m"},
}
STATE = """cat /etc/fstab /etc/kubernetes/kubelet.yaml; ip route; grep -c init= /proc/cmdline /boot/grub/grub.cfg || :
find /etc/systemd/system /etc/default -type f | sort"""


def wait_reverted(world, name):
    def is_back():
        return world.entry(name, world.guest).get("reverted") and is_ready(world.node())

    world.wait("the node to be Ready and reverted", is_back, within=720)
    explained = world.plugin("explain", name, world.guest.name)
    print(explained, flush=True)
    assert "Reason: Reverted" in " ".join(explained.split())
    assert world.guest.sh(LEFTOVERS) == ""


def test_a_manifest_that_kills_the_kubelet_halts_and_its_correction_completes(world, guest):
    """RVT-3, RVT-4, RVT-6."""
    package, before = {"version": "1.0.0", "interrupt": KUBELET}, guest.sh(STATE)
    health = {"maxFailed": 0, "stableFor": "5s"}
    fatal = {"featureGates": {"NoSuchGate": True}}  # only the kubelet knows its gates
    world.apply("kubelet", packages={"logs": package | {"host": {"kubelet": fatal}}}, health=health)
    wait_reverted(world, "kubelet")
    world.wait("the node to fail", lambda: world.get("nodewright", "kubelet")["status"]["status"] == "erroring")
    conditions, restored = world.get("nodewright", "kubelet")["status"]["conditions"], guest.sh(STATE)
    log = guest.sh("cat /var/log/skyhook/kubelet/logs/1.0.0/post-interrupt-*.log")
    world.apply(
        "kubelet", packages={"logs": package | {"host": {"kubelet": {"containerLogMaxFiles": 3}}}}, health=health
    )
    world.wait_complete("kubelet")
    assert (restored, "unrecognized feature gate: NoSuchGate" in log) == (before, True)
    assert ("RolloutStopped", "True") in [(each["type"], each["status"]) for each in conditions]
    assert "containerLogMaxFiles: 3" in guest.read("/etc/kubernetes/kubelet.yaml")
    assert (guest.exists("/etc/nodewright-revert"), world.is_cordoned()) == (False, False)


@pytest.mark.parametrize("case", CASES)
def test_a_node_that_is_cut_off_returns_to_its_earlier_state(world, guest, case):
    """RVT-2, RVT-4, RVT-5."""
    package, before, boots = {"version": "1.0.0", "revertAfter": "1m", **CASES[case]}, guest.sh(STATE), guest.boots()
    world.apply(case, packages={"cut": package})
    wait_reverted(world, case)
    assert (guest.sh(STATE), guest.boots() - boots) == (before, 2 * (package.get("interrupt") == REBOOT))


def test_a_power_cut_before_the_confirmation_does_not_stop_the_revert(world, guest):
    """RVT-2."""
    late = "[Unit]\nAfter=systemd-networkd.service\nBefore=kubelet.service\n[Service]\nExecStartPre=sleep 10"
    unit = {
        "name": "nw-cut.service",
        "content": BLACKHOLE.replace("[Service]", late),
    }  # networkd removes earlier routes
    script = {"name": "signal", "apply": "echo now-cut >/dev/ttyS0; sleep 60", "undo": "true"}
    package = {
        "version": "1.0.0",
        "revertAfter": "1m",
        "host": {"units": [unit | {"state": "Started"}], "scripts": [script]},
    }
    before = guest.sh(STATE)
    world.apply("power", packages={"cut": package})
    guest.wait("the write", lambda: "now-cut" in guest.console(), within=420)
    guest.cut_power()
    wait_reverted(world, "power")
    assert guest.sh(STATE) == before


def test_good_kernel_arguments_cost_one_reboot_and_one_further_job(world, guest):
    """RVT-3, RVT-5."""
    package = {"version": "1.0.0", "revertAfter": "10m", "interrupt": REBOOT, "host": {"kernelArguments": ["nw.good"]}}
    boots = guest.boots()
    world.apply("good", packages={"tuning": package})
    world.wait_complete("good", within=720)
    selector = "--selector=nodewright.nvidia.com/name=good,nodewright.nvidia.com/stage=confirm"
    assert (len(world.get("jobs", "--all-namespaces", selector)["items"]), guest.boots()) == (1, boots + 1)
    assert guest.sh(f"{LEFTOVERS}; grep -l nw.good /proc/cmdline /boot/grub/grub.cfg | wc -l") == "2"

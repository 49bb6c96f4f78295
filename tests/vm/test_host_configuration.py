"""`kubelet`, `configFiles` and `validate`, as the running kubelet and containerd of both guests see them."""

import json

import pytest

from tests.vm import kubelet
from tests.vm.guest import on_both_guests
from tests.vm.host_packages import observe

pytestmark = on_both_guests

CONTAINERD, CRI = "/etc/containerd/config.toml", "io.containerd.grpc.v1.cri"
FSTAB = {"path": "/etc/fstab", "validate": ["findmnt", "--verify", "--tab-file", "{path}"]}
FIELDS = {
    "maxPods": 150,
    "cpuManagerPolicy": "static",
    "systemReserved": {"cpu": "500m"},
    "evictionHard": {"memory.available": "200Mi"},
}
ACCEPTED = {
    "kubelet": FIELDS,
    "configFiles": [{"path": CONTAINERD, "set": {"plugins": {CRI: {"stream_server_port": "10010"}}}}],
    "lines": [FSTAB | {"line": "nw /media tmpfs defaults 0 0"}],
}
REJECTED = {
    "no CRI": ({"configFiles": [{"path": CONTAINERD, "set": {"disabled_plugins": [CRI]}}]}, "CRI plugin would not"),
    "a flag": ({"kubelet": {"podPidsLimit": 4096}}, "the kubelet's flag --pod-max-pids overrides"),
    "validate": ({"lines": [FSTAB | {"line": "/dev/vdz /nw-none ext4 defaults 0 0"}]}, "validate rejected"),
}
_FILES = "find /etc/{fstab,containerd,kubernetes,systemd/system} /var/lib/nodewright-boot"
COMMANDS = {
    "port": "ss -Hltnp sport = :10010 | grep -o containerd",
    "mount": "findmnt -no SOURCE /media",
    "state": "cat /var/lib/kubelet/cpu_manager_state",
    "crashes": "systemctl show -P NRestarts kubelet containerd",
    "files": f"{_FILES} -type f -exec md5sum {{}} + | sort",
    "modes": f"{_FILES} -printf '%p %M %u %Z\\n' | sort",
    "rewritten": "journalctl -b -q -u kubelet -g 'sets the keys of NodeWright' | wc -l",
}


@pytest.fixture(scope="module")
def life(quick, guest):
    """What the guest showed after each step. One package has all the items, so that they share their restarts."""
    seen = {}

    def run(name, host, *stages, check=True):
        interrupt = {"type": "service", "services": ["containerd", "kubelet"]}
        for each in stages:
            result = quick.stage(each, name, {"version": "1.0.0", "host": host, "interrupt": interrupt}, check=check)
            print(result.log, flush=True)
        return result

    def look(step, **more):
        fields = kubelet.in_force(guest)
        guest.wait("the CPU manager", lambda: guest.exists("/var/lib/kubelet/cpu_manager_state"))
        seen[step] = {"kubelet": fields, **observe(guest, COMMANDS), **more}

    with kubelet.standalone(guest, "--pod-max-pids=-1"):
        look("original")
        run("keys", ACCEPTED, "config", "interrupt")
        look("applied")
        guest.reboot()
        look("rebooted")
        run("keys", ACCEPTED, "post-interrupt")
        for name, (host, _) in REJECTED.items():
            look(name, result=run("rejected", host, "config", check=False))
        run("keys", ACCEPTED, "uninstall", "uninstall-interrupt")
        guest.sh("umount /media")
        look("removed")
    return seen


@pytest.mark.parametrize("step", ["applied", "rebooted"])
def test_the_kubelet_has_the_fields_and_keeps_all_others(life, step):
    """CFG-2. That includes the other eviction thresholds, whether they are defaults or in the host's file."""
    original = life["original"]["kubelet"]
    assert len(original["evictionHard"]) > 1
    assert all(original.get(name) != value for name, value in FIELDS.items())
    thresholds = original["evictionHard"] | FIELDS["evictionHard"]
    assert life[step]["kubelet"] == original | FIELDS | {"evictionHard": thresholds}


def test_the_fields_are_set_again_only_where_the_boot_wrote_the_file(life, variant):
    """CFG-2."""
    assert life["rebooted"]["rewritten"] == ("1" if variant else "0")


def test_the_cpu_manager_changes_its_policy_without_a_crash(life):
    """CFG-2."""
    steps = [life[step] for step in ("original", "applied", "rebooted", "removed")]
    assert [json.loads(each["state"])["policyName"] for each in steps] == ["none", "static", "static", "none"]
    assert {each["crashes"] for each in steps} == {"0 0"}


def test_containerd_listens_on_the_port_of_its_key(life):
    """CFG-1."""
    ports = [life[step]["port"] for step in ("original", "applied", "rebooted", "removed")]
    assert ports == ["", "containerd", "containerd", ""]


def test_a_line_that_validate_accepts_takes_effect(life):
    """CFG-3."""
    assert (life["original"]["mount"], life["rebooted"]["mount"]) == ("", "nw")


@pytest.mark.parametrize("name", REJECTED)
def test_a_rejected_change_says_why_and_leaves_the_files(life, name):
    """CFG-2, CFG-3."""
    result = life[name]["result"]
    assert (result.code, REJECTED[name][1] in result.log) == (1, True), result.log
    assert [life[name][each] for each in ("files", "modes")] == [life["rebooted"][each] for each in ("files", "modes")]


@pytest.mark.parametrize("what", ["kubelet", "files", "modes"])
def test_the_uninstall_returns_to_the_original(life, what):
    """CFG-1, CFG-2."""
    assert life["applied"][what] != life["original"][what] == life["removed"][what]

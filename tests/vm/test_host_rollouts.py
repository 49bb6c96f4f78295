"""Host packages through the operator, with the guest as a node."""

import json

from tests.unit.host.trees import manifest
from tests.vm import kubelet
from tests.vm.guest import on_both_guests


def test_the_starter_sets_its_sysctl_explains_a_bad_value_and_restores_the_original(world, guest):
    """HST-2, HST-4, HST-9."""
    starter, original, boots = world.plugin("init"), guest.sh("sysctl -n vm.swappiness"), guest.boots()
    world.cluster.kubectl("label", "node", guest.name, "example.com/nodewright=enabled")
    world.cluster.kubectl("apply", "-f", "-", stdin=starter)
    world.wait("the sysctl", lambda: guest.sh("sysctl -n vm.swappiness") == "1")
    world.wait_complete("demo")
    world.cluster.kubectl("apply", "-f", "-", stdin=starter.replace("swappiness: 1", "swappiness: 999"))
    world.wait("a failed attempt", lambda: world.entry("demo", guest).get("restarts"))
    assert "the kernel rejected '999'" in " ".join(world.plugin("explain", "demo").split())
    world.cluster.kubectl("apply", "-f", "-", stdin=starter.replace("vm.swappiness: 1", ""))
    world.wait_complete("demo")
    assert (guest.sh("sysctl -n vm.swappiness"), guest.boots()) == (original, boots)


def test_sysctls_a_unit_and_kernel_arguments_need_exactly_one_reboot(world, guest):
    """HST-1 to HST-3."""
    host = {
        "files": [{"path": "/etc/nw-token", "contentFrom": {"secretKeyRef": {"name": "token", "key": "value"}}}],
        "sysctls": {"kernel.shmmni": 6000},
        "kernelArguments": ["nw.together"],
        "units": [
            {"name": "nw-together.service", "content": "[Service]\nExecStart=/bin/sleep infinity\n", "state": "Started"}
        ],
    }
    boots = guest.boots()
    world.cluster.kubectl("-n", "nodewright", "create", "secret", "generic", "token", "--from-literal=value=hunter2")
    world.apply("together", packages={"tuning": {"version": "1.0.0", "interrupt": {"type": "reboot"}, "host": host}})
    world.wait_complete("together")
    shown = "sysctl -n kernel.shmmni; systemctl is-active nw-together; grep -o nw.together /proc/cmdline"
    assert guest.sh(f"{shown}; cat /etc/nw-token").split() == ["6000", "active", "nw.together", "hunter2"]
    assert (guest.boots(), world.is_cordoned()) == (boots + 1, False)


@on_both_guests
def test_max_pods_raises_the_capacity_across_a_reboot_until_it_is_removed(world, guest, variant):
    """CFG-2."""

    def roll_out(host):
        interrupt = {"type": "service", "services": ["kubelet"]}
        body = manifest("pods", pods={"version": "1.0.0", "interrupt": interrupt, "host": host})
        world.cluster.kubectl("apply", "-f", "-", stdin=json.dumps(body))  # a server-side apply cannot empty a map
        world.wait_complete("pods")

    def capacity():
        return int(world.node()["status"]["capacity"]["pods"]), kubelet.in_force(guest)["maxPods"]

    original, boots = 58 if variant else 110, guest.boots()
    assert capacity() == (original, original)
    roll_out({"kubelet": {"maxPods": 200}})
    assert capacity() == (200, 200)
    since = world.revision()
    guest.reboot()
    world.wait_ready()
    assert capacity() == (200, 200)
    assert {each["status"]["capacity"]["pods"] for each in world.changes("nodes", since)} == {"200"}
    roll_out({})
    assert (capacity(), guest.boots(), world.is_cordoned()) == ((original, original), boots + 1, False)

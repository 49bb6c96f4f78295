"""Reboots through the operator, with each way in which a real host shuts down (full mode)."""

import json
from contextlib import contextmanager

from tests import shutdowns
from tests.vm.world import is_ready

REBOOT = {"type": "reboot"}
NOTE_BOOT = {"post-interrupt": "cat /proc/sys/kernel/random/boot_id >/var/post-interrupt-boot"}


def test_a_plain_reboot_follows_an_eviction_and_activates_a_kernel_argument(world, guest):
    """SAF-5, INT-5, AGT-5."""
    steps = {
        "config": """
            test -e /var/workload-stopped
            mkdir -p /etc/default/grub.d
            echo 'GRUB_CMDLINE_LINUX="$GRUB_CMDLINE_LINUX audit_backlog_limit=321"' >/etc/default/grub.d/plain.cfg
            update-grub
        """,
        **NOTE_BOOT,
    }
    package = world.package("plain", steps, interrupt=REBOOT)
    with one_reboot(world, "plain") as since:
        run_pod(world, "workload", on_sigterm="touch /host/workload-stopped; exit")
        world.apply("plain", packages={"plain": package}, drainConfig={"force": True})
    assert "audit_backlog_limit=321" in guest.read("/proc/cmdline").split()
    workload = [pod for pod in world.changes("pods", since) if pod["metadata"]["name"] == "workload"][-1]
    assert "EvictionByEvictionAPI" in [each.get("reason") for each in workload["status"]["conditions"]]


def test_a_graceful_node_shutdown_is_not_a_failure(world, guest):
    """SAF-5: the kubelet ends the interrupt's pod and rejects its successors."""
    package = world.package("graceful", NOTE_BOOT, interrupt=REBOOT)
    enable_graceful_shutdown(world)
    with one_reboot(world, "graceful") as since, inhibited(guest):
        world.apply("graceful", packages={"graceful": package})
        world.wait(
            "a rejected pod",
            lambda: any(pod["status"].get("reason") == "NodeShutdown" for pod in world.changes("pods", since)),
            within=450,
        )
        explained = world.plugin("explain", "graceful", "-o", "json")
    assert "AwaitingReboot" in explained


def test_a_delayed_shutdown_is_awaited(world, guest):
    """SAF-5, AGT-5: the node stays Ready for much longer than the agent's first wait."""
    package = world.package("delayed", NOTE_BOOT, interrupt=REBOOT)
    with one_reboot(world, "delayed"), inhibited(guest):
        world.apply("delayed", packages={"delayed": package})
        await_reboot_request(world, "delayed")
        world.wait("two of the agent's waits", lambda: len(interrupt_log(guest, "delayed").splitlines()) >= 4)
        assert is_ready(world.node())
        explained = world.plugin("explain", "delayed", "-o", "json")
    assert "AwaitingReboot" in explained


def test_the_cordon_outlasts_a_package_that_is_replaced_during_a_delayed_shutdown(world, guest):
    """SAF-5: deleting the Job does not take back its reboot."""
    first = world.package("replaced", {}, interrupt=REBOOT)
    second = world.package("successor", {"apply": NOTE_BOOT["post-interrupt"]})
    with one_reboot(world, "replaced"), inhibited(guest):
        world.apply("replaced", packages={"replaced": first})
        await_reboot_request(world, "replaced")
        world.apply("replaced", packages={"successor": second})
        world.wait("the change", lambda: world.get("nodewright", "replaced")["status"]["observedGeneration"] == 2)
        guest.sh("sleep 45")  # longer than a deleted pod's grace period
        assert world.is_cordoned()


@contextmanager
def one_reboot(world, name):
    """Assert that the block's rollout completes with one reboot, under a cordon and without a failed attempt."""
    guest = world.guest
    boots, old_boot, since = guest.boots(), guest.boot_id(), world.revision()
    yield since
    world.wait_complete(name)
    assert guest.boots() == boots + 1
    assert guest.sh("cat /var/post-interrupt-boot") == guest.boot_id() != old_boot
    assert interrupt_log(guest, name).count("node_restart_0: reboot\n") == 1
    nodes = world.changes("nodes", since)
    shutdowns.assert_cordoned_until_the_boot_and_never_erroring(nodes)
    if name in shutdowns.EXPECTED:
        assert shutdowns.course(nodes, world.changes("pods", since)) == shutdowns.EXPECTED[name]
    assert not world.is_cordoned()
    assert "RebootNotConfirmed" not in world.warnings(name)


@contextmanager
def inhibited(guest):
    """Delay a shutdown until the block ends."""
    guest.write("/run/systemd/logind.conf.d/zz-test.conf", "[Login]\nInhibitDelayMaxSec=3600\n")
    guest.sh("systemctl kill --signal=HUP systemd-logind")
    guest.sh("systemd-run --unit=inhibitor systemd-inhibit --who=the-test --what=shutdown --mode=delay sleep infinity")
    guest.wait("the inhibitor", lambda: "the-test" in guest.sh("systemd-inhibit --list"))
    try:
        yield
    finally:
        guest.attempt("systemctl stop --no-block inhibitor")


def enable_graceful_shutdown(world):
    """Turn on the kubelet's graceful node shutdown until the next boot."""
    guest = world.guest
    guest.sh("""
        cp /etc/kubernetes/kubelet.yaml /run/kubelet.yaml
        printf 'shutdownGracePeriod: 90s\\nshutdownGracePeriodCriticalPods: 45s\\n' >>/run/kubelet.yaml
        mount --bind /run/kubelet.yaml /etc/kubernetes/kubelet.yaml
        systemctl restart kubelet
    """)
    world.wait("the kubelet's inhibitor", lambda: "kubelet" in guest.sh("systemd-inhibit --list"))


def await_reboot_request(world, name):
    world.wait("the interrupt", lambda: world.entry(name, world.guest).get("stage") == "interrupt", within=450)
    world.wait("the reboot request", lambda: "waiting 10 s" in interrupt_log(world.guest, name))


def interrupt_log(guest, name):
    return guest.attempt(f"cat /var/log/skyhook/{name}/*/*/node_restart_0-*.log").stdout


def run_pod(world, name, *, on_sigterm):
    container = {
        "name": "main",
        "image": world.images.pause_image,
        "command": ["sh", "-c", f"trap '{on_sigterm}' TERM; sleep 9999999 & wait"],
        "volumeMounts": [{"name": "var", "mountPath": "/host"}],
    }
    volumes = [{"name": "var", "hostPath": {"path": "/var"}}]
    spec = {"nodeName": world.guest.name, "hostNetwork": True, "containers": [container], "volumes": volumes}
    pod = {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name}, "spec": spec}
    world.cluster.kubectl("create", "-f", "-", stdin=json.dumps(pod))
    world.wait(f"{name} to run", lambda: world.get("pod", name)["status"]["phase"] == "Running")

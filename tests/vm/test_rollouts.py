"""Rollouts during which the kubelet, the runtime or the whole host goes away (full mode)."""

INSPECT = """
    for each in /proc/self/ns/*; do echo "${each##*/}=$(readlink $each)"; done
    echo "umask=$(umask)"
    echo "user=$(id -u):$(id -g)"
    echo "home=$HOME"
    echo "hostname=$(hostname)"
    echo "control-group=$(cat /proc/self/cgroup)"
    echo "oom-score=$(cat /proc/self/oom_score_adj)"
    echo "open-files=$(ulimit -n)"
    echo "devices=$(stat -c %d /dev /dev/shm /proc /sys /run /tmp | xargs)"
    grep -E '^(CapEff|Seccomp|NoNewPrivs|SigBlk):' /proc/self/status | tr : =
"""


def test_containerd_and_the_kubelet_are_restarted_once_under_their_own_pod(world, guest):
    """AGT-5, SAF-9."""
    services, boots = ["containerd", "kubelet"], guest.boots()

    def starts():
        return [guest.sh(f"journalctl -b -o cat _PID=1 UNIT={each}.service").count("Started ") for each in services]

    before = starts()
    package = world.package("runtime", {}, interrupt={"type": "service", "services": services})
    world.apply("runtime", packages={"runtime": package})
    world.wait_complete("runtime")
    assert starts() == [count + 1 for count in before]
    assert (guest.boots(), world.is_cordoned()) == (boots, False)


def test_a_package_survives_a_power_cut_between_its_steps_and_is_uninstalled(world, guest):
    """AGT-4, AGT-8."""
    steps = {
        "apply": [
            "echo ran >>/var/power-runs; cp /bin/bash /var/power-copy",
            "if [ -e /run/first-boot ]; then echo cut-the-rollout >/dev/ttyS0; sleep 3600; fi",
        ],
        "uninstall": "rm /var/power-copy",
    }
    guest.sh("touch /run/first-boot; sysctl -w vm.dirty_writeback_centisecs=0")
    boots = guest.boots()
    world.apply("power", packages={"power": world.package("power", steps, uninstall={"enabled": True})})
    guest.wait("the second step", lambda: "cut-the-rollout" in guest.console())
    guest.cut_power()
    world.wait_complete("power")
    guest.sh("cmp /bin/bash /var/power-copy")
    assert guest.read("/var/power-runs") == "ran\n"

    world.delete("power")
    assert not guest.exists("/var/power-copy")
    assert not guest.exists("/var/lib/skyhook/power/flags/power/1.0.0/apply_ALL_CHECKED")
    assert guest.boots() == boots + 1


def test_reapply_on_reboot_restores_a_setting_that_the_reboot_lost(world, guest):
    """RTR-5, CON-17."""
    package = world.package("reapply", {"apply": "sysctl -w kernel.shmmni=5000; echo ran >>/var/reapply-runs"})
    boots = guest.boots()
    world.stop_operator()
    world.start_operator(REAPPLY_ON_REBOOT="true")
    try:
        world.apply("reapply", packages={"reapply": package})
        world.wait_complete("reapply")
        guest.reboot()
        world.wait("the second apply", lambda: guest.read("/var/reapply-runs") != "ran\n")
        world.wait_complete("reapply")
    finally:
        world.stop_operator()
        world.start_operator()
    assert guest.sh("sysctl -n kernel.shmmni; cat /var/reapply-runs").split() == ["5000", "ran", "ran"]
    assert guest.boots() == boots + 1


def test_a_step_differs_from_a_root_shell_only_as_documented(world, guest):
    """AGT-3: the table in docs/packages.md."""
    script = f"({INSPECT}) >/run/inspecting; mv /run/inspecting /run/inspected"
    world.apply("inspect", packages={"inspect": world.package("inspect", {"apply": script})})
    world.wait("the step", lambda: guest.exists("/run/inspected"))
    step, shell = (set(guest.sh(each).splitlines()) for each in ("cat /run/inspected", INSPECT))
    different = {line.partition("=")[0] for line in step ^ shell}
    assert {"mnt", "control-group"} <= different <= {"mnt", "control-group", "oom-score", "open-files"}, sorted(
        step ^ shell
    )

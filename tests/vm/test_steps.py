"""What a step can change on a real host (quick mode)."""

from concurrent.futures import ThreadPoolExecutor


def test_a_step_runs_on_the_host_and_only_once(quick, guest):
    """AGT-3, AGT-4."""
    steps = {"apply": "cat configmaps/greeting /etc/hostname >>/var/once"}
    package = quick.package("once", steps, configMap={"greeting": "hello "})
    quick.stage("apply", "once", package)
    quick.stage("apply", "once", package)
    assert guest.read("/var/once") == "hello vm\n"


def test_a_step_sets_the_hosts_value_of_every_namespaced_sysctl(quick, guest):
    """CON-17: these belong to the IPC, network and UTS namespaces, and to none."""
    wanted = {
        "kernel.shmmax": "123456789",
        "kernel.msgmax": "16000",
        "fs.mqueue.msg_max": "77",
        "net.ipv4.tcp_fin_timeout": "47",
        "kernel.domainname": "example",
        "vm.vfs_cache_pressure": "77",
    }
    script = f"sysctl -w {' '.join(f'{key}={value}' for key, value in wanted.items())}"
    quick.stage("apply", "sysctls", quick.package("sysctls", {"apply": script}))
    assert guest.sh(f"sysctl -n {' '.join(wanted)}").split() == list(wanted.values())


def test_mounts_and_daemons_reach_the_host_only_in_the_documented_ways(quick, guest):
    """AGT-3."""
    script = """
        mkdir /mnt/plain /mnt/entered
        mount -t tmpfs step /mnt/plain
        nsenter --target 1 --mount -- mount -t tmpfs step /mnt/entered
        nohup sleep 7001 >/dev/null 2>&1 &
        systemd-run --unit=kept sleep 7002
    """
    quick.stage("apply", "mounts", quick.package("mounts", {"apply": script}))
    assert guest.sh("findmnt -rno TARGET --source step") == "/mnt/entered"
    assert guest.sh("ps -C sleep -o args= | grep -o 700.") == "7002"


def test_a_power_cut_loses_no_write_of_a_step_that_is_flagged_as_done(quick, guest):
    """AGT-8: also on another file system than that of the flags."""
    guest.sh("truncate -s 32M /var/disk; mkfs.ext4 -q /var/disk; mkdir /data; mount -o loop /var/disk /data; sync")
    guest.sh("sysctl -w vm.dirty_writeback_centisecs=0")  # or a slow run would give the kernel time to write
    steps = [
        "echo ran >>/var/cut-runs; cp /bin/bash /var/cut-copy; cp /bin/bash /data/cut-copy",
        "if [ -e /run/first-boot ]; then echo cut-the-quick-run >/dev/ttyS0; sleep 3600; fi",
    ]
    guest.write("/run/first-boot", "")
    package, boots = quick.package("cut", {"apply": steps}), guest.boots()
    with ThreadPoolExecutor() as pool:
        pool.submit(quick.stage, "apply", "cut", package, check=False)
        guest.wait("the second step", lambda: "cut-the-quick-run" in guest.console())
        guest.cut_power()
    guest.sh("mount -o loop /var/disk /data")
    assert "step apply-1: skipped" in quick.stage("apply", "cut", package).log
    guest.sh("cmp /bin/bash /var/cut-copy; cmp /bin/bash /data/cut-copy; umount /data")
    assert (guest.read("/var/cut-runs"), guest.boots()) == ("ran\n", boots + 1)

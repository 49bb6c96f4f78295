"""Items whose effect only a running host can tell (CFG-4)."""

from tests.vm.host_packages import apt_repository, stage


def test_an_alias_stands_for_its_unit_and_a_provider_for_its_virtual_package(quick, guest):
    """CFG-4."""
    install = "[Install]\nWantedBy=multi-user.target\nAlias=nw-alias.service\n"
    guest.write("/usr/lib/systemd/system/nw-real.service", f"[Service]\nExecStart=/bin/sleep infinity\n{install}")
    guest.sh("systemctl -q enable --now nw-real")
    apt_repository(guest, ("nw-impl", "1", ""))
    host = {"units": [{"name": "nw-alias.service", "state": "Stopped"}], "osPackages": [{"name": "nw-impl-virtual"}]}

    def states():
        return guest.attempt("systemctl is-enabled nw-real; systemctl is-active nw-real").stdout.split()

    stage(quick, "stand-ins", host)
    assert states() == ["disabled", "inactive"]
    assert guest.sh("dpkg-query -Wf '${db:Status-Status}' nw-impl") == "installed"
    assert " -> " not in stage(quick, "stand-ins", host).log
    stage(quick, "stand-ins", {})
    assert states() == ["enabled", "active"]


def test_a_hidden_parameter_of_a_loaded_module_needs_a_reboot(quick, guest):
    """CFG-4."""
    guest.sh("modprobe dummy; ln -s /bin/true /usr/local/sbin/update-initramfs")  # it takes minutes
    host = {"kernelModules": [{"name": "dummy", "parameters": ["numdummies=2"]}]}
    try:
        result = stage(quick, "hidden", host, check=False)
        assert (result.code, "loaded without numdummies=2" in result.log) == (1, True)
        stage(quick, "hidden", host, reboot=True)
        guest.reboot()
        stage(quick, "hidden", host, mode="post-interrupt", reboot=True)
        assert guest.exists("/sys/class/net/dummy1")
    finally:
        stage(quick, "hidden", {})
        guest.sh("rm /usr/local/sbin/update-initramfs; modprobe -r dummy")


def test_pages_that_the_cpu_lacks_fail_before_any_write(quick, guest):
    """CFG-4."""
    result = stage(quick, "pages", {"kernelArguments": ["hugepagesz=1G", "hugepages=1"]}, reboot=True, check=False)
    assert (result.code, "the CPU has no pages of 1G" in result.log) == (1, True)
    assert guest.sh("grep -rl hugepagesz /etc/default /boot/grub/grub.cfg | cat") == ""


def test_an_interrupt_for_a_missing_unit_fails_before_any_write(quick, guest):
    """CFG-4."""
    host, interrupt = (
        {"files": [{"path": "/etc/nw-early", "content": ""}]},
        {"type": "service", "services": ["nw-none"]},
    )
    result = quick.stage("config", "no-unit", {"version": "1.0.0", "host": host, "interrupt": interrupt}, check=False)
    assert (result.code, "has no unit nw-none.service" in result.log, guest.exists("/etc/nw-early")) == (1, True, False)

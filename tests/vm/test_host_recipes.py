"""The recipes of deploy/samples/host, unchanged. They share one reboot instead of their own interrupts."""

import pytest
import yaml

from tests.vm.host_packages import RECIPES, apt_repository, observe

INSTALLER = (
    '#!/bin/sh\nif [ "$1" = --uninstall ]; then rm /opt/vendor/version; else echo "$2" >/opt/vendor/version; fi\n'
)
TOOLKIT = "/etc/nvidia-container-runtime/config.toml"
EFFECTS = {
    "sysctls": ("sysctl -n fs.inotify.max_user_instances net.core.somaxconn", "8192 8192"),
    "huge-pages": ("sysctl -n vm.nr_hugepages; grep -o passthrough=1 /proc/cmdline", "128 passthrough=1"),
    "block-module": ("modprobe tipc || echo blocked", "blocked"),
    "containerd-limits": ("systemctl show -P LimitMEMLOCK containerd", "infinity"),
    "registry-mirror": ("grep -c mirror.example.com /etc/containerd/certs.d/registry.example.com/hosts.toml", "1"),
    "ca-certificate": ("openssl verify /var/tmp/ca.crt", "/var/tmp/ca.crt: OK"),
    "iscsi": ("systemctl is-active iscsid; cat /sys/module/iscsi_tcp/initstate", "active live"),
    "kubelet-setting": ("grep serializeImagePulls /etc/kubernetes/kubelet.yaml", "serializeImagePulls: false"),
    "cpu-manager": ("grep cpuManagerPolicy /etc/kubernetes/kubelet.yaml", "cpuManagerPolicy: static"),
    "nvidia-container-toolkit": (f"grep -c ^accept-nvidia {TOOLKIT}", "2"),
    "vendor-installer": ("cat /opt/vendor/version", "4.2.0"),
}


@pytest.fixture(scope="module")
def seen(request, quick, guest):
    """What the guest showed before the recipes, with them, and after their uninstall."""
    assert {path.stem for path in RECIPES.iterdir()} == {*EFFECTS, "reboot-when-required"}  # that one sets nothing
    selected = [item.callspec.params["name"] for item in request.session.items if item.path == request.path]
    packages = {
        name: yaml.safe_load((RECIPES / f"{name}.yaml").read_text())["spec"]["packages"][name] for name in selected
    }
    apt_repository(guest)
    guest.write(TOOLKIT, "disable-require = false\n\n[nvidia-container-cli]\nenvironment = []\n")
    guest.sh("openssl req -x509 -newkey ed25519 -nodes -subj /CN=test -keyout /dev/null -out /var/tmp/ca.crt")
    sources = {"company-ca": {"ca.crt": guest.read("/var/tmp/ca.crt")}, "vendor-installer": {"install.sh": INSTALLER}}
    commands = {name: command for name, (command, _) in EFFECTS.items()}
    found = {"original": observe(guest, commands)}
    for mode in ("config", "uninstall"):
        for name, package in sorted(packages.items()):
            found[mode, name] = quick.stage(mode, name, package, secrets=sources, check=False)
            print(found[mode, name].log, flush=True)
        guest.reboot()
        found[mode] = observe(guest, commands)
    return found


@pytest.mark.parametrize("name", EFFECTS)
def test_a_recipe_takes_effect_and_is_undone(seen, name):
    """HST-3, HST-4."""
    assert (seen["config", name].code, seen["uninstall", name].code) == (0, 0)
    assert seen["config"][name] == EFFECTS[name][1] != seen["original"][name]
    assert seen["uninstall"][name] == seen["original"][name]

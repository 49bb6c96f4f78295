"""Host packages through the operator, with the guest as a node."""

import yaml

from tests.vm.host_packages import RECIPES, apt_repository, observe

INSTALLER = (
    '#!/bin/sh\nif [ "$1" = --uninstall ]; then rm /opt/vendor/version; else echo "$2" >/opt/vendor/version; fi\n'
)
EFFECTS = {
    "sysctls": ("sysctl -n fs.inotify.max_user_watches", "1048576"),
    "huge-pages": ("sysctl -n vm.nr_hugepages; grep -o iommu=pt /proc/cmdline", "128 iommu=pt"),
    "block-module": ("modprobe tipc || echo blocked", "blocked"),
    "containerd-limits": ("prlimit -l -o SOFT --noheadings -p $(systemctl show -P MainPID containerd)", "unlimited"),
    "registry-mirror": ("grep -c mirror.example.com /etc/containerd/certs.d/registry.example.com/hosts.toml", "1"),
    "ca-certificate": ("openssl verify /var/tmp/ca.crt", "/var/tmp/ca.crt: OK"),
    "iscsi": ("systemctl is-active iscsid; cat /sys/module/iscsi_tcp/initstate", "active live"),
    "kubelet-setting": ("grep serializeImagePulls /etc/kubernetes/kubelet.yaml", "serializeImagePulls: false"),
    "vendor-installer": ("cat /opt/vendor/version", "4.2.0"),
}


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


def test_all_recipes_roll_out_with_one_reboot_and_are_undone_with_another(world, guest):
    """HST-1 to HST-4. The recipes include sysctls, units and kernel arguments. Here they share one NodeWright."""
    packages = {
        path.stem: yaml.safe_load(path.read_text())["spec"]["packages"][path.stem] for path in RECIPES.iterdir()
    }
    assert packages.keys() == EFFECTS.keys()
    apt_repository(guest)
    guest.sh("ln -sf /etc/kubernetes/kubelet.yaml /var/lib/kubelet/config.yaml")
    guest.sh("openssl req -x509 -newkey ed25519 -nodes -subj /CN=test -keyout /dev/null -out /var/tmp/ca.crt")
    create = ("-n", "nodewright", "create")
    world.cluster.kubectl(
        *create, "secret", "generic", "company-ca", f"--from-literal=ca.crt={guest.read('/var/tmp/ca.crt')}"
    )
    world.cluster.kubectl(*create, "configmap", "vendor-installer", f"--from-literal=install.sh={INSTALLER}")
    commands = {name: command for name, (command, _) in EFFECTS.items()}
    original, boots = observe(guest, commands), guest.boots()

    world.apply("recipes", packages=packages)
    world.wait_complete("recipes", within=1500)
    assert observe(guest, commands) == {name: effect for name, (_, effect) in EFFECTS.items()}
    assert (guest.boots(), world.is_cordoned()) == (boots + 1, False)

    world.cluster.kubectl("delete", "nodewright", "recipes", "--wait=false")
    world.wait("the uninstall", lambda: "recipes" not in world.names("nodewrights"), within=1500)
    assert observe(guest, commands) == original
    assert guest.boots() == boots + 2

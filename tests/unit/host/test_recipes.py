"""Each recipe, unchanged, on directories that imitate seven platforms. The programs are stand-ins."""

import re
import shutil
import subprocess
from pathlib import Path

import pytest
import yaml

from nodewright.agent.declared import restarts
from nodewright.agent.declared.machine import Machine, Result
from nodewright.agent.declared.package import HostPackage
from nodewright.agent.errors import AgentError
from tests.unit.host.trees import Tree

RECIPES = Path(__file__).parents[3] / "deploy/samples/host"
NAMES = (
    "sysctls",
    "huge-pages",
    "block-module",
    "containerd-limits",
    "ca-certificate",
    "iscsi",
    "reboot-when-required",
)
OWN_UNITS = ("kubelet.service", "containerd.service")
EKS_FILES = {
    "/etc/sysctl.conf": "fs.inotify.max_user_watches=524288\n",
    "/etc/containerd/config.toml": 'base_runtime_spec = "/etc/containerd/base-runtime-spec.json"\n',
    "/etc/containerd/base-runtime-spec.json": '{"process": {"rlimits": [{"type": "RLIMIT_NOFILE"}]}}',
}
AKS_FILES = {
    "/etc/modprobe.d/CIS.conf": "install tipc /bin/true\n",
    "/etc/systemd/system/containerd.service.d/set_ulimits.conf": "[Service]\nLimitMEMLOCK=65536\n",
}
# The content of /etc/default/grub where grubby is used, the units, and other files.
PLATFORMS = {
    "EKS AL2023": ('GRUB_CMDLINE_LINUX_DEFAULT="quiet"\n', OWN_UNITS, EKS_FILES),
    "EKS Ubuntu": (None, ("snap.kubelet-eks.daemon.service", "containerd.service"), {}),
    "AKS Ubuntu": (None, OWN_UNITS, AKS_FILES),
    "GKE Ubuntu": (None, OWN_UNITS, {}),
    "kubeadm Ubuntu": (None, OWN_UNITS, {}),
    "kubeadm RHEL 9": ('GRUB_CMDLINE_LINUX="ro"\n', OWN_UNITS, {}),
    "RKE2 Ubuntu": (None, ("rke2-agent.service",), {}),
}
REJECTED = {("containerd-limits", "RKE2 Ubuntu"): "no unit containerd.service, because rke2-agent.service runs it"}
WARNED = {("sysctls", "EKS AL2023"): "/etc/sysctl.conf sets it to 524288"}
THP = "/sys/kernel/mm/transparent_hugepage/enabled"


def build(tools, platform):
    defaults, units, files = PLATFORMS[platform]
    tools.systemd(*units)
    tools.modprobe("iscsi_tcp", "tipc")
    tools.add("systemd-tmpfiles")
    if defaults is None:
        tools.update_grub()
        tools.add("update-initramfs")
        tools.packages("apt-get", **{"open-iscsi": ("open-iscsi", "iscsid.service")})
    else:
        tools.grubby(defaults)
        tools.add("dracut")
        tools.packages("dnf", **{"iscsi-initiator-utils": ("iscsi-initiator-utils", "iscsid.service")})
    for path, text in {THP: "always\n", "/bin/sh": "", "/etc/default/other": "", **files}.items():
        tools.tree.put(path, text)


@pytest.mark.parametrize("platform", PLATFORMS)
@pytest.mark.parametrize("name", [*NAMES, "vendor-installer"])
def test_a_recipe_works_or_fails_before_its_first_write(tools, monkeypatch, name, platform):
    """CFG-4, HST-5"""
    (package,) = yaml.safe_load((RECIPES / f"{name}.yaml").read_text())["spec"]["packages"].values()
    host, ran = package["host"], []
    build(tools, platform)
    for key in host.get("sysctls", ()):
        tools.tree.put(f"/proc/sys/{key.replace('.', '/')}", "1\n")

    def script(_, part, *rest):
        ran.append(part)
        return Result(part, int(part == "check" and "apply" not in ran), "", "")

    def apply(declared):
        restarts.check(declared, package.get("interrupt", {}).get("services", ()))
        return HostPackage.apply(declared)

    monkeypatch.setattr(Machine, "script", script)
    sources = {"Secret/company-ca/ca.crt": b"a", "ConfigMap/vendor-installer/install.sh": b"a"}
    before = tools.tree.snapshot()
    if error := REJECTED.get((name, platform)):
        with pytest.raises(AgentError, match=error):
            tools.tree._call(apply, host, "demo/tuning", live=True, sources=sources)
        assert tools.tree.snapshot() == before
        return
    applied = tools.tree._call(apply, host, "demo/tuning", live=True, sources=sources)
    tools.reboot()
    if "hugepages=128" in tools.entry:
        tools.tree.put("/sys/kernel/mm/hugepages/hugepages-2048kB/nr_hugepages", "128")
    found, warning = tools.compare(host, sources=sources), WARNED.get((name, platform))
    assert (found.differences, found.unknown, bool(applied.differences)) == ([], {}, name != "reboot-when-required")
    assert [warning in each for each in found.warnings] == [True] * bool(warning), found.warnings
    assert name != "iscsi" or "iscsid.service" in tools.active
    tools.apply({})
    kept = [
        {path: each for path, each in found.items() if path.startswith("etc/")}
        for found in (before, tools.tree.snapshot())
    ]
    assert kept[0] == kept[1]


@pytest.mark.parametrize(
    ("program", "bundle"),
    [
        ("update-ca-trust", "etc/pki/tls/certs/ca-bundle.crt"),
        ("update-ca-certificates", "etc/ssl/certs/ca-certificates.crt"),
    ],
)
def test_the_recipe_for_a_ca_uses_the_trust_store_that_the_host_has(tmp_path, program, bundle):
    """CFG-4: its scripts run in a shell, with their paths moved below a directory."""
    (package,) = yaml.safe_load((RECIPES / "ca-certificate.yaml").read_text())["spec"]["packages"].values()
    (scripts,), tree = package["host"]["scripts"], Tree(tmp_path)
    anchors = "etc/pki/ca-trust/source/anchors" if program == "update-ca-trust" else "usr/local/share/ca-certificates"
    for path in (bundle, f"{anchors}/other", package["host"]["files"][0]["path"]):
        tree.put(path, "ours\n" * path.endswith("company-ca.crt"))
    tree.put(f"bin/{program}", f"#!/bin/sh\ncat {tree / anchors}/* >{tree / bundle}\n", 0o755)
    tree.put("bin/openssl", '#!/bin/sh\ngrep -qFf "$7" "$6"\n', 0o755)
    for name in ("cat", "cp", "grep", "rm"):
        (tree / f"bin/{name}").symlink_to(shutil.which(name))

    def run(part):
        text = re.sub(r"(?<=[ =])/(etc|usr)/", rf"{tmp_path}/\1/", scripts[part])
        return subprocess.run(["/bin/sh", "-ec", text], env={"PATH": str(tree / "bin")}, check=False).returncode

    assert [run(part) for part in ("check", "apply", "check", "undo")] == [1, 0, 0, 0]
    assert tree.text(bundle) == ""

"""Which file systems are flushed, and when (AGT-8). `tests/vm` cuts the power."""

import errno
import os
from pathlib import Path

import pytest

from nodewright.agent import mounts
from tests.unit.agent.rig import flag, step

MOUNTS = [
    ("8:1", "", "ext4"),
    ("8:2", "boot/efi", "vfat"),
    ("0:1", "etc", "overlay"),
    ("8:1", "home", "ext4"),
    ("0:2", "shared", "nfs4"),
    ("8:5", "covered", "xfs"),
    ("0:3", "covered", "fuse.sshfs"),
    ("0:4", "run/containerd/io.containerd.runtime.v2.task/k8s.io/id/rootfs", "overlay"),
    ("8:3", "var/lib/kubelet/pods/uid/volumes/kubernetes.io~csi/data/mount", "xfs"),
    ("8:3", "var/lib/kubelet/plugins/kubernetes.io/csi/driver/id/globalmount", "xfs"),
]


@pytest.fixture
def on_flush(rig, monkeypatch):
    table = [mounts.Mount(device, rig.root / path, kind) for device, path, kind in MOUNTS]
    for mount in table:
        mount.point.mkdir(parents=True, exist_ok=True)
    paths = {mount.point.stat().st_ino: str(mount.point.relative_to(rig.root)) for mount in table}
    monkeypatch.setattr(mounts, "table", lambda: [mounts.Mount("0:9", Path("/"), "overlay"), *table])
    return lambda act: monkeypatch.setattr(mounts, "libc", lambda _, file: act(paths[os.fstat(file).st_ino]))


def test_only_the_hosts_own_disks_are_flushed_even_without_steps(rig, on_flush):
    """AGT-8."""
    flushed = []
    on_flush(flushed.append)
    rig.package({})
    assert rig.run("apply").code == 0
    assert flushed == [".", "boot/efi", "etc"]


@pytest.mark.parametrize("mode", ["apply", "config", "upgrade", "post-interrupt", "uninstall", "apply-check"])
def test_the_disks_are_flushed_between_each_step_and_its_flag(rig, on_flush, mode):
    """AGT-8."""
    seen = set()
    on_flush(lambda _: seen.add((len(rig.ran), len(rig.flags()))))
    rig.package({mode: [step("a"), step("b")]})
    assert rig.run(mode).code == 0
    assert seen == {(1, 0), (2, 1)}


@pytest.mark.parametrize(("broken", "code", "flags"), [(".", 1, set()), ("boot/efi", 0, {flag("a.sh")})])
def test_a_broken_disk_is_named_and_only_the_root_fails_the_step(rig, on_flush, broken, code, flags):
    """AGT-8."""

    def flush(path):
        if path == broken:
            raise OSError(errno.EIO, "Input/output error")

    on_flush(flush)
    rig.package({"apply": [step("a")]})
    result = rig.run("apply")
    assert (result.code, rig.flags()) == (code, flags)
    assert f"{Path('/', broken)} on the host cannot be flushed" in result.err

"""A host package's restart of `kubelet` and `containerd`."""

import pytest

from nodewright.agent import cri
from nodewright.agent.settings import HOST_SERVICES

pytestmark = pytest.mark.usefixtures("chroot")


def restart(rig, *services, of_host=True):
    rig.host_program("systemctl", "exit 0")
    rig.environment[HOST_SERVICES] = " ".join(services) * of_host
    return rig.interrupt("service_restart", *services)


@pytest.mark.parametrize(("of_host", "units"), [(True, ["k3s-agent.service"]), (False, ["containerd", "kubelet"])])
def test_only_for_a_host_package_the_unit_that_runs_both_is_restarted_once(rig, of_host, units):
    """CFG-2."""
    (rig.root / "etc/systemd/system").mkdir(parents=True)
    (rig.root / "etc/systemd/system/k3s-agent.service").touch()
    assert restart(rig, "containerd", "kubelet", of_host=of_host).code == 0
    assert rig.host_ran[1:] == [f"systemctl restart {each}" for each in units]


@pytest.mark.parametrize(("before", "after", "code"), [(True, True, 0), (True, False, 1), (False, False, 0)])
def test_a_cri_that_answered_must_answer_after_the_restart(rig, monkeypatch, before, after, code):
    """CFG-3."""
    monkeypatch.setattr(cri, "START_SECONDS", 0)
    monkeypatch.setattr(cri, "answers", lambda _: after if "systemctl restart containerd" in rig.host_ran else before)
    result = restart(rig, "containerd")
    assert (result.code, "its CRI does not answer" in result.err) == (code, bool(code))

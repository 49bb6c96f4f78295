"""A rollback restarts what the withdrawn revision restarted."""

import pytest

from nodewright.model.effective_spec import _with_interrupt


def package(version, services):
    return {"version": version, "image": "pkg", "interrupt": {"type": "service", "services": services}}


@pytest.mark.parametrize(
    ("target", "withdrawn", "restarted"),
    [
        (["containerd"], ["kubelet"], ["containerd", "kubelet"]),
        (["containerd"], ["kubelet", "containerd"], ["containerd", "kubelet"]),
        (["kubelet", "containerd"], ["containerd"], ["kubelet", "containerd"]),
    ],
)
def test_a_rollback_restarts_the_services_of_both_revisions(target, withdrawn, restarted):
    """RBK-4: else the kubelet would keep a setting whose file has been restored."""
    effective = _with_interrupt(package("1.0.0", target), package("2.0.0", withdrawn))
    assert effective["interrupt"] == {"type": "service", "services": restarted}

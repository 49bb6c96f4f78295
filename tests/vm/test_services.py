"""Service interrupts against the real systemd (quick mode)."""

import pytest

BROKEN = {
    "dies": "ExecStart=/bin/sh -c 'exit 7'",
    "dies-soon": "ExecStart=/bin/sh -c 'sleep 1; exit 7'",
    "waits-to-restart": "ExecStart=/bin/sh -c 'exit 7'\nRestart=always\nRestartSec=600",
    "crash-loop": "ExecStart=/bin/sh -c 'sleep 2; exit 7'\nRestart=always\nRestartSec=0",
    "never-starts": "Type=oneshot\nExecStart=/bin/sh -c 'exit 7'",
}
HEALTHY = {"daemon": "ExecStart=/bin/sleep infinity", "oneshot": "Type=oneshot\nExecStart=/bin/true"}


@pytest.fixture
def restart(quick, guest):
    def run(name, service):
        guest.write(f"/run/systemd/system/{name}.service", f"[Unit]\nStartLimitIntervalSec=0\n[Service]\n{service}\n")
        guest.sh("systemctl daemon-reload")  # a retried interrupt does not repeat its own
        package = {"version": "1.0.0", "image": "unused", "interrupt": {"type": "service", "services": [name]}}
        return quick.stage("interrupt", name, package, check=False)

    yield run
    guest.attempt(f"systemctl stop {' '.join([*BROKEN, *HEALTHY])}; systemctl reset-failed")


@pytest.mark.parametrize("name", BROKEN)
def test_a_service_that_does_not_stay_up_fails_the_interrupt_with_its_status(restart, name):
    """AGT-5."""
    result = restart(name, BROKEN[name])
    assert result.code == 1, result.log
    assert f"Loaded: loaded (/run/systemd/system/{name}.service" in result.log


@pytest.mark.parametrize("name", HEALTHY)
def test_the_next_attempt_restarts_a_fixed_service(restart, guest, name):
    """AGT-5: earlier crashes do not count, and neither does a service that has finished its work."""
    assert restart(name, BROKEN["crash-loop"]).code == 1
    result = restart(name, f"ExecStartPre=/bin/touch /run/{name}-started\n{HEALTHY[name]}")
    assert result.code == 0, result.log
    assert f"systemctl restart {name}\n" in result.log
    assert guest.exists(f"/run/{name}-started")

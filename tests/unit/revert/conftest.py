import os
import tempfile
from functools import partial

import pytest

from nodewright.agent import disks, systemd
from nodewright.agent.declared import machine, stage
from nodewright.agent.declared.machine import Machine
from nodewright.agent.declared.revert import confirmation
from tests.unit.revert.hosts import Host, build_programs
from tests.unit.revert.kernels import KernelHost


@pytest.fixture(scope="session")
def programs(tmp_path_factory):
    if os.geteuid() != 0:
        pytest.skip("a chroot needs root")
    root = tmp_path_factory.mktemp("programs")
    build_programs(root)
    return root


@pytest.fixture
def host(tmp_path, programs, monkeypatch):
    def script(self, name, interpreter, text):  # the chroot has no /proc/PID/fd
        return self.ask(*interpreter, "-c", text)

    monkeypatch.setattr(os, "fsync", lambda descriptor: None)  # the virtual machine's tests cut the power
    monkeypatch.setattr(disks, "flush", lambda *_: None)
    monkeypatch.setattr(confirmation, "PAUSE_SECONDS", 0)
    monkeypatch.setattr(systemd, "SETTLE_SECONDS", 0)
    monkeypatch.setattr(machine, "_memory_file", partial(tempfile.TemporaryFile, "a+b"))  # a Python may lack memfd
    monkeypatch.setattr(Machine, "script", script)
    monkeypatch.setattr(stage, "TERMINATION_LOG", tmp_path / "message")
    return Host(tmp_path / "root", programs)


@pytest.fixture
def debian(host, tmp_path, programs):
    return KernelHost(tmp_path / "debian", programs)

"""The machine's containerd and one from its Go module. `nox -s containerd` runs these tests; they need root."""

import os
import shutil

import pytest

from tests.containerd import daemons
from tests.unit.host.trees import Tree


@pytest.fixture(scope="session", params=["1", "2"], ids=["Debian's", "Go module"])
def major(request):
    needed = "containerd" if request.param == "1" else "go"
    if os.geteuid() != 0 or not shutil.which(needed):
        pytest.skip(f"needs root and {needed}")
    return request.param


@pytest.fixture(scope="session")
def program(major, tmp_path_factory):
    source = shutil.which("containerd") if major == "1" else daemons.from_go_module()
    return shutil.copy(source, tmp_path_factory.mktemp("program"))


@pytest.fixture
def tree(tmp_path, program, monkeypatch):
    monkeypatch.setattr(os, "fsync", lambda descriptor: None)
    tree = Tree(tmp_path / "root")
    daemons.install(tree, program)
    return tree

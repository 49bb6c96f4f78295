import os

import pytest

from tests.unit.host.tools import Tools
from tests.unit.host.trees import Tree


@pytest.fixture
def tree(tmp_path, monkeypatch):
    monkeypatch.setattr(os, "fsync", lambda descriptor: None)  # the virtual machine's tests cut the power
    return Tree(tmp_path / "root")


@pytest.fixture
def tools(tree, monkeypatch):
    return Tools(tree, monkeypatch)

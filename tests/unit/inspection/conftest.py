import os

import pytest

from nodewright.agent.declared import stage
from tests.unit.inspection.fleets import Fleet, packages


@pytest.fixture(autouse=True)
def message(tmp_path, monkeypatch):
    """The file of the termination message."""
    monkeypatch.setattr(os, "fsync", lambda descriptor: None)
    monkeypatch.setattr(stage, "TERMINATION_LOG", tmp_path / "message")
    stage.TERMINATION_LOG.touch()
    return stage.TERMINATION_LOG


@pytest.fixture
def fleet(tmp_path):
    """Make a fleet with one host package. With `done`, it is rolled out."""

    def make(nodes=1, *, done=False, spec=None, **package):
        world = Fleet(tmp_path, nodes)
        world.cr(**{"packages": packages(**package), "interruptionBudget": {"count": 1}} | (spec or {}))
        if done:
            world.wait(600)
            assert set(world.statuses().values()) == {"complete"}
            for record in (world.boots, world.cordons, world.inspections, world.log, world.started):
                record.clear()
        return world

    return make

"""What the engine has worked out of a spec goes with that spec: one may hold a mebibyte of configuration, and be edited
all day.
"""

import gc
import weakref
from typing import Any

import pytest

from tests.unit.engine.world import CR_NAME, World, package


@pytest.mark.parametrize("more", [{}, {"configMap": {"a.conf": "1"}}, {"interrupt": {"type": "noop"}}], ids=str)
def test_a_spec_that_was_replaced_is_let_go(more: dict[str, Any]) -> None:
    world = World("n1", "n2")
    seen: list[weakref.ref[Any]] = []
    for number in range(4):
        world.cr(packages={"kernel": package(version=f"1.0.{number}", **more)})
        world.run()
        spec = world.crs[CR_NAME].spec
        assert spec is not None
        seen += [weakref.ref(spec), weakref.ref(spec.packages["kernel"])]
    gc.collect()
    assert [each() is not None for each in seen] == [False] * 6 + [True] * 2

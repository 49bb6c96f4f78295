"""What daily drift detection adds to the engine's memory and to a reconcile, on nodes that are complete.

Run `python -m tests.benchmarks.drift_pass [nodes]`. The two engines take turns, so that load affects both alike.
"""

import sys
import time
import tracemalloc
from statistics import median

import msgspec

from controller_runtime.memory import settle_garbage_collector
from nodewright.api import keys
from nodewright.engine.plan import Engine
from nodewright.model import inspection
from nodewright.model.journal import Journal
from nodewright.model.objects import Node
from nodewright.model.plan import Plan
from nodewright.model.snapshot import Snapshot
from tests.benchmarks.plan_pass import CHANGED, copy_of
from tests.unit.engine.objects import ListedObjects
from tests.unit.engine.world import CR_NAME, World, package

_KEY = keys.inspect_key(CR_NAME)


class Fleet:
    """An engine that knows its nodes. `size` is the bytes of both."""

    def __init__(self, count: int, **fields: object) -> None:
        self._world = world = World("pattern")
        world.cr(packages={"kernel": package(**fields)})
        world.run()
        self._crs, self._objects = tuple(world.crs.values()), ListedObjects(configmaps={})
        tracemalloc.start()
        self._nodes = {node.name: node for node in map(self._node, range(count))}
        self._engine, self._journal = Engine(world.settings), Journal()
        while self._plan().wake_at == world.now:
            pass
        self.size = tracemalloc.get_traced_memory()[0]
        tracemalloc.stop()

    def reconcile(self, changed: int) -> float:
        """Return the milliseconds of a reconcile after that many nodes have changed."""
        for name in list(self._nodes)[:changed]:
            self._nodes[name] = copy_of(self._nodes[name], name, self._world.version())
            self._journal.node_changed(self._nodes[name])
        begun = time.process_time()
        assert not self._plan().nodes
        return (time.process_time() - begun) * 1000

    def _plan(self) -> Plan:
        crs, nodes = self._crs, self._nodes.values()
        snapshot = Snapshot(cr=crs[0], crs=crs, nodes=nodes, objects=self._objects, journal=self._journal)
        return self._engine.plan(snapshot, self._world.now)

    def _node(self, number: int) -> Node:
        node, replace = copy_of(self._world.nodes["pattern"], f"node-{number:04}"), msgspec.structs.replace
        annotations = dict(node.metadata.annotations)
        for name, each in inspection.parse(annotations.get(_KEY)).items():
            same = replace(each, time=int(self._world.now), report=inspection.Report(inspection.Result.SAME))
            annotations[_KEY] = inspection.dump({name: same}) or ""
        return replace(node, metadata=replace(node.metadata, annotations=annotations))


def main(count: int = 5000) -> None:
    """Measure and print."""
    plain, watched = Fleet(count), Fleet(count, driftDetection={})
    settle_garbage_collector()
    print(f"{count} nodes: drift detection adds {(watched.size - plain.size) / 2**20:.1f} MiB")
    for changed in (0, 1, CHANGED):
        pairs = [(plain.reconcile(changed), watched.reconcile(changed)) for _ in range(100)]
        before, after = map(median, zip(*pairs, strict=True))
        print(f"{changed} changed: {before:.2f} ms without, {after:.2f} ms with it ({after / before:.2f} times)")


if __name__ == "__main__":
    main(*map(int, sys.argv[1:]))

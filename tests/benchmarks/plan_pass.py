"""What a pass of the engine costs, in milliseconds: the longest of the first ones, one in which nothing changed, and
one in which some nodes did. The event loop stands still for as long, so no pass should take more than a second.

Run `python -m tests.benchmarks.plan_pass [nodes]`; without a number it measures 1,000 nodes, and how a rollout begins
on 5,000. A second number is that of NodeWrights that are complete on all of these nodes: then their passes are
measured, and nothing else. The store is played by dicts of tuples; nothing is written. First passes are measured in CPU
time, others in the best of several runs.
"""

import gc
import sys
import time
from collections.abc import Callable, Iterable
from statistics import quantiles
from typing import TypeVar

import msgspec

from controller_runtime.memory import settle_garbage_collector
from nodewright.api import keys
from nodewright.engine.plan import Engine
from nodewright.model.journal import Journal
from nodewright.model.objects import ConfigMap, Job, Node, Pod
from nodewright.model.plan import Plan
from nodewright.model.snapshot import Snapshot
from tests.unit.engine.objects import ListedObjects
from tests.unit.engine.world import CR_NAME, World, package

T = TypeVar("T", Job, Pod)
CHANGED = 20


def finished_world(count: int) -> World:
    """A rollout of one package that has ended everywhere, its Jobs retained."""
    world = World(*(f"node-{i:04}" for i in range(count)))
    world.cr(packages={"kernel": package()})
    while True:
        world.settle(limit=count)
        if not world.turn():
            return world


def fresh_world(count: int) -> World:
    """A CR that has just been made, without a budget: every node is to be picked."""
    world = World(*(f"node-{i:04}" for i in range(count)))
    world.cr(packages={"kernel": package()})
    return world


def snapshot_of(
    world: World, nodes: dict[str, Node], jobs: dict[str, tuple[Job, ...]], pods: dict[str, tuple[Pod, ...]]
) -> Snapshot:
    """A snapshot whose answers are as cheap as the store's."""
    every = tuple(job for on_node in jobs.values() for job in on_node)
    metadata = tuple(world.configmaps.values())
    return Snapshot(
        cr=world.crs[CR_NAME],
        crs=tuple(world.crs.values()),
        nodes=tuple(nodes.values()),
        objects=_Objects(world, jobs, pods, every, metadata),
    )


class _Objects(ListedObjects):
    def __init__(
        self,
        world: World,
        jobs: dict[str, tuple[Job, ...]],
        pods: dict[str, tuple[Pod, ...]],
        every: tuple[Job, ...],
        metadata: tuple[ConfigMap, ...],
    ) -> None:
        super().__init__(configmaps=world.configmaps)
        self._at, self._pods_at, self._every, self._metadata = jobs, pods, every, metadata

    def jobs_on(self, _cr: str, node: str) -> tuple[Job, ...]:
        return self._at.get(node, ())

    def pods_on(self, _cr: str, node: str) -> tuple[Pod, ...]:
        return self._pods_at.get(node, ())

    def jobs_of(self, _cr: str) -> tuple[Job, ...]:
        return self._every

    def configmaps_of(self, _cr: str) -> tuple[ConfigMap, ...]:
        return ()

    def metadata_of(self, _cr: str) -> tuple[ConfigMap, ...]:
        return self._metadata


def milliseconds(call: Callable[[], object], repeat: int) -> float:
    """The best of several runs."""
    best = float("inf")
    for _ in range(repeat):
        gc.collect()
        begun = time.perf_counter()
        call()
        best = min(best, time.perf_counter() - begun)
    return best * 1000


def first_passes(world: World, snapshot: Snapshot) -> str:
    """The passes of a new engine up to the first that decides, and the one after it; nothing is written."""
    longest, count = 0.0, 0
    for _ in range(3):
        engine, took, deciding = Engine(world.settings), list[float](), 0
        while deciding < 2:
            gc.collect()
            begun = time.process_time()
            deciding += engine.plan(snapshot, world.now).status is not None
            took.append((time.process_time() - begun) * 1000)
        longest, count = min(longest or max(took), max(took)), len(took) - 1
    return f"{count} first passes, the longest {longest:.1f} ms"


def begin(count: int) -> None:
    """Measure how a rollout begins, and print it."""
    world = fresh_world(count)
    print(f"{count} nodes, a rollout begins: {first_passes(world, snapshot_of(world, dict(world.nodes), {}, {}))}")


def deletion_passes(world: World) -> str:
    """The passes of a new engine on a CR that was deleted, up to the first portion that is written and the one after
    it.
    """
    before = dict(world.crs)
    world.delete_cr()
    snapshot = snapshot_of(world, dict(world.nodes), _by_node(world.jobs.values()), _by_node(world.pods.values()))
    engine, took, written = Engine(world.settings), list[float](), 0
    while written < 2:
        gc.collect()
        begun = time.process_time()
        written += bool(engine.plan(snapshot_of_same(snapshot), world.now).nodes)
        took.append((time.process_time() - begun) * 1000)
    world.crs.update(before)
    return f"{len(took)} passes, the longest {max(took):.1f} ms"


def main(count: int) -> None:
    """Measure and print."""
    begin(count)
    world = finished_world(count)
    nodes = dict(world.nodes)
    jobs, pods = _by_node(world.jobs.values()), _by_node(world.pods.values())
    snapshot, now = snapshot_of(world, nodes, jobs, pods), world.now
    print(f"{count} nodes, the operator starts after one: {first_passes(world, snapshot)}")
    engine = Engine(world.settings)
    while engine.plan(snapshot, now).wake_at == now:
        pass
    print(f"{count} nodes, a deletion: {deletion_passes(world)}")
    steady = milliseconds(lambda: engine.plan(snapshot_of_same(snapshot), now), 20)
    changed = milliseconds(_changing(engine, world, nodes, jobs, pods), 10)
    built = milliseconds(engine.plan(snapshot, now).status.build, 3)  # type: ignore[union-attr]
    print(f"{count} nodes: steady pass {steady:.2f} ms, {CHANGED} changed {changed:.1f} ms, status {built:.1f} ms")


def beside_each_other(count: int, crs: int) -> None:
    """Measure the passes of NodeWrights that are complete on the same nodes, of which some change, and print it."""
    names = [f"cr-{number:02}" for number in range(crs)]
    world = World("pattern")
    for name in names:
        world.cr(name, packages={"kernel": package()})
    world.run()
    (pattern,) = world.nodes.values()
    nodes = {f"node-{number:04}": copy_of(pattern, f"node-{number:04}") for number in range(count)}
    engine, every, objects = Engine(world.settings), tuple(world.crs.values()), ListedObjects(configmaps={})
    journal = Journal()
    settle_garbage_collector()

    def plan(name: str) -> tuple[float, Plan]:
        snapshot = Snapshot(cr=world.crs[name], crs=every, nodes=nodes.values(), objects=objects, journal=journal)
        begun = time.process_time()
        made = engine.plan(snapshot, world.now)
        return (time.process_time() - begun) * 1000, made

    first: list[float] = []
    for name in names:
        wake_at: float | None = world.now
        while wake_at == world.now:
            took, made = plan(name)
            wake_at = made.wake_at
            first.append(took)
    later: list[float] = []
    for number in range(50):
        for name in list(nodes)[number * CHANGED : (number + 1) * CHANGED]:
            nodes[name] = copy_of(nodes[name], name, version=world.version())
            journal.node_changed(nodes[name])
        later += (plan(name)[0] for name in names)
    print(
        f"{crs} NodeWrights on {count} nodes: {_percentiles(first)} at first, "
        f"{_percentiles(later)} with {CHANGED} changed"
    )


def copy_of(node: Node, name: str, version: str = "1") -> Node:
    """A node like this one under another name."""
    metadata = msgspec.structs.replace(node.metadata, name=name, uid=f"uid-{name}", resource_version=version)
    return msgspec.structs.replace(node, metadata=metadata)


def _percentiles(took: list[float]) -> str:
    cuts = quantiles(took, n=100)
    return f"{len(took)} passes, p50 {cuts[49]:.1f}, p99 {cuts[98]:.1f}, max {max(took):.1f} ms"


def snapshot_of_same(snapshot: Snapshot) -> Snapshot:
    """A new snapshot of the same objects, as each pass gets one."""
    return Snapshot(cr=snapshot.cr, crs=snapshot.crs, nodes=(*snapshot.nodes,), objects=snapshot.objects)


def _changing(
    engine: Engine,
    world: World,
    nodes: dict[str, Node],
    jobs: dict[str, tuple[Job, ...]],
    pods: dict[str, tuple[Pod, ...]],
) -> Callable[[], object]:
    def call() -> object:
        for name in list(nodes)[:CHANGED]:
            node = nodes[name]
            nodes[name] = msgspec.structs.replace(
                node, metadata=msgspec.structs.replace(node.metadata, resource_version=world.version())
            )
        return engine.plan(snapshot_of(world, nodes, jobs, pods), world.now)

    return call


def _by_node(items: Iterable[T]) -> dict[str, tuple[T, ...]]:
    found: dict[str, list[T]] = {}
    for item in items:
        found.setdefault(item.metadata.labels[keys.LABEL_NODE], []).append(item)
    return {label: tuple(on_node) for label, on_node in found.items()}


if __name__ == "__main__":
    numbers = [int(each) for each in sys.argv[1:]]
    if len(numbers) == 2:
        beside_each_other(*numbers)
    else:
        main(*numbers or [1000])
    if not numbers:
        begin(5000)

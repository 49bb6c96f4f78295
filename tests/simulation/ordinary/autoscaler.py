"""An autoscaler that acts as Karpenter does in tests/neighbours. One pod fills a node, and a cordon moves it."""

import asyncio

LABELS = {"example.com/nodewright": "enabled"}
_REQUIRED = {"key": "nodewright.nvidia.com", "value": "runtime-required", "effect": "NoSchedule"}
_UNREGISTERED = {"key": "karpenter.sh/unregistered", "effect": "NoExecute"}
_TICK, _CONSOLIDATION, _REGISTRATION = 10.0, 20.0, 30.0


class Autoscaler:
    """`taints` is how many of the guide's two start-up taints the pool has."""

    def __init__(self, fleet, pods, taints=0):
        self._fleet, self._pods, self._taints = fleet, pods, taints
        self._busy, self._starting, self._registering, self._empty_since = [], [], 0, {}
        self.launched = 0
        self.lost = []
        """The machines that were consolidated during their change."""
        fleet.start(self._run(), "autoscaler")

    async def _run(self):
        while True:
            self._schedule()
            await self._consolidate()
            await asyncio.sleep(_TICK)

    def _schedule(self):
        self._starting = [each for each in self._starting if not each.serves]
        staying = [each for each in self._busy if each.serves]
        self._busy = (staying + [it for it in self._fleet.machines if it.serves and it not in staying])[: self._pods]
        expected = [each for each in self._starting if self._taints == 2 or not each.node.spec.unschedulable]
        for _ in range(self._pods - len(self._busy) - len(expected) - self._registering):
            self.launched += 1
            self._registering += 1
            self._fleet.start(self._launch(), "launch")

    async def _launch(self):
        await asyncio.sleep(_REGISTRATION)
        machine = await self._fleet.join(LABELS, taints=[_UNREGISTERED])
        machine.gpus(8)
        await asyncio.sleep(3)
        self._fleet.hand.node(machine.name, {"spec": {"taints": [_REQUIRED] * bool(self._taints)}})
        self._starting.append(machine)
        self._registering -= 1

    async def _consolidate(self):
        """Neither a cordon nor a reboot keeps an empty node. One that has never served stays."""
        now, kept = self._fleet.loop.time(), self._busy + self._starting
        self._empty_since = {
            each: self._empty_since.get(each, now)
            for each in self._fleet.machines
            if each.node and each not in kept and "karpenter.sh/do-not-disrupt" not in each.node.metadata.annotations
        }
        for machine, since in self._empty_since.items():
            if now >= since + _CONSOLIDATION:
                self.lost += [machine] * (bool(machine.ran) and machine.status != "complete")
                machine.taint("karpenter.sh/disrupted")
                await asyncio.sleep(2)
                await machine.delete()

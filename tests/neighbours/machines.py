"""Gives every Node that appears a simulated kubelet, in a thread, and records what happens to the nodes."""

import time
from collections.abc import Iterator
from contextlib import contextmanager

import anyio
from anyio.from_thread import start_blocking_portal

from controller_runtime.cache import Informer
from controller_runtime.clock import SystemClock
from controller_runtime.testing.kubelets import Kubelets, NodeTemplate, Timing
from controller_runtime.testing.ledger import Event
from controller_runtime.testing.rules import parse_rule
from controller_runtime.transport import Client, load_config
from nodewright.api import keys
from nodewright.model.objects import Node
from nodewright.operator.caches.api_resources import NODE
from nodewright.simulator.host_memory import change_of
from nodewright.simulator.simulated_hosts import _reported

GPU = "nvidia.com/gpu"
LABELS = {"example.com/nodewright": "enabled", "nvidia.com/gpu.present": "true"}
_STATUS = f"{keys.PREFIX}status_"


class Machines:
    def __init__(self, portal):
        self._portal = portal
        self.nodes: dict[str, Node] = {}
        self.reset()

    def reset(self):
        self.joined: list[str] = []
        self.removed: dict[str, Node] = {}
        """Each deleted node, as it was before its removal began."""
        self.configured: set[tuple[str, str]] = set()
        self.entries = []
        self.most_cordoned = 0
        self.agent = lambda step: None

    def add(self, name, gpus=1):
        template = NodeTemplate(labels=LABELS, capacity={**NodeTemplate().capacity, GPU: str(gpus)})
        self._portal.call(self._kubelets.add_node, name, template)

    def fail(self, *rules):
        """Set rules as for `simulate --fail`."""
        self._portal.call(self._kubelets.set_rules, [parse_rule(each) for each in rules])

    def ran(self, stage, cr=None):
        """Return the nodes on which the stage has begun."""
        return {each.node for each in list(self.entries) if each.stage == stage and cr in (None, each.cr)}

    @property
    def reboots(self):
        return [each.node for each in list(self.entries) if each.event is Event.REBOOT]

    def record(self, entry):
        """Take an entry of the kubelets' ledger."""
        self.entries.append(entry)

    async def serve(self, kubeconfig, boot_seconds, *, task_status):
        async with Client(await load_config(kubeconfig), user_agent="kubelets") as client:
            timing = Timing(boot_seconds=boot_seconds)
            self._kubelets = Kubelets(client, ledger=self, timing=timing, heartbeat_seconds=0)
            self._kubelets.host = lambda step: self.agent(step) or self._inspect(step)
            informer = Informer(client, NODE, Node, clock=SystemClock())
            informer.store.subscribe(self._changed)
            async with anyio.create_task_group() as self._group:
                self._group.start_soon(self._kubelets.run)
                await self._kubelets.wait_ready()
                self._group.start_soon(informer.run)
                task_status.started()
        await anyio.sleep(1)  # TLS connections close after the client, and need the loop for that

    def stop(self):
        self._group.cancel_scope.cancel()

    def _inspect(self, step):
        """A host differs from a package until its `config` has run, so each new node has updates pending."""
        if step.work and step.stage == "config":
            self.configured.add((step.node, step.package))
        if step.work and step.stage == "inspect":
            return _reported([] if (step.node, step.package) in self.configured else [change_of("osUpdates", "", "")])
        return None

    def _changed(self, change):
        old, new = change.old, change.new
        name = (new or old).name
        self.nodes = {key: node for key, node in (self.nodes | {name: new}).items() if node}
        self.most_cordoned = max(self.most_cordoned, sum(each.spec.unschedulable for each in self.nodes.values()))
        if _shown(old) != _shown(new):
            print(time.strftime("%T"), name[:16], _shown(new))
        if old is None:
            self.joined.append(name)
            if self._kubelets.machine(name) is None:
                self._group.start_soon(self._kubelets.add_node, name)
        elif new is None or any(each.key == "karpenter.sh/disrupted" for each in new.spec.taints):
            self.removed.setdefault(name, old)
        if new is None:
            self._group.start_soon(self._kubelets.delete_node, name)


def _shown(node):
    if node is None:
        return "deleted"
    words = [f"{key.removeprefix(_STATUS)}={it}" for key, it in node.metadata.labels.items() if key.startswith(_STATUS)]
    words += ["protected"] * ("karpenter.sh/do-not-disrupt" in node.metadata.annotations)
    return " ".join(words + sorted({each.key.rpartition("/")[2] for each in node.spec.taints}))


@contextmanager
def open_machines(kubeconfig, boot_seconds) -> Iterator[Machines]:
    with start_blocking_portal() as portal:
        machines = Machines(portal)
        task, _ = portal.start_task(machines.serve, kubeconfig, boot_seconds)
        try:
            yield machines
        finally:
            portal.call(machines.stop)
            task.result()

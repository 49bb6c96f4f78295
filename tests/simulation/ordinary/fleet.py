"""A fleet for scripted histories: the whole operator with its default settings, the plugin, and one NodeWright.

A script sees only what a user sees. Approvals are granted; nothing else happens unless the script does it.
"""

import asyncio
import functools
import inspect
import json
import random
from collections import Counter
from collections.abc import Callable
from unittest import mock

from controller_runtime.observability.protocols import SILENT
from controller_runtime.testing.api_server import EmbeddedClient
from controller_runtime.testing.controllers import Controllers
from controller_runtime.testing.kubelets import Kubelets, NodeTemplate, Timing
from controller_runtime.testing.ledger import Entry, Event
from controller_runtime.testing.rules import Kind, Outcome, Step
from nodewright.operator.caches.api_resources import CONFIG_MAP, CONTROLLER_REVISION, NODEWRIGHT
from nodewright.simulator.embedded_cluster import PATIENT
from nodewright.simulator.simulated_reverts import SimulatedReverts
from tests.faults.reading import KEY, spec, status
from tests.simulation.hand import merged
from tests.simulation.kubectl import Kubectl
from tests.simulation.operators import NAMESPACE
from tests.simulation.ordinary.machine import GPU, PLUGINS, Machine
from tests.simulation.ordinary.manifests import SELECTED
from tests.simulation.scenario import Scenario
from tests.simulation.world import World, crds, play

MINUTE, HOUR = 60.0, 3600.0
_NOT_READY_AFTER = 50.0
_TIMING = Timing(step_of=lambda step: 20.0 * step.work, look_seconds=0.0, boot_seconds=2 * MINUTE)
_STAGES = ("apply", "upgrade", "config", "post-interrupt", "uninstall")


def run(script, nodes: int, *, seed: int = 0, elect: bool = False):
    """Return the result of `await script(fleet)`. A failure has the timeline as a note."""
    results = []

    class Scripted(Fleet):
        async def _play(self) -> None:
            await self._install()
            try:
                with mock.patch("time.time", self._unix_time):  # for the plugin
                    results.append(await script(self))
            except Exception as error:
                error.add_note("\n".join(self.told()[-120:]))
                raise

    names = [f"n{number:03}" for number in range(nodes)]
    report = play(Scenario(seed=seed, nodes=names, crs={}, elect=elect, settings={"plan_interval": 1.0}), kind=Scripted)
    assert not report.problems, report.problems
    return results[0]


def on_fleet(nodes: int, **options):
    """Make a test of `async def script(fleet, ...)`."""

    def decorate(script):
        @functools.wraps(script)
        def test(**given):
            run(functools.partial(script, **given), nodes, **options)

        test.__signature__ = inspect.Signature(list(inspect.signature(script).parameters.values())[1:])
        return test

    return decorate


class Fleet(World):
    def _prepare(self) -> None:
        self.name = ""
        self.machines: list[Machine] = []
        self.reached: list[Machine] = []
        """The machines on which a stage has begun, in that order."""
        self.conditions: dict[str, dict] = {}
        """Those that are true, by type."""
        self.raised = Counter[str]()
        """How often each condition has become true."""
        self.approved: list[str] = []
        """The message of each request for approval."""
        self.registry_is_down = False
        self.host: Callable[[Step], Outcome | None] = lambda _step: None
        self.kubectl, self.outside = Kubectl(self), {"events": SILENT, "progress_seconds": MINUTE}
        self._hooks, self._active_at = [], 0.0
        for name in (NAMESPACE, PLUGINS):
            self.server.load({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}})
        for crd in crds():
            self.server.load(crd)
        client = functools.partial(EmbeddedClient, self.server, clock=self.clock)
        self.kubelets = Kubelets(
            client(user_agent="kubelet"), ledger=self, timing=_TIMING, heartbeat_seconds=0.0, clock=self.clock
        )
        self.kubelets.host = self._decide
        self.controllers = Controllers(
            client(user_agent="controllers"), clock=self.clock, settings=PATIENT, events=False,
            collected=(CONFIG_MAP, CONTROLLER_REVISION, NODEWRIGHT), rng=random.Random(self.scenario.seed),
        )  # fmt: skip
        self._reverts = SimulatedReverts(
            lambda: self.kubelets,
            cuts_off=lambda step: self._machine(step.node).is_cut_off_by_config,
            before_change=lambda step: lambda: self._reverted(self._machine(step.node)),
        )

    async def _install(self) -> None:
        self.start(self.kubelets.run(), "kubelets")
        self.start(self.controllers.run(), "controllers")
        await self.kubelets.wait_ready()
        await self.controllers.wait_ready()
        for _ in self.scenario.nodes:
            await self.join(is_new=False)
        self.start_operator(0)
        await asyncio.sleep(MINUTE)

    # --- what a script does

    async def join(self, labels=None, *, is_new: bool = True, taints=()) -> Machine:
        """A new node has the runtime-required taint, and no GPU until it gets a driver."""
        self.machines.append(machine := Machine(self, f"n{len(self.machines):03}"))
        template = NodeTemplate(
            labels={SELECTED: "true", **(labels or {})},
            taints=taints or [{"key": KEY, "value": "runtime-required", "effect": "NoSchedule"}] * is_new,
            capacity={**NodeTemplate().capacity, **({} if is_new else {GPU: "8"})},
        )
        await self.kubelets.add_node(machine.name, template)
        machine.start_plugin()
        return machine

    def on(self, moment: str, action, *machines: Machine, after: float = 0.0, once: bool = False) -> None:
        """Call `action(machine)` so long after a stage begins, or after `down`, `booted` or `uncordoned`."""
        self._hooks.append((moment, action, machines, after, set() if once else None))

    async def apply(self, objects) -> None:
        """Create the objects, and wait for the result."""
        for each in sorted(objects, key=lambda it: it["kind"] == "NodeWright"):
            await asyncio.sleep(5)
            if each["kind"] == "NodeWright":
                self.name = each["metadata"]["name"]
                self.hand.create_cr(self.name, each["spec"])
            else:
                self.hand.store(each["kind"], each["metadata"]["name"], each["spec"])
        await self.settle()

    async def edit(self, **package) -> None:
        """Patch the package, forget what has happened so far, and wait for the result."""
        self.reached.clear()
        self.raised.clear()
        manifest = spec(self.journal.now.crs[self.name])
        patch = {"packages": dict.fromkeys(manifest["packages"], package)}
        self.note(f"--- the package gets {package}")
        assert not await self.kubectl.apply(self.name, merged(manifest, patch))
        await self.settle()

    async def settle(self, quiet: float = 70 * MINUTE) -> None:
        """Wait until the rollout is complete, or nothing has happened for longer than any timeout."""
        began = self._active_at = self.loop.time()
        while self.loop.time() < self._active_at + (2 * MINUTE if "Ready" in self.conditions else quiet):
            assert self.loop.time() < began + 48 * HOUR, "the rollout neither ends nor stands still"
            await asyncio.sleep(MINUTE)
            for task in self._jobs:
                if task.done() and not task.cancelled():
                    task.result()
            if self.reason("Waiting") == "ApprovalRequired":
                self.approved.append(self.conditions["Waiting"]["message"])
                await self.kubectl.run(f"kubectl nodewright approve {self.name}")

    # --- what it sees

    def reason(self, condition: str) -> str | None:
        return self.conditions.get(condition, {}).get("reason")

    @property
    def unfinished(self) -> list[Machine]:
        return [each for each in self.machines if each.status not in ("complete", "gone")]

    async def explain(self, machine: Machine) -> dict:
        shown = await self.kubectl.run(f"kubectl nodewright explain {self.name} -o json")
        return next(each for each in json.loads(shown)["nodes"] if each["node"] == machine.name)

    def told(self) -> list[str]:
        return [f"{time:7.0f} {text}" for time, _, text in self._notes]

    # --- the hosts and the cluster

    def record(self, entry: Entry) -> None:
        """Take an entry of the kubelets' ledger."""
        machine = self._machine(entry.node)
        if entry.event is Event.REBOOT:
            machine.reboots += 1
            self.start(self._miss_heartbeats(machine), "node controller")
            self._reach("down", machine)
        elif entry.event is Event.START and entry.stage in _STAGES and entry.container.endswith(f"-{entry.stage}"):
            machine.version = entry.version
            machine.ran.append(entry.stage)
            self.reached += [machine] * (machine not in self.reached)
            self._reach(entry.stage, machine)

    def _unix_time(self) -> float:
        return self.clock.now().timestamp()

    def _machine(self, name: str) -> Machine:
        return self.machines[int(name[1:])]

    def _decide(self, step: Step) -> Outcome | None:
        if step.cr and step.pulls and self.registry_is_down:
            return Outcome(kind=Kind.PULL_FAILURE, message="503 Service Unavailable")
        dies = step.reboots and not self._machine(step.node).boots
        return self._reverts.decide(step) or (Outcome(kind=Kind.NEVER_BOOT) if dies else self.host(step))

    def _reverted(self, machine: Machine) -> None:
        machine.reverts += 1
        self._reach("reverted", machine)

    async def _miss_heartbeats(self, machine: Machine) -> None:
        await asyncio.sleep(_NOT_READY_AFTER)
        if (simulated := self.kubelets.machine(machine.name)) and not simulated.up:
            await machine.stop()

    def _reach(self, moment: str, machine: Machine) -> None:
        self.note(f"{machine} {moment}")
        self._active_at = self.loop.time()
        for awaited, action, machines, after, done in self._hooks:
            if awaited == moment and machine in (machines or self.machines) and machine not in (done or ()):
                self.start(self._act(action, machine, after), "script")
                if done is not None:
                    done.add(machine)

    async def _act(self, action, machine: Machine, after: float) -> None:
        await asyncio.sleep(after)
        if inspect.isawaitable(result := action(machine)):
            await result

    def _see(self, moment, cluster) -> None:
        old, new = moment.old, moment.new
        if moment.kind == "NodeWright" and moment.name == self.name and new:
            true = {each["type"]: each for each in status(new).get("conditions", ()) if each["status"] == "True"}
            for kind in sorted(true.keys() - self.conditions.keys()):
                self.raised[kind] += 1
                self.note(f"{kind}={true[kind]['reason']}: {true[kind]['message']}")
            self.conditions = true
        elif moment.kind == "Node" and old and new:
            machine = self._machine(moment.name)
            if old.status.node_info.boot_id != new.status.node_info.boot_id:
                self._reach("booted", machine)
            if old.spec.unschedulable and not new.spec.unschedulable:
                self._reach("uncordoned", machine)
            was = old.metadata.annotations.get(f"{KEY}/status_{self.name}")
            if machine.status != was and machine.status in ("complete", "erroring"):
                self._reach(machine.status, machine)

    def _answered(self, request, answer) -> None:
        """No claim about evictions is checked here."""

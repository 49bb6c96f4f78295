"""The simulated machines: what stages leave on them, what a bad driver does to them, and what they report."""

import asyncio
from typing import TYPE_CHECKING, Any

from controller_runtime.testing.kubelets import NodeTemplate
from controller_runtime.testing.ledger import Entry, Event, Ledger
from controller_runtime.testing.rules import Kind, Outcome, Step, parse_rule
from controller_runtime.testing.virtual_time import EPOCH
from controller_runtime.testing.workload_pods import bare_pod
from nodewright.model.times import rfc3339
from tests.faults.reading import KEY
from tests.simulation.combined.events import lose_label
from tests.simulation.combined.judge.record import Content, Host, Run
from tests.simulation.combined.scenario import GPU, MAIN, POOL, RENAMED

if TYPE_CHECKING:
    from tests.simulation.combined.world import CombinedWorld

STAGE_SECONDS = 10.0
BOOT_SECONDS = 30.0
TRAITS = {
    "cpu-only": "",
    "clock-behind": "",
    "clock-ahead": "",
    "plugin-down": "",
    "full": "stage=pull:refuse_admission",
    "slow-registry": "stage=pull:pull_failure=25,times=1",
    "slow-shutdown": "stage=interrupt:slow_shutdown=40",
    "delayed-shutdown": "stage=~.*interrupt:delayed_shutdown=45",
    "graceful-shutdown": "stage=~.*interrupt:graceful_shutdown=12",
    "slow-tools": "package=tools,container=~tools-(apply|upgrade):succeed=270",
}
"""What can be unusual about a good node, with the kubelet rule that simulates it."""
HARMS = {
    "fails-first": "stage=~apply|upgrade:fail=1",
    "fails-config": "stage=config:fail=1",
    "fails-last": "stage=post-interrupt:fail=1",
    "fails-uninstall": "stage=uninstall:fail=1",
    "skips-reboot": "stage=interrupt:skip_reboot",
    "dies": "stage=interrupt:never_boot",
    "dies-and-is-replaced": "stage=interrupt:never_boot",
    "taints": "",
    "taints-and-is-replaced": "",
    "unlabels": "",
    "gpus": "",
    "gpus-under-load": "",
    "agent": "",
    "plugin": "",
    "probe": "",
    "cuts-off": "",
}
"""What a bad driver can do. An effect with the name of a health check makes that check fail."""
_LABEL_DELAYS = (STAGE_SECONDS + 1.5, STAGE_SECONDS + 8, 3.0, 4 * STAGE_SECONDS)
"""How long after a boot a late label returns: around the end of the interrupt's Job."""
_OWNER = {"apiVersion": "example.com/v1", "kind": "Service", "name": "app", "uid": "app", "controller": True}


def step_seconds(step: Step) -> float:
    is_work = step.first if step.stage == "pull" else step.work
    return STAGE_SECONDS if is_work else 0.0


class Machines(Ledger):
    """Receives the kubelets' ledger."""

    def __init__(self, world: "CombinedWorld") -> None:
        super().__init__()
        self._world, self._record, self._hand = world, world.record, world.hand
        self.harm = world.scenario.harm
        self._checks = {each["name"] for each in world.scenario.crs[MAIN].get("health", {}).get("checks", ())}
        self._harmed: set[Host] = set()
        self.begun: list[tuple[str, Run]] = []
        self._reached: set[Host] = set()
        self._faults: set[tuple[Host, str]] = set()
        """The ailments that no driver causes or cures."""
        self.will_not_boot: set[Host] = set()
        self.registry_is_down = self.labels_are_late = False

    def pull(self, step: Step) -> Outcome | None:
        if not (step.cr and step.pulls and self.registry_is_down):
            return None
        self._world.disturb(self._record.hosts[step.node], "registry")
        return Outcome(kind=Kind.PULL_FAILURE, message="503 Service Unavailable")

    def boot(self, step: Step) -> Outcome | None:
        host = self._record.hosts[step.node]
        if not (step.reboots and host in self.will_not_boot):
            return None
        self.will_not_boot.remove(host)
        self._world.note(f"{host.name} will not boot")
        host.alarm, host.disturbances["death"] = "dead-machine", self._record.now
        return Outcome(kind=Kind.NEVER_BOOT)

    def set_fault(self, host: Host, ailment: str, *, present: bool) -> None:
        (self._faults.add if present else self._faults.discard)((host, ailment))
        if present:
            host.ailments.setdefault(ailment, self._record.now)
        elif host.ailments.get(ailment) != host.disturbances.get("harm") and self._effect(host) != ailment:
            host.ailments.pop(ailment, None)
        if host.gone_at is None:
            (self._report_plugin if ailment == "plugin" else self._report)(host)

    def set_rules(self) -> None:
        rules = [
            f"node={n},{TRAITS[t]}" for n, traits in self._world.scenario.traits.items() for t in traits if TRAITS[t]
        ]
        if self.harm and (rule := HARMS[self.harm["effect"]]):
            nodes = "|".join(self.harm.get("nodes", [".*"]))
            rules.insert(0, f"package=driver,version={self.harm['version']},node=~{nodes},{rule}")
        self._world.kubelets.set_rules(map(parse_rule, rules))

    async def join(self, name: str, *, is_new: bool = False) -> None:
        number = int(name[1:])
        template = NodeTemplate(
            labels={**POOL, "rack": f"r{number // 2}", "tier": f"t{number % 2}"},
            taints=[{"key": KEY, "value": "runtime-required", "effect": "NoSchedule"}] if is_new else (),
            capacity={**NodeTemplate().capacity, **({} if self._has(name, "cpu-only") else {GPU: "8"})},
        )
        await self._world.kubelets.add_node(name, template)

    def furnish(self, host: Host) -> None:
        """Start the node's agents and its workload."""
        self._report(host)
        self.schedule(host)
        if self._has(host.name, "slow-registry"):
            host.slow_pull = True
        if self._has(host.name, "plugin-down"):
            self._status(host, {"allocatable": {GPU: "0"}})

    def schedule(self, host: Host) -> None:
        if host.gone_at is None and host.serves:
            self.add_pod("web", host)

    def add_pod(self, app: str, host: Host, namespace: str = "work", **metadata: Any) -> None:
        pod = bare_pod(f"{app}-{host.name}", namespace=namespace, node=host.name, labels={"app": app})
        pod["spec"]["tolerations"] = [{"operator": "Exists", "effect": "NoExecute"}]
        pod["metadata"] |= {"ownerReferences": [_OWNER], **metadata}
        self._hand.ask("POST", f"/api/v1/namespaces/{namespace}/pods", pod, "application/json")

    def remove_pod(self, app: str, host: Host, namespace: str = "work") -> None:
        self._world.workloads.go(f"/api/v1/namespaces/{namespace}/pods/{app}-{host.name}")

    def heartbeat(self, host: Host) -> None:
        """The node's own agent reports its condition, with the node's clock."""
        if "agent" in self._checks and not host.is_off and "agent" not in host.ailments:
            skew = 7200 * (self._has(host.name, "clock-ahead") - self._has(host.name, "clock-behind"))
            at = rfc3339(EPOCH + self._record.now + skew)
            self._status(host, {"conditions": [{"type": "GpuHealthy", "status": "True", "lastHeartbeatTime": at}]})

    def repair(self, host: Host) -> None:
        """A person fixes the machine, and whatever made the driver harmful."""
        self.harm = {}
        self.set_rules()
        self._world.disturb(host, "user")
        self._faults.discard((host, "gpus"))
        self._heal(host)
        if host.is_off and host.gone_at is None:
            self._world.start(self._world.kubelets.power_on(host.name), "power")

    def booted(self, host: Host) -> None:
        host.is_off, host.active_at = False, self._record.now
        host.ailments.pop("reboot", None)
        self._world.loop.call_later(2, self._replace_ended_pods, host)
        if self.labels_are_late and not host.lost_labels:
            self._world.meanwhile(lose_label(self._world, host, _LABEL_DELAYS[int(host.name[1:]) % len(_LABEL_DELAYS)]))

    def _replace_ended_pods(self, host: Host) -> None:
        """A graceful shutdown ends the DaemonSet's pod instead of leaving it to restart."""
        pod = self._world.journal.workloads.get(f"kube-system/plugin-{host.name}")
        if pod is not None and pod.finished:
            self.remove_pod("plugin", host, "kube-system")
            self.add_pod("plugin", host, "kube-system")

    # --- the ledger

    def record(self, entry: Entry) -> None:
        host = self._record.hosts[entry.node]
        if entry.event is Event.REBOOT:
            self._went_down(host)
        elif entry.stage in ("pull", "inspect", "confirm"):
            self._world.reach(f"{entry.stage}ing", host)
        elif entry.stage and entry.event is Event.START and entry.pod_uid not in host.running:
            self._began(host, entry)
        elif entry.event is Event.END and entry.pod_uid in host.running:
            is_over = entry.container == "done" or entry.outcome != "succeeded"
            if entry.container == "interrupt" and entry.outcome == "succeeded":
                self._interrupted(host, entry.cr, entry.package)
            if is_over:
                self._ended(host, host.running.pop(entry.pod_uid), entry.outcome)

    def _began(self, host: Host, entry: Entry) -> None:
        content = Content(entry.version, self._record.config_of(entry.cr, entry.package, entry.version))
        run = Run(entry.cr, entry.package, entry.stage, content, self._world.ordered_at[entry.job])
        host.running[entry.pod_uid], host.active_at = run, self._record.now
        self._world.note(f"{host.name} runs {run.stage} of {run.package} {content}")
        self.begun.append((host.name, run))
        self._world.observer.stage_began(host, run)
        key, rollout = (run.cr, run.package), self._record.rollouts.get(run.cr)
        if run.stage in ("apply", "upgrade", "config", "uninstall"):
            before, host.installed[key] = host.installed.get(key), None
            interrupt = rollout and rollout.spec["packages"].get(run.package, {}).get("interrupt")
            is_same = run.stage == "config" and (before is None or before == content)
            if interrupt and not is_same and not self._world.host_agents.assignment(entry.job).get("undrained"):
                host.pending[key] = interrupt["type"]
                (host.unfinished.discard if run.stage == "uninstall" else host.unfinished.add)(key)
        host.interrupt = run if run.stage in ("interrupt", "uninstall-interrupt") else None
        if run.package == "driver":
            self._world.reach(run.stage, host)
            is_harmful = self.effect_of(host, content) not in ("", "fails-uninstall")
            if is_harmful and rollout and rollout.health and not host.is_new:
                self._reached.add(host)
                self._world.report.reached = len(self._reached)

    def _ended(self, host: Host, run: Run, outcome: str) -> None:
        key, change = (run.cr, run.package), host.changes.get(run.cr)
        host.active_at = self._record.now
        if change is not None:
            change.ran_at = self._record.now
        if host in self._world.host_agents.declined and run.package == "driver":
            self._world.host_agents.declined.remove(host)
        elif outcome.startswith("failed"):
            self._world.note(f"{host.name} fails {run.stage} of {run.package}")
            host.disturbances["harm"] = self._record.now
            if change is not None:
                change.failed_stage = f"{run.package} {run.stage}"
        if outcome != "succeeded":
            return
        if run.stage == "config":
            host.installed[key] = run.content
        elif run.stage == "uninstall":
            host.installed.pop(key, None)
        elif run.stage == "post-interrupt":
            host.unfinished.discard(key)
        if run.package == "driver" and run.stage in ("config", "uninstall"):
            self._world.loop.call_soon(self._take_effect, host)
        if run.package == "driver" and run.stage == "post-interrupt":
            self._world.reach("verifying", host)

    def _interrupted(self, host: Host, cr: str, package: str) -> None:
        skips = package == "driver" and self._effect(host) == "skips-reboot"
        if skips:
            host.ailments["reboot"] = host.disturbances["harm"] = self._record.now
        host.pending = {k: kind for k, kind in host.pending.items() if k[0] != cr or (kind == "reboot" and not skips)}

    def _went_down(self, host: Host) -> None:
        if not host.is_off:
            self._world.note(f"{host.name} reboots")
            self._world.observer.call("rebooted", host)
            self._world.reach("rebooting", host)
        self._world.observer.call("powered_off", host)
        host.is_off, host.active_at = True, self._record.now
        host.pending = {key: kind for key, kind in host.pending.items() if host.installed.get(key, "absent") is None}
        effect = self._effect(host)
        if effect == "agent":
            self._sicken(host, "agent")  # it does not start again, so its last report stays on the Node
        if effect.startswith("dies"):
            host.disturbances["harm"] = self._record.now
        if effect == "dies-and-is-replaced":
            self._world.meanwhile(self._replace(host))

    # --- harm

    def _effect(self, host: Host) -> str:
        return self.effect_of(host, host.installed.get((RENAMED, "driver"), host.installed.get((MAIN, "driver"))))

    def effect_of(self, host: Host, content: Content | None) -> str:
        """What this driver does to the host."""
        harm = self.harm
        if not harm or content is None or host.name not in harm.get("nodes", [host.name]):
            return ""
        is_bad = content.version == harm.get("version") or content.config.get("driver.conf", "") == harm.get("config")
        return harm["effect"] if is_bad else ""

    def _take_effect(self, host: Host) -> None:
        match effect := self._effect(host):
            case "":
                self._heal(host)
            case "taints" | "unlabels":
                self._world.note(f"the driver {effect} {host.name}")
                self._harmed.add(host)
                self._world.disturb(host, "harm")
                if effect == "taints":
                    self._hand.taint(host.name, "NoSchedule")
                else:
                    self.set_label(host, present=False)
            case "gpus" | "plugin" | "probe":
                self._sicken(host, effect)
            case _:
                self._report(host)

    def loaded(self, host: Host) -> None:
        """The node has run workloads for a while."""
        if self._effect(host) == "gpus-under-load" and host.serves:
            self._sicken(host, "gpus")
        if self._effect(host) == "taints-and-is-replaced" and host.serves and host.gone_at is None:
            self._world.meanwhile(self._taint_and_replace(host))

    async def _taint_and_replace(self, host: Host) -> None:
        """A health agent taints the node. Node repair deletes it while it is Ready, and another one joins."""
        world = self._world
        world.act(f"a health agent taints {host.name}")
        world.disturb(host, "harm")
        self._harmed.add(host)
        self._hand.taint(host.name, "NoSchedule")
        host.sign_since = self._record.now
        await asyncio.sleep(30)
        if host in self._harmed and host.gone_at is None:
            world.act(f"node repair replaces {host.name}")
            await world.kubelets.delete_node(host.name)
            if len(self._record.hosts) < 2 * len(world.scenario.nodes):
                await world.add_node()

    def set_label(self, host: Host, *, present: bool) -> None:
        host.lost_labels = {} if present else POOL
        self._hand.label(host.name, **(POOL if present else dict.fromkeys(POOL)))

    def _sicken(self, host: Host, ailment: str) -> None:
        if ailment != "gpus" or not self._has(host.name, "cpu-only"):
            self._world.note(f"the driver breaks the {ailment} of {host.name}")
            if ailment == "gpus" and ailment not in host.ailments:
                host.lost_gpu_during = tuple(host.changes)
            host.disturbances["harm"] = host.ailments[ailment] = self._record.now
            self._world.loop.call_soon(self._report, host)

    def _heal(self, host: Host) -> None:
        host.ailments = {
            name: since for name, since in host.ailments.items() if name == "ready" or (host, name) in self._faults
        }
        self._report(host)
        if host in self._harmed:
            self._harmed.remove(host)
            host.sign_since = None
            self._hand.untaint(host.name)
            self.set_label(host, present=True)

    async def _replace(self, host: Host) -> None:
        await asyncio.sleep(120)
        if host.is_off and host.gone_at is None:
            self._world.note(f"node repair deletes {host.name}")
            self._world.disturb(host, "harm")
            await self._world.kubelets.delete_node(host.name)

    def _report(self, host: Host) -> None:
        if not self._has(host.name, "cpu-only"):
            broken = (
                "0" if self._has(host.name, "plugin-down") or host.is_new or (host, "gpus") in self._faults else "7"
            )
            self._status(host, {"allocatable": {GPU: broken if "gpus" in host.ailments else "8"}})
        self._report_plugin(host)
        self.heartbeat(host)

    def _report_plugin(self, host: Host) -> None:
        if "plugin" in self._checks:
            (self.remove_pod if "plugin" in host.ailments else self.add_pod)("plugin", host, "kube-system")

    def _status(self, host: Host, status: dict[str, Any]) -> None:
        host.gpus = status.get("allocatable", {}).get(GPU, host.gpus)
        path = f"/api/v1/nodes/{host.name}/status"
        self._hand.ask("PATCH", path, {"status": status}, "application/strategic-merge-patch+json")

    def _has(self, node: str, trait: str) -> bool:
        return trait in self._world.scenario.traits.get(node, ())

"""States in which something holds a node, made by the engine itself: batches, orders, drains, uninstalls, deletion, the
spec.

`STATES` has these and those of `held_stage_states`; `test_plugin_explain_states` asks `explain` about each.
"""

from collections.abc import Callable
from typing import Any, Final

from nodewright.api import keys
from nodewright.model.snapshot import Answer
from nodewright.model.write_key import Verb, WriteKey
from tests.unit.cli.engine_sight import Shown
from tests.unit.engine.world import CR_NAME, package

KERNEL: Final = {"kernel": package()}
REBOOT: Final = {"kernel": package(interrupt={"type": "reboot"})}
LEAVES: Final = {"kernel": package(uninstall={"enabled": True})}
GONE: Final = {"kernel": package(uninstall={"enabled": True, "apply": True})}
APPLY: Final = "n1:kernel-1.0.0:apply"
LABELS: Final = f"{keys.LABEL_NAME}=tuning,{keys.LABEL_NODE}=n1"
OTHERS: Final = f"{keys.LABEL_NAME}=first,{keys.LABEL_NODE}=n1"
LOGS: Final = "kubectl nodewright package logs kernel --nodewright tuning --node n1"
PODS: Final = "kubectl get pods --all-namespaces --field-selector spec.nodeName=n1"

STATES: Final[dict[str, tuple[Callable[[], Shown], str, str, str, str]]] = {}
"""By name: how it comes about, and of its node `node`, code, part of the text, part of the release, command."""


def state(code: str, text: str, release: str, command: str) -> Callable[[Callable[[], Shown]], Callable[[], Shown]]:
    def add(make: Callable[[], Shown]) -> Callable[[], Shown]:
        STATES[make.__name__] = (make, code, text, release, command)
        return make

    return add


def rollout(*names: str, **fields: Any) -> Shown:
    """A NodeWright on nodes, settled: Jobs are created and do not run yet."""
    world = Shown(*(names or ("n1",)))
    world.cr(**{"packages": KERNEL, **fields})
    world.settle()
    return world


def at_stage(stage: str, **fields: Any) -> Shown:
    """As soon as a Job of that stage is there."""
    world = rollout(**fields)
    for _ in range(40):
        if any(each.endswith(f":{stage}") for each in world.running()):
            return world
        world.turn()
        world.settle()
    raise AssertionError(f"never at {stage}: {world.running()}")


def draining(**fields: Any) -> Shown:
    """A reboot is due, and a pod that is slow to go is on the node."""
    world = Shown("n1")
    world.add_pod("n1", "web", labels=fields.pop("labels", {}), owner=fields.pop("owner", "ReplicaSet"))
    world.slow_pods.add("default/web")
    world.cr(packages=REBOOT, **fields)
    world.run()
    return world


@state("BatchFull", "size 1", "every node in the batch has finished", "kubectl nodewright watch tuning")
def the_batch_is_full() -> Shown:
    world = Shown("n0", "n1")
    world.cr(packages=KERNEL, interruptionBudget={"count": 1})
    world.settle()
    return world


@state("RolloutStopped", "__default__", "reset", "kubectl nodewright deployment-policy reset tuning")
def the_rollout_stopped() -> Shown:
    world = Shown("n0", "n1")
    strategy = {"fixed": {"initialBatch": 1, "batchThreshold": 100, "failureThreshold": 1, "safetyLimit": 100}}
    world.policy(default={"budget": {"count": 1}, "strategy": strategy})
    world.cr(packages=KERNEL, deploymentPolicy="policy")
    world.outcomes["n0:kernel-1.0.0:apply"] = "fail"
    world.run()
    return world


@state("BudgetZero", "allows 0 nodes", "interruptionBudget", "kubectl edit nodewright tuning")
def the_budget_is_zero() -> Shown:
    return rollout(interruptionBudget={"count": 0})


@state("Predecessor", "early", "completes on n1", "kubectl nodewright explain early n1")
def an_earlier_nodewright_is_not_done() -> Shown:
    world = Shown("n1")
    world.cr("early", packages={"other": package()}, priority=1)
    world.cr(packages=KERNEL, priority=2)
    world.settle()
    return world


@state("Predecessor", "early (paused)", "completes on n1", "kubectl nodewright explain early n1")
def an_earlier_nodewright_is_paused() -> Shown:
    world = an_earlier_nodewright_is_not_done()
    world.order("early", pause="true")
    world.settle()
    return world


@state(
    "Predecessor", "early (being deleted) on n1", "its deletion finishes on n1", "kubectl nodewright explain early n1"
)
def an_earlier_nodewright_is_being_deleted() -> Shown:
    """CHG-11: it never completes there again, which is what was awaited."""
    world = Shown("n1")
    world.cr("early", packages=LEAVES, priority=1)
    world.run()
    world.cr(packages={"kernel": package("2.0.0")}, priority=2)  # an identical package would not be uninstalled
    world.outcomes["n1:kernel-1.0.0:uninstall"] = "hang"
    world.delete_cr("early")
    world.settle()
    return world


@state("Predecessor", "early on all its nodes", "completes on all", "kubectl nodewright explain early")
def an_earlier_nodewright_holds_nodes_that_are_not_its_own() -> Shown:
    """ROL-17"""
    world = Shown("n0", "n1")
    world.label("n0", pool="a")
    world.cr("early", packages=KERNEL, priority=1, sequencing="all", nodeSelectors={"matchLabels": {"pool": "a"}})
    world.cr(packages=KERNEL, priority=2)
    world.settle()
    return world


@state("Paused", "paused", "annotation", "kubectl nodewright resume tuning")
def it_is_paused() -> Shown:
    world = rollout()
    world.turn()
    world.order(pause="true")
    world.settle()
    return world


@state("Disabled", "disabled", "annotation", "kubectl nodewright enable tuning")
def it_is_disabled() -> Shown:
    world = Shown("n1")
    world.cr(packages=KERNEL)
    world.order(disable="true")
    world.settle()
    return world


@state("Ignored", "ignore label", "remove the label", "kubectl nodewright node unignore n1")
def the_node_is_ignored() -> Shown:
    world = rollout()
    world.ignore("n1")
    world.settle()
    return world


@state("TaintNotTolerable", "gpu", "additionalTolerations", "kubectl taint node n1 gpu:NoSchedule-")
def the_node_has_a_taint() -> Shown:
    world = Shown("n1")
    world.taint("n1", ("gpu", "NoSchedule"))
    world.cr(packages=KERNEL)
    world.settle()
    return world


@state("TaintNotTolerable", "memory-pressure", "the node recovers", "kubectl describe node n1")
def the_node_has_a_taint_that_comes_back() -> Shown:
    """ROL-3: Kubernetes puts it there as long as the node is short of memory"""
    world = Shown("n1")
    world.taint("n1", ("node.kubernetes.io/memory-pressure", "NoSchedule"))
    world.cr(packages=KERNEL)
    world.settle()
    return world


@state("NodeStateMalformed", "not a JSON", "nodeState", "kubectl nodewright node reset n1 --nodewright tuning")
def node_state_is_malformed() -> Shown:
    world = Shown("n1")
    world.annotate("n1", **{keys.node_state_key(CR_NAME): "{"})
    world.cr(packages=KERNEL)
    world.settle()
    return world


@state("Running", "kernel is running apply", "ends", LOGS)
def a_stage_runs() -> Shown:
    world = rollout()
    world.turn()
    world.settle()
    return world


@state("Running", "kernel is running apply again after 1 failed attempt", "ends", LOGS)
def a_stage_is_retried() -> Shown:
    world = a_stage_runs()
    world.fail_attempt(APPLY)
    world.settle()
    return world


@state("StageFailed", "failed permanently at apply", "rerun", LOGS)
def a_stage_failed() -> Shown:
    world = rollout()
    world.outcomes[APPLY] = "fail"
    world.run()
    return world


@state("RetryBackoff", "no sign that the package caused it", "backoff", LOGS)
def a_kubelet_refused_every_attempt() -> Shown:
    world = a_stage_runs()
    world.refuse(APPLY)
    world.settle()
    return world


@state("Running", "kernel is running interrupt", "ends", LOGS)
def an_interrupt_runs() -> Shown:
    return at_stage("interrupt", packages=REBOOT)


@state("StageFailed", "failed permanently at interrupt", "rerun", LOGS)
def an_interrupt_failed() -> Shown:
    world = an_interrupt_runs()
    (running,) = world.running()
    world.outcomes[running] = "fail"
    world.run()
    return world


@state(
    "InterruptRunning", "of NodeWright first", "Job ends", f"kubectl describe jobs,pods --all-namespaces -l {OTHERS}"
)
def an_interrupt_of_another_nodewright_runs() -> Shown:
    world = Shown("n1")
    world.cr("first", priority=1, packages={"other": package(interrupt={"type": "noop"})})
    while "n1:other-1.0.0:interrupt" not in world.running("first"):
        world.settle("first")
        world.turn()
        world.settle("first")
    world.order("first", disable="true")
    world.cr(packages=KERNEL)
    world.settle()
    return world


@state("Running", "drivers is running apply", "ends", LOGS.replace("kernel", "drivers"))
def an_interrupt_waits_for_a_package_that_shares_it() -> Shown:
    world = Shown("n1")
    world.cr(packages={**REBOOT, "drivers": package(interrupt={"type": "reboot"})})
    world.outcomes["n1:drivers-1.0.0:apply"] = "hang"
    world.run()
    return world


@state("Drain", "1 pod is leaving", "drained", PODS)
def pods_leave_the_node() -> Shown:
    return draining()


@state("DrainBlocked", "force is false", "drainConfig", "kubectl edit nodewright tuning")
def a_pod_may_not_be_evicted() -> Shown:
    return draining(owner="", drainConfig={"force": False})


@state("DrainBlocked", "disruption budget", "allows the eviction", "kubectl get poddisruptionbudgets --all-namespaces")
def a_budget_refuses_evictions() -> Shown:
    return refused_by_a_budget()


def refused_by_a_budget(named: str = "") -> Shown:
    world = Shown("n1")
    world.add_pod("n1", "web")
    world.slow_pods.add("default/web")
    text = f"Cannot evict pod as it would violate the pod's disruption budget.{named}"
    world.refused[WriteKey("Pod", "default/web", Verb.EVICT)] = Answer(text, world.now, 1, "PodDisruptionBudget")
    world.cr(packages=REBOOT)
    world.settle()
    return world


@state(
    "DrainBlocked",
    "(PodDisruptionBudget default/web)",
    "allows the eviction",
    "kubectl describe poddisruptionbudget --namespace default web",
)
def a_budget_refuses_evictions_and_is_known() -> Shown:
    return refused_by_a_budget(" (PodDisruptionBudget default/web)")


@state("DrainTimeout", "longer than drainConfig.timeout", "the pods leave", PODS)
def a_drain_ran_out_of_time() -> Shown:
    world = draining(drainConfig={"timeout": "60s"})
    world.now += 120
    world.settle()
    return world


@state("DrainDeferred", "default/web", "the pods leave", PODS)
def a_drain_is_deferred() -> Shown:
    world = draining(owner="", drainConfig={"force": False, "timeout": "60s", "onTimeout": "Defer"})
    world.now += 90
    world.settle()
    return world


@state("NonInterruptPodsRunning", "default/web", "the pods finish", PODS)
def protected_pods_run() -> Shown:
    return draining(labels={"app": "train"}, podNonInterruptLabels={"matchLabels": {"app": "train"}})


@state("DependencyUninstalled", "which is uninstalled", "completes", "kubectl edit nodewright tuning")
def a_dependency_was_uninstalled() -> Shown:
    world = Shown("n1")
    world.cr(packages={**KERNEL, "late": package(dependsOn={"kernel": "1.0.0"})})
    world.run()
    world.cr(packages={**GONE, "late": package("2.0.0", dependsOn={"kernel": "1.0.0"})})
    world.run()
    return world


@state("Running", "kernel is running uninstall", "ends", LOGS)
def an_uninstall_runs() -> Shown:
    world = Shown("n1")
    world.cr(packages=LEAVES)
    world.run()
    world.cr(packages=GONE)
    world.settle()
    return world


@state("StageFailed", "at uninstall", "delete Job tuning-kernel-1-0-0-uninstall-n1", LOGS)
def an_uninstall_failed() -> Shown:
    world = an_uninstall_runs()
    world.outcomes["n1:kernel-1.0.0:uninstall"] = "fail"
    world.run()
    return world


def deleted(make: Callable[[Shown], None]) -> Shown:
    world = Shown("n1")
    world.cr(packages=LEAVES)
    world.run()
    make(world)
    world.delete_cr()
    world.settle()
    return world


@state("Running", "kernel is running uninstall", "ends", LOGS)
def a_deletion_uninstalls() -> Shown:
    return deleted(lambda world: None)


@state("StageFailed", "at uninstall", "rerun", LOGS)
def a_deletion_waits_for_an_uninstall_that_failed() -> Shown:
    world = a_deletion_uninstalls()
    world.outcomes["n1:kernel-1.0.0:uninstall"] = "fail"
    world.run()
    return world


@state("Ignored", "ignore label", "remove the label", "kubectl nodewright node unignore n1")
def a_deletion_waits_for_an_ignored_node() -> Shown:
    return deleted(lambda world: world.ignore("n1"))


@state("Paused", "paused", "annotation", "kubectl nodewright resume tuning")
def a_deletion_waits_while_paused() -> Shown:
    return deleted(lambda world: world.order(pause="true"))


@state("InvalidSpec", "depends on zz", "fix", "kubectl edit nodewright tuning")
def the_spec_is_not_valid() -> Shown:
    return rollout(packages={"kernel": package(dependsOn={"zz": "1.0.0"})})


@state("InvalidSpec", "DeploymentPolicy policy is not valid", "fix policy", "kubectl edit deploymentpolicy policy")
def the_policy_is_not_valid() -> Shown:
    world = Shown("n1")
    world.policy(default={"budget": {"count": 0}})
    world.cr(packages=KERNEL, deploymentPolicy="policy")
    world.settle()
    return world


@state("DeploymentPolicyNotFound", "absent does not exist", "create absent", "kubectl get deploymentpolicies")
def the_policy_is_missing() -> Shown:
    return rollout(deploymentPolicy="absent")

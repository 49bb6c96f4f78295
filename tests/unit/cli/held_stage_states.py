"""States in which a stage holds a node: its Job, its pod, its ConfigMaps, the old operator; registered like those of
`held_states`.
"""

from nodewright.agent.revert_contract import REVERTED
from nodewright.api import keys
from nodewright.model.node_state import Stage, State
from nodewright.model.objects import (
    ConfigMap,
    ObjectMeta,
    OwnerReference,
)
from tests.unit.cli.engine_sight import Shown
from tests.unit.cli.held_states import (
    APPLY,
    KERNEL,
    LABELS,
    LOGS,
    OTHERS,
    REBOOT,
    a_stage_runs,
    an_interrupt_runs,
    rollout,
    state,
    the_batch_is_full,
)
from tests.unit.engine.machines import ended
from tests.unit.engine.test_troubles import waits
from tests.unit.engine.world import CR_NAME, package, replace


@state("ConfigMapTaken", "has another owner", "rename the package", "kubectl edit nodewright tuning")
def a_configmap_is_somebody_elses() -> Shown:
    world = Shown("n1")
    owner = OwnerReference(kind="Deployment", name="other", uid="other", controller=True)
    meta = ObjectMeta(name="tuning-kernel-1.0.0", uid="theirs", resource_version="1", owner_references=(owner,))
    # They are seen by the label that ours have.
    world.configmaps[meta.name] = ConfigMap(replace(meta, labels={keys.LABEL_NAME: CR_NAME}), {})
    world.cr(packages={"kernel": package(configMap={"a": "1"})})
    world.settle()
    return world


@state(
    "JobTerminating",
    "its Job was deleted",
    "the pod ends",
    f"kubectl describe jobs,pods --all-namespaces -l {LABELS}",
)
def a_pod_works_on_though_its_job_is_gone() -> Shown:
    """JOB-9a"""
    world = a_stage_runs()
    world.delete_in_background(world.job(APPLY).metadata.name)
    world.settle()
    return world


@state("InterruptRunning", "whose Job was deleted", "pod ends", LOGS)
def an_interrupt_works_on_though_its_job_is_gone() -> Shown:
    """JOB-9a"""
    world = an_interrupt_runs()
    (what,) = world.running()
    world.start(what)
    world.delete_in_background(world.job(what).metadata.name)
    world.settle()
    return world


@state("JobTerminating", "waiting for the old Job", "gone", f"kubectl describe jobs,pods --all-namespaces -l {LABELS}")
def an_old_job_is_still_there() -> Shown:
    world = a_stage_runs()
    world.delete_job(world.job(APPLY).metadata.name)
    world.settle()
    return world


@state("JobNotDeleted", "stuck terminating", "fix", f"kubectl describe jobs,pods --all-namespaces -l {LABELS}")
def an_old_job_does_not_go_away() -> Shown:
    """JOB-15a: after a minute"""
    world = an_old_job_is_still_there()
    world.now += 120
    world.settle()
    return world


@state("PodNotCreated", "has no pod", "fix", f"kubectl describe jobs --all-namespaces -l {LABELS}")
def a_job_gets_no_pod() -> Shown:
    world = rollout()
    world.now += 60
    world.settle()
    return world


@state("PodWaiting", "CreateContainerConfigError", "fix", f"kubectl describe pods --all-namespaces -l {LABELS}")
def a_pod_waits_for_its_configuration() -> Shown:
    world = a_stage_runs()
    waits(world, "CreateContainerConfigError")
    world.settle()
    return world


@state("ImagePullFailed", "cannot pull", "pull secret", f"kubectl describe pods --all-namespaces -l {LABELS}")
def an_image_cannot_be_pulled() -> Shown:
    world = a_stage_runs()
    waits(world, "ImagePullBackOff")
    world.settle()
    return world


@state("NeverAcknowledged", "has not acknowledged", "If it stays down", "kubectl describe node n1")
def the_kubelet_is_silent() -> Shown:
    world = rollout()
    pod = world.start(APPLY)
    status = replace(pod.status, start_time=None, init_container_statuses=())
    world.pods[pod.metadata.name] = replace(pod, status=status)
    world.now += 40
    world.settle()
    return world


@state("NodesUnresponsive", "has not acknowledged", "recover the node", "kubectl describe node n1")
def the_kubelet_is_silent_for_long() -> Shown:
    world = the_kubelet_is_silent()
    world.now += 700
    world.settle()
    return world


@state("StageOverdue", "past its stage timeout", "If it stays down", LOGS)
def a_kubelet_does_not_end_a_stage_in_time() -> Shown:
    world = rollout()
    pod = world.start(APPLY)
    running = replace(pod.status, phase="Running", init_container_statuses=(pod.status.init_container_statuses[-1],))
    spec = replace(pod.spec, active_deadline_seconds=600)
    world.pods[pod.metadata.name] = replace(pod, spec=spec, status=running)
    world.now += 700
    world.settle()
    return world


@state("MergedInterrupt", "for stage Job", "Job ends", f"kubectl describe jobs,pods --all-namespaces -l {OTHERS}")
def an_interrupt_waits_for_a_stage_of_another_nodewright() -> Shown:
    world = Shown("n1")
    world.cr("first", priority=1, packages={"other": package()})
    world.outcomes["n1:other-1.0.0:apply"] = "hang"
    world.run("first")
    world.order("first", disable="true")
    world.cr(packages=REBOOT)
    world.run()
    return world


@state("MergedInterrupt", "for stage Job", "Job ends", f"kubectl describe jobs,pods --all-namespaces -l {OTHERS}")
def an_interrupt_waits_for_a_stage_of_a_nodewright_that_now_waits_for_it() -> Shown:
    """`explain first n1` would say that it waits for this one."""
    world = Shown("n1")
    world.cr("first", priority=300, packages={"other": package()})
    world.outcomes["n1:other-1.0.0:apply"] = "hang"
    world.run("first")
    world.cr(packages=REBOOT)
    world.run()
    return world


@state("JobNameTaken", "has another owner", "delete that Job", f"kubectl describe jobs --all-namespaces -l {LABELS}")
def somebody_else_has_the_name_of_the_job() -> Shown:
    world = rollout()
    job = world.job(APPLY)
    owner = OwnerReference(kind="CronJob", name="other", uid="other", controller=True)
    world.jobs[job.metadata.name] = replace(
        job, metadata=replace(job.metadata, uid="theirs", owner_references=(owner,))
    )
    world.settle()
    return world


@state("ConfigMapTaken", "NodeWright tuning-kernel", "rename", "kubectl edit nodewright tuning")
def another_nodewright_has_the_name_of_the_configmap() -> Shown:
    world = Shown("n1")
    world.cr("tuning-kernel", packages={"xx": package(configMap={"a": "1"})}, priority=1)
    world.run()
    world.cr(packages={"kernel-xx": package(configMap={"a": "1"})}, priority=2)
    world.run()
    return world


@state(
    "ConfigMapTerminating",
    "earlier",
    "ConfigMap is deleted",
    "kubectl nodewright node status n1 --nodewright tuning -o wide",
)
def a_configmap_of_an_earlier_nodewright_has_to_go() -> Shown:
    world = Shown("n1")
    owner = OwnerReference(kind=keys.NODEWRIGHT_KIND, name=CR_NAME, uid="of-old", controller=True)
    name = keys.node_metadata_configmap_name(cr=CR_NAME, node="n1")
    meta = ObjectMeta(name=name, uid="old", resource_version="1", owner_references=(owner,))
    world.configmaps[name] = ConfigMap(replace(meta, labels={keys.NODE_META_LABEL: CR_NAME}), {})
    world.cr(packages=KERNEL)
    return world


@state("LegacyOperatorAtWork", "the old operator is at work", "deleted", "kubectl get skyhooks")
def the_old_operator_is_at_work() -> Shown:
    world = Shown("n1")
    world.cr(packages=KERNEL)
    message = "the old operator is at work on Skyhook old (in_progress): no node is taken over; until it is deleted"
    held = {"type": "LegacyHold", "status": "True", "message": message, "lastTransitionTime": world.stamp()}
    world.publish(conditions=[held])
    return world


def mirror(world: Shown) -> None:
    """Its nodes were an older operator's, and are not taken over yet."""
    world.order(**{keys.MIRRORED_FROM.removeprefix(keys.PREFIX): CR_NAME})


@state("Adoption", "adopting its nodes from the old operator", "is copied", "kubectl describe nodewright tuning")
def its_nodes_are_taken_over() -> Shown:
    world = nothing_holds_it()
    mirror(world)
    return world


@state("Adoption", "node n1: no", "have been copied", "kubectl describe nodewright tuning")
def its_nodes_cannot_be_taken_over() -> Shown:
    world = its_nodes_are_taken_over()
    why = "its nodes are being taken over from the old operator: 1 nodes were not written, node n1: no"
    message = f"{why}; until each node's keys have been copied"
    told = {"type": "Ready", "status": "False", "message": message, "lastTransitionTime": world.stamp()}
    world.publish(conditions=[told])
    return world


@state("Cordon", "being cordoned", "in place", "kubectl nodewright node status n1 --nodewright tuning -o wide")
def a_cordon_is_due() -> Shown:
    world = Shown("n1")
    world.cr(packages=REBOOT)
    return world


@state("Evaluation", "results of the batch", "no action is needed", "kubectl nodewright watch tuning")
def the_last_node_of_a_batch_is_done() -> Shown:
    world = the_batch_is_full()
    for _ in range(20):
        world.turn()
        if world.plan().outcomes["n0"].entries["kernel|1.0.0"].at(Stage.CONFIG, State.COMPLETE):
            return world
        world.settle()
    raise AssertionError("n0 is never done")


@state("ConfigHeld", "being updated (a)", "returned to its config stage", "kubectl nodewright watch tuning")
def a_changed_configuration_waits_for_a_job_of_another_node() -> Shown:
    """CHG-2: n1 failed at config, which lets the change land, and n0 still ends its own."""
    world = Shown("n0", "n1")
    world.outcomes |= {"n0:kernel-1.0.0:config": "hang", "n1:kernel-1.0.0:config": "fail"}
    world.cr(packages={"kernel": package(configMap={"a": "1"})})
    world.run()
    own = world.job("n1:kernel-1.0.0:config").metadata.name
    world.cr(packages={"kernel": package(configMap={"a": "2"})})
    world.settle()
    world.finish_deletions(own)
    world.settle()
    return world


@state(
    "Due", "starting apply of kernel", "the operator", "kubectl nodewright node status n1 --nodewright tuning -o wide"
)
def nothing_holds_it() -> Shown:
    world = Shown("n1")
    world.cr(packages=KERNEL)
    return world


@state(
    "Due", "starting apply of kernel", "the operator", "kubectl nodewright node status n1 --nodewright tuning -o wide"
)
def nothing_holds_it_nor_the_package_that_another_waits_for() -> Shown:
    """LIF-7: not `Dependency`, which is no reason for the node"""
    world = Shown("n1")
    world.cr(packages={**KERNEL, "late": package(dependsOn={"kernel": "1.0.0"})})
    return world


@state("AwaitingReboot", "waiting for the node to come back", "with a new boot ID", "kubectl describe node n1")
def a_reboot_has_begun() -> Shown:
    """SAF-5"""
    world = Shown("n1")
    world.boot("n1", "first")
    world.cr(packages={"kernel": package(interrupt={"type": "reboot"})})
    world.run()
    return world


@state("BudgetUsedUp", "out of service (n0)", "is deleted", "kubectl nodewright node list --nodewright tuning")
def a_failed_node_uses_up_the_budget() -> Shown:
    """SAF-3"""
    world = Shown("n0", "n1")
    world.outcomes["n0:kernel-1.0.0:apply"] = "fail"
    world.cr(packages={"kernel": package(interrupt={"type": "noop"})}, interruptionBudget={"count": 1})
    world.run()
    return world


@state(
    "Resetting",
    "waiting for a reset to finish",
    "expires at 9999-12-31",
    "kubectl annotate nodewright tuning nodewright.nvidia.com/resetting-until-",
)
def a_reset_writes_the_nodes() -> Shown:
    """SAF-17"""
    world = Shown("n1")
    world.cr(packages=KERNEL)
    world.order(**{"resetting-until": "9999-12-31T23:59:59-12:00"})
    world.settle()
    return world


@state("Reverted", "the host reverted package kernel", "rerun", LOGS)
def the_host_has_reverted() -> Shown:
    """RVT-6"""
    world, confirm = Shown("n1"), "n1:kernel-1.0.0:confirm"
    world.outcomes[confirm] = "hang"
    world.cr(packages={"kernel": {"version": "1.0.0", "revertAfter": "1m", "host": {"sysctls": {"vm.swappiness": 1}}}})
    world.run()
    job = world.job(confirm)
    world._end_pod(job, "Failed", (ended(REVERTED),))
    world._finish(job, "Failed", "PodFailurePolicy")
    world.run()
    return world

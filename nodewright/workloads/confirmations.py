"""The Job that confirms a host's change, and what the Jobs of stages say about that change (RVT-3).

This module shares names with the agent, so the operator imports it only for such a change.
"""

import hashlib
import json
import math
from collections.abc import Iterable
from dataclasses import asdict, replace
from typing import Any, Final

from nodewright.agent import revert_contract as contract
from nodewright.agent.declared import contract as host_contract
from nodewright.agent.revert_contract import Protection
from nodewright.api import keys
from nodewright.api.nodewright import InterruptType, Package
from nodewright.model.node_state import Entry, Stage
from nodewright.model.objects import Node
from nodewright.model.snapshot import CR, PlanSettings
from nodewright.workloads import jobs
from nodewright.workloads.agent_probe import probe_command
from nodewright.workloads.claims import CONFIRM_STAGE, confirmation_name, package_label
from nodewright.workloads.inputs import dump, inputs_of

_LONGEST_STAGE: Final = 3600
"""How long an agent may hold up the countdown if its stage has no timeout."""
_RESOURCES: Final = {"requests": {"cpu": "0", "memory": "0"}, "limits": {"cpu": "500m", "memory": "256Mi"}}
"""A full node must not reject the pod, or the host would revert a good change."""
_FAILURE_POLICY: Final = {
    "rules": [
        {"action": "FailJob", "onExitCodes": {"operator": "In", "values": [contract.REVERTED]}},
        {"action": "Ignore", "onPodConditions": [{"type": "DisruptionTarget", "status": "True"}]},
    ]
}


def confirmation_job(
    *, cr: CR, entry: Entry, mode: str, run: str, node: Node, settings: PlanSettings
) -> dict[str, Any]:
    """Return the Job that runs the agent in one of `contract.MODES`. It retries until it has a result.

    It mounts nothing but the host, so it also runs for a package that has left the spec.
    """
    package = (cr.spec.packages.get(entry.name) if cr.spec else None) or Package(version=entry.version)
    image, tolerations = package.agent_image_override or settings.agent_image, jobs.tolerations_of(cr)
    is_applied = mode == contract.CONFIRM and entry.stage is Stage.CONFIG
    protection = Protection(f"{cr.name}/{entry.name}", entry.unconfirmed, is_applied=is_applied)
    assignment = host_contract.Assignment(protection.owner, entry.version, "")
    env = [
        {"name": "SKYHOOK_LOG_DIR", "value": f"{settings.agent_log_root}/{cr.name}"},
        {"name": host_contract.VARIABLE, "value": json.dumps(asdict(assignment))},
        contract.variable([protection]),
    ]
    container = {
        "name": CONFIRM_STAGE,
        "image": image,
        "imagePullPolicy": "IfNotPresent",  # a registry that is down must not cause a revert
        "args": [mode, jobs.HOST_ROOT, settings.copy_dir_root],
        "env": env,
        "securityContext": {"privileged": True},
        "resources": _RESOURCES,
        "volumeMounts": [jobs.HOST_MOUNT],
    }
    pod = jobs.pod_basics(package, tolerations, image, settings)
    pod["containers"] = [pod["containers"][0] | {"imagePullPolicy": "IfNotPresent", "resources": _RESOURCES}]
    labels = jobs.job_labels(cr, package_label(entry.name, entry.version), entry.stage, node)
    return jobs.job_body(
        confirmation_name(cr=cr.name, package=entry.name, version=entry.version, run=run, node=node.name),
        cr,
        settings,
        labels=labels | {keys.LABEL_STAGE: CONFIRM_STAGE},
        annotations=jobs.start_annotations(cr, dump(inputs_of(package, settings, tolerations)), node, 0, None),
        shared_annotations={
            keys.ANNOTATION_PACKAGE: jobs.package_annotation(cr.name, entry.name, package, entry.version, entry.stage),
            keys.RUN: run,
        },
        spec={"backoffLimit": jobs.MAX_SECONDS, "podFailurePolicy": _FAILURE_POLICY},
        pod={
            **pod,
            "nodeName": node.name,
            "restartPolicy": "Never",
            "tolerations": [{"operator": "Exists"}],  # a taint must not cause a revert
            "initContainers": [container],
            "volumes": [jobs.HOST_VOLUME],
        },
    )


def with_protection(
    job: dict[str, Any], cr: CR, package: Package, entry: Entry, settings: PlanSettings
) -> dict[str, Any]:
    """Return a stage's Job with the entry's unconfirmed change. The Job is not retried after a revert (RVT-6)."""
    if entry.stage in (Stage.APPLY, Stage.UPGRADE):
        return job
    first, *agents = job["spec"]["template"]["spec"]["initContainers"]
    if entry.stage is not Stage.POST_INTERRUPT:
        first = first | {"command": probe_command(contract.FEATURE, "does not support revertAfter")}
    variable = contract.variable([_protection(cr, package, entry, settings)])
    return _with_containers(job, [first, *_with_variable(agents, variable)], podFailurePolicy=_FAILURE_POLICY)


def with_members(job: dict[str, Any], cr: CR, members: Iterable[Entry]) -> dict[str, Any]:
    """Return an interrupt's Job with the unconfirmed changes of the packages that share it."""
    entries = list(members)
    found = [Protection(f"{cr.name}/{each.name}", each.unconfirmed) for each in entries if each.unconfirmed]
    variable = contract.variable(replace(each, is_alone=len(found) == len(entries)) for each in found)
    return _with_containers(job, _with_variable(job["spec"]["template"]["spec"]["initContainers"], variable))


def _protection(cr: CR, package: Package, entry: Entry, settings: PlanSettings) -> Protection:
    is_pending = entry.stage.is_uninstall or entry.interrupt_pending or bool(entry.config_keys)
    interrupt = package.interrupt if is_pending and not entry.skips_interrupt else None
    edition = (entry.stage.is_uninstall, entry.config, entry.rerun_id, inputs_of(package, settings, ()).package)
    image = package.agent_image_override or settings.agent_image
    return Protection(
        owner=f"{cr.name}/{entry.name}",
        change=entry.unconfirmed,
        seconds=math.ceil(package.revert_after_seconds),
        patience=jobs.stage_timeout(package, settings) or _LONGEST_STAGE,
        edition=hashlib.sha256(repr(edition).encode()).hexdigest()[:16],
        interrupt=interrupt.type.value if interrupt else "",
        services=list(interrupt.services) if interrupt and interrupt.type is InterruptType.SERVICE else [],
        image="" if settings.package_image_pull_policy == "Never" else image,
        after_outage=bool(entry.outage_retry),
    )


def _with_variable(containers: Iterable[dict[str, Any]], variable: dict[str, str]) -> list[dict[str, Any]]:
    return [each | {"env": [*each["env"], variable]} for each in containers]


def _with_containers(job: dict[str, Any], containers: list[dict[str, Any]], **spec: Any) -> dict[str, Any]:
    """Copy the Job, whose parts other Jobs share."""
    template = job["spec"]["template"]
    template = template | {"spec": template["spec"] | {"initContainers": containers}}
    return job | {"spec": job["spec"] | spec | {"template": template}}

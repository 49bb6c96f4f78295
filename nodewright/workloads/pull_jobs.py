"""The Job that pulls images to a node (WRK-2). Its containers exit immediately and have no access to the host."""

import hashlib
from collections import Counter
from collections.abc import Iterator, Mapping
from typing import Any, Final

from nodewright.api import keys
from nodewright.model.objects import Node
from nodewright.model.snapshot import CR, PlanSettings
from nodewright.workloads.claims import node_label
from nodewright.workloads.jobs import job_body, tolerations_of
from nodewright.workloads.tolerations import pod_tolerations

Images = Mapping[str, str]
"""Maps each image reference to the name of its package, or to "" for an agent image."""

_TTL_SECONDS: Final = 600
_NOBODY: Final = 65534
_CONTAINER: Final = {
    "command": ["/bin/sh", "-c", "exit 0"],
    "securityContext": {
        "allowPrivilegeEscalation": False,
        "readOnlyRootFilesystem": True,
        "capabilities": {"drop": ["ALL"]},
    },
}


def pull_job_name(cr: str, node: Node, images: Images, failures: int) -> str:
    """Return the Job name for one pull attempt. It depends on the Node's UID, the images and the failures so far."""
    about = hashlib.sha256(" ".join((node.metadata.uid, *sorted(images))).encode()).hexdigest()[:8]
    return keys.safe_name(keys.MAX_LABEL_VALUE, cr, keys.PULL_STAGE, node.name, about, str(failures))


def pull_job(name: str, cr: CR, node: Node, images: Images, settings: PlanSettings) -> dict[str, Any]:
    """Return the Job for one attempt to pull the images, with one container for each image."""
    pod: dict[str, Any] = {
        "nodeName": node.name,
        "restartPolicy": "Never",
        "automountServiceAccountToken": False,
        "enableServiceLinks": False,
        "terminationGracePeriodSeconds": 1,
        "securityContext": {"runAsNonRoot": True, "runAsUser": _NOBODY, "seccompProfile": {"type": "RuntimeDefault"}},
        "tolerations": pod_tolerations(tolerations_of(cr), settings),
        "containers": list(_containers(images, settings)),
    }
    if settings.image_pull_secret:
        pod["imagePullSecrets"] = [{"name": settings.image_pull_secret}]
    if settings.package_priority_class_name:
        pod["priorityClassName"] = settings.package_priority_class_name
    if settings.package_service_account_name:
        pod["serviceAccountName"] = settings.package_service_account_name  # it may carry pull secrets
    labels = {
        keys.LABEL_NAME: keys.label_value(cr.name),
        keys.LABEL_STAGE: keys.PULL_STAGE,
        keys.LABEL_NODE: node_label(node.name),
    }
    return job_body(
        name,
        cr,
        settings,
        labels=labels,
        annotations={keys.NODE_UID: node.metadata.uid},
        shared_annotations={},
        spec={"backoffLimit": 0, "ttlSecondsAfterFinished": _TTL_SECONDS},
        pod=pod,
    )


def _containers(images: Images, settings: PlanSettings) -> Iterator[dict[str, Any]]:
    shared = {"imagePullPolicy": settings.package_image_pull_policy, "resources": _resources(settings), **_CONTAINER}
    used = Counter[str]()
    for image, package in images.items():
        name = f"pull-{package}" if package else "agent"
        used[name] += 1
        yield {"name": name if used[name] == 1 else f"{name}-{used[name]}", "image": image, **shared}


def _resources(settings: PlanSettings) -> dict[str, Any]:
    """Return explicit resources, because the defaults of a LimitRange may not fit on a node that is not drained.

    A kubelet evicts workloads to fit the requests of a system-critical pod, so such a pod requests nothing.
    """
    is_critical = settings.package_priority_class_name.startswith("system-")
    requests = {"cpu": "0", "memory": "0"} if is_critical else {"cpu": "10m", "memory": "16Mi"}
    return {"requests": requests, "limits": {"cpu": "100m", "memory": "64Mi"}}

"""What the Jobs that are not stages have in common. Image pulls and inspections run once, on a node in service."""

from collections.abc import Mapping
from typing import Any, Final

from nodewright.api import keys
from nodewright.model.objects import Node
from nodewright.model.snapshot import CR, PlanSettings
from nodewright.workloads.claims import node_label
from nodewright.workloads.jobs import job_body, tolerations_of
from nodewright.workloads.tolerations import pod_tolerations

_TTL_SECONDS: Final = 600


def auxiliary_job(
    name: str, cr: CR, node: Node, settings: PlanSettings, *, kind: str, pod: Mapping[str, Any]
) -> dict[str, Any]:
    """Return a Job with these fields in its pod. `kind` is the value of its stage label."""
    shared: dict[str, Any] = {
        "nodeName": node.name,
        "restartPolicy": "Never",
        "automountServiceAccountToken": False,
        "enableServiceLinks": False,
        "terminationGracePeriodSeconds": 1,
        "tolerations": pod_tolerations(tolerations_of(cr), settings),
    }
    if settings.image_pull_secret:
        shared["imagePullSecrets"] = [{"name": settings.image_pull_secret}]
    if settings.package_priority_class_name:
        shared["priorityClassName"] = settings.package_priority_class_name
    if settings.package_service_account_name:
        shared["serviceAccountName"] = settings.package_service_account_name  # it may carry pull secrets
    labels = {
        keys.LABEL_NAME: keys.label_value(cr.name),
        keys.LABEL_STAGE: kind,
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
        pod={**shared, **pod},
    )


def is_critical(settings: PlanSettings) -> bool:
    """Whether package pods have a priority class for which a kubelet evicts other pods."""
    return settings.package_priority_class_name.startswith("system-")


def resources_of(settings: PlanSettings, limits: Mapping[str, Any]) -> dict[str, Any]:
    """Return explicit resources, because the defaults of a LimitRange may not fit on a node that is not drained.

    A kubelet evicts workloads to fit the requests of a system-critical pod, so such a pod requests nothing.
    """
    requests = {"cpu": "0", "memory": "0"} if is_critical(settings) else {"cpu": "10m", "memory": "16Mi"}
    return {"requests": requests, "limits": limits}

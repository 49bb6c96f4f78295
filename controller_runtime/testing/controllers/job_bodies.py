"""Builds the Job controller's requests: pods, status patches and finalizer removals."""

import hashlib
from typing import Any

import msgspec

from controller_runtime.testing.controllers.views import JOB, TRACKING, Condition, Job, JobStatus, Pod, Uncounted

Body = dict[str, Any]
_ALPHABET = "bcdfghjklmnpqrstvwxz2456789"
"""The characters that the API server uses in generated names."""
_LONGEST_BASE = 58


class _Template(msgspec.Struct):
    metadata: Body | None = None
    spec: msgspec.Raw = msgspec.Raw(b"{}")


_TEMPLATE = msgspec.json.Decoder(_Template)


def pod_name(job: Job, number: int) -> str:
    """Return the name of the Job's pod with this number. It looks like a generated name but is deterministic."""
    digest = int.from_bytes(hashlib.blake2b(f"{job.metadata.uid}/{number}".encode(), digest_size=8).digest())
    end = ""
    for _ in range(5):
        digest, place = divmod(digest, len(_ALPHABET))
        end += _ALPHABET[place]
    return f"{job.metadata.name}-"[:_LONGEST_BASE] + end


def pod_body(job: Job, name: str) -> Body:
    """Return a pod from the Job's template, with an owner reference and the tracking finalizer."""
    meta, template = job.metadata, _TEMPLATE.decode(job.spec.template)
    wanted = template.metadata or {}
    ours = {"controller-uid": meta.uid, "job-name": meta.name}
    labels = {**ours, **{f"batch.kubernetes.io/{key}": value for key, value in ours.items()}}
    owner = {
        "apiVersion": JOB.api_version,
        "kind": JOB.kind,
        "name": meta.name,
        "uid": meta.uid,
        "controller": True,
        "blockOwnerDeletion": True,
    }
    body: Body = {
        "name": name,
        "generateName": f"{meta.name}-",
        "namespace": meta.namespace,
        "labels": {**(wanted.get("labels") or {}), **labels},
        "finalizers": [*(each for each in wanted.get("finalizers") or () if each != TRACKING), TRACKING],
        "ownerReferences": [owner],
    }
    if wanted.get("annotations"):
        body["annotations"] = wanted["annotations"]
    return {"apiVersion": "v1", "kind": "Pod", "metadata": body, "spec": template.spec}


def release_patch(pod: Pod) -> Body:
    """Return the strategic merge patch that removes the tracking finalizer, with a UID precondition."""
    return {"metadata": {"uid": pod.metadata.uid, "$deleteFromPrimitiveList/finalizers": [TRACKING]}}


def status_patch(job: Job, old: JobStatus, new: JobStatus, resource_version: str | None) -> Body | None:
    """Return the merge patch that changes a Job's status from `old` to `new`, or None if the two are equal.

    The patch has a resourceVersion precondition.
    """
    before, after = _fields(old), _fields(new)
    changes = {key: after.get(key) for key in {**before, **after} if before.get(key) != after.get(key)}
    if not changes:
        return None
    if new.uncounted_terminated_pods is not None and "uncountedTerminatedPods" in changes:
        named = {"succeeded": list(new.uncounted_terminated_pods.succeeded) or None}
        named["failed"] = list(new.uncounted_terminated_pods.failed) or None
        changes["uncountedTerminatedPods"] = named
    return {"metadata": {"uid": job.metadata.uid, "resourceVersion": resource_version}, "status": changes}


def condition_body(condition: Condition) -> Body:
    """Return a condition in the API's JSON form, without empty fields."""
    body = {
        "type": condition.type,
        "status": condition.status,
        "reason": condition.reason,
        "message": condition.message,
        "lastTransitionTime": condition.last_transition_time,
        "lastProbeTime": condition.last_probe_time,
        "lastHeartbeatTime": condition.last_heartbeat_time,
        "observedGeneration": condition.observed_generation,
    }
    return {key: value for key, value in body.items() if value not in ("", None)}


def _fields(status: JobStatus) -> Body:
    """Return the status as JSON values. Zero counts are omitted, except `ready` and `terminating`."""
    uncounted = status.uncounted_terminated_pods
    fields: Body = {
        "startTime": status.start_time,
        "completionTime": status.completion_time,
        "active": status.active or None,
        "ready": status.ready,
        "succeeded": status.succeeded or None,
        "failed": status.failed or None,
        "terminating": status.terminating,
        "uncountedTerminatedPods": None if uncounted is None else _uncounted(uncounted),
        "conditions": [condition_body(condition) for condition in status.conditions] or None,
    }
    return {key: value for key, value in fields.items() if value is not None}


def _uncounted(uncounted: Uncounted) -> Body:
    lists = {"succeeded": list(uncounted.succeeded), "failed": list(uncounted.failed)}
    return {key: value for key, value in lists.items() if value}

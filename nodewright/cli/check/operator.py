"""Checks the running operator: its pods, its images, its leader and its webhooks."""

import time
from typing import Final

from kubernetes_asyncio import client as kubernetes

from controller_runtime.transport import Absent, ApiError
from nodewright.api import keys
from nodewright.cli.check.result import Fix, Installation, Result, Verdict
from nodewright.cli.cluster import namespaces

_CLOCK_SKEW: Final = 15.0
"""Seconds by which this machine's clock may be ahead of the operator's."""
PLACEHOLDER_REGISTRY: Final = "ghcr.io/nvidia/nodewright/"
"""The beginning of the default image names. This project publishes nothing there."""
_UNKNOWN: Final = ("IMAGE", "AGENT_IMAGE")
_PROBE: Final = {
    "apiVersion": keys.API_VERSION,
    "kind": keys.NODEWRIGHT_KIND,
    "metadata": {"generateName": "check-"},
    "spec": {
        "nodeSelectors": {"matchLabels": {f"{keys.PREFIX}check": "no-node"}},
        "packages": {"check": {"version": "1.0.0", "image": "check.invalid/check", "dependsOn": {"absent": "1.0.0"}}},
    },
}
"""A NodeWright that the CRD's schema accepts and the validating webhook rejects. It is sent as a dry run only."""


async def pods(target: Installation) -> Result:
    """Check that the replicas of the operator's Deployment are ready."""
    if target.deployment is None:
        return Result(Verdict.SKIPPED, f"no Deployment of the operator is visible in namespace {target.namespace}")
    name, wanted = target.deployment["metadata"]["name"], target.deployment["spec"].get("replicas", 1)
    ready = target.deployment.get("status", {}).get("readyReplicas", 0)
    message = f"{ready} of {wanted} replicas of Deployment {name} are ready"
    if not wanted:
        return Result(
            Verdict.FAILED,
            message,
            Fix("start the operator:", f"kubectl scale -n {target.namespace} deployment/{name} --replicas=2"),
        )
    if ready >= wanted:
        return Result(Verdict.OK, message)
    fix = Fix("find the cause in the events:", f"kubectl events -n {target.namespace} --types=Warning")
    return Result(Verdict.WARNING if ready else Verdict.FAILED, message, fix)


async def images(target: Installation) -> Result | None:
    """Check that the Deployment names images of this project. A node may have a placeholder through a mirror."""
    if not target.pod_spec:
        return None
    named = {"the operator's image": target.image, "AGENT_IMAGE": target.agent_image}
    found = [f"{what} {image}" for what, image in named.items() if image.startswith(PLACEHOLDER_REGISTRY)]
    if not found:
        return Result(Verdict.OK, f"{' and '.join(filter(None, named.values()))}: no placeholder")
    message = f"{' and '.join(found)}: a placeholder, which this project does not publish"
    if target.agent_image.startswith(PLACEHOLDER_REGISTRY):
        message += "; host packages and inspections need this project's agent"
    text = "build and push Dockerfile and deploy/agent/Dockerfile, and name them in your Helm values, overlay, or with:"
    return Result(Verdict.WARNING, message, Fix(text, target.install_command(*map(_own, named.values(), _UNKNOWN))))


def _own(image: str, otherwise: str) -> str:
    return otherwise if not image or image.startswith(PLACEHOLDER_REGISTRY) else image


async def leader(target: Installation) -> Result:
    """Check that an operator holds the Lease and renews it."""
    if target.is_disabled("LEADER_ELECT"):
        return Result(Verdict.SKIPPED, "LEADER_ELECT is false, so there is no Lease")
    name, namespace = namespaces.LEASE_NAMES[0], target.namespace
    fix = target.reinstall
    if target.deployment is not None:
        deployment = target.deployment["metadata"]["name"]
        fix = Fix("find the cause in the operator's log:", f"kubectl logs -n {namespace} deployment/{deployment}")
    try:
        async with target.api() as api:
            stored = await kubernetes.CoordinationV1Api(api).read_namespaced_lease(name, namespace)
    except Absent:
        return Result(Verdict.FAILED, f"no operator has created the Lease {namespace}/{name}", fix)
    lease = stored.spec or kubernetes.V1LeaseSpec()
    holder, age = lease.holder_identity, time.time() - (lease.renew_time.timestamp() if lease.renew_time else 0.0)
    if not holder:
        return Result(Verdict.FAILED, f"no operator holds the Lease {namespace}/{name}", fix)
    if age > (lease.lease_duration_seconds or 0) + _CLOCK_SKEW:
        message = f"{holder} last renewed the Lease {namespace}/{name} {age:.0f} s ago, by this machine's clock"
        return Result(Verdict.FAILED, message, fix)
    return Result(Verdict.OK, f"{holder} holds the Lease")


async def webhooks(target: Installation) -> Result:
    """Check that the API server can reach the webhooks.

    The check creates an invalid NodeWright as a dry run, and expects the validating webhook to reject it.
    """
    try:
        async with target.api() as api:
            await kubernetes.CustomObjectsApi(api).create_cluster_custom_object(
                keys.GROUP, keys.VERSION, keys.NODEWRIGHT_PLURAL, _PROBE, dry_run="All"
            )
    except ApiError as error:
        if "failed calling webhook" in error.message:
            fix = Fix(
                "make sure that an operator pod is ready, and that no firewall or NetworkPolicy blocks the API server "
                "from its webhook port (9443 by default); no NodeWright can be created or edited until then"
            )
            return Result(Verdict.FAILED, error.message, fix)
        if f'{keys.GROUP}" denied the request' in error.message:
            return Result(Verdict.OK, "the webhooks are reachable and reject an invalid NodeWright")
        if error.status < 500 and "denied" in error.message:
            return Result(
                Verdict.SKIPPED, f"an unrelated admission policy rejected the test NodeWright: {error.message}"
            )
        raise
    if target.is_disabled("ENABLE_WEBHOOKS"):
        return Result(Verdict.SKIPPED, "ENABLE_WEBHOOKS is false")
    return Result(Verdict.WARNING, "no webhook validates NodeWrights, so invalid ones are accepted", target.reinstall)

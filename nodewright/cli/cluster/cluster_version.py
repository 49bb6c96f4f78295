"""The versions of the operator and of the cluster, for `version` (CLI-3)."""

import json
from collections.abc import Mapping
from typing import Any, Final

import msgspec

from controller_runtime.transport import Absent, Forbidden
from nodewright.api import keys
from nodewright.cli.cluster import namespaces
from nodewright.cli.cluster.session import TIMEOUT, Session

UNKNOWN: Final = "unknown"


async def of_cluster(session: Session) -> Mapping[str, str]:
    """Return the operator's version and namespace, and the Kubernetes version."""
    namespace = await session.namespace()
    answer = await session.client.request("GET", "/version", timeout=TIMEOUT)
    return {
        "operatorVersion": await _of_operator(session, namespace),
        "operatorNamespace": namespace,
        "kubernetesVersion": str(json.loads(answer.body).get("gitVersion", UNKNOWN)),
    }


async def _of_operator(session: Session, namespace: str) -> str:
    """Return the operator's version, as shown by its Deployment.

    Without a Deployment, return the operator version that occurs most often in Node annotations (CON-7).
    """
    deployed = await _deployed(session, namespace)
    if deployed:
        return deployed
    try:
        nodes = await session.nodes()
    except Forbidden:
        return UNKNOWN
    wrote: dict[str, int] = {}
    for node in nodes:
        for key, value in node.metadata.annotations.items():
            if key.startswith(keys.VERSION_PREFIX) and value:
                wrote[value] = wrote.get(value, 0) + 1
    return max(sorted(wrote), key=lambda version: wrote[version], default=UNKNOWN)


async def _deployed(session: Session, namespace: str) -> str:
    try:
        found = await session.list(
            namespaces.DEPLOYMENT, msgspec.Raw, namespace=namespace, label_selector=namespaces.OPERATORS
        )
    except (Forbidden, Absent):
        return ""
    if not found and session.flags.namespace:
        session.printer.note(f"no operator Deployment found in namespace {namespace}; omit -n to search for it")
    for raw in found:
        body: dict[str, Any] = msgspec.json.decode(raw)
        label = body["metadata"].get("labels", {}).get("app.kubernetes.io/version")
        containers = body["spec"]["template"]["spec"]["containers"]
        image = str(containers[0]["image"]).rsplit("/", 1)[-1]
        return str(label or image.partition("@")[0].partition(":")[2])
    return ""

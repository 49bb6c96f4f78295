"""Finds the agent image for `diff --hosts` if the operator's settings cannot all be read."""

from collections.abc import Iterable, Mapping
from typing import Any

import msgspec

from nodewright.cli.cluster import namespaces
from nodewright.cli.cluster.session import Session
from nodewright.cli.failure import CommandFailed
from nodewright.manifests.installation import installation


async def agent_image_in_use(session: Session) -> str:
    """Return the Deployment's `AGENT_IMAGE`, or the release's default if the operator runs outside the cluster."""
    namespace = await session.namespace()
    found = await session.list(
        namespaces.DEPLOYMENT, msgspec.Raw, namespace=namespace, label_selector=namespaces.OPERATORS
    )
    if not found:
        image = _image_of(each for each in installation() if each["kind"] == "Deployment")
        session.printer.note(f"{namespace} has no operator Deployment; using {image}, unless you pass --agent-image")
        return image
    return _image_of(msgspec.json.decode(raw) for raw in found)


def _image_of(deployments: Iterable[Mapping[str, Any]]) -> str:
    for container in (
        each for deployment in deployments for each in deployment["spec"]["template"]["spec"]["containers"]
    ):
        for variable in container.get("env") or ():
            if variable["name"] == "AGENT_IMAGE" and variable.get("value"):
                return str(variable["value"])
    raise CommandFailed("the operator's Deployment does not show its AGENT_IMAGE; pass it with --agent-image")

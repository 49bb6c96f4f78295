"""The types that all installation checks share: `Installation` is their input, and `Result` is their output."""

import shlex
from contextlib import nullcontext
from dataclasses import dataclass
from enum import StrEnum
from typing import Any

from kubernetes_asyncio import client as kubernetes

from controller_runtime.transport.typed import TypedClient
from nodewright.cli.cluster.session import TIMEOUT, Session


class Verdict(StrEnum):
    """How a check ended. Only `FAILED` changes the exit code."""

    OK = "ok"
    WARNING = "warning"
    FAILED = "failed"
    SKIPPED = "skipped"


@dataclass(frozen=True, slots=True)
class Fix:
    """Advice on how to fix a problem, optionally with a command to run."""

    text: str
    command: str = ""


@dataclass(frozen=True, slots=True)
class Result:
    """The result of one check. A warning or a failure includes advice on how to fix it."""

    verdict: Verdict
    message: str
    fix: Fix | None = None


@dataclass(frozen=True, slots=True)
class Installation:
    """The NodeWright installation to check: the operator's namespace, its Deployment and the expected objects."""

    session: Session
    namespace: str
    expected: list[dict[str, Any]]
    """The objects that this version of the program would install."""
    deployment: dict[str, Any] | None
    """The operator's Deployment; None if the operator runs outside the cluster or Deployments cannot be listed."""

    def api(self) -> TypedClient:
        """Return a client for typed APIs over the session's connection. Use it with `async with`."""
        return TypedClient(self.session.client, timeout=TIMEOUT)

    @property
    def pod_spec(self) -> dict[str, Any]:
        """The spec of the operator's pods; empty without a Deployment."""
        return {} if self.deployment is None else dict(self.deployment["spec"]["template"]["spec"])

    @property
    def account(self) -> str:
        """The name of the operator's service account."""
        return str(self.pod_spec.get("serviceAccountName", "nodewright-operator"))

    async def allows(self, attributes: kubernetes.V1ResourceAttributes, shared: TypedClient | None = None) -> bool:
        """Ask the API server whether the operator's service account has this permission.

        For many requests, pass a `shared` client: each new one loads the system's CA certificates.
        """
        user = f"system:serviceaccount:{self.namespace}:{self.account}"
        groups = ["system:serviceaccounts", f"system:serviceaccounts:{self.namespace}", "system:authenticated"]
        spec = kubernetes.V1SubjectAccessReviewSpec(user=user, groups=groups, resource_attributes=attributes)
        async with self.api() if shared is None else nullcontext(shared) as api:
            reviews = kubernetes.AuthorizationV1Api(api)
            review = await reviews.create_subject_access_review(kubernetes.V1SubjectAccessReview(spec=spec))
        return bool(review.status.allowed)

    def is_disabled(self, setting: str) -> bool:
        """Whether the Deployment sets this environment variable to false."""
        variables = (each for container in self.pod_spec.get("containers", ()) for each in container.get("env") or ())
        return any(each["name"] == setting and each.get("value", "").lower() == "false" for each in variables)

    @property
    def image(self) -> str:
        """The operator's image; empty without a Deployment."""
        return str(self.pod_spec["containers"][0]["image"]) if self.pod_spec else ""

    @property
    def agent_image(self) -> str:
        """The value of `AGENT_IMAGE`; empty if the Deployment does not show it."""
        variables = self.pod_spec["containers"][0].get("env") or () if self.pod_spec else ()
        return next((each.get("value") for each in variables if each["name"] == "AGENT_IMAGE"), None) or ""

    def install_command(self, image: str, agent_image: str) -> str:
        """Return the command that installs the operator in this namespace with these images."""
        images = f"--image {shlex.quote(image)} --agent-image {shlex.quote(agent_image)}"
        return f"nodewright manifests -n {self.namespace} {images} | kubectl apply --server-side -f -"

    @property
    def reinstall(self) -> Fix:
        """The advice to reinstall the operator, for checks that find missing or outdated objects."""
        return Fix(
            "apply the installation again, with Helm or kustomize if you use them, or with:",
            self.install_command(self.image or "IMAGE", self.agent_image or "AGENT_IMAGE"),
        )

"""The manifests of `deploy` are accepted whole by a real API server, and say what the contract asks."""

import json
from pathlib import Path
from typing import Any

import pytest

from controller_runtime.testing.control_plane import Cluster
from nodewright.simulator.installation import DEPLOY
from nodewright.simulator.playground import SAMPLE

pytestmark = [
    pytest.mark.usefixtures("operator_kubeconfig"),  # which applies the CRDs and the namespace
    pytest.mark.needs("kubectl"),
]


def dry_run(cluster: Cluster, flag: str, path: Path) -> list[dict[str, Any]]:
    """What the server would make of it, field validation included."""
    arguments = ["--server-side", "--force-conflicts", "--dry-run=server", "--validate=strict", flag, str(path)]
    answer = json.loads(cluster.kubectl("apply", *arguments, "--output=json"))
    return answer["items"] if answer["kind"] == "List" else [answer]


@pytest.fixture
def operator_pod(cluster: Cluster) -> dict[str, Any]:
    items = dry_run(cluster, "-k", DEPLOY)
    deployment = next(item for item in items if item["kind"] == "Deployment")
    assert deployment["spec"]["replicas"] == 2
    pod: dict[str, Any] = deployment["spec"]["template"]["spec"]
    return pod


@pytest.mark.needs("schemas of built-in kinds")
def test_the_operators_pods_come_back_on_cordoned_and_tainted_nodes(operator_pod: dict[str, Any]) -> None:
    """CON-28"""
    tolerations = operator_pod["tolerations"]
    assert {"key": "node.kubernetes.io/unschedulable", "operator": "Exists"} in tolerations
    taint = {"key": "nodewright.nvidia.com", "operator": "Equal", "value": "runtime-required", "effect": "NoSchedule"}
    assert taint in tolerations


@pytest.mark.needs("schemas of built-in kinds")
def test_the_operators_container_has_no_root_and_a_read_only_file_system(operator_pod: dict[str, Any]) -> None:
    assert operator_pod["securityContext"]["runAsNonRoot"] is True
    (container,) = operator_pod["containers"]
    assert container["securityContext"] == {
        "allowPrivilegeEscalation": False,
        "readOnlyRootFilesystem": True,
        "capabilities": {"drop": ["ALL"]},
    }


@pytest.mark.needs("schemas of built-in kinds")
def test_no_service_of_the_namespace_sets_a_variable_of_the_operator(operator_pod: dict[str, Any]) -> None:
    """CON-26: for a Service called `metrics` the kubelet sets `METRICS_PORT=tcp://10.0.0.1:80`,
    which stops the start.
    """
    assert operator_pod["enableServiceLinks"] is False


def test_the_sample_of_the_demonstration_is_accepted(cluster: Cluster) -> None:
    (sample,) = dry_run(cluster, "-f", SAMPLE)
    assert sample["spec"]["packages"]["drivers"]["dependsOn"] == {"tuning": "1.2.3"}


@pytest.mark.needs("authorisation")
def test_the_operators_account_may_do_what_it_does_and_no_more(cluster: Cluster) -> None:
    """docs/security.md: asked of a real authorizer, in a tenant's namespace and in the operator's own."""

    def may(verb: str, resource: str, namespace: str) -> bool:
        review = {
            "apiVersion": "authorization.k8s.io/v1",
            "kind": "SubjectAccessReview",
            "spec": {
                "user": "system:serviceaccount:nodewright:nodewright-operator",
                "resourceAttributes": {"verb": verb, "namespace": namespace, **parts(resource)},
            },
        }
        said = cluster.kubectl("create", "-f", "-", "-o", "json", stdin=json.dumps(review))
        return bool(json.loads(said)["status"]["allowed"])

    def parts(resource: str) -> dict[str, str]:
        resource, _, subresource = resource.partition("/")
        plural, _, group = resource.partition(".")
        return {"resource": plural, "group": group, "subresource": subresource}

    for verb, resource in (("create", "jobs.batch"), ("create", "configmaps"), ("get", "pods"), ("patch", "nodes")):
        assert may(verb, resource, "nodewright"), f"{verb} {resource}"
    for namespace in ("nodewright", "kube-system"):
        for verb, resource in (
            ("create", "pods"), ("create", "pods/exec"), ("get", "secrets"), ("create", "serviceaccounts/token"),
            ("delete", "nodes"),
            ("create", "rolebindings.rbac.authorization.k8s.io"), ("delete", "nodewrights.nodewright.nvidia.com"),
        ):  # fmt: skip
            assert not may(verb, resource, namespace), f"{verb} {resource} in {namespace}"
    assert not may("create", "jobs.batch", "kube-system")
    assert not may("patch", "configmaps", "kube-system")

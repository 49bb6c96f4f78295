"""The rights of `deploy/cluster` are those the operator's writes and watches need, and no others (B82)."""

from pathlib import Path
from typing import Any

import yaml

CLUSTER = Path(__file__).resolve().parents[3] / "deploy" / "cluster"
READ = {"get", "list", "watch"}


def rights(file: str) -> dict[str, set[str]]:
    role: dict[str, Any] = next(iter(yaml.safe_load_all((CLUSTER / file).read_text(encoding="utf-8"))))
    granted: dict[str, set[str]] = {}
    for rule in role["rules"]:
        for resource in rule["resources"]:
            granted.setdefault(resource, set()).update(rule["verbs"])
    return granted


def test_the_operator_may_do_to_the_cluster_what_it_does_and_nothing_else() -> None:
    assert rights("cluster-role.yaml") == {
        # Live reads after a conflict, the finalizer; mirrors are made and follow (MIG-1).
        "nodewrights": READ | {"create", "patch"},
        "nodewrights/status": {"patch"},
        "deploymentpolicies": READ | {"create", "patch"},
        "maintenancepolicies": READ,
        "maintenancepolicies/status": {"patch"},  # BUD-14
        "skyhooks": {"list", "watch", "patch"},  # MIG-1: the patch is for the old finalizer
        "customresourcedefinitions": {"list", "watch"},  # MIG-7: of three names only, see below
        "nodes": READ | {"patch"},
        "nodes/status": {"patch"},
        "pods": {"list", "watch", "delete"},  # of draining nodes; `disableEviction`
        "pods/eviction": {"create"},
        "poddisruptionbudgets": {"list", "watch"},  # SAF-12
        "persistentvolumeclaims": {"get"},  # SAF-14
        "persistentvolumes": {"get"},
        "resourceslices": {"list", "watch"},  # HLT-1
        "events": {"create", "patch"},
        "tokenreviews": {"create"},
        "subjectaccessreviews": {"create"},
        "mutatingwebhookconfigurations": {"list", "watch", "patch"},  # the CA bundle (ADM-25)
        "validatingwebhookconfigurations": {"list", "watch", "patch"},
    }


def test_of_all_definitions_the_operator_sees_those_of_the_optional_kinds_only() -> None:
    """MIG-7, BUD-14."""
    role = next(iter(yaml.safe_load_all((CLUSTER / "cluster-role.yaml").read_text(encoding="utf-8"))))
    (rule,) = (each for each in role["rules"] if "customresourcedefinitions" in each["resources"])
    assert rule["resourceNames"] == [
        "skyhooks.skyhook.nvidia.com",
        "deploymentpolicies.skyhook.nvidia.com",
        "maintenancepolicies.nodewright.nvidia.com",
    ]


def test_the_operator_may_do_in_its_namespace_what_it_does_and_nothing_else() -> None:
    assert rights("role.yaml") == {
        "jobs": READ | {"create", "patch", "delete"},
        "jobs/status": {"patch"},  # the verdict on an interrupt
        "pods": READ | {"delete"},
        "pods/log": {"get"},  # the last words of an interrupt
        "configmaps": READ | {"create", "patch", "delete"},
        "controllerrevisions": READ | {"create", "patch", "delete"},
        "leases": READ | {"create", "update"},  # all but the first by name only
        "secrets": {"create", "list", "watch", "patch"},  # certificates; all but the first by name only
    }

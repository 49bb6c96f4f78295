"""What the manifests give away, and to whom: docs/security.md's claims about rights."""

from collections.abc import Iterator
from typing import Any, Final

import pytest
import yaml

from tests.unit.docs.pages import ROOT

CLUSTER: Final = ROOT / "deploy/cluster"
Rule = dict[str, Any]


def objects(kind: str) -> list[dict[str, Any]]:
    texts = [path.read_text("utf-8") for path in sorted(CLUSTER.glob("*.yaml"))]
    return [each for text in texts for each in yaml.safe_load_all(text) if each and each.get("kind") == kind]


def rules(name: str, kind: str) -> list[Rule]:
    (role,) = [each for each in objects(kind) if each["metadata"]["name"] == name]
    return list(role["rules"])


def granted(some: list[Rule]) -> Iterator[tuple[str, str, bool]]:
    """Verb, resource, and whether it is for named objects only."""
    for rule in some:
        for resource in rule.get("resources", ()):
            for verb in rule["verbs"]:
                yield verb, resource, bool(rule.get("resourceNames"))


EVERY_ROLE: Final = [(each["metadata"]["name"], each["kind"]) for each in objects("ClusterRole") + objects("Role")]
OPERATOR: Final = [("nodewright-operator", "ClusterRole"), ("nodewright-operator", "Role")]


@pytest.mark.parametrize(("name", "kind"), EVERY_ROLE)
def test_no_role_has_a_wildcard_or_a_right_twice(name: str, kind: str) -> None:
    given = rules(name, kind)
    assert "*" not in str(given)
    keys = [
        (group, resource, verb, tuple(rule.get("resourceNames", ())))
        for rule in given
        for group in rule.get("apiGroups", [""])
        for resource in (*rule.get("resources", ()), *rule.get("nonResourceURLs", ()))
        for verb in rule["verbs"]
    ]
    assert len(keys) == len(set(keys))


@pytest.mark.parametrize(("name", "kind"), OPERATOR)
@pytest.mark.parametrize(
    ("verbs", "resource"),
    [
        ({"create", "update", "patch"}, "pods"),
        ({"create", "get"}, "pods/exec"),
        ({"create", "update"}, "pods/ephemeralcontainers"),
        ({"create", "delete", "update", "deletecollection"}, "nodes"),
        ({"get", "create"}, "nodes/proxy"),
        ({"create"}, "serviceaccounts/token"),
        ({"impersonate"}, "users"),
        ({"delete", "update"}, "nodewrights"),
        ({"create", "update", "patch", "bind", "escalate"}, "roles"),
        ({"create", "update", "patch", "bind", "escalate"}, "clusterroles"),
        ({"create", "update", "patch"}, "clusterrolebindings"),
    ],
)
def test_the_operator_may_not(name: str, kind: str, verbs: set[str], resource: str) -> None:
    assert {verb for verb, what, _ in granted(rules(name, kind)) if what == resource} & verbs == set()


def test_the_operator_reads_no_secret_but_its_certificates() -> None:
    """A create cannot be limited to a name; it reads nothing."""
    assert [each for each in granted(rules("nodewright-operator", "ClusterRole")) if each[1] == "secrets"] == []
    own = [each for each in granted(rules("nodewright-operator", "Role")) if each[1] == "secrets"]
    assert {verb for verb, _, named in own if not named} <= {"create"}


def test_the_lease_is_changed_by_name_only_and_nothing_is_cluster_wide_that_need_not_be() -> None:
    for name, kind in OPERATOR:
        for verb, resource, named in granted(rules(name, kind)):
            if resource == "leases":
                assert named or verb == "create", f"{verb} {resource} of the {kind}"
    cluster_wide = {what for _, what, _ in granted(rules("nodewright-operator", "ClusterRole"))}
    assert not cluster_wide & {"jobs", "configmaps", "leases", "secrets", "pods/log"}


def test_only_the_admin_role_writes_nodewrights_and_viewers_only_read() -> None:
    """CLI, INS-3"""
    reads = {"get", "list", "watch"}
    assert {verb for verb, _, _ in granted(rules("nodewright-view", "ClusterRole"))} <= reads
    assert not [each for each in granted(rules("nodewright-view", "ClusterRole")) if each[1] == "secrets"]
    admin = {(verb, what) for verb, what, _ in granted(rules("nodewright-admin", "ClusterRole"))}
    assert ("create", "nodewrights") in admin
    assert not {what for _, what in admin} & {"secrets", "pods/exec", "roles", "clusterroles"}
    people = {name for name, _ in EVERY_ROLE} - {"nodewright-operator"}
    assert people == {"nodewright-view", "nodewright-admin", "nodewright-metrics-reader", "nodewright-inspect"}
    previews = {(verb, what) for verb, what, _ in granted(rules("nodewright-inspect", "ClusterRole"))}
    assert previews == {("create", "jobs"), ("delete", "jobs"), ("create", "configmaps")}


def test_only_the_operators_account_is_bound() -> None:
    bound = objects("ClusterRoleBinding") + objects("RoleBinding")
    assert bound
    subjects = {(s["kind"], s["name"]) for each in bound for s in each["subjects"]}
    assert subjects == {("ServiceAccount", "nodewright-operator")}


def test_no_namespaced_role_of_the_cluster_gives_the_kinds() -> None:
    """A tenant who is admin of his namespace gets no NodeWright by aggregation."""
    assert [each["metadata"]["name"] for each in objects("ClusterRole") if each["metadata"].get("labels")] == []

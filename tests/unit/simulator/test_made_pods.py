"""Workload pods for `simulate`: made on each node, or of a real cluster's list (CLI-13, INT-4, INT-5)."""

import json
from typing import Any

import pytest

from nodewright.simulator.made_pods import PodsError, make_pods, read_pods

OWNER = {"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": "web", "uid": "u", "controller": True}


def pod(name: str, node: str = "n1", *, phase: str = "Running", spec: Any = None, **meta: Any) -> dict[str, Any]:
    metadata = {"name": name, "namespace": "prod", "labels": {"app": "web"}, **meta}
    return {"kind": "Pod", "metadata": metadata, "spec": {"nodeName": node, **(spec or {})}, "status": {"phase": phase}}


def budget(name: str, **spec: Any) -> dict[str, Any]:
    return {"kind": "PodDisruptionBudget", "metadata": {"name": name, "namespace": "prod"}, "spec": spec}


def listed(*items: dict[str, Any]) -> str:
    return json.dumps({"kind": "List", "items": items})


def test_made_pods_are_of_one_replica_set_with_a_budget() -> None:
    made = make_pods(3, ["a", "b"])
    assert [one["spec"]["nodeName"] for one in made.pods] == ["a"] * 3 + ["b"] * 3
    assert made.owners[0]["spec"]["replicas"] == 6
    assert made.budgets[0]["spec"]["maxUnavailable"] == "10%"
    assert made.namespaces == ["workloads"]


@pytest.mark.parametrize("count", [0, -1, 251])
def test_a_number_of_pods_that_no_node_has_is_refused(count: int) -> None:
    with pytest.raises(PodsError, match="use 1 to 250"):
        make_pods(count, ["a"])


def test_pods_keep_what_a_drain_asks_and_lose_what_a_kubelet_would_wait_for() -> None:
    """INT-5: tolerations, emptyDir volumes, mirror annotation, owner; no ConfigMap that is not there."""
    volumes = [{"name": "c", "configMap": {"name": "x"}}, {"name": "e", "emptyDir": {}}]
    tolerations = [{"operator": "Exists"}]
    spec = {"volumes": volumes, "tolerations": tolerations, "terminationGracePeriodSeconds": 90}
    annotations = {"kubernetes.io/config.mirror": "m", "other": "x"}
    (made,) = read_pods(listed(pod("a", spec=spec, annotations=annotations, ownerReferences=[OWNER])), ["n1"]).pods
    assert made["spec"]["volumes"] == [{"name": "v1", "emptyDir": {}}]
    assert made["spec"]["tolerations"] == tolerations
    assert made["spec"]["terminationGracePeriodSeconds"] == 90
    assert made["metadata"]["annotations"] == {"kubernetes.io/config.mirror": "m"}
    assert made["metadata"]["ownerReferences"] == [OWNER]


def test_owners_have_as_many_replicas_as_pods_here_so_that_shares_of_budgets_mean_something() -> None:
    """INT-7; an owner that has no scale is one that nobody looks up."""
    job = {**OWNER, "apiVersion": "batch/v1", "kind": "Job"}
    items = [pod("a", ownerReferences=[OWNER]), pod("b", ownerReferences=[OWNER]), pod("c", ownerReferences=[job])]
    made = read_pods(listed(*items, budget("web", maxUnavailable="50%")), ["n1"])
    assert [(one["kind"], one["spec"]["replicas"]) for one in made.owners] == [("ReplicaSet", 2)]
    assert made.budgets[0]["spec"] == {"maxUnavailable": "50%"}
    assert made.pods[2]["metadata"]["ownerReferences"][0]["apiVersion"] == "simulated.example/v1"


def test_pods_that_are_over_or_elsewhere_are_left_out_and_that_is_said() -> None:
    gone = pod("gone", deletionTimestamp="2026-01-01T00:00:00Z")
    ours = pod("ours", labels={"nodewright.nvidia.com/name": "x", "nodewright.nvidia.com/package": "p-1"})
    made = read_pods(listed(pod("a"), pod("b", "n9"), pod("c", phase="Succeeded"), gone, ours, pod("d", "")), ["n1"])
    assert [one["metadata"]["name"] for one in made.pods] == ["a"]
    assert any("1 pod on nodes outside the simulation" in note for note in made.notes)


@pytest.mark.parametrize(
    ("text", "said"),
    [
        ("{", "is not JSON"),
        ("[" * 100_000, "nested too deeply"),
        ('"x"', "is not a list of Pods"),
        ('{"kind":"List","items":[{"kind":"Secret"}]}', "has a Secret"),
        ('{"kind":"List","items":[{"kind":"Pod","metadata":{"name":"a"}}]}', "without a name or namespace"),
        ('{"kind":"List","items":[{"kind":"Pod","metadata":3}]}', "whose metadata is not an object"),
        (listed(budget("", minAvailable=1)), "PodDisruptionBudget without a name"),
        (listed(pod("a", spec={"tolerations": 7})), "pod prod/a: "),
        (listed(pod("a", "other")), "pass the same cluster's nodes with --nodes-from"),
    ],
)
def test_what_is_no_list_of_pods_is_told_with_the_way_out(text: str, said: str) -> None:
    with pytest.raises(PodsError, match=said):
        read_pods(text, ["n1"])


def web(name: str, node: str = "n1", *, ready: bool = True, kind: str = "ReplicaSet", **more: Any) -> dict[str, Any]:
    made = pod(name, node, ownerReferences=[{**OWNER, "kind": kind}], **more)
    made["status"]["conditions"] = [{"type": "Ready", "status": str(ready)}]
    return made


WEB = {"selector": {"matchLabels": {"app": "web"}}, "maxUnavailable": 1}
TWO_OF_TWO = {"disruptionsAllowed": 1, "currentHealthy": 2, "desiredHealthy": 1, "expectedPods": 2}
SHORT = {"disruptionsAllowed": 0, "currentHealthy": 2, "desiredHealthy": 2, "expectedPods": 3}


@pytest.mark.parametrize(
    ("pods", "status", "least", "assumed"),
    [
        ([web("a"), web("b")], TWO_OF_TWO, 1, "replaced within seconds"),
        ([web("a"), web("b")], SHORT, 2, "the missing ones do not recover"),
        ([web("a")], SHORT, 1, "assuming that the status is right"),
        ([web("a"), web("b")], {"conditions": [{"reason": "SyncFailed"}]}, 3, "SyncFailed"),
        ([web("a", kind="Rollout"), web("b", kind="Rollout")], None, 1, "no current status"),
        ([web("a", kind="Job"), web("b", kind="Job")], None, 3, "no current status"),
        ([web("a"), web("b"), web("c", "", ready=False, phase="Pending")], None, 2, "stay pending (prod/c)"),
        ([web("a"), web("b", "n9")], TWO_OF_TWO, 0, "budgets still count them (prod/b)"),
        ([web("a"), web("b", ready=False)], None, 1, "never become Ready (prod/b)"),
    ],
)
def test_an_imported_budget_keeps_its_margin_and_assumptions_are_reported(pods, status, least, assumed) -> None:
    """CLI-13."""
    made = read_pods(listed(*pods, {**budget("web", **WEB), "status": status}), ["n1"])
    assert (made.budgets[0]["spec"]["minAvailable"], "maxUnavailable" in made.budgets[0]["spec"]) == (least, False)
    assert any(assumed in note for note in made.notes), made.notes


@pytest.mark.parametrize("fields", [{"spec": {"maxUnavailable": "half"}}, {"status": {"currentHealthy": "2"}}])
def test_an_unreadable_budget_is_named(fields) -> None:
    """CLI-13."""
    with pytest.raises(PodsError, match="PodDisruptionBudget prod/web: "):
        read_pods(listed(web("a"), budget("web", **WEB) | fields), ["n1"])

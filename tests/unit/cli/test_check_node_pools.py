"""`check` reads Karpenter's NodePools. tests/neighbours shows what a missing taint costs."""

import pytest

from nodewright.api import keys
from tests.unit.cli.plugin_world import NAMESPACE

OURS = {"key": "nodewright.nvidia.com", "value": "runtime-required", "effect": "NoSchedule"}
CORDON = {"key": "node.kubernetes.io/unschedulable", "effect": "NoSchedule"}
GPU = {"gpu": "yes"}


def checked(world, labels=None, *, runtime_required=True, **spec):
    schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
    crd = {"group": "karpenter.sh", "scope": "Cluster", "names": {"kind": "NodePool", "plural": "nodepools"}}
    crd["versions"] = [{"name": "v1", "served": True, "storage": True, "schema": schema}]
    gate = {"runtimeRequired": runtime_required, "nodeSelectors": {"matchLabels": GPU}}
    for version, kind, name, body in (
        ("apiextensions.k8s.io/v1", "CustomResourceDefinition", "nodepools.karpenter.sh", crd),
        ("karpenter.sh/v1", "NodePool", "big", {"template": {"metadata": {"labels": labels or {}}, "spec": spec}}),
        (keys.API_VERSION, "NodeWright", "prepare", gate),
    ):
        world.load({"apiVersion": version, "kind": kind, "metadata": {"name": name}, "spec": body})
    found = world.run(f"check -n {NAMESPACE} -o json").json
    return next((f"{each['result']}: {each['message']}" for each in found if each["check"] == "NodePools"), "silent")


@pytest.mark.parametrize(
    ("pool", "expected"),
    [
        ({"startupTaints": [OURS, CORDON]}, "ok"),
        ({"startupTaints": [OURS]}, f"warning: NodePool big lacks the start-up taint {CORDON['key']}"),
        ({"startupTaints": [OURS | {"value": "a"}, CORDON]}, "warning: NodePool big lacks the start-up taint nodew"),
        ({"taints": [OURS]}, "warning: NodePool big has nodewright.nvidia.com under taints"),
        ({"labels": GPU}, "warning"),
        ({"requirements": [{"key": "gpu", "operator": "In", "values": ["yes", "no"]}]}, "warning"),
        ({"labels": GPU, "runtime_required": False}, "silent"),
        ({}, "silent"),
    ],
)
def test_a_pool_whose_nodes_are_prepared_needs_both_taints(world, pool, expected):
    """OTH-7."""
    assert checked(world, **pool).startswith(expected)


def test_a_label_that_only_the_nodes_have_selects_their_pool(world):
    """OTH-7."""
    world.node("a", labels={"karpenter.sh/nodepool": "big", **GPU})
    assert checked(world).startswith("warning")


def test_the_operators_own_taint_is_expected(world):
    """OTH-7."""
    labels, env = {"app.kubernetes.io/name": "nodewright"}, [{"name": "RUNTIME_REQUIRED_TAINT", "value": "a:NoExecute"}]
    template = {"metadata": {"labels": labels}, "spec": {"containers": [{"name": "a", "image": "a", "env": env}]}}
    meta, spec = {"name": "a", "namespace": NAMESPACE, "labels": labels}, {"selector": {"matchLabels": labels}}
    world.namespace(NAMESPACE)
    world.load({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": meta, "spec": spec | {"template": template}})
    assert "lacks the start-up taint a:NoExecute." in checked(world, startupTaints=[OURS, CORDON])

"""The recipes beside Karpenter at its defaults. One pod fills a node."""

import json
import time

import pytest
import yaml

from nodewright.api import keys
from tests.neighbours import programs
from tests.neighbours.machines import GPU, LABELS
from tests.neighbours.user import manifest, recipe, snippet, workload

pytestmark = [pytest.mark.usefixtures("karpenter"), pytest.mark.timeout(1800)]
REACTION = 40
"""Karpenter launches or consolidates a node within so many seconds, as the tests without a protection show."""
CLAIMS = "/apis/karpenter.sh/v1/nodeclaims"
_OFFERING = [
    {"key": "karpenter.sh/capacity-type", "operator": "In", "values": ["on-demand"]},
    {"key": "topology.kubernetes.io/zone", "operator": "In", "values": ["a"]},
]
INSTANCE = {
    "name": "gpu",
    "architecture": "amd64",
    "operatingSystems": ["linux"],
    "resources": {"cpu": "4", "memory": "16Gi", "pods": "32", GPU: "1"},
    "offerings": [{"Price": 1, "Available": True, "Requirements": _OFFERING}],
}


@pytest.fixture
def boot_seconds():
    return REACTION


@pytest.fixture
def karpenter(place, user, tmp_path):
    folder, instances, log = programs.karpenter(), tmp_path / "instances.json", tmp_path / "karpenter.log"
    instances.write_text(json.dumps([INSTANCE]))
    user.cluster.apply(folder / "crds")
    settings = {"KUBECONFIG": str(user.cluster.admin_kubeconfig), "INSTANCE_TYPES_FILE_PATH": str(instances)}
    place.keeper.start("karpenter", [str(folder / "kwok"), "--disable-leader-election"], log=log, environment=settings)
    yield
    place.keeper.kill("karpenter")
    for name in user.kubectl("get", "nodeclaims,nodes", "-o", "name").split():
        user.kubectl("patch", name, "--type=merge", '--patch={"metadata":{"finalizers":null}}')
    user.kubectl("delete", "nodeclaims,nodepools", "--all")


def start_up_taints():
    return yaml.safe_load(snippet("platforms", "startupTaints:"))["startupTaints"]


def scale_up(user, pods, taints=()):
    kind = {"group": "karpenter.kwok.sh", "kind": "KWOKNodeClass", "name": "default"}
    spec = {"nodeClassRef": kind, "requirements": [], "startupTaints": list(taints)}
    node_class = manifest(kind["kind"], "default", "karpenter.kwok.sh/v1alpha1", nodeRegistrationDelay="10s")
    pool = manifest("NodePool", "gpu", "karpenter.sh/v1", template={"metadata": {"labels": LABELS}, "spec": spec})
    user.apply([node_class, pool, workload("model", replicas=pods, limits={GPU: 1})])


def checked(user):
    results = json.loads(user.shell("kubectl nodewright check -o json", check=False))
    return next(each["result"] for each in results if each["check"] == "NodePools")


def lost_in_change(user, name):
    gone = dict(user.machines.removed)
    touched = {key for key, node in gone.items() if node.spec.unschedulable} | user.machines.ran("config", name) & set(
        gone
    )
    return {key for key in touched if gone[key].metadata.labels[keys.status_key(name)] != "complete"}


def finish(user, name, most_nodes):
    def is_ready():
        found = user.conditions(name)
        assert "Stalled" not in found
        assert not lost_in_change(user, name)
        assert len(user.machines.joined) <= most_nodes
        if "ApprovalRequired" in found.get("Waiting", ""):
            user.shell(f"kubectl nodewright approve {name} -y", check=False)
        return "Ready" in found

    user.until(is_ready, within=600)


@pytest.mark.parametrize("package", ["good", "bad"])
def test_one_pending_pod_launches_one_node(user, package):
    """OTH-7, SAF-3a: the node is new, so it waits for no window."""
    user.apply(recipe("everyday/security-updates", is_open=False)[1:])
    user.machines.fail(*["cr=gpu-driver,stage=config:fail"] * (package == "bad"))
    user.apply(recipe("new-nodes") + recipe("gpu-driver"))
    scale_up(user, 1, start_up_taints())
    assert checked(user) == "ok"
    if package == "good":
        user.until(lambda: user.serving("model"), within=90)
        assert user.machines.reboots == user.machines.joined
    else:
        user.until_condition("gpu-driver", "Stalled", within=60)
        time.sleep(REACTION)
        assert not user.serving("model")
    assert (len(user.machines.joined), len(user.get(CLAIMS)["items"])) == (1, 1)


def test_without_the_cordons_taint_more_nodes_are_launched_and_check_warns(user):
    """OTH-7."""
    user.apply(recipe("gpu-driver"))
    scale_up(user, 1, start_up_taints()[:1])
    assert checked(user) == "warning"
    user.until(lambda: len(user.machines.joined) > 1, within=60)


@pytest.mark.parametrize(
    ("sample", "has_taints"), [("gpu-driver", True), ("everyday/security-updates", False)], ids=["driver", "updates"]
)
def test_a_recipe_finishes_and_loses_no_node_in_its_change(user, sample, has_taints):
    name = sample.rpartition("/")[2]
    user.apply(recipe("fleet") + recipe("new-nodes") * has_taints)
    scale_up(user, 3, start_up_taints() * has_taints)
    user.until(lambda: user.serving("model") == 3, within=60)
    user.apply(recipe(sample, soak="20s"))
    # Karpenter may consolidate a finished node. Unless its successor is prepared first, that costs another drain.
    finish(user, name, most_nodes=6 if has_taints else 15)
    user.until(lambda: len(user.machines.nodes) == user.serving("model") == 3, within=60)  # the protection has ended
    assert set(user.machines.nodes) <= set(user.machines.reboots)
    assert not lost_in_change(user, name)


def test_without_health_a_node_is_consolidated_in_its_change(user, place):
    scale_up(user, 1)
    user.until(lambda: user.serving("model"), within=60)
    packages = {"os": {"version": "1.0.0", "image": "registry.example/os", "interrupt": {"type": "reboot"}}}
    warnings = place.let_in("NodeWright", "plain", {"interruptionBudget": {"count": 1}, "packages": packages})
    user.until(lambda: user.machines.removed, within=REACTION)
    assert lost_in_change(user, "plain")
    assert "protectFromAutoscalers" in warnings

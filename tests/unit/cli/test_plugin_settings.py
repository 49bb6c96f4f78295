"""`explain` gives no reason that rests on a guess of the operator's settings (CLI-10)."""

import json

import pytest

from nodewright.api.nodewright import parse_nodewright_spec
from nodewright.model.node_state import Entry, Stage, State
from nodewright.model.objects import Node, ObjectMeta
from nodewright.model.snapshot import CR, PlanSettings
from nodewright.workloads.jobs import stage_job
from tests.unit.cli.plugin_world import NAMESPACE, entry, state_text
from tests.unit.cli.test_plugin_explain import lease, published

AGENT = {"name": "AGENT_IMAGE", "value": "registry.example/agent:1.0.0"}
SECRET = {"name": "IMAGE_PULL_SECRET", "value": "pull"}
REFERENCE = {"valueFrom": {"configMapKeyRef": {"name": "settings", "key": "key"}}}


@pytest.fixture(autouse=True)
def _job_without_a_pod(world):
    world.namespace(NAMESPACE)
    lease(world, seconds_ago=2)
    cr = world.cr(status=published())
    node = world.node("n1", nodeState_demo=state_text(entry(stage="apply", state="in_progress", run="r", generation=1)))
    spec = parse_nodewright_spec(cr["spec"])
    job = stage_job(
        cr=CR(meta=ObjectMeta(name="demo", uid=cr["metadata"]["uid"], generation=1), spec=spec),
        package_name="tuning",
        package=spec.packages["tuning"],
        entry=Entry(name="tuning", version="1.0.0", stage=Stage.APPLY, state=State.IN_PROGRESS, run="r", generation=1),
        node=Node(metadata=ObjectMeta(name="n1", uid=node["metadata"]["uid"])),
        order=0,
        settings=PlanSettings(agent_image=AGENT["value"], image_pull_secret=SECRET["value"]),
    )
    world.load(json.loads(json.dumps(job)))


@pytest.mark.parametrize(
    ("container", "outdated"),
    [
        ({"env": [AGENT]}, True),
        ({"env": [AGENT, {"name": "NAMESPACE", **REFERENCE}]}, True),
        ({"env": [AGENT, SECRET]}, False),
        ({"env": [{"name": "AGENT_IMAGE", **REFERENCE}, SECRET]}, False),
        ({"env": [AGENT, {"name": "IMAGE_PULL_SECRET", **REFERENCE}]}, False),
        ({"env": [AGENT], "envFrom": [{"configMapRef": {"name": "settings"}}]}, False),
        ({"env": [AGENT, SECRET, {"name": "JOB_BACKOFF_LIMIT", "value": "$(LIMIT)"}]}, False),
    ],
)
def test_a_job_is_outdated_only_by_settings_that_were_read(world, container, outdated):
    """CLI-10, JOB-10."""
    labels = {"app.kubernetes.io/name": "nodewright-operator"}
    pod = {"metadata": {"labels": labels}, "spec": {"containers": [{"name": "operator", "image": "x:1", **container}]}}
    metadata = {"name": "operator", "namespace": NAMESPACE, "labels": labels}
    spec = {"selector": {"matchLabels": labels}, "template": pod}
    world.load({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": metadata, "spec": spec})
    result = world.run("explain demo -o json")
    assert (result.code, "JobTerminating" in result.out) == (0, outdated)


@pytest.mark.parametrize("forbidden", [set(), {"deployments"}])
def test_no_job_is_outdated_without_the_operators_deployment(world, forbidden):
    """CLI-10."""
    world.forbidden = forbidden
    result = world.run("explain demo -o json")
    assert (result.code, "JobTerminating" in result.out) == (0, False)
    assert ("default settings are assumed" in result.err) == bool(forbidden)

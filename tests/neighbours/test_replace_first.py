"""`replaceFirst` with the real scheduler, quotas and Deployment controller, and only the chart's rights (DRN-3)."""

import time

import pytest

from tests.neighbours.machines import GPU
from tests.neighbours.user import manifest, workload

FIRST = {"kubernetes.io/hostname": "n0"}


def serve(user, **pod):
    user.nodes(1)
    model = workload("model", limits={GPU: 1})
    model["spec"]["template"]["spec"] |= pod
    user.apply([model])
    user.until(lambda: user.serving("model"))


def drain(user, **config):
    packages = {"os": {"version": "1.0.0", "image": "registry.example/os", "interrupt": {"type": "reboot"}}}
    spec = {"nodeSelectors": {"matchLabels": FIRST}, "drainConfig": {"replaceFirst": {}, **config}}
    user.apply([manifest("NodeWright", "os", packages=packages, **spec)])


def pods(user):
    return {each["metadata"]["name"] for each in user.get("/api/v1/namespaces/default/pods")["items"]}


@pytest.mark.parametrize("cause", ["Insufficient nvidia.com/gpu", "exceeded quota"])
def test_without_room_the_restart_is_explained_withdrawn_and_later_repeated(user, cause):
    serve(user)
    user.machines.add("n1", gpus=0)
    if "quota" in cause:
        user.kubectl("create", "quota", "gpus", f"--hard=requests.{GPU}=1")
        user.until(lambda: user.get("/api/v1/namespaces/default/resourcequotas/gpus")["status"].get("used"))
    before = pods(user), user.deployment("model")["spec"]
    drain(user, timeout="45s", onTimeout="Defer")
    user.until(lambda: "DrainDeferred" in str(user.conditions("os")), within=60)
    assert cause in user.shell("kubectl nodewright explain os -o json")
    user.kubectl("rollout", "status", "deployment/model")
    user.until(lambda: (pods(user), user.deployment("model")["spec"]) == before)

    user.kubectl("delete", "resourcequotas", "--all")
    user.machines.add("n2")
    drain(user)
    user.until_condition("os", "Ready", within=60)
    assert (user.serving("model"), len(user.kubectl("get", "replicasets", "-o", "name").split())) == (1, 2)
    assert user.deployment("model")["spec"] != before[1]


def test_after_a_scale_up_the_only_ready_pod_stays_until_another_is_ready(user):
    serve(user)
    before = pods(user)
    drain(user)
    user.until(lambda: len(pods(user)) == 2)
    user.kubectl("scale", "deployment/model", "--replicas=2")
    time.sleep(40)  # the pod is looked at every 30 seconds
    assert before < pods(user)
    user.machines.add("n1")
    user.until_condition("os", "Ready", within=60)


def test_a_pod_that_selects_its_host_name_is_evicted(user):
    serve(user, nodeSelector=FIRST)
    drain(user)
    user.until_condition("os", "Ready")
    assert user.deployment("model")["metadata"]["generation"] == 1

"""The operator, its webhooks and the plugin under the package policy (POL-4)."""

import json

import pytest

from controller_runtime.testing.control_plane import ControlPlane
from nodewright.api import keys
from tests.cluster.admission_place import eventually, open_place
from tests.cluster.plugin import run_plugin
from tests.cluster.policed import NODEWRIGHTS, SCRIPT, SKYHOOKS, TUNING, Policed, image

pytestmark = pytest.mark.slow


@pytest.fixture(scope="module")
def policed(control_plane_programs):
    """The objects `earlier` and `legacy` predate the policy, and nothing has run for them."""
    with ControlPlane(programs=control_plane_programs) as cluster, open_place(cluster) as place:
        policed = Policed(cluster)
        paused = {"annotations": {keys.PAUSE: "true"}}
        assert policed.author.create({"packages": {"script": SCRIPT}}, "earlier", keep=True, **paused).denial == ""
        legacy = {"packages": {"foreign": image("other.example/a")}}
        assert policed.author.create(legacy, "legacy", path=SKYHOOKS, keep=True).denial == ""
        policed.enforce()
        place.processes.start_kubelets(cluster.admin_kubeconfig, nodes=1)
        yield policed


def read(policed, name):
    return policed.author.send("GET", f"{NODEWRIGHTS}/{name}").body


def until_complete(policed, name):
    eventually(lambda: read(policed, name).get("status", {}).get("completeNodes") == "1/1")


def test_an_earlier_nodewright_keeps_running_and_a_user_rolls_out_an_allowed_sysctl(policed):
    resume = {"metadata": {"annotations": {keys.PAUSE: None}}}
    assert policed.author.patch("earlier", resume, keep=True).denial == ""
    until_complete(policed, "earlier")

    assert policed.author.patch("earlier", {"spec": {"packages": {"tuning": TUNING}}}, keep=True).denial == ""
    eventually(lambda: "tuning" in json.dumps(read(policed, "earlier")["status"].get("nodeState")))
    until_complete(policed, "earlier")

    done = run_plugin(policed.cluster, ["rollback", "earlier", "--to", "1", "-y"])  # administrators are not exempt
    said = " ".join(done.stderr.split())
    assert (done.returncode, "package script: host.scripts is not allowed" in said) == (1, True), said
    assert "nodewright-admin" not in said

    assert policed.author.send("DELETE", f"{NODEWRIGHTS}/earlier").denial == ""
    eventually(lambda: read(policed, "earlier").get("code") == 404)


def test_the_operator_mirrors_an_earlier_skyhook_that_the_user_could_not_create(policed):
    eventually(lambda: "spec" in read(policed, "legacy"))
    uid = read(policed, "legacy")["metadata"]["uid"]
    assert policed.author.send("DELETE", f"{NODEWRIGHTS}/legacy").denial == ""

    eventually(lambda: read(policed, "legacy")["metadata"].get("uid", uid) != uid)
    assert "packagePolicy.images" in policed.author.create(read(policed, "legacy")["spec"], path=SKYHOOKS).denial

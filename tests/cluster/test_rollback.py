"""History and rollback on a cluster of their own, with the webhooks on and the operator's real permissions."""

import asyncio
import json

import pytest

from nodewright.api import keys
from tests.cluster.admission_place import eventually
from tests.cluster.harness import Stage
from tests.cluster.observer import NODE
from tests.cluster.scenario import Scenario, package
from tests.cluster.test_guarantees import cordoned, plugin, reason

GPU = "nvidia.com/gpu"
HEALTH = {"checks": [{"name": "gpus", "allocatable": GPU}], "timeout": "8s", "stableFor": "1s", "onHalt": "Rollback"}
ESCAPED = 'a < b && "é\u2028\b\x7f😀"\n'
"""Go and Python encode these differently, and a ControllerRevision's data must survive a patch byte for byte."""


class OwnStage(Stage):
    def __init__(self, place):
        super().__init__(place.cluster, place.cluster.admin_kubeconfig, place.processes)
        self.place = place

    def start_operator(self, name="operator", **settings):
        """Kill the operator, and start another."""
        self.kill_operator()
        self.place.start(LEADER_ELECT="false")
        manifest = json.dumps({"apiVersion": keys.API_VERSION, "kind": "NodeWright", "metadata": {"name": "probe"}})
        eventually(lambda: self.place.kubectl("create", "--dry-run=server", "-f", "-", stdin=manifest)[0] == 0)


@pytest.fixture(scope="module")
def own(place):
    stage = OwnStage(place)
    stage.open()
    yield stage
    stage.close()


def driver(version, config=ESCAPED, *, uninstall=False):
    reboot = {"type": "reboot"}
    files = {"configMap": {"driver.conf": config}, "configInterrupts": {"driver.conf": reboot}}
    return package(version, interrupt=reboot, uninstall={"enabled": uninstall}, **files)


async def apply(s, wanted, **spec):
    spec = {"nodeSelectors": s.selector, "packages": {"driver": wanted}, **spec}
    await asyncio.to_thread(s.stage.place.let_in, "NodeWright", s.name, spec)
    await s.until(
        lambda: s.cr_or_none() and s.cr().spec["packages"]["driver"]["version"] == wanted["version"], "applied"
    )


async def gpus(s, node, count):
    await s.merge(NODE, node, {"status": {"capacity": {GPU: "8"}, "allocatable": {GPU: str(count)}}}, status=True)


@pytest.mark.parametrize(
    "change", ["version", *(pytest.param(each, marks=pytest.mark.slow) for each in ("uninstall", "config"))]
)
def test_a_driver_that_costs_a_gpu_is_rolled_back_without_a_person(own, change):
    """RBK-3, RBK-4, RBK-6, RBK-7."""
    good = driver("1.0.0", uninstall=change == "uninstall")
    bad = driver("1.0.0", "bad") if change == "config" else good | {"version": "2.0.0"}
    guards = {"interruptionBudget": {"count": 1}, "health": HEALTH}

    async def play(s):
        canary, _ = await s.nodes(2)
        await gpus(s, canary, 8)
        await apply(s, good)
        await s.until_status("complete", within=120)
        before = len(s.ledger())

        await apply(s, bad, **guards)
        await s.until(lambda: cordoned(s), "the canary is cordoned", within=60)
        await gpus(s, canary, 7)
        await s.until(lambda: reason(s, "RolledBack"), "the rollback starts", within=120)
        await asyncio.to_thread(own.start_operator)
        await gpus(s, canary, 8)
        await s.until(lambda: reason(s, "Stalled") == "RolledBack", "the rollback ends", within=180)
        assert ({each.node for each in s.ledger()[before:]}, cordoned(s), reason(s, "Ready")) == ({canary}, set(), None)
        assert (s.ran("uninstall"), s.ran("config", node=canary)) == (change == "uninstall", 3)
        assert [each.data["driver.conf"] for each in s.config_maps() if "driver.conf" in each.data] == [ESCAPED]

        ran = len(s.ledger())
        await apply(s, bad, **guards)
        await s.never(lambda: reason(s, "Stalled") != "RolledBack", "the bad manifest has an effect", during=2)
        await apply(s, good, **guards)
        await s.until_status("complete")
        assert (len(s.ledger()), reason(s, "RolledBack")) == (ran, None)
        changes = json.loads(await plugin(s, "history", s.name, "--node", canary, "-o", "json"))
        reboots = [(each["revision"], len(each["rebooted"])) for each in changes]
        assert reboots == [(1, 1), (2, 1), (1, 2 if change == "uninstall" else 1)]

    own.call(play(Scenario(own, change)), within=500)


def test_the_history_outlives_the_jobs_and_goes_with_the_nodewright(own):
    """RBK-1, RBK-2."""
    kubectl = own.cluster.kubectl
    user = json.loads(kubectl("auth", "whoami", "-o", "json"))["status"]["userInfo"]["username"]

    async def play(s):
        await s.nodes(2)
        await apply(
            s, driver("1.0.0"), interruptionBudget={"count": 1}, health={"stableFor": "1s", "approveAfter": [1]}
        )
        await s.until(lambda: reason(s, "Waiting") == "ApprovalRequired", "an approval is due", within=120)
        await plugin(s, "approve", s.name, "-y")
        await s.until_status("complete", within=120)
        await asyncio.to_thread(kubectl, "-n", "nodewright", "delete", "jobs", "-l", f"{keys.LABEL_NAME}=record")

        history = json.loads(await plugin(s, "history", s.name, "-o", "json"))
        assert [(each["event"], each["user"]) for each in history["events"]] == [("Approved", user)]
        assert [(each["good"], each["manager"]) for each in history["revisions"]] == [
            (True, "kubectl-client-side-apply")
        ]
        changes = json.loads(await plugin(s, "history", s.name, "--node", ".*", "-o", "json"))
        assert [each["cordoned"] < each["rebooted"][0] <= each["back"] for each in changes] == [True, True]

    own.call(play(Scenario(own, "record")), within=400)
    kubectl("delete", "nodewright", "record")
    eventually(lambda: "/record-" not in kubectl("-n", "nodewright", "get", "controllerrevisions", "-o", "name"))


@pytest.mark.slow
def test_an_incident_with_a_taint_a_successor_a_moved_registry_and_a_revert(own):
    """RBK-2 to RBK-7: only the withdrawn version has the reboot."""
    guards = {"interruptionBudget": {"count": 1}, "health": HEALTH}
    bad = package("2.0.0", interrupt={"type": "reboot"})

    async def play(s):
        canary, _ = await s.nodes(2)
        await gpus(s, canary, 8)
        await apply(s, package(driftDetection={"interval": "24h"}))
        await s.until_status("complete", within=120)
        await apply(s, bad, **guards)
        await asyncio.to_thread(own.cluster.kubectl, "annotate", "nodewright", s.name, f"{keys.CHANGE_CAUSE}=ticket 7")
        await gpus(s, canary, 8)
        await s.until(lambda: cordoned(s), "the canary is cordoned", within=60)
        await gpus(s, canary, 7)
        await s.until(lambda: s.ran("post-interrupt"), "the canary has rebooted", within=120)
        await s.taint(canary, {"key": "example.com/unhealthy", "effect": "NoExecute"})
        s.rules("version=1.0.0,stage=config:hang")
        await s.until(lambda: s.ran("config", node=canary) == 3, "the rollback reaches the tainted node", within=180)

        await s.apply({"tools": package()}, cr=f"{s.name}-later", priority=900)
        await apply(s, bad | {"image": "mirror.example/pkg"}, **guards)
        await s.until(lambda: "--cancel" in json.dumps(s.cr().status), "the edit is said to have no effect", within=60)
        assert "does not end the rollback" in await plugin(s, "explain", s.name)
        await s.never(lambda: s.ran("apply", cr=f"{s.name}-later"), "the later NodeWright starts", during=2)

        good = json.loads(await plugin(s, "history", s.name, "--revision", "1", "-o", "json"))["packages"]["driver"]
        assert "driftDetection" in good
        await apply(s, good, **guards)
        await s.until(lambda: not reason(s, "RolledBack"), "the revert ends the rollback", within=60)
        await gpus(s, canary, 8)
        s.go_on()
        await s.until_status("complete", within=180)
        changes = json.loads(await plugin(s, "history", s.name, "--node", canary, "-o", "json"))
        assert [(each["revision"], len(each["rebooted"])) for each in changes] == [(1, 0), (2, 1), (1, 1)]
        await s.taint(canary)
        await s.until_status("complete", cr=f"{s.name}-later", within=120)
        revisions = json.loads(await plugin(s, "history", s.name, "-o", "json"))["revisions"]
        assert {each["revision"]: each["changeCause"] for each in revisions}[2] == "ticket 7"

    own.call(play(Scenario(own, "incident")), within=600)


@pytest.mark.slow
def test_an_operator_without_the_permission_still_rolls_out(own):
    """RBK-1."""
    role = ("-n", "nodewright", "role", "nodewright-operator")
    rules = json.loads(own.cluster.kubectl("get", *role, "-o", "json"))["rules"]
    fewer = [each for each in rules if "controllerrevisions" not in each["resources"]]

    async def play(s):
        await s.nodes(1)
        await apply(s, package())
        await s.until_status("complete", within=120)

    own.cluster.kubectl("patch", *role, "--type=merge", "-p", json.dumps({"rules": fewer}))
    try:
        own.start_operator()
        own.call(play(Scenario(own, "denied")), within=200)
    finally:
        own.cluster.kubectl("patch", *role, "--type=merge", "-p", json.dumps({"rules": rules}))

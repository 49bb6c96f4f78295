"""One control plane with a scheduler, the operator and its webhooks, in a network namespace without a route out."""

import os
from contextlib import ExitStack

import pytest

from controller_runtime.testing.control_plane import ControlPlane, Keeper, ready_made
from nodewright.simulator.installation import install
from nodewright.simulator.processes import Processes
from tests.chart.conftest import CHART, helm  # noqa: F401 - a fixture
from tests.cluster.admission_place import Place
from tests.kubelets.network import HUB, private_network
from tests.neighbours import programs
from tests.neighbours.machines import open_machines
from tests.neighbours.user import User, workload
from tests.patience import eventually


def pytest_runtest_setup():
    if lacks := programs.missing():
        (pytest.fail if os.environ.get("CI") else pytest.skip)(lacks)


@pytest.fixture(scope="session")
def place(request, control_plane_programs, helm):  # noqa: F811
    """Everything is downloaded first. `place.keeper` starts further programs in the namespace."""
    scheduler = ready_made.conda_kubernetes(ready_made.CONDA_KUBERNETES) / "kube-scheduler"
    if any("karpenter" in item.fixturenames for item in request.session.items):
        with request.config.pluginmanager.getplugin("capturemanager").global_and_fixture_disabled():
            programs.karpenter()
    with ExitStack() as stack:
        stack.enter_context(private_network())
        flags = [f"--advertise-address={HUB}"]
        cluster = stack.enter_context(ControlPlane(programs=control_plane_programs, api_server_flags=flags))
        install(cluster)
        only = ("--set=drain.replaceFirst=true", "--show-only=templates/replace-first.yaml")
        cluster.kubectl("apply", "-f", "-", stdin=helm("template", str(CHART), "--namespace=nodewright", *only))
        place = Place(cluster, stack.enter_context(Processes()))
        place.install_webhooks()
        place.start(JOB_BACKOFF_LIMIT="0")
        place.keeper = Keeper(cluster.folder, remove_folder=False)
        stack.callback(place.keeper.close)
        command = [
            str(scheduler),
            f"--kubeconfig={cluster.admin_kubeconfig}",
            "--leader-elect=false",
            "--secure-port=0",
        ]
        place.keeper.start("scheduler", command, log=cluster.folder / "scheduler.log", environment={})
        plugin = workload("nvidia-device-plugin-daemonset", "DaemonSet", tolerations=[{"operator": "Exists"}])
        plugin["metadata"]["namespace"] = "gpu-operator"
        cluster.kubectl("create", "namespace", "gpu-operator")
        place.apply(plugin)
        assert eventually(lambda: "" not in place.bundles())
        yield place


@pytest.fixture
def boot_seconds():
    return 1


@pytest.fixture
def user(place, helm, tmp_path, boot_seconds):  # noqa: F811
    with open_machines(place.cluster.admin_kubeconfig, boot_seconds) as machines:
        yield (user := User(place.cluster, machines, helm, tmp_path))
        user.clear()
    assert "Traceback" not in place.processes.log("operator").read_text()

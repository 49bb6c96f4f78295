"""The full mode: the guest is the node of a real control plane, and the operator runs beside it."""

import json
import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from typing import Any

from controller_runtime.testing.control_plane import ControlPlane, Keeper, Programs
from nodewright.simulator.processes import Processes
from tests.kubelets import world as kubelets
from tests.vm.guest import Guest
from tests.vm.images import Images
from tests.vm.machine import ADDRESS

_WATCHED = {"nodes": "/api/v1", "pods": "/api/v1", "jobs": "/apis/batch/v1"}


class World(kubelets.World):
    """The helpers of the real kubelets' tests, for one slow host."""

    def __init__(self, cluster: ControlPlane, guest: Guest, images: Images, processes: Processes) -> None:
        super().__init__(cluster, [guest], images, processes)
        self.guest = guest

    def package(self, name: str, steps: Mapping[str, Any], *, version: str = "1.0.0", **spec: Any) -> dict[str, Any]:
        """Build a package's image as `Images.package` does, and return the package as a NodeWright lists it."""
        return {"version": version, "image": self.images.package(name, version, steps=steps), **spec}

    def node(self) -> dict[str, Any]:
        return self.cluster.request("GET", f"/api/v1/nodes/{self.guest.name}", timeout=60) or {}

    def is_cordoned(self) -> bool:
        return bool(self.node()["spec"].get("unschedulable"))

    def changes(self, kind: str, since: int = 0) -> list[dict[str, Any]]:
        """Return every stored version of the `nodes`, `pods` or `jobs` after a `revision`, oldest first."""
        lines = (self.cluster.folder / f"{kind}.watch").read_text("utf-8").split("\n")[:-1]
        objects = [json.loads(line)["object"] for line in lines]
        return [each for each in objects if int(each["metadata"]["resourceVersion"]) > since]

    def revision(self) -> int:
        return int(self.cluster.request("GET", "/api/v1/nodes", timeout=60)["metadata"]["resourceVersion"])

    def wait(self, what: str, true: Callable[[], object], *, within: float = 300) -> None:
        super().wait(what, lambda: true() or time.sleep(2), within=within)  # frequent polls would slow the guest

    def wait_complete(self, name: str, *, within: float = 450) -> None:
        super().wait_complete(name, within=within)

    def wait_ready(self) -> None:
        """Wait until the node reports Ready from the guest's current boot."""
        boot_id = self.guest.boot_id()
        self.wait(
            "the node to be Ready",
            lambda: is_ready(node := self.node()) and node["status"]["nodeInfo"]["bootID"] == boot_id,
        )


def is_ready(node: Mapping[str, Any]) -> bool:
    return any(
        (each["type"], each["status"]) == ("Ready", "True") for each in node.get("status", {}).get("conditions", [])
    )


@contextmanager
def open_world(programs: Programs, guest: Guest, images: Images, keeper: Keeper) -> Iterator[World]:
    """Start the control plane and the operator, and join the guest."""
    control_plane = ControlPlane(
        programs=programs,
        api_server_flags=[
            "--bind-address=0.0.0.0",
            f"--advertise-address={ADDRESS}",
            "--kubelet-preferred-address-types=InternalIP",
        ],
        controller_manager_flags=["--node-monitor-grace-period=50s"],
    )
    with control_plane as cluster, Processes() as processes:
        for kind, group in _WATCHED.items():
            watch = f"--raw={group}/{kind}?watch=true&timeoutSeconds=86400"
            command = [str(cluster.kubectl_program), f"--kubeconfig={cluster.admin_kubeconfig}", "get", watch]
            keeper.start(kind, command, log=cluster.folder / f"{kind}.watch", environment={})
        assert images.pause_image in guest.read("/etc/containerd/config.toml")
        kubeconfig = json.loads(cluster.admin_kubeconfig.read_text("utf-8"))
        server = {"server": cluster.server.replace("127.0.0.1", ADDRESS), "tls-server-name": "kubernetes"}
        kubeconfig["clusters"][0]["cluster"] |= server
        guest.write("/etc/kubernetes/kubeconfig", json.dumps(kubeconfig))
        guest.sh("systemctl -q enable containerd kubelet; sync; systemctl restart --no-block containerd kubelet")
        world = World(cluster, guest, images, processes)
        world.start_operator()
        world.wait_ready()
        yield world

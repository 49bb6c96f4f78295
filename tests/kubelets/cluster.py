"""A whole cluster on one machine, with the operator installed by the commands of docs/install.md."""

import json
import os
import re
import shlex
import subprocess
import tempfile
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Any

from controller_runtime.testing.control_plane import Keeper, Programs, find_helm
from nodewright.simulator.processes import Processes
from tests.kubelets import network
from tests.kubelets.hosts import Host
from tests.kubelets.hub import Hub
from tests.kubelets.images import CHECKOUT, Images
from tests.kubelets.observer import admission_error, is_ready, replicas_in
from tests.kubelets.world import World


class RealCluster(World):
    """Adds hosts that join and leave, Helm, and workloads that the scheduler places."""

    def __init__(self, hub: Hub, images: Images, processes: Processes, keeper: Keeper, folder: Path) -> None:
        super().__init__(hub, [], images, processes)
        self._keeper, self._folder = keeper, folder

    def add_hosts(self, count: int) -> list[Host]:
        """Boot new hosts, and wait until they take pods."""
        free = [each for each in network.HOST_NUMBERS if all(host.number != each for host in self.hosts)]
        added = []
        for number in free[:count]:
            folder = Path(tempfile.mkdtemp(prefix="host-", dir=self._folder))
            host = Host(number, folder=folder, keeper=self._keeper, hub=self.cluster, pause=self.images.pause_image)
            host.start()
            added.append(host)
            self.hosts = sorted([*self.hosts, host], key=lambda each: each.number)
        self.wait("the hosts to join", lambda: all(map(self.is_schedulable, added)))
        return added

    def remove_host(self, host: Host) -> None:
        """Drain the host, switch it off and delete its Node."""
        self.drain(host)
        host.close()
        self.hosts.remove(host)
        self.cluster.kubectl("delete", "node", host.name)
        self.cluster.kubectl("delete", "pods", "-A", f"--field-selector=spec.nodeName={host.name}", "--force")

    def resize(self, count: int) -> None:
        """Add or remove hosts until there are `count`."""
        self.add_hosts(max(count - len(self.hosts), 0))
        for host in self.hosts[count:]:
            self.remove_host(host)

    def drain(self, host: Host) -> None:
        self.cluster.kubectl("drain", host.name, "--ignore-daemonsets", "--delete-emptydir-data", timeout=300)

    def is_schedulable(self, host: Host) -> bool:
        node = self.cluster.request("GET", f"/api/v1/nodes/{host.name}")
        return bool(node) and is_ready(node) and not (node["spec"].get("taints") or node["spec"].get("unschedulable"))

    def install(self) -> None:
        self.run_documented("install.md", "kubectl create namespace")
        self.run_documented("install.md", "helm install nodewright")
        self.wait_for_webhooks()

    def upgrade(self, **values: Any) -> None:
        """Run `helm upgrade` with these values in place of the earlier ones."""
        chosen = shlex.join(f"--set-json={name}={json.dumps(value)}" for name, value in values.items())
        self.shell(f"helm upgrade nodewright deploy/chart -n nodewright --values build/images.yaml --wait {chosen}")
        self.cluster.kubectl("rollout", "status", "-n", "nodewright", "deployment/nodewright-operator", timeout=300)

    def run_documented(self, page: str, words: str) -> None:
        """Run the first shell block of a guide that has these words. `Images` has run `make images` already."""
        blocks = re.findall(r"```sh\n(.*?)```", (CHECKOUT / "docs" / page).read_text(), re.DOTALL)
        self.shell(re.sub(r"make images .*", "", next(each for each in blocks if words in each)))

    def shell(self, script: str) -> str:
        """Run commands as the administrator, in a folder that has `deploy` and `build/images.yaml`."""
        path = f"{self._folder}/bin:{self.cluster.binaries}:{os.environ['PATH']}"
        environment = {"PATH": path, "HOME": str(self._folder), "KUBECONFIG": str(self.cluster.admin_kubeconfig)}
        done = subprocess.run(
            ["sh", "-ec", script], cwd=self._folder, env=environment, capture_output=True, text=True, check=False
        )
        assert done.returncode == 0, f"{script}\n{done.stdout}{done.stderr}\n{self._sight()}"
        return done.stdout

    def wait_for_webhooks(self) -> None:
        """kube-proxy adds a replica to the Service a moment after it is ready."""
        self.wait("the webhooks", lambda: not admission_error(self.cluster))

    def operator_nodes(self) -> list[str]:
        """Return the node of each ready replica, sorted."""
        return sorted(pod["spec"]["nodeName"] for pod in replicas_in(self.cluster) if is_ready(pod))

    @contextmanager
    def deployment(self, name: str, *, replicas: int, budget: Mapping[str, Any], **pod: Any) -> Iterator[None]:
        """Run a Deployment with the label `app: NAME`, its Service and its PodDisruptionBudget, in `default`."""
        labels, requests = {"app": name}, {"cpu": "50m", "memory": "16Mi"}
        selector = {"selector": {"matchLabels": labels}}
        container = {"name": name, "image": self.images.pause_image, "resources": {"requests": requests}}
        template = {"metadata": {"labels": labels}, "spec": {"containers": [container], **pod}}
        specs = [
            ("apps/v1", "Deployment", {"replicas": replicas, "template": template, **selector}),
            ("policy/v1", "PodDisruptionBudget", {**budget, **selector}),
            ("v1", "Service", {"selector": labels, "ports": [{"port": 80}]}),
        ]
        items = [{"apiVersion": v, "kind": kind, "metadata": {"name": name}, "spec": spec} for v, kind, spec in specs]
        manifest = json.dumps({"apiVersion": "v1", "kind": "List", "items": items})
        self.cluster.kubectl("create", "-f", "-", stdin=manifest)
        try:
            self.cluster.kubectl("rollout", "status", f"deployment/{name}", timeout=180)
            yield
        finally:
            self.cluster.kubectl("delete", "-f", "-", stdin=manifest)


def reboot_package(name: str, **spec: Any) -> dict[str, Any]:
    """Return a host package that writes /etc/NAME and reboots. Hosts share the kernel, so use only `files`."""
    files = [{"path": f"/etc/{name}", "content": name}]
    return {"version": "1.0.0", "interrupt": {"type": "reboot"}, "host": {"files": files}, **spec}


@contextmanager
def open_cluster(programs: Programs, binaries: Path) -> Iterator[RealCluster]:
    """Start everything, with two hosts. All of it ends with the block, or with this process."""
    with ExitStack() as stack:
        folder = Path(tempfile.mkdtemp(prefix="nodewright-hosts-"))
        stack.callback(Keeper(folder, remove_folder=True).close)
        (folder / "deploy").symlink_to(CHECKOUT / "deploy")
        (folder / "bin").mkdir()
        (folder / "bin/helm").symlink_to(find_helm())  # the one that Go builds has another name
        images = Images(folder)  # the last step that may download
        stack.enter_context(network.private_network())
        keeper = Keeper(folder, remove_folder=False)
        stack.callback(keeper.close)
        images.publish(keeper)
        hub = stack.enter_context(Hub(programs, binaries, folder))
        hub.start_component("kube-scheduler", "--leader-elect=false", "--secure-port=0")
        # kube-proxy exits without its Node. This one is never ready, and no pod tolerates its taint.
        node = {"metadata": {"name": "hub"}, "spec": {"taints": [{"key": "hub", "effect": "NoSchedule"}]}}
        node["status"] = {"addresses": [{"type": "InternalIP", "address": network.HUB}]}
        hub.request("POST", "/api/v1/nodes", node)
        hub.start_component("kube-proxy", "--hostname-override=hub", *network.PROXY_FLAGS)
        world = RealCluster(hub, images, stack.enter_context(Processes()), keeper, folder)
        stack.callback(lambda: [host.close() for host in world.hosts])
        world.add_hosts(2)
        world.install()
        yield world

"""What a test asks of a cluster with real kubelets."""

import json
import os
import subprocess
import sys
import time
from collections.abc import Callable, Mapping, Sequence
from functools import cached_property
from pathlib import Path
from typing import Any, Final

from controller_runtime.testing.control_plane import ControlPlane
from nodewright.simulator.installation import install
from nodewright.simulator.processes import Processes
from tests.kubelets.hosts import Host
from tests.kubelets.images import Images
from tests.patience import Deadline

_NO_FILES: Final[Mapping[str, str]] = {}


class World:
    """The part that `RealCluster` shares with the suite of the virtual machine."""

    def __init__(self, cluster: ControlPlane, hosts: list[Host], images: Images, processes: Processes) -> None:
        self.cluster, self.hosts, self.images, self.agent = cluster, hosts, images, images.agent()
        self._processes = processes

    @cached_property
    def _kubeconfig(self) -> Path:
        return install(self.cluster)

    def start_operator(self, **settings: str) -> None:
        """As a process beside the cluster, under a token of its service account."""
        self._processes.start_operator(self._kubeconfig, environment={"AGENT_IMAGE": self.agent, **settings})

    def stop_operator(self) -> None:
        """Ends that process."""
        self._processes.stop("operator")

    def start_simulated(self, node: str, rules: Sequence[str]) -> None:
        """A simulated kubelet beside the real ones, of one node."""
        arguments = [f"--name-format={node}", *(f"--rule={rule}" for rule in rules)]
        self._processes.start_kubelets(self.cluster.admin_kubeconfig, nodes=1, arguments=arguments)

    def stop_simulated(self, node: str) -> None:
        """Ends that kubelet and deletes its node."""
        self._processes.stop("kubelets")
        self.cluster.kubectl("delete", "node", node)

    def apply(self, name: str, *, nodes: list[Host] | None = None, packages: Mapping[str, Any], **spec: Any) -> None:
        """Applies a NodeWright for these hosts, by default all, one after the other."""
        hosts = [host.name for host in nodes or self.hosts]
        selector = {"matchExpressions": [{"key": "kubernetes.io/hostname", "operator": "In", "values": hosts}]}
        body = {
            "apiVersion": "nodewright.nvidia.com/v1alpha1",
            "kind": "NodeWright",
            "metadata": {"name": name},
            "spec": {"nodeSelectors": selector, "interruptionBudget": {"count": 1}, "packages": packages, **spec},
        }
        self.cluster.kubectl("apply", "--server-side", "--force-conflicts", "-f", "-", stdin=json.dumps(body))

    def package(
        self,
        name: str,
        version: str,
        *,
        steps: Mapping[str, str] | None = None,
        files: Mapping[str, str] = _NO_FILES,
        **spec: Any,
    ) -> dict[str, Any]:
        """The sample package under that name as a spec has it, its image built and pushed; `steps` as `Images.package`
        takes them.
        """
        image = self.images.package(name, version, steps=steps)
        return {"version": version, "image": image, "configMap": {"tuning.conf": "level = 3\n", **files}, **spec}

    def delete(self, name: str) -> None:
        """Deletes a NodeWright and waits until it is gone, so that nothing of it holds the tests that follow."""
        self.cluster.kubectl("delete", "nodewright", name, "--wait=false")
        self.wait(f"{name} to be deleted", lambda: name not in self.names("nodewrights"))

    def names(self, kind: str) -> list[str]:
        """What is there of a kind, in all namespaces."""
        return [each["metadata"]["name"] for each in self.get(kind, "--all-namespaces")["items"]]

    def entry(self, name: str, host: Host) -> dict[str, Any]:
        """The one entry of a NodeWright on a host; empty while there is none."""
        entries = list(self.entries(name, host).values())
        return entries[0] if len(entries) == 1 else {}

    def warnings(self, name: str) -> dict[str, str]:
        """Reason to message of the Warning events about a NodeWright."""
        events = self.get("events", "--namespace=default", f"--field-selector=type=Warning,involvedObject.name={name}")
        return {event["reason"]: event["message"] for event in events["items"]}

    def history(self, name: str, package: str, host: Host) -> list[dict[str, str]]:
        """What the agent wrote down of a package's versions, the newest first (AGT-7)."""
        found = json.loads(host.read(f"/var/lib/skyhook/{name}/history/{package}.json"))
        return list(found["history"])

    def run_workload(self, name: str, host: Host) -> None:
        """A pod of somebody else on the host, which runs until it is told to end."""
        container = {"name": "sleep", "image": self.images.pause_image, "command": ["sleep", "infinity"]}
        spec = {
            "nodeName": host.name,
            "hostNetwork": True,
            "containers": [container],
            "terminationGracePeriodSeconds": 1,
        }
        pod = {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name, "namespace": "default"}, "spec": spec}
        self.cluster.kubectl("create", "-f", "-", stdin=json.dumps(pod))
        self.wait(f"{name} to run", lambda: self.get("pod", name)["status"]["phase"] == "Running")

    def get(self, *what: str) -> Any:
        """An object or a list as kubectl has it."""
        return json.loads(self.cluster.kubectl("get", *what, "-o", "json"))

    def entries(self, name: str, host: Host) -> dict[str, Any]:
        """Node state: `<package>|<version>` to its entry (CON-10)."""
        annotations = self.get("node", host.name)["metadata"].get("annotations", {})
        return dict(json.loads(annotations.get(f"nodewright.nvidia.com/nodeState_{name}", "{}")))

    def wait_complete(self, name: str, *, within: float = 180) -> None:
        """Until the NodeWright says so of the spec it has now."""

        def complete() -> bool:
            found = self.cluster.request("GET", f"/apis/nodewright.nvidia.com/v1alpha1/nodewrights/{name}", timeout=60)
            status = found.get("status", {})
            current = status.get("observedGeneration") == found["metadata"]["generation"]
            return bool(current and status["status"] == "complete")

        self.wait(f"{name} to be complete", complete, within=within)

    def wait(self, what: str, true: Callable[[], object], *, within: float = 120) -> None:
        """Until it is so; else an error with what can be seen."""
        deadline = Deadline(within)
        while not true():
            if deadline.left() <= 0:
                raise AssertionError(f"Waited {within:.0f} s for {what}.\n{self._sight()}")
            time.sleep(0.5)

    def plugin(self, *words: str, timeout: float = 120) -> str:
        """`kubectl nodewright WORDS`."""
        environment = {
            **os.environ,
            "KUBECONFIG": str(self.cluster.admin_kubeconfig),
            "PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}",
            "PYTHONPATH": str(Path(__file__).resolve().parents[2]),
        }
        command = [str(self.cluster.kubectl_program), "nodewright", *words]
        done = subprocess.run(command, capture_output=True, text=True, check=False, env=environment, timeout=timeout)
        assert done.returncode == 0, f"{' '.join(words)}: {done.returncode}\n{done.stdout}{done.stderr}"
        return done.stdout

    def _sight(self) -> str:
        served = self.cluster.kubectl("get", "crds", "-o", "name")  # none after a failed installation
        kinds = "nodes,nodewrights,jobs,pods" if "nodewrights" in served else "nodes,jobs,pods"
        seen = self.cluster.kubectl("get", kinds, "-A", "-o", "wide")
        events = self.cluster.kubectl("get", "events", "-A", "--sort-by=.lastTimestamp").splitlines()[-25:]
        logs = [host.log_tail() for host in self.hosts]
        return "\n".join([seen, *events, *logs])

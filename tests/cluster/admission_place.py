"""A cluster whose API server asks the webhooks of an operator beside it, for the tests of admission (ADM)."""

import json
import subprocess
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path
from typing import Any, Final

import yaml

from controller_runtime.testing.control_plane import Cluster
from nodewright.api import keys
from nodewright.simulator.installation import install
from nodewright.simulator.processes import Processes
from tests import patience
from tests.cluster.harness import free_port

ROOT: Final = Path(__file__).resolve().parents[2]
SERVICE: Final = "nodewright-operator-webhook"
SECRET: Final = f"{SERVICE}-tls"
SOUND: Final[dict[str, Any]] = {"version": "1.2.3", "image": "org/tuning"}
STAYS: Final = {"enabled": True}
LEAVES: Final = {"enabled": True, "apply": True}


class Place:
    """A control plane whose API server asks an operator beside it."""

    def __init__(self, cluster: Cluster, processes: Processes) -> None:
        self.cluster, self.processes = cluster, processes
        self._kubeconfig = cluster.service_account_kubeconfig("nodewright", "nodewright-operator")
        self.port, self.metrics, self._probes = free_port(), free_port(), free_port()

    def start(self, name: str = "operator", **settings: str) -> None:
        ports = {"WEBHOOK_PORT": f"127.0.0.1:{self.port}", "PROBE_PORT": f"127.0.0.1:{self._probes}"}
        ports["METRICS_PORT"] = f"127.0.0.1:{self.metrics}"
        environment = {"ENABLE_WEBHOOKS": "true", **ports, **settings}
        self.processes.start_operator(self._kubeconfig, name=name, environment=environment)

    def stop(self, name: str = "operator") -> None:
        assert self.processes.stop(name, within=120) == 0

    def install_webhooks(self, *, annotations: Mapping[str, str] | None = None, bundle: str = "") -> None:
        """Those of `deploy`, but their Service is this machine; with a CA bundle, it is written as
        an injector would.
        """
        service = {
            "apiVersion": "v1",
            "kind": "Service",
            "metadata": {"name": SERVICE, "namespace": "nodewright"},
            "spec": {"type": "ExternalName", "externalName": "localhost"},
        }
        self.apply(service)
        for manifest in yaml.safe_load_all((ROOT / "deploy/operator/webhooks.yaml").read_text("utf-8")):
            manifest["metadata"]["annotations"] = dict(annotations or {})
            for webhook in manifest["webhooks"]:
                webhook["clientConfig"]["service"]["port"] = self.port
                if bundle:
                    webhook["clientConfig"]["caBundle"] = bundle
            self.apply(manifest)

    def apply(self, manifest: Mapping[str, Any]) -> None:
        self.cluster.kubectl("apply", "-f", "-", stdin=json.dumps(manifest))

    def bundles(self) -> set[str]:
        """The CA bundles of all our webhooks; an empty text for one without."""
        kinds = "mutatingwebhookconfigurations,validatingwebhookconfigurations"
        listed = json.loads(self.cluster.kubectl("get", kinds, "-o", "json"))
        return {webhook["clientConfig"].get("caBundle", "") for each in listed["items"] for webhook in each["webhooks"]}

    def kubectl(self, *arguments: str, stdin: str = "") -> tuple[int, str]:
        """Exit code, and all that was said."""
        program = [str(self.cluster.kubectl_program), f"--kubeconfig={self.cluster.admin_kubeconfig}"]
        done = subprocess.run(
            [*program, *arguments], input=stdin, capture_output=True, text=True, timeout=300, check=False
        )
        return done.returncode, done.stdout + done.stderr

    def put(self, kind: str, name: str, spec: Any, verb: str = "apply", **meta: Any) -> tuple[int, str]:
        manifest = {"apiVersion": keys.API_VERSION, "kind": kind, "metadata": {"name": name, **meta}, "spec": spec}
        return self.kubectl(verb, "-f", "-", stdin=json.dumps(manifest))

    def let_in(self, kind: str, name: str, spec: Any, **meta: Any) -> str:
        code, said = self.put(kind, name, spec, **meta)
        assert code == 0, said
        return said

    def refused(self, kind: str, name: str, spec: Any, **meta: Any) -> str:
        code, said = self.put(kind, name, spec, **meta)
        assert code != 0, said
        return said

    def delete(self, *names: str) -> None:
        """Away with objects, whatever finalizer is on them."""
        for each in names:
            self.kubectl("patch", each, "--type=merge", "-p", '{"metadata":{"finalizers":null}}')
            self.kubectl("delete", each, "--ignore-not-found", "--wait=false")


def eventually(claim: Callable[[], bool]) -> None:
    assert patience.eventually(claim), "not within time"


@contextmanager
def open_place(cluster: Cluster) -> Iterator[Place]:
    """NodeWright is installed there with its webhooks, and an operator answers them."""
    with Processes() as processes:
        install(cluster)
        place = Place(cluster, processes)
        place.install_webhooks()
        place.start()
        eventually(lambda: "" not in place.bundles())
        yield place


PAUSED: Final[dict[str, Any]] = {"annotations": {keys.PAUSE: "true"}}


def packages(**given: Any) -> dict[str, Any]:
    return {"nodeSelectors": {"matchLabels": {"gpu": "yes"}}, "packages": given}


def with_entry(place: Place, stage: str, package: str = "tuning|1.2.3") -> None:
    """A selected node that has the package, as an operator before this one left it."""
    name, _, version = package.partition("|")
    entry = {"name": name, "version": version, "image": "org/tuning", "stage": stage, "state": "complete"}
    annotations = {keys.node_state_key("demo"): json.dumps({package: entry})}
    metadata = {"name": "a", "labels": {"gpu": "yes"}, "annotations": annotations}
    place.apply({"apiVersion": "v1", "kind": "Node", "metadata": metadata})

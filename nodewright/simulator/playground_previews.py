"""Lets the playground's hosts respond to `diff --hosts`, whose declarations exist only in its Jobs (INS-3)."""

import asyncio
import json

import msgspec

from controller_runtime.cache import Informer, ObjectMeta
from controller_runtime.testing.kubelets.pod_view import CONFIG_MAP, POD
from controller_runtime.testing.rules import Kind, Outcome, Step
from controller_runtime.transport import Client
from nodewright.agent.declared.contract import VARIABLE
from nodewright.agent.report import EXIT_CODES, LONGEST_MESSAGE, Report
from nodewright.api import keys
from nodewright.api.host import DECLARATION_FILE, Host
from nodewright.api.shape import parse
from nodewright.simulator.simulated_hosts import SimulatedHosts


class _Variable(msgspec.Struct, frozen=True):
    name: str
    value: str = ""


class _Container(msgspec.Struct, frozen=True):
    name: str
    env: tuple[_Variable, ...] = ()


class _PodSpec(msgspec.Struct, frozen=True):
    containers: tuple[_Container, ...] = ()


class _Pod(msgspec.Struct, frozen=True):
    metadata: ObjectMeta
    spec: _PodSpec = _PodSpec()


class _ConfigMap(msgspec.Struct, frozen=True):
    metadata: ObjectMeta
    data: dict[str, str] = {}


class Previews:
    """Watches the pods and ConfigMaps of previews in the operator's namespace."""

    def __init__(self, client: Client, namespace: str, hosts: SimulatedHosts) -> None:
        label = f"{keys.PREFIX}preview"
        self._namespace, self._hosts = namespace, hosts
        self._pods = Informer(client, POD, _Pod, namespace=namespace, label_selector=label)
        self._config_maps = Informer(client, CONFIG_MAP, _ConfigMap, namespace=namespace, label_selector=label)

    async def run(self) -> None:
        """Watch until cancelled."""
        await asyncio.gather(self._pods.run(), self._config_maps.run())

    def decide(self, step: Step) -> Outcome | None:
        """Return how a container ends, if it inspects for a preview. Such a pod has no label with a NodeWright."""
        if step.cr or step.stage != keys.INSPECT_STAGE or not step.work:
            return None
        pod = self._pods.store.get(f"{self._namespace}/{step.pod}")
        mounted = self._config_maps.store.get(f"{self._namespace}/{step.job}-{step.package}")
        host = None if mounted is None else parse(Host, mounted.data.get(DECLARATION_FILE, ""), path="")
        if pod is None or not isinstance(host, Host):
            message = Report("unknown", message="the declaration is not readable; try again").encoded(LONGEST_MESSAGE)
            return Outcome(kind=Kind.FAIL, exit_code=EXIT_CODES["unknown"], message=message)
        variables = next(each.env for each in pod.spec.containers if each.name == step.container)
        assignment = json.loads(next(each.value for each in variables if each.name == VARIABLE))
        place = (assignment["owner"].partition("/")[0], step.package, step.node)
        return self._hosts.preview(place, assignment["version"], host)

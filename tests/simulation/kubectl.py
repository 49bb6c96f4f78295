"""The simulated user's terminal: the real plugin and the real admission rules, on the embedded cluster."""

import contextlib
import functools
import io
import shlex
from typing import TYPE_CHECKING, Any
from unittest import mock

import msgspec
import typer.main

from controller_runtime.testing.api_server import EmbeddedClient
from controller_runtime.webhook.review import AdmissionRequest
from nodewright.api.warnings import WarningSettings
from nodewright.cli.cluster import changes, choice, session
from nodewright.cli.failure import CommandFailed
from nodewright.cli.main import application
from nodewright.cli.output.printer import Printer
from nodewright.operator.admission.cluster_reader import ClusterReader
from nodewright.operator.admission.nodewrights import NodeWrightValidator
from nodewright.operator.caches.informers import empty_stores
from nodewright.operator.caches.snapshots import Catalog
from tests.faults import reading
from tests.simulation.hand import NODEWRIGHTS, merged
from tests.simulation.operators import NAMESPACE

if TYPE_CHECKING:
    from tests.simulation.world import World


class Kubectl:
    def __init__(self, world: "World") -> None:
        self._world = world
        self._client = EmbeddedClient(world.server, user_agent="hand", clock=world.clock)

    async def apply(self, name: str, spec: dict[str, Any]) -> str:
        """Replace the spec of a NodeWright, unless it is being deleted. Return admission's message if it rejects it."""
        hand, path = self._world.hand, f"{NODEWRIGHTS}/{name}"
        old = hand.ask("GET", path)
        if old["kind"] == "Status" or "deletionTimestamp" in old["metadata"]:
            return ""
        review = {"uid": "1", "operation": "UPDATE", "name": name, "object": old | {"spec": spec}, "oldObject": old}
        verdict = await self._validator().judge(msgspec.json.decode(msgspec.json.encode(review), type=AdmissionRequest))
        if not verdict.allowed:
            self._world.note(f"admission rejects the edit: {verdict.message[:160]}")
            return verdict.message
        stored = hand.ask(
            "PATCH", path, [{"op": "replace", "path": "/spec", "value": spec}], "application/json-patch+json"
        )
        assert stored["kind"] == "NodeWright", stored
        return ""

    def _validator(self) -> NodeWrightValidator:
        stores = empty_stores(NAMESPACE)
        for store, path in (
            (stores.nodes, "/api/v1/nodes"),
            (stores.nodewrights, NODEWRIGHTS),
            (stores.revisions, "/apis/apps/v1/controllerrevisions"),
            (stores.configmaps, f"/api/v1/namespaces/{NAMESPACE}/configmaps"),
        ):
            for item in self._world.hand.ask("GET", path)["items"]:
                store.observe(msgspec.json.encode(item))
        reader = ClusterReader(stores, Catalog(stores), self._client, synced=_synced, clock=self._world.clock)
        return NodeWrightValidator(reader, settings=WarningSettings())

    async def run(self, line: str) -> str:
        """Run a command line, and return its output. Raise `CommandFailed` if it fails."""
        match shlex.split(line)[1:]:
            case ["nodewright", *arguments]:
                return await self._plugin(arguments)
            case ["taint", "node" | "nodes", node, *removals]:
                taints = self._world.hand.ask("GET", f"/api/v1/nodes/{node}")["spec"].get("taints") or []
                kept = [each for each in taints if f"{each['key']}:{each['effect']}-" not in removals]
                self._world.hand.node(node, {"spec": {"taints": kept}})
            case ["delete", "job", "--namespace" | "-n", namespace, job] if namespace == NAMESPACE:
                self._world.hand.delete_job(job)
            case ["patch", "nodewright", name, "--type", "merge", "-p", patch]:
                spec = merged(reading.spec(self._world.journal.now.crs[name]), msgspec.json.decode(patch)["spec"])
                if rejection := await self.apply(name, spec):
                    raise CommandFailed(rejection)
            case ["annotate", "node", node, removal] if removal.endswith("-"):
                self._world.hand.node(node, {"metadata": {"annotations": {removal[:-1]: None}}})
            case ["uncordon", node]:
                self._world.hand.cordon(node, on=False)
            case _:
                raise CommandFailed("the simulated kubectl does not know this command")
        return ""

    async def _plugin(self, arguments: list[str]) -> str:
        flags, action = parse(arguments)
        output, errors = io.StringIO(), io.StringIO()
        with contextlib.redirect_stdout(output), contextlib.redirect_stderr(errors), mock.patch.object(changes, "ask"):
            code = await action(session.Session(flags, self._client, Printer(flags)))
        if code:
            raise CommandFailed(errors.getvalue())
        return output.getvalue()


def parse(arguments: list[str]) -> tuple[Any, Any]:
    """Return the flags and the action of a plugin command, instead of running it in an event loop of its own."""
    with mock.patch.object(session, "run") as run, mock.patch.object(choice, "run", run):
        try:
            _command().main(arguments, "kubectl nodewright", standalone_mode=False)
        except Exception as error:
            raise CommandFailed(str(error)) from error
    if not run.called:
        raise CommandFailed("wrong usage")
    return run.call_args.args


@functools.cache
def _command() -> Any:
    return typer.main.get_command(application(with_operator=False))


async def _synced() -> None:
    """The stores were filled just now."""

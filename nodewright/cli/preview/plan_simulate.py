"""`plan -f FILE --simulate`: prints the plan, then simulates the rollout on a copy of the cluster (CLI-11, CLI-13).

The copy has the nodes, the workload pods, the PodDisruptionBudgets, and the NodeWrights and policies that are not in
the file. It includes annotations and statuses, so a rollout in progress continues in the simulation. Nothing is written
to the cluster. The simulation has its own event loop and clock, so it starts after the connection is closed.
"""

import json
from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any, Final

import msgspec
import typer

from controller_runtime.transport import Resource
from nodewright.api import keys
from nodewright.cli.cluster.session import Session, run
from nodewright.cli.cluster.view import listed
from nodewright.cli.failure import INTERRUPTED, CommandFailed
from nodewright.cli.flags import Flags, Output
from nodewright.cli.output.printer import Printer
from nodewright.cli.output.simulation_text import print_summary
from nodewright.cli.preview.documents import documents_to_apply, with_stored
from nodewright.cli.preview.foreseen import Foreseen
from nodewright.cli.preview.plan import foresee_all
from nodewright.cli.preview.plan_text import print_foreseen
from nodewright.cli.simulate import play_before, start_now
from nodewright.manifests.reader import Document, ManifestError, check_documents, documents_in
from nodewright.model.objects import NodeWrightObject
from nodewright.model.revisions import Revision, owned_by
from nodewright.operator.caches import api_resources as resources
from nodewright.simulator.console import PlainConsole
from nodewright.simulator.durations import Durations
from nodewright.simulator.made_nodes import MadeNodes, NodesError, read_nodes
from nodewright.simulator.made_pods import MadePods, PodsError, read_pods
from nodewright.simulator.simulation_request import Request

BUDGET: Final = Resource("policy", "v1", "poddisruptionbudgets", "PodDisruptionBudget", namespaced=True)
_SHOWN: Final = (Output.JSON, Output.YAML)


def show(flags: Flags, files: Sequence[str], durations: Durations | None = None) -> None:
    """Print the plan and the result of simulating it.

    Raises:
        typer.Exit: 1 if admission would reject the file, or one of its NodeWrights would not complete.
    """
    printer = Printer(flags)
    foreseen: list[Foreseen] = []
    requests: list[Request] = []

    async def read(session: Session) -> int:
        documents = await documents_to_apply(session, files)
        found = None if documents is None else await foresee_all(session, documents)
        if documents is None or found is None:
            return 1
        foreseen.extend(found)
        request = await _request(session, documents)
        requests.append(replace(request, durations=durations or Durations(), is_reviewed=True))
        return 0

    run(flags, read)
    programs = flags.output in _SHOWN
    if not programs:
        print_foreseen(printer, foreseen)
    for each in (each for each in foreseen if each.due):
        printer.note(f"Note: the simulated times leave out the repairs of {each.name} that are due")
    errors = PlainConsole(stderr=True, soft_wrap=True)
    try:
        played, wall = play_before(errors, requests[0], live=errors.is_terminal)
    except ManifestError as error:
        printer.error(str(error))
        raise typer.Exit(1) from None
    except KeyboardInterrupt:
        raise typer.Exit(INTERRUPTED) from None
    if programs:
        printer.document({"plan": [each.to_fields() for each in foreseen], "simulation": played.outcome.to_plain()})
    elif flags.output is not Output.NAME:
        print_summary(PlainConsole(), played.outcome, wall=wall)
    own = {each.name for each in foreseen}
    if not all(set(cr.counts) == {"complete"} and not cr.is_rolled_back for cr in played.outcome.crs if cr.name in own):
        raise typer.Exit(1)


async def _request(session: Session, documents: Sequence[Document]) -> Request:
    raws = await listed(session, resources.NODE)
    try:
        nodes = read_nodes(_text("Node", raws))
    except NodesError as error:
        raise CommandFailed(f"the cluster {error}") from None
    statuses: dict[str, Mapping[str, Any]] = {}
    documents = [*documents, *await _others(session, documents, statuses)]
    manifests = check_documents([await with_stored(session, each) for each in documents])
    pods = await _pods(session, nodes)
    request = Request(manifests=manifests, nodes=nodes, pods=pods, statuses=statuses, start=start_now([manifests]))
    return replace(request, revisions=await _revisions(session))


async def _revisions(session: Session) -> dict[str, list[Revision]]:
    """Return the stored revisions by NodeWright. A rollback takes its packages from them (RBK-3)."""
    raws = await listed(session, resources.CONTROLLER_REVISION, within=await session.namespace(), label=keys.LABEL_NAME)
    stored = [msgspec.json.decode(raw, type=Revision) for raw in raws]
    crs = await session.list(resources.NODEWRIGHT, NodeWrightObject)
    return {each.metadata.name: owned_by(each.metadata, stored) for each in crs}


async def _pods(session: Session, nodes: MadeNodes) -> MadePods:
    pods = await listed(session, resources.POD)
    budgets = await listed(session, BUDGET)
    if not pods:
        return MadePods()
    try:
        return read_pods(_text("Pod", pods, PodDisruptionBudget=budgets), nodes.names)
    except PodsError as error:
        return MadePods(notes=(f"without workload pods: the cluster {error.args[0].partition(';')[0]}",))


def _text(kind: str, raws: Sequence[msgspec.Raw], **more: Sequence[msgspec.Raw]) -> str:
    """Format the objects like `kubectl get -o json`. This adds `kind`, which the API omits from list items."""
    items = [{"kind": name, **json.loads(bytes(raw))} for name, each in {kind: raws, **more}.items() for raw in each]
    return json.dumps({"items": items})


async def _others(
    session: Session, documents: Sequence[Document], statuses: dict[str, Mapping[str, Any]]
) -> list[Document]:
    """Return the cluster's NodeWrights and policies that are not in the file, as documents.

    Also add the status of every NodeWright to `statuses`, and copy the live annotations to the documents in the file.
    """
    given = {(document.kind, document.name): document for document in documents}
    found = []
    for kind, resource in (
        (keys.NODEWRIGHT_KIND, resources.NODEWRIGHT),
        (keys.DEPLOYMENT_POLICY_KIND, resources.DEPLOYMENT_POLICY),
        (keys.MAINTENANCE_POLICY_KIND, resources.MAINTENANCE_POLICY),
    ):
        for raw in await listed(session, resource, optional=kind == keys.MAINTENANCE_POLICY_KIND):
            item = json.loads(bytes(raw))
            metadata = item["metadata"]
            if kind == keys.NODEWRIGHT_KIND:
                statuses[metadata["name"]] = item.get("status") or {}
            mine = given.get((kind, metadata["name"]))
            if mine is not None:
                _keep_annotations(mine, metadata.get("annotations") or {})
            elif metadata.get("deletionTimestamp"):
                session.printer.note(f"{kind} {metadata['name']} is being deleted, so it is not simulated")
            else:
                found += await _document(session, kind, item)
    return found


def _keep_annotations(document: Document, live: Mapping[str, str]) -> None:
    metadata = document.fields["metadata"]
    metadata["annotations"] = {**live, **(metadata.get("annotations") or {})}


async def _document(session: Session, kind: str, item: Mapping[str, Any]) -> list[Document]:
    metadata = {key: item["metadata"][key] for key in ("name", "labels", "annotations") if key in item["metadata"]}
    body = {"apiVersion": keys.API_VERSION, "kind": kind, "metadata": metadata, "spec": item.get("spec") or {}}
    documents = list(documents_in(f"{kind} {metadata['name']} of the cluster", json.dumps(body)))
    documents = [await with_stored(session, each) for each in documents]
    try:
        check_documents(documents)
    except ManifestError as error:
        session.printer.note(f"not simulated: {error}")
        return []
    return documents

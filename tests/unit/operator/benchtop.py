"""One cluster for the executor's tests: the embedded API server, the real stores, and an executor whose wishes for
passes are recorded.
"""

from dataclasses import dataclass, field
from datetime import UTC, datetime
from typing import Any, cast

from controller_runtime.clock import SystemClock
from nodewright.api import keys
from nodewright.model.node_plan import Event, EventType, JobCreate, NodePatch, NodePlan
from nodewright.model.objects import Job, Node, NodeWrightObject
from nodewright.model.pick import Pick
from nodewright.model.plan import Plan
from nodewright.model.snapshot import CR
from nodewright.operator.caches import api_resources
from nodewright.operator.caches.informers import Stores, empty_stores
from nodewright.operator.caches.pod_watches import PodWatches
from nodewright.operator.caches.snapshots import Catalog
from nodewright.operator.reconcile.executor import Executor
from tests.unit.operator.recording_client import RecordingClient

NAMESPACE = "nodewright"
STATE = keys.node_state_key("cr")
PICK = Pick(rollout=0, batch=1, compartment="__default__", order=0, time="2026-01-02T03:04:05Z")
NODE_EVENT = Event(EventType.NORMAL, "Apply", "apply", "done on n1", node="n1")


class FixedClock(SystemClock):
    """The time of day stands still."""

    def now(self) -> datetime:
        return datetime(2026, 1, 2, 3, 4, 5, tzinfo=UTC)


@dataclass
class Bench:
    """What a test of writes needs."""

    api: RecordingClient
    stores: Stores
    executor: Executor
    catalog: Catalog
    pods: PodWatches
    passes: list[tuple[str, float, str]] = field(default_factory=list)
    """(CR, seconds, trigger) of each pass asked for."""
    events: list[tuple[str, Event]] = field(default_factory=list)
    published: list[tuple[str, Any]] = field(default_factory=list)
    ended: list[str] = field(default_factory=list)
    """Jobs whose end was told to the traces."""

    def add_cr(self, name: str = "cr", **spec: Any) -> CR:
        """A NodeWright in the API server and in the store."""
        return self._put_cr({"name": name, "generation": 1}, spec)

    def replace_cr(self, name: str = "cr", **spec: Any) -> CR:
        """Another NodeWright under its name, as after a deletion that no watch saw."""
        return self._put_cr({"name": name, "generation": 1, "uid": f"another-{name}"}, spec)

    def _put_cr(self, meta: dict[str, Any], spec: dict[str, Any]) -> CR:
        name = meta["name"]
        body = {"metadata": meta, "spec": spec, "status": {}}
        self.api.put(api_resources.NODEWRIGHT, body)
        self.stores.nodewrights.observe(self.api.raw(api_resources.NODEWRIGHT, name))
        return self.cr(name)

    def cr(self, name: str = "cr") -> CR:
        found = self.catalog.cr(name)
        assert found is not None
        return found

    def source(self, name: str = "cr") -> NodeWrightObject:
        found = self.stores.nodewrights.get(name)
        assert found is not None
        return found

    def add_node(self, name: str = "n1", **body: Any) -> Node:
        """A Node in the API server and in the store; `body` holds metadata, spec, status."""
        full = {"spec": {}, **body, "metadata": {"labels": {"a": "b"}, **body.get("metadata", {}), "name": name}}
        self.api.put(api_resources.NODE, full)
        return self.stores.nodes.observe(self.api.raw(api_resources.NODE, name))

    def node(self, name: str = "n1") -> dict[str, Any]:
        """The Node as the API server has it."""
        return self.api.objects["nodes", name]

    def add_job(self, name: str = "j1", *, cr: str = "cr", node: str = "n1", package: str = "") -> Job:
        body = job_body(name, cr=cr, node=node)
        if package:
            body["metadata"]["labels"][keys.LABEL_PACKAGE] = package
            body["metadata"]["annotations"] = {keys.NODE_UID: f"uid-{node}"}
        self.api.put(api_resources.JOB, body)
        return self.stores.jobs.observe(self.api.raw(api_resources.JOB, name))


def job_body(name: str, *, cr: str = "cr", node: str = "n1") -> dict[str, Any]:
    labels = {keys.LABEL_NAME: cr, keys.LABEL_NODE: node}
    owner = {"apiVersion": keys.API_VERSION, "kind": "NodeWright", "name": cr, "uid": f"uid-{cr}", "controller": True}
    pod = {"restartPolicy": "Never", "containers": [{"name": "step", "image": "x"}]}
    return {
        "metadata": {"name": name, "namespace": NAMESPACE, "labels": labels, "ownerReferences": [owner]},
        "spec": {"template": {"metadata": {}, "spec": pod}},
    }


def create(name: str = "j1", *, node: str = "n1", package: str = "p") -> JobCreate:
    return JobCreate(name=name, body=job_body(name, node=node), package=package, stage="apply", run="r1")


class _Events:
    def __init__(self, bench: Bench) -> None:
        self._bench = bench

    def on_node(self, node: Node, event: Event) -> None:
        self._bench.events.append((node.name, event))

    def on_cr(self, cr: CR, event: Event) -> None:
        self._bench.events.append((event.node or cr.name, event))


def make_stores() -> Stores:
    """Real stores, empty."""
    return empty_stores(NAMESPACE)


def make_bench() -> Bench:
    api, stores = RecordingClient(), make_stores()
    pods = PodWatches(
        cast(Any, api),
        namespace=NAMESPACE,
        clock=FixedClock(),
        enqueue=lambda name, _urgent: bench.passes.append((name, 0.0, "Pod")),
    )
    bench = Bench(api=api, stores=stores, executor=cast(Any, None), catalog=Catalog(stores), pods=pods)

    def enqueue(name: str, *, after: float = 0.0, trigger: str) -> None:
        bench.passes.append((name, after, trigger))

    bench.executor = Executor(
        cast(Any, api),
        stores,
        clock=FixedClock(),
        events=_Events(bench),
        enqueue=enqueue,
        published=lambda name, status: bench.published.append((name, status)),
        stage_ended=lambda _cr, _node, job: bench.ended.append(job.metadata.name),
    )
    return bench


def started(node: Node, text: str = "begun", **more: Any) -> NodePlan:
    """A plan that picks the node and writes its state."""
    return NodePlan(node=node, patch=NodePatch(annotations={STATE: text}), pick=PICK, **more)


async def apply(bench: Bench, plan: Plan) -> Any:
    """Carry out the plan for the bench's CR."""
    return await bench.executor.apply(bench.cr(), bench.source(), plan)

"""What one release offered and a later one had lost behaves as it did. `test_surface.py` checks that it exists."""

import asyncio
import json
import os
import ssl
import subprocess
import sys
from pathlib import Path
from types import SimpleNamespace

import msgspec
import pytest

from controller_runtime.cache import Informer, MutationDetector, ObjectMeta, OwnerReference
from controller_runtime.controller import Controller, object_key, owner_key
from controller_runtime.election import LeaderElector
from controller_runtime.events import EventRecorder, ObjectReference
from controller_runtime.http.tls import self_signed_context
from controller_runtime.observability.metrics import RuntimeMetrics
from controller_runtime.queue import Priority, WorkQueue
from controller_runtime.testing.api_server import ApiServer, EmbeddedClient
from controller_runtime.testing.api_server.embedded_cluster import EmbeddedCluster
from controller_runtime.transport import Client, Resource, load_config
from controller_runtime.transport.kubeconfig import Resolved, resolve
from nodewright.api.quantities import same_quantity
from tests.promises.upgraded import virtually

NAMESPACE = Resource("", "v1", "namespaces", "Namespace", namespaced=False)
LEASE = Resource("coordination.k8s.io", "v1", "leases", "Lease", namespaced=True)


class Thing(msgspec.Struct):
    metadata: ObjectMeta


class ClientWithoutGather(EmbeddedClient):
    async def stream(self, path, *, query):
        return await super().stream(path, query=query)


@virtually
async def test_an_informer_takes_an_older_client_and_its_store_is_watched_for_mutations_and_counted():
    server = ApiServer()
    informer = Informer(ClientWithoutGather(server), NAMESPACE, Thing)
    detector, metrics = MutationDetector(informer.store), RuntimeMetrics()
    metrics.watch_cache(informer)
    running = asyncio.create_task(informer.run())
    await informer.wait_synced()
    server.load({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "new", "labels": {"a": "1"}}})
    await asyncio.sleep(1)
    assert detector.mutated() == []

    informer.store.get("new").metadata.labels["a"] = "2"

    assert detector.mutated() == ["new"]
    assert f'cached_objects{{resource="namespaces"}} {len(informer.store)}.0' in metrics.render()[0].decode()
    running.cancel()
    await asyncio.wait([running])


def test_owner_key_names_the_controlling_owner_of_that_kind_and_group():
    def owned(**fields):
        owner = {"api_version": "batch/v1", "kind": "Job", "name": "job", "uid": "1", "controller": True, **fields}
        return Thing(ObjectMeta(name="pod", namespace="ns", owner_references=(OwnerReference(**owner),)))

    assert list(owner_key("Job", "batch")(owned())) == ["job"]
    assert list(owner_key("Job", "batch", namespaced=True)(owned(api_version="batch/v2"))) == ["ns/job"]
    for other in ({"kind": "CronJob"}, {"api_version": "example.com/v1"}, {"controller": False}):
        assert list(owner_key("Job", "batch")(owned(**other))) == []


@virtually
async def test_a_controller_watches_any_source():
    def thing(name):
        return SimpleNamespace(metadata=SimpleNamespace(name=name, namespace="ns"))

    handlers = []
    controller = Controller("test", None)
    controller.watches(SimpleNamespace(synced=True, values=lambda: [thing("a")], subscribe=handlers.append), object_key)
    handlers[0](SimpleNamespace(old=None, new=thing("b")))

    assert [(await controller.queue.get()).key for _ in range(2)] == ["ns/a", "ns/b"]


@virtually
async def test_a_queue_retries_with_a_priority_and_adapts_its_interval_to_the_last_run():
    queue = WorkQueue("test", min_interval=lambda key: 10 * queue.last_run_seconds(key))
    queue.add_rate_limited("a", priority=Priority.LOW)
    await asyncio.sleep(1)
    assert queue.depths() == {Priority.LOW: 1}
    await queue.get()
    began = asyncio.get_running_loop().time()
    await asyncio.sleep(2)
    queue.done("a")
    queue.add("a")
    await queue.get()

    assert asyncio.get_running_loop().time() - began == pytest.approx(20)


@virtually
async def test_an_event_has_its_related_object_and_the_namespace_for_cluster_scoped_objects():
    created = []

    async def create(resource, body, **options):
        created.append(body)

    recorder = EventRecorder(SimpleNamespace(create=create), "example.com/test", "test-0", "kube-system", concurrency=1)
    node, other = (ObjectReference(api_version="v1", kind="Node", name=name) for name in "ab")
    recorder.event(node, type="Normal", reason="Seen", action="Look", note="seen", related=other)
    await recorder.flush(timeout=5)

    assert [(event["metadata"]["namespace"], event["related"]["name"]) for event in created] == [("kube-system", "b")]


@pytest.mark.parametrize("release", [True, False])
async def test_an_elector_on_the_threaded_embedded_cluster_releases_its_lease_as_constructed(release):
    with EmbeddedCluster() as cluster:
        config = await load_config(cluster.service_account_kubeconfig("default", "elector"))
        elector = LeaderElector(config, "default", "lease", "me", release=release)
        await elector.wait_leading()
        await elector.stop()

        async with Client(config, user_agent="test") as client:
            lease = json.loads(await client.get(LEASE, "lease", namespace="default"))
    assert bool(lease["spec"].get("holderIdentity")) is not release


def test_small_helpers():
    assert same_quantity("8192Mi", "8Gi")
    assert not same_quantity("1", "1001m")
    assert self_signed_context("example").minimum_version == ssl.TLSVersion.TLSv1_2


@pytest.mark.parametrize("program", ["nodewright", "kubectl-nodewright"])
def test_installed_shell_completion_completes_a_command(program, tmp_path):
    path = f"{Path(sys.executable).parent}{os.pathsep}{os.environ['PATH']}"
    script = f"""set -e
        {program} --install-completion >/dev/null
        shown=$({program} --show-completion)
        . ~/.bash_completions/{program}.sh
        test "$shown" = "$(cat ~/.bash_completions/{program}.sh)"
        COMP_WORDS=({program} simu) COMP_CWORD=1
        $(complete -p {program} | sed 's/.*-F //') >/dev/null
        echo "${{COMPREPLY[@]}}"
    """
    environment = {**os.environ, "HOME": str(tmp_path), "PATH": path}

    done = subprocess.run(["bash", "-c", script], env=environment, capture_output=True, text=True, timeout=60)

    assert done.stdout == "simulate\n", done.stderr


ISSUED = {"apiVersion": "client.authentication.k8s.io/v1beta1", "kind": "ExecCredential", "status": {"token": "new"}}


@pytest.mark.parametrize(
    ("user", "expected"),
    [
        ({"token": "t", "as": "ops"}, {"authorization": "Bearer t", "impersonation": (("Impersonate-User", "ops"),)}),
        (
            {"exec": {"apiVersion": ISSUED["apiVersion"], "command": "echo", "args": [json.dumps(ISSUED)]}},
            {"authorization": "Bearer new", "renewable": True},
        ),
    ],
)
def test_resolve_returns_a_kubeconfig_as_plain_data(tmp_path, user, expected):
    config = {
        "clusters": [{"name": "c", "cluster": {"server": "https://127.0.0.1:6443"}}],
        "users": [{"name": "u", "user": user}],
        "contexts": [{"name": "x", "context": {"cluster": "c", "user": "u", "namespace": "team"}}],
    }
    (tmp_path / "config").write_text(json.dumps(config))

    found = asyncio.run(resolve(str(tmp_path / "config"), "x", scratch=str(tmp_path)))

    assert found == Resolved(server="https://127.0.0.1:6443", namespace="team", **expected)


def test_resolve_reads_the_given_service_account_directory(tmp_path, monkeypatch):
    monkeypatch.delenv("KUBECONFIG", raising=False)
    monkeypatch.setenv("KUBERNETES_SERVICE_HOST", "127.0.0.1")
    monkeypatch.setenv("KUBERNETES_SERVICE_PORT", "443")
    for name in ("token", "ca.crt", "namespace"):
        (tmp_path / name).write_text("own")

    found = asyncio.run(resolve(None, None, scratch=str(tmp_path), service_account=tmp_path))

    files = {"ca_file": str(tmp_path / "ca.crt"), "token_file": str(tmp_path / "token")}
    assert found == Resolved(server="https://127.0.0.1:443", namespace="own", **files)

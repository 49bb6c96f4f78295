"""kubernetes-asyncio, with its own kubeconfig loader, connection and models, gets the same from both API servers."""

import uuid

import pytest
import pytest_asyncio
from kubernetes_asyncio import client as kubernetes
from kubernetes_asyncio.config import new_client_from_config
from kubernetes_asyncio.watch import Watch

from controller_runtime.testing.api_server import ApiServer
from controller_runtime.testing.api_server.http import HttpApiServer
from controller_runtime.transport import Client, NotFound, load_config
from controller_runtime.transport.typed import TypedClient


@pytest_asyncio.fixture(params=["https", pytest.param("real", marks=pytest.mark.control_plane)])
async def kubeconfig(request, tmp_path):
    if request.param == "real":
        yield request.getfixturevalue("cluster").admin_kubeconfig
    else:
        async with HttpApiServer(ApiServer(), folder=tmp_path) as front:
            yield front.admin_kubeconfig


@pytest_asyncio.fixture
async def core(kubeconfig, monkeypatch):
    monkeypatch.setenv("no_proxy", "*")  # unlike kubectl, the library would use a proxy for the loopback
    async with await new_client_from_config(str(kubeconfig), persist_config=False) as api:
        yield kubernetes.CoreV1Api(api)


@pytest_asyncio.fixture
async def namespace(core):
    name = f"typed-{uuid.uuid4().hex[:8]}"
    await core.create_namespace(kubernetes.V1Namespace(metadata=named(name)))
    yield name
    await core.delete_namespace(name)


def named(name):
    return kubernetes.V1ObjectMeta(name=name, labels={"typed": "yes"})


async def test_the_version_and_discovery_have_every_required_field(core):
    assert (await kubernetes.VersionApi(core.api_client).get_code()).major == "1"
    assert "batch" in [each.name for each in (await kubernetes.ApisApi(core.api_client).get_api_versions()).groups]
    assert "pods/eviction" in [each.name for each in (await core.get_api_resources()).resources]


async def test_a_stale_write_conflicts_and_a_watch_replays_the_others(core, namespace):
    made = await core.create_namespaced_config_map(namespace, kubernetes.V1ConfigMap(metadata=named("a")))
    await core.patch_namespaced_config_map("a", namespace, {"data": {"k": "1"}})
    await core.patch_namespaced_config_map("a", namespace, [{"op": "replace", "path": "/data/k", "value": "2"}])
    with pytest.raises(kubernetes.ApiException, match="409"):
        await core.replace_namespaced_config_map("a", namespace, made)
    await core.delete_namespaced_config_map("a", namespace)

    since = {"resource_version": made.metadata.resource_version, "label_selector": "typed", "timeout_seconds": 30}
    async with Watch().stream(core.list_namespaced_config_map, namespace, **since) as stream:
        events = [await anext(stream) for _ in range(3)]

    found = [(each["type"], each["object"].data["k"]) for each in events]
    assert found == [("MODIFIED", "1"), ("MODIFIED", "2"), ("DELETED", "2")]


async def test_a_list_continues_on_the_next_page(core, namespace):
    for name in "abc":
        await core.create_namespaced_config_map(namespace, kubernetes.V1ConfigMap(metadata=named(name)))
    first = await core.list_namespaced_config_map(namespace, label_selector="typed", limit=2)
    rest = await core.list_namespaced_config_map(namespace, label_selector="typed", _continue=first.metadata._continue)

    assert [[each.metadata.name for each in page.items] for page in (first, rest)] == [["a", "b"], ["c"]]


async def test_a_job_gets_its_defaults(core, namespace):
    pod = kubernetes.V1PodSpec(restart_policy="Never", containers=[kubernetes.V1Container(name="c", image="c:1")])
    spec = kubernetes.V1JobSpec(suspend=True, template=kubernetes.V1PodTemplateSpec(spec=pod))
    batch = kubernetes.BatchV1Api(core.api_client)
    job = await batch.create_namespaced_job(namespace, kubernetes.V1Job(metadata=named("a"), spec=spec))

    assert (job.spec.backoff_limit, list(job.spec.selector.match_labels.values())) == (6, [job.metadata.uid])


async def test_typed_apis_over_our_connection_agree_with_the_library_and_raise_our_errors(kubeconfig, core, namespace):
    async with Client(await load_config(kubeconfig), user_agent="test") as client, TypedClient(client) as api:
        ours, item = kubernetes.CoreV1Api(api), kubernetes.V1ConfigMap(metadata=named("a"))
        await ours.create_namespaced_config_map(namespace, item, dry_run="All")
        with pytest.raises(NotFound):
            await ours.read_namespaced_config_map("a", namespace)
        await ours.create_namespaced_config_map(namespace, item)
        patched = await ours.patch_namespaced_config_map("a", namespace, {"data": {"k": "é"}})

    assert (patched, patched.data) == (await core.read_namespaced_config_map("a", namespace), {"k": "é"})

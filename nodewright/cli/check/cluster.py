"""Checks what the operator needs from the cluster: the Kubernetes version, the CRDs, RBAC and Pod Security."""

import asyncio
import itertools
import re
from collections.abc import Iterator, Mapping
from typing import Any, Final

from kubernetes_asyncio import client as kubernetes

from controller_runtime.transport import Absent, ApiError
from nodewright.cli.check.result import Fix, Installation, Result, Verdict
from nodewright.words import counted, shortened

OLDEST: Final = (1, 30)
RECOMMENDED: Final = (1, 34)
_CONCURRENT_REVIEWS: Final = 8
_OPERATOR: Final = "nodewright-operator"
_ENFORCE: Final = "pod-security.kubernetes.io/enforce"
_SHOWN: Final = 5


async def kubernetes_version(target: Installation) -> Result:
    """Check that the API server is recent enough."""
    async with target.api() as api:
        version = (await kubernetes.VersionApi(api).get_code()).git_version or ""
    found = re.match(r"v?(\d+)\.(\d+)", version)
    if found is None:
        return Result(Verdict.SKIPPED, f"cannot read the version {version!r}")
    fix = Fix("upgrade the cluster to {}.{} or later".format(*RECOMMENDED))
    if (int(found[1]), int(found[2])) < OLDEST:
        return Result(
            Verdict.FAILED, "{} is older than {}.{}, the oldest supported version".format(version, *OLDEST), fix
        )
    if (int(found[1]), int(found[2])) < RECOMMENDED:
        return Result(Verdict.WARNING, f"{version} works, but a paused stage can take two minutes to resume", fix)
    return Result(Verdict.OK, version)


async def crds(target: Installation) -> Result:
    """Check that the installed CRDs have every field that this program knows.

    The API server silently drops any field that a CRD lacks.
    """
    expected = {
        each["metadata"]["name"]: each["spec"]["versions"][0]
        for each in target.expected
        if each["kind"] == "CustomResourceDefinition"
    }
    versions = {version["name"] for version in expected.values()}
    async with target.api() as api:
        problems = [found for name, version in expected.items() if (found := await _crd_problem(api, name, version))]
    if problems:
        return Result(Verdict.FAILED, "; ".join(problems), target.reinstall)
    return Result(Verdict.OK, f"{counted(len(expected), 'CRD')} serve {', '.join(sorted(versions))} with every field")


async def _crd_problem(api: kubernetes.ApiClient, name: str, version: Mapping[str, Any]) -> str | None:
    try:
        live = await kubernetes.ApiextensionsV1Api(api).read_custom_resource_definition(name)
    except Absent:
        return f"{name} is missing"
    served = [each for each in live.spec.versions if each.name == version["name"] and each.served]
    if not served:
        return f"{name} does not serve {version['name']}"
    schema = api.sanitize_for_serialization(served[0].schema.open_apiv3_schema)
    missing = list(_missing(version["schema"]["openAPIV3Schema"], schema, ""))
    return f"{name} is older than this plugin and lacks {shortened(missing, _SHOWN)}" if missing else None


def _missing(wanted: Mapping[str, Any], live: Mapping[str, Any], path: str) -> Iterator[str]:
    """Yield the paths of the fields that the live schema lacks."""
    for name, field in wanted.get("properties", {}).items():
        where = f"{path}.{name}" if path else name
        if name in live.get("properties", {}):
            yield from _missing(field, live["properties"][name], where)
        else:
            yield where
    for part in ("items", "additionalProperties"):
        if isinstance(wanted.get(part), Mapping) and isinstance(live.get(part), Mapping):
            yield from _missing(wanted[part], live[part], f"{path}[*]")


async def permissions(target: Installation) -> Result:
    """Ask the API server whether the operator's service account has every permission that the operator needs."""
    account, slots = target.account, asyncio.Semaphore(_CONCURRENT_REVIEWS)

    async def is_allowed(attributes: kubernetes.V1ResourceAttributes) -> bool:
        async with slots:
            return await target.allows(attributes, api)

    needed = list(_needed_permissions(target))
    async with target.api() as api:
        allowed = [await is_allowed(needed[0])]  # if reviews are forbidden, fail after one request
        allowed += await asyncio.gather(*map(is_allowed, needed[1:]))
    denied = [_describe(each) for each, granted in zip(needed, allowed, strict=True) if not granted]
    if denied:
        message = f"service account {account} may not {shortened(list(dict.fromkeys(denied)), _SHOWN)}"
        return Result(Verdict.FAILED, message, target.reinstall)
    return Result(Verdict.OK, f"service account {account} has all {len(needed)} permissions")


def _needed_permissions(target: Installation) -> Iterator[kubernetes.V1ResourceAttributes]:
    for role in target.expected:
        if role["kind"] not in ("Role", "ClusterRole") or role["metadata"]["name"] != _OPERATOR:
            continue
        namespace = role["metadata"].get("namespace", "")
        for rule in role["rules"]:
            parts = (rule["apiGroups"], rule["resources"], rule.get("resourceNames", [""]), rule["verbs"])
            for group, path, name, verb in itertools.product(*parts):
                resource, _, subresource = path.partition("/")
                yield kubernetes.V1ResourceAttributes(
                    group=group, resource=resource, subresource=subresource, name=name, verb=verb, namespace=namespace
                )


def _describe(attributes: kubernetes.V1ResourceAttributes) -> str:
    resource = ".".join(filter(None, (attributes.resource, attributes.group)))
    return f"{attributes.verb} {'/'.join(filter(None, (resource, attributes.subresource)))}"


async def pod_security(target: Installation) -> Result:
    """Check that the namespace admits privileged pods, which every stage needs."""
    name = target.namespace
    try:
        async with target.api() as api:
            namespace = await kubernetes.CoreV1Api(api).read_namespace(name)
    except Absent:
        return Result(
            Verdict.FAILED, f"namespace {name} does not exist", Fix("specify the operator's namespace with -n")
        )
    level = (namespace.metadata.labels or {}).get(_ENFORCE)
    fix = Fix("allow privileged pods there:", f"kubectl label namespace {name} {_ENFORCE}=privileged --overwrite")
    if level is None:
        return await _default_pod_security(target, fix)
    if level != "privileged":
        return Result(
            Verdict.FAILED, f"namespace {name} enforces Pod Security level {level}, which rejects package pods", fix
        )
    return Result(Verdict.OK, f"namespace {name} allows privileged pods")


async def _default_pod_security(target: Installation, fix: Fix) -> Result:
    """The cluster's default level cannot be read, so create a privileged pod as a dry run."""
    privileged = kubernetes.V1SecurityContext(privileged=True)
    container = kubernetes.V1Container(name="check", image="check.invalid/check", security_context=privileged)
    spec = kubernetes.V1PodSpec(containers=[container], service_account_name=target.account)
    pod = kubernetes.V1Pod(metadata=kubernetes.V1ObjectMeta(generate_name="check-"), spec=spec)
    unset = f"namespace {target.namespace} sets no Pod Security level"
    try:
        async with target.api() as api:
            await kubernetes.CoreV1Api(api).create_namespaced_pod(target.namespace, pod, dry_run="All")
    except ApiError as error:
        if "violates PodSecurity" in error.message:
            return Result(Verdict.FAILED, f"{unset}, and the cluster's default rejects package pods", fix)
        return Result(Verdict.WARNING, f"{unset}, so the cluster's default may reject package pods", fix)
    return Result(Verdict.WARNING, f"{unset}; package pods run only while the cluster's default allows them", fix)

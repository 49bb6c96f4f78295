"""Checks what the operator needs from the cluster: the Kubernetes version, the CRDs, RBAC and Pod Security."""

import asyncio
import itertools
import re
from collections.abc import Iterator, Mapping
from typing import Any, Final

import msgspec

from controller_runtime.transport import Absent, Resource
from nodewright.cli.check.result import Fix, Installation, Result, Verdict
from nodewright.cli.cluster.session import TIMEOUT
from nodewright.words import counted, shortened

OLDEST: Final = (1, 30)
RECOMMENDED: Final = (1, 34)
_CRD: Final = Resource(
    "apiextensions.k8s.io", "v1", "customresourcedefinitions", "CustomResourceDefinition", namespaced=False
)
_NAMESPACE: Final = Resource("", "v1", "namespaces", "Namespace", namespaced=False)
_REVIEWS: Final = "/apis/authorization.k8s.io/v1/subjectaccessreviews"
_CONCURRENT_REVIEWS: Final = 8
_OPERATOR: Final = "nodewright-operator"
_ENFORCE: Final = "pod-security.kubernetes.io/enforce"
_SHOWN: Final = 5


async def kubernetes_version(target: Installation) -> Result:
    """Check that the API server is recent enough."""
    response = await target.session.client.request("GET", "/version", timeout=TIMEOUT)
    version = str(msgspec.json.decode(response.body).get("gitVersion", ""))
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
    problems, versions = [], set()
    expected = [each for each in target.expected if each["kind"] == _CRD.kind]
    for wanted in expected:
        name, version = wanted["metadata"]["name"], wanted["spec"]["versions"][0]
        versions.add(version["name"])
        try:
            live = msgspec.json.decode(await target.session.client.get(_CRD, name, timeout=TIMEOUT))
        except Absent:
            problems.append(f"{name} is missing")
            continue
        served = [each for each in live["spec"]["versions"] if each["name"] == version["name"] and each["served"]]
        if not served:
            problems.append(f"{name} does not serve {version['name']}")
        elif missing := list(
            _missing(version["schema"]["openAPIV3Schema"], served[0]["schema"]["openAPIV3Schema"], "")
        ):
            problems.append(f"{name} is older than this plugin and lacks {shortened(missing, _SHOWN)}")
    if problems:
        return Result(Verdict.FAILED, "; ".join(problems), target.reinstall)
    return Result(Verdict.OK, f"{counted(len(expected), 'CRD')} serve {', '.join(sorted(versions))} with every field")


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
    account = target.pod_spec.get("serviceAccountName", _OPERATOR)
    subject = {
        "user": f"system:serviceaccount:{target.namespace}:{account}",
        "groups": ["system:serviceaccounts", f"system:serviceaccounts:{target.namespace}", "system:authenticated"],
    }
    slots = asyncio.Semaphore(_CONCURRENT_REVIEWS)

    async def is_allowed(attributes: Mapping[str, str]) -> bool:
        review = {
            "apiVersion": "authorization.k8s.io/v1",
            "kind": "SubjectAccessReview",
            "spec": {**subject, "resourceAttributes": attributes},
        }
        async with slots:
            response = await target.session.client.request("POST", _REVIEWS, body=review, timeout=TIMEOUT)
        return bool(msgspec.json.decode(response.body)["status"].get("allowed"))

    needed = list(_needed_permissions(target))
    allowed = [await is_allowed(needed[0])]  # if reviews are forbidden, fail after one request
    allowed += await asyncio.gather(*map(is_allowed, needed[1:]))
    denied = [_describe(each) for each, granted in zip(needed, allowed, strict=True) if not granted]
    if denied:
        message = f"service account {account} may not {shortened(list(dict.fromkeys(denied)), _SHOWN)}"
        return Result(Verdict.FAILED, message, target.reinstall)
    return Result(Verdict.OK, f"service account {account} has all {len(needed)} permissions")


def _needed_permissions(target: Installation) -> Iterator[dict[str, str]]:
    for role in target.expected:
        if role["kind"] not in ("Role", "ClusterRole") or role["metadata"]["name"] != _OPERATOR:
            continue
        namespace = role["metadata"].get("namespace", "")
        for rule in role["rules"]:
            parts = (rule["apiGroups"], rule["resources"], rule.get("resourceNames", [""]), rule["verbs"])
            for group, path, name, verb in itertools.product(*parts):
                resource, _, subresource = path.partition("/")
                what = {"group": group, "resource": resource, "subresource": subresource, "name": name}
                yield {**what, "verb": verb, "namespace": namespace}


def _describe(attributes: Mapping[str, str]) -> str:
    resource = ".".join(filter(None, (attributes["resource"], attributes["group"])))
    return f"{attributes['verb']} {'/'.join(filter(None, (resource, attributes['subresource'])))}"


async def pod_security(target: Installation) -> Result:
    """Check that the namespace admits privileged pods, which every stage needs."""
    name = target.namespace
    try:
        namespace = msgspec.json.decode(await target.session.client.get(_NAMESPACE, name, timeout=TIMEOUT))
    except Absent:
        return Result(
            Verdict.FAILED, f"namespace {name} does not exist", Fix("specify the operator's namespace with -n")
        )
    level = namespace["metadata"].get("labels", {}).get(_ENFORCE)
    fix = Fix("allow privileged pods there:", f"kubectl label namespace {name} {_ENFORCE}=privileged --overwrite")
    if level is None:
        message = f"namespace {name} sets no Pod Security level, so the cluster's default may reject package pods"
        return Result(Verdict.WARNING, message, fix)
    if level != "privileged":
        return Result(
            Verdict.FAILED, f"namespace {name} enforces Pod Security level {level}, which rejects package pods", fix
        )
    return Result(Verdict.OK, f"namespace {name} allows privileged pods")

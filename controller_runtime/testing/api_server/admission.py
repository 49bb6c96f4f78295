"""Built-in admission checks that depend on other objects."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from controller_runtime.testing.api_server.core import Core
from controller_runtime.testing.api_server.pods import quality_of_service
from controller_runtime.testing.api_server.refusals import bad_request, forbidden, not_found
from controller_runtime.testing.api_server.routes import Route
from controller_runtime.testing.api_server.values import Object

_IMMORTAL = ("default", "kube-system", "kube-public")


def check_namespace(core: Core, route: Route, metadata: Mapping[str, Any]) -> None:
    """Check that the request's body and path name the same namespace, and that it exists and is not terminating.

    Raises `RefusalError` with 400, 403 or 404.
    """
    if not route.kind.resource.namespaced:
        return
    if metadata.get("namespace") not in (None, "", route.namespace):
        raise bad_request("the namespace of the provided object does not match the namespace sent on the request")
    stored = core.store.shelf(("", "namespaces")).objects.get(route.namespace)
    if stored is None:
        raise not_found("", "namespaces", route.namespace)
    if stored.fields["metadata"].get("deletionTimestamp"):
        why = f"unable to create new content in namespace {route.namespace} because it is being terminated"
        cause = {
            "reason": "NamespaceTerminating",
            "message": f"namespace {route.namespace} is being terminated",
            "field": "metadata.namespace",
        }
        raise forbidden(route.kind.group, route.kind.plural, str(metadata.get("name", "")), why, [cause])


def check_service_account(core: Core, route: Route, item: Object) -> None:
    """Check that a pod's service account exists. Raises `RefusalError` with 403.

    The account `default` is always accepted, because this server has no controller that creates it.
    """
    if route.kind.shelf != ("", "pods"):
        return
    name = (item.get("spec") or {}).get("serviceAccountName") or "default"
    accounts = core.store.shelf(("", "serviceaccounts")).objects
    if name != "default" and f"{route.namespace}/{name}" not in accounts:
        why = f'error looking up service account {route.namespace}/{name}: serviceaccount "{name}" not found'
        raise forbidden("", "pods", str(item["metadata"].get("name", "")), why)


def check_quotas(core: Core, route: Route, item: Object) -> None:
    """Check a new pod against its namespace's quotas on the number of pods.

    The pods are counted directly, since no controller maintains the status of quotas here.

    Raises:
        RefusalError: 403.
    """
    quotas = core.store.shelf(("", "resourcequotas")).objects
    if route.kind.shelf != ("", "pods") or not quotas:
        return
    prefix = f"{route.namespace}/"
    pods = [stored.fields for stored in core.namespace_objects(route.kind, route.namespace)]
    for key in sorted(key for key in quotas if key.startswith(prefix)):
        spec = quotas[key].fields.get("spec") or {}
        hard = (spec.get("hard") or {}).get("pods")
        if hard is None or not _is_in_scope(spec, item):
            continue
        used = sum(_is_in_scope(spec, pod) and not _has_ended(pod) for pod in pods)
        if used + 1 > int(hard):
            name = key.removeprefix(prefix)
            why = f"exceeded quota: {name}, requested: pods=1, used: pods={used}, limited: pods={hard}"
            raise forbidden("", "pods", str(item["metadata"].get("name", "")), why)


def _is_in_scope(quota: Mapping[str, Any], pod: Object) -> bool:
    spec = pod.get("spec") or {}
    bounded, best_effort = spec.get("activeDeadlineSeconds") is not None, quality_of_service(spec) == "BestEffort"
    fits = {
        "Terminating": bounded,
        "NotTerminating": not bounded,
        "BestEffort": best_effort,
        "NotBestEffort": not best_effort,
    }
    return all(fits.get(scope, True) for scope in quota.get("scopes") or ())


def _has_ended(pod: Object) -> bool:
    return (pod.get("status") or {}).get("phase") in ("Succeeded", "Failed")


def check_deletion(route: Route) -> None:
    """Reject the deletion of a protected namespace.

    Raises:
        RefusalError: 403.
    """
    if route.kind.shelf == ("", "namespaces") and route.name in _IMMORTAL:
        raise forbidden("", "namespaces", route.name, "this namespace may not be deleted")

"""Parses a path into resource, namespace, object name and subresource."""

from __future__ import annotations

from urllib.parse import unquote

import msgspec

from controller_runtime.testing.api_server.refusals import no_such_resource, not_found, page_not_found
from controller_runtime.testing.api_server.registry import Registry, ResourceType


class Route(msgspec.Struct, frozen=True):
    """The target of a request's path: all objects of a resource, one object (`name`), or an object's subresource."""

    kind: ResourceType
    namespace: str = ""
    name: str = ""
    subresource: str = ""

    @property
    def key(self) -> str:
        """The object's key in the store."""
        return f"{self.namespace}/{self.name}" if self.namespace else self.name


def find_route(registry: Registry, path: str) -> Route:
    """Parse a path into a route.

    Raises:
        RefusalError: 404 if the path names no served resource.
    """
    parts = path.strip("/").split("/")
    if "%" in path:
        parts = [unquote(part) for part in parts]
    match parts:
        case ["api", version, *rest]:
            group = ""
        case ["apis", group, version, *rest]:
            pass
        case _:
            raise page_not_found()
    namespace = ""
    match rest:
        case ["namespaces", _, plural, *_] if not (group == "" and plural in ("status", "finalize") and len(rest) == 3):
            namespace, rest = rest[1], rest[2:]
        case []:
            raise page_not_found()
    kind = registry.find(group, version, rest[0])
    if kind is None or len(rest) > 3:
        raise no_such_resource() if _is_builtin(registry, group) else page_not_found()
    if bool(namespace) and not kind.resource.namespaced:
        raise no_such_resource()
    name = rest[1] if len(rest) > 1 else ""
    subresource = rest[2] if len(rest) > 2 else ""
    if name and kind.resource.namespaced and not namespace:
        raise no_such_resource()
    if subresource and subresource not in kind.subresources:
        raise not_found(kind.group, kind.plural, name) if kind.custom else no_such_resource()
    return Route(kind, namespace, name, subresource)


def _is_builtin(registry: Registry, group: str) -> bool:
    return any(kind.custom is None and kind.group == group for kind in registry)

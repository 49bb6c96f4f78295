"""The OpenAPI documents that `kubectl` reads: the parameters of PATCH, and the schemas of custom resources.

Built-in kinds have no schemas here, so `kubectl explain` works only for custom resources.
"""

from __future__ import annotations

from controller_runtime.testing.api_server.registry import Registry, ResourceType
from controller_runtime.testing.api_server.values import Object

PROTOBUF_MEDIA_TYPE = "application/com.github.proto-openapi.spec.v2.v1.0+protobuf"
VERSION_TWO_PROTOBUF = b"\x0a\x032.0"
"""The empty OpenAPI v2 document as `kubectl` asks for it, to validate a `List`: field 1, `swagger`, is "2.0"."""
_PARAMETERS = ("dryRun", "fieldManager", "fieldValidation", "force")
_OBJECT_META = "io.k8s.apimachinery.pkg.apis.meta.v1.ObjectMeta"
_CONVENTIONS = "https://git.k8s.io/community/contributors/devel/sig-architecture/api-conventions.md"
_HEAD: Object = {
    "apiVersion": {
        "type": "string",
        "description": "APIVersion defines the versioned schema of this representation of an object. Servers should "
        "convert recognized schemas to the latest internal value, and may reject unrecognized values. More info: "
        f"{_CONVENTIONS}#resources",
    },
    "kind": {
        "type": "string",
        "description": "Kind is a string value representing the REST resource this object represents. Servers may "
        "infer this from the endpoint the client submits requests to. Cannot be updated. In CamelCase. More info: "
        f"{_CONVENTIONS}#types-kinds",
    },
    "metadata": {
        "description": f"Standard object's metadata. More info: {_CONVENTIONS}#metadata",
        "allOf": [{"$ref": f"#/components/schemas/{_OBJECT_META}"}],
    },
}
"""The properties that a real server publishes for every custom kind, whatever its schema says."""
_MAP: Object = {"type": "object", "additionalProperties": {"type": "string"}}
_METADATA: Object = {
    "type": "object",
    "description": "What every stored object has: its name, who made it and when, and what others hang on it.",
    "properties": {
        "annotations": {**_MAP, "description": "Free text by key, for programs; nothing is selected by it."},
        "creationTimestamp": {"type": "string", "format": "date-time", "description": "Set by the server."},
        "deletionGracePeriodSeconds": {"type": "integer", "description": "The grace of a deletion that was asked for."},
        "deletionTimestamp": {"type": "string", "format": "date-time", "description": "When it is or was to be gone."},
        "finalizers": {
            "type": "array",
            "items": {"type": "string"},
            "description": "Who has to agree before a deleted object goes.",
        },
        "generateName": {"type": "string", "description": "A prefix; the server adds five letters."},
        "generation": {"type": "integer", "description": "Counts changes of the spec."},
        "labels": {**_MAP, "description": "What the object is selected by."},
        "managedFields": {"type": "array", "items": {"type": "object"}, "description": "Who owns which field."},
        "name": {"type": "string", "description": "Unique among objects of its kind and namespace."},
        "namespace": {"type": "string", "description": "Where a namespaced object lives."},
        "ownerReferences": {
            "type": "array",
            "items": {"type": "object"},
            "description": "Objects without which this one is collected as garbage.",
        },
        "resourceVersion": {"type": "string", "description": "Changes with every write; a precondition of the next."},
        "selfLink": {"type": "string", "description": "Not used any more."},
        "uid": {"type": "string", "description": "Unique in time and space; set by the server."},
    },
}


def version_two() -> Object:
    """Return an empty OpenAPI v2 document, so that clients use their built-in schemas."""
    return {"swagger": "2.0", "info": {"title": "Kubernetes", "version": "v1.36.3"}, "paths": {}, "definitions": {}}


def version_three(registry: Registry, path: str) -> Object | None:
    """Return the OpenAPI v3 document for a path such as `api/v1` or `apis/group/version`.

    Return the index of all documents if `path` is empty, and None if no resource is served at the path.
    """
    if not path:
        names = dict.fromkeys(_document_path(kind) for kind in registry)
        revision = registry.revision
        return {"paths": {name: {"serverRelativeURL": f"/openapi/v3/{name}?hash={revision}"} for name in names}}
    kinds = [kind for kind in registry if _document_path(kind) == path]
    if not kinds:
        return None
    paths: Object = {}
    schemas: Object = {}
    for kind in kinds:
        name = _schema_name(kind)
        identity = {"group": kind.group, "version": kind.resource.version, "kind": kind.kind}
        schema: Object = {"type": "object"}
        if kind.custom is not None:
            schema = {**kind.custom.openapi, "properties": {**kind.custom.openapi.get("properties", {}), **_HEAD}}
            schemas[_OBJECT_META] = _METADATA
        schemas[name] = {**schema, "x-kubernetes-group-version-kind": [identity]}
        paths |= _paths(kind, identity, name)
    return {
        "openapi": "3.0.0",
        "info": {"title": "Kubernetes", "version": "v1.36.3"},
        "paths": paths,
        "components": {"schemas": schemas},
    }


def _document_path(kind: ResourceType) -> str:
    return f"apis/{kind.group}/{kind.resource.version}" if kind.group else f"api/{kind.resource.version}"


def _schema_name(kind: ResourceType) -> str:
    reversed_group = (
        ".".join(reversed((kind.group or "io.k8s.api.core").split("."))) if kind.group else "io.k8s.api.core"
    )
    return f"{reversed_group}.{kind.resource.version}.{kind.kind}"


def _paths(kind: ResourceType, identity: Object, schema_name: str) -> Object:
    root = f"/{_document_path(kind)}"
    if kind.resource.namespaced:
        root = f"{root}/namespaces/{{namespace}}"
    parameters = [
        {"name": name, "in": "query", "schema": {"type": "string", "uniqueItems": True}} for name in _PARAMETERS
    ]
    content = {"application/json": {"schema": {"$ref": f"#/components/schemas/{schema_name}"}}}

    def operation(action: str) -> Object:
        return {
            "operationId": f"{action}{kind.kind}",
            "parameters": parameters,
            "responses": {"200": {"description": "OK", "content": content}},
            "x-kubernetes-action": action,
            "x-kubernetes-group-version-kind": identity,
        }

    return {
        f"{root}/{kind.plural}": {"get": operation("list"), "post": operation("post")},
        f"{root}/{kind.plural}/{{name}}": {
            "get": operation("get"),
            "put": operation("put"),
            "patch": operation("patch"),
            "delete": operation("delete"),
        },
    }

"""Maps the old import paths of this package to the new ones. See `forwarding` for the format. Never remove a row."""

from controller_runtime.forwarding import forward

MOVED = {
    "controller_runtime.observability.authorization": "controller_runtime.http.authorization",
    "controller_runtime.observability.http": "controller_runtime.http.server",
    "controller_runtime.observability.tls": "controller_runtime.http.tls",
    "controller_runtime.testing.api_server.objects.cel": "controller_runtime.schema.cel",
    "controller_runtime.testing.api_server.objects.field_errors": "controller_runtime.schema.field_errors",
    "controller_runtime.testing.api_server.objects.schema_validation": "controller_runtime.schema.schema_validation",
    "controller_runtime.testing.api_server.objects.schemas": "controller_runtime.schema.schemas",
    "controller_runtime.testing.api_server.objects.values": "controller_runtime.schema.values",
}

forward(MOVED)

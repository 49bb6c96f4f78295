"""Maps the old import paths of this package to the new ones. See `forwarding` for the format. Never remove a row."""

from controller_runtime.forwarding import forward

MOVED = {
    "controller_runtime.observability.authorization": "controller_runtime.http.authorization",
    "controller_runtime.observability.http": "controller_runtime.http.server",
    "controller_runtime.observability.tls": "controller_runtime.http.tls",
}

forward(MOVED)

"""A library for writing Kubernetes controllers.

It keeps a live, read-only cache of cluster objects, and calls your reconcile function when an object changes. Objects
are identified by a key: `name` or `namespace/name`.

It provides the API machinery (client, watch, cache, queue, controller, leader election, events) and does not depend on
the operators that use it. The layers are, from the bottom: clock, transport, watch, cache, queue, controller, manager.
`docs/design/runtime.md` describes the public API.
"""

from controller_runtime import moved as moved  # keeps old import paths working

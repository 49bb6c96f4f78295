"""The engine's input and output: small immutable views of cluster objects, the snapshot, and the plan.

This package uses no client and no event loop. The module `objects` has the views that are decoded from API responses.
`node_state` (package progress) and `pick` (batch assignment) are records that the operator stores on nodes. `snapshot`
is the input of `nodewright.engine`, and `plan` is the engine's output.
"""

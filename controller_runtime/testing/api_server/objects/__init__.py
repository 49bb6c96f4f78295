"""Kubernetes semantics as pure functions on JSON values: patches, server-side apply, selectors and tables.

The functions use no requests, storage or clock. The time is passed as `now`. They do not modify their arguments, and a
result shares no mutable part with an argument. `tests/contract/objects_cases.py` compares their behavior with that of a
real API server.
"""

"""Converts a plan's node patch to a JSON patch (CON-11).

The patch first tests the node's UID. Before it changes a label or annotation, it tests that the value is still what the
plan saw. It therefore never overwrites an unseen change, or another node with the same name. The functions are pure.
"""

from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from nodewright.api.defaults import escaped
from nodewright.model.node_plan import NodePatch
from nodewright.model.objects import Node

Operation = dict[str, Any]


def operations(node: Node, patch: NodePatch, *, resource_version: str) -> list[Operation]:
    """Return the JSON patch operations for `node`, or an empty list if nothing would change.

    `resource_version` is the newest version at which the node had this content.

    To find out why a patch was rejected, call this again with the node as read from the API server. If the operations
    are the same, the patch itself is invalid. If they differ, the node was changed concurrently.
    """
    parts = [
        *map_operations("/metadata/annotations", node.metadata.annotations, patch.annotations),
        *map_operations("/metadata/labels", node.metadata.labels, patch.labels),
        *_cordon_operations(node, unschedulable=patch.unschedulable, resource_version=resource_version),
        *taint_operations(node, patch),
    ]
    if all(part["op"] == "test" for part in parts):
        return []
    return [_test("/metadata/uid", node.metadata.uid), *parts]


def condition_operations(node: Node, entries: Sequence[Mapping[str, Any]]) -> list[Operation] | None:
    """Return JSON patch operations for the node's conditions, to append to the patch of its labels and annotations.

    Return None if the conditions need a separate request. An existing condition is replaced at its index, after a test
    of its type. A missing condition is appended.

    With a stale cache, appending could duplicate a condition. To prevent that, the caller's patch must also test that
    the node does not have the NodeWright's status annotation yet.
    """
    places = {condition.type: place for place, condition in enumerate(node.status.conditions)}
    if not places or len(places) != len(node.status.conditions):
        return None
    result: list[Operation] = []
    for entry in entries:
        if "$patch" in entry:
            return None
        place = places.get(entry["type"])
        if place is None:
            result.append({"op": "add", "path": "/status/conditions/-", "value": dict(entry)})
            continue
        path = f"/status/conditions/{place}"
        result += [_test(f"{path}/type", entry["type"]), {"op": "replace", "path": path, "value": dict(entry)}]
    return result


def map_operations(path: str, current: Mapping[str, str], changes: Mapping[str, str | None]) -> Iterator[Operation]:
    """Yield operations that apply `changes` to the labels or annotations at `path`.

    Each key is first tested against its value in `current`. A new value of None removes the key.
    """
    if not changes:
        return
    if not current:
        # The API server omits an empty map and rejects a test below a missing one, so test and add the whole map.
        added = {key: changes[key] for key in sorted(changes) if changes[key] is not None}
        if added:
            yield _test(path, None)
            yield {"op": "add", "path": path, "value": added}
        return
    for key in sorted(changes):
        old, new = current.get(key), changes[key]
        where = f"{path}/{escaped(key)}"
        yield _test(where, old)
        if new == old:
            continue
        yield {"op": "remove", "path": where} if new is None else {"op": "add", "path": where, "value": new}


def taint_operations(node: Node, patch: NodePatch) -> Iterator[Operation]:
    """Yield the operations that add one taint and remove others. Each removal tests the taint at its index.

    If another client adds the same taint concurrently, the API server rejects the duplicate key and effect.
    """
    path, taints = "/spec/taints", node.spec.taints
    if patch.add_taint is not None and patch.add_taint not in taints:
        taint = patch.add_taint
        value = {"key": taint.key, "effect": taint.effect} | ({"value": taint.value} if taint.value else {})
        if taints:
            yield {"op": "add", "path": f"{path}/-", "value": value}
        else:
            yield _test(path, None)
            yield {"op": "add", "path": path, "value": [value]}
    places = [place for place, taint in enumerate(taints) if taint in patch.remove_taints]
    for place in places:
        taint = taints[place]
        yield _test(f"{path}/{place}/key", taint.key)
        yield _test(f"{path}/{place}/effect", taint.effect)
        yield _test(f"{path}/{place}/value", taint.value or None)
    for place in reversed(places):
        yield {"op": "remove", "path": f"{path}/{place}"}


def _cordon_operations(node: Node, *, unschedulable: bool | None, resource_version: str) -> Iterator[Operation]:
    if unschedulable is None:
        return
    path, cordoned = "/spec/unschedulable", node.spec.unschedulable
    # A schedulable node has no such field.
    yield _test(path, True if cordoned else None)
    if unschedulable:
        if not cordoned:
            yield {"op": "add", "path": path, "value": True}
        return
    # Another NodeWright may be adding its cordon annotation concurrently (trap 58).
    yield _test("/metadata/resourceVersion", resource_version)
    if cordoned:
        yield {"op": "remove", "path": path}


def _test(path: str, value: object) -> Operation:
    return {"op": "test", "path": path, "value": value}

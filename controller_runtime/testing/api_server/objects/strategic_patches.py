"""Strategic merge patch: a merge patch with list strategies and directives. Use it through `patches.py`.

The directives are `$patch: delete|replace`, `$setElementOrder/LIST`, `$deleteFromPrimitiveList/LIST` and `$retainKeys`.
List strategies come from `MergeSchema`. If a field is not in the schema, this module replaces a list and merges a map,
whereas the real server responds with 500. Patches of custom resources never reach this module, because the server
rejects them with 415.
"""

from operator import itemgetter
from typing import Final

from controller_runtime.schema.values import (
    JsonObject,
    JsonValue,
    copied,
    go_text,
    go_type,
    json_kind,
    same,
)
from controller_runtime.testing.api_server.objects.json_patches import PatchError
from controller_runtime.testing.api_server.objects.merge_schema import MergeSchema

_DIRECTIVE: Final = "$patch"
_RETAIN: Final = "$retainKeys"
_ORDER: Final = "$setElementOrder"
_REMOVALS: Final = "$deleteFromPrimitiveList"
_BAD_RETAIN: Final = "invalid patch format of retainKeys"
_BAD_ORDER: Final = "invalid patch format of setElementOrder list"
_BAD_REMOVALS: Final = "invalid patch format of primitive list"


def strategic_merge_patch(document: JsonObject, patch: JsonValue, schema: MergeSchema) -> JsonObject:
    """Return the document with the strategic merge patch applied. Unchanged parts are not copied.

    Raises `PatchError` with 400 for a malformed patch, and with 422 for a list of lists. As on the real server, the
    status is 500 for an unknown `$patch`, a list element without its merge key, or a `$setElementOrder` that does not
    match its list.
    """
    if not isinstance(patch, dict):
        if patch is None:
            return document
        kind = json_kind(patch)
        raise PatchError(400, f"json: cannot unmarshal {kind} into Go value of type map[string]interface {{}}")
    return _merge_maps(document, copied(patch), schema)


def _wrong_type(expected: str, value: JsonValue) -> PatchError:
    return PatchError(500, f"expected a {expected}, but received a {go_type(value)}")


def _list_of(value: JsonValue) -> list[JsonValue]:
    if not isinstance(value, list):
        raise _wrong_type("[]interface {}", value)
    return value


def _merge_maps(original: JsonObject, patch: JsonObject, schema: MergeSchema) -> JsonObject:
    """Return a new map with `patch` merged into `original`.

    Unchanged parts of `original` are not copied. `patch` may be modified.
    """
    original = dict(original)
    if _DIRECTIVE in patch:
        directive = patch[_DIRECTIVE]
        if directive == "replace":
            del patch[_DIRECTIVE]
            return patch
        if directive == "delete":
            return {}
        raise PatchError(500, f"unknown patch type: {go_text(directive)} in map: {go_text(patch)}")
    if _RETAIN in patch:
        _retain(original, patch)
    for key in [key for key in patch if key.startswith(_ORDER)]:
        _merge_ordered(original, patch, key, schema)
    for key, value in patch.items():
        if key.startswith(_REMOVALS):
            _delete_scalars(original, key, value)
        else:
            _merge_field(original, key, value, schema)
    return original


def _merge_field(original: JsonObject, key: str, value: JsonValue, schema: MergeSchema) -> None:
    if value is None:
        original.pop(key, None)
        return
    held = original.get(key)
    if isinstance(value, str):
        original[key] = value
    elif isinstance(held, dict) and isinstance(value, dict):
        field = schema.field(key)
        replaces = field.patch_strategy == "replace"
        original[key] = value if replaces else _merge_maps(held, value, field)
    elif isinstance(held, list) and isinstance(value, list):
        original[key] = _merge_lists(held, value, schema.field(key))
    else:
        left = _left_of(value)
        if left is _ABSENT:
            original.pop(key, None)
        else:
            original[key] = left


def _merge_lists(original: list[JsonValue], patch: list[JsonValue], field: MergeSchema) -> list[JsonValue]:
    if field.patch_strategy != "merge":
        return patch
    if not original and not patch:
        return original
    of_maps = isinstance(_element(original, patch), dict)
    key = field.patch_merge_key
    if not of_maps:
        merged: list[JsonValue] = []
        for item in original + patch:
            if not _contains(merged, item, ""):
                merged.append(item)
        key = ""
    else:
        if not key:
            raise PatchError(500, "cannot merge lists without merge key for ")
        original, patch = _obey_elements(original, patch, key)
        merged = _merge_elements(list(original), patch, key, field)
    return _in_order(merged, wanted=patch, live=original, key=key)


def _element(*lists: list[JsonValue]) -> JsonValue:
    """Check that all elements of the lists have the same type and are not lists themselves.

    Return the first element.
    """
    items = [item for items in lists for item in items]
    if not items:
        raise PatchError(500, "no elements in any of the given slices")
    if isinstance(items[0], list):
        raise PatchError.unprocessable("lists of lists are not supported")
    if any(go_type(item) != go_type(items[0]) for item in items):
        raise PatchError(500, f"list element types are not identical: {go_text(list(lists))}")
    return items[0]


def _no_key(item: JsonObject, key: str) -> PatchError:
    return PatchError(500, f"map: {go_text(item)} does not contain declared merge key: {key}")


def _obey_elements(
    original: list[JsonValue], patch: list[JsonValue], key: str
) -> tuple[list[JsonValue], list[JsonValue]]:
    """Apply the `$patch` directives that appear as elements of a list in the patch.

    Return the remaining elements of the original list, and the remaining elements of the patch's list.
    """
    rest: list[JsonValue] = []
    replaces = False
    for item in patch:
        match item.get(_DIRECTIVE, _ABSENT):
            case _Absent():
                rest.append(item)
            case "delete":
                if key not in item:
                    raise _no_key(item, key)
                original = [held for held in original if not (key in held and same(held[key], item[key]))]
            case "replace":
                replaces = True
            case "merge":
                raise PatchError(500, "merging lists cannot yet be specified in the patch")
            case unknown:
                raise PatchError(500, f"unknown patch type: {go_text(unknown)} in map: {go_text(item)}")
    return (rest, []) if replaces else (original, rest)


class _Absent:
    """A sentinel for a missing value."""


_ABSENT: Final = _Absent()


def _merge_elements(merged: list[JsonValue], patch: list[JsonValue], key: str, field: MergeSchema) -> list[JsonValue]:
    for item in patch:
        if key not in item:
            raise _no_key(item, key)
        at = _index(merged, item, key)
        if at < 0:
            merged.append(item)
        else:
            merged[at] = _merge_maps(merged[at], item, field.element)
    return merged


# --- order -----------------------------------------------------------------------------------------------------------


def _index(items: list[JsonValue], sought: JsonValue, key: str) -> int:
    """Return the item's index, comparing by merge key unless `key` is empty."""
    wanted = sought.get(key) if key else sought
    for at, item in enumerate(items):
        if (key in item and item[key] == wanted and same(item[key], wanted)) if key else same(item, wanted):
            return at
    return -1


def _contains(items: list[JsonValue], sought: JsonValue, key: str) -> bool:
    return _index(items, sought, key) >= 0


def _in_order(merged: list[JsonValue], *, wanted: list[JsonValue], live: list[JsonValue], key: str) -> list[JsonValue]:
    """Sort a merged list. Items in `wanted` follow its order, and the other items follow the order of `live`.

    The two groups are then interleaved by their positions in `live`.
    """
    if key:
        for item in (*merged, *wanted, *live):
            if key not in item:
                raise _no_key(item, key)
    places = sorted(((_index(wanted, item, key), item) for item in merged), key=itemgetter(0))
    named = [item for at, item in places if at >= 0]
    others = sorted((item for at, item in places if at < 0), key=lambda item: _index(live, item, key))
    ordered: list[JsonValue] = []
    while named and others:
        other_at, named_at = _index(live, others[0], key), _index(live, named[0], key)
        other_first = 0 <= other_at < named_at
        ordered.append((others if other_first else named).pop(0))
    return ordered + named + others


def _merge_ordered(original: JsonObject, patch: JsonObject, directive: str, schema: MergeSchema) -> None:
    """Apply one `$setElementOrder/LIST` directive and the patch for LIST, and remove both from `patch`."""
    order = _list_of(patch.pop(directive))
    name = _named(directive, _ORDER, _BAD_ORDER)
    field = schema.field(name)
    live = _list_of(original[name]) if name in original else None
    given = _list_of(patch[name]) if name in patch else None
    key = field.patch_merge_key
    _check_order(given or [], order, key)
    if live is None and given is None:
        return
    patch.pop(name, None)
    if given is None:
        merged = list(live or [])
    elif live is None:
        merged = _list_of(_left_of(given, with_nulls=True))
    else:
        merged = _merge_lists(live, given, field)
    _element(live or [], given or [])
    original[name] = _in_order(merged, wanted=order, live=live or [], key=key)


def _check_order(patch: list[JsonValue], order: list[JsonValue], key: str) -> None:
    if not patch or not order:
        return
    rest = [item for item in patch if not (isinstance(item, dict) and _DIRECTIVE in item)]
    at = 0
    for item in order:
        if at == len(rest):
            break
        for each in (rest[at], item) if key else ():
            if not isinstance(each, dict):
                raise _wrong_type("map[string]interface {}", each)
            if key not in each:
                raise _no_key(each, key)
        if same(rest[at][key], item[key]) if key else same(rest[at], item):
            at += 1
    if at < len(rest):
        message = f"The order in patch list:\n{go_text(patch)}\n doesn't match {_ORDER} list:\n{go_text(order)}\n"
        raise PatchError(500, message)


# --- the other directives --------------------------------------------------------------------------------------------


def _named(directive: str, prefix: str, problem: str) -> str:
    head, slash, name = directive.partition("/")
    if head != prefix or not slash:
        raise PatchError(400, problem)
    return name


def _delete_scalars(original: JsonObject, directive: str, value: JsonValue) -> None:
    name = _named(directive, _REMOVALS, _BAD_REMOVALS)
    if value is None:
        original.pop(name, None)
    elif name in original:
        removals = _list_of(value)
        held = _list_of(original[name])
        if held or removals:
            _element(held, removals)
        original[name] = [item for item in held if not _contains(removals, item, "")]


def _retain(original: JsonObject, patch: JsonObject) -> None:
    retained = patch.pop(_RETAIN)
    if not isinstance(retained, list):
        raise PatchError(400, _BAD_RETAIN)
    for key, value in patch.items():
        if value is not None and not key.startswith((_ORDER, _REMOVALS)) and key not in retained:
            raise PatchError(400, _BAD_RETAIN)
    for key in [key for key in original if key not in retained]:
        del original[key]


def _left_of(value: JsonValue, *, with_nulls: bool = False) -> JsonValue:
    """Prepare a patch value for a field that the original lacks, by dropping each map that has `$patch`.

    Keys whose value is null are also removed, unless `with_nulls` is set.
    """
    kind = type(value)
    if kind is dict:
        if value.get(_DIRECTIVE) is not None or (with_nulls and _DIRECTIVE in value):
            return _ABSENT
        left = {}
        for key, item in value.items():
            kept = _left_of(item, with_nulls=with_nulls) if type(item) in (dict, list) else item
            if kept is not _ABSENT and (with_nulls or kept is not None):
                left[key] = kept
        return left
    if kind is list:
        return [item for item in (_left_of(each, with_nulls=with_nulls) for each in value) if item is not _ABSENT]
    return value

"""Reads the output of `kubectl get`, in JSON or YAML, as plain objects without line numbers.

Use this module for large exports such as nodes and pods. For manifests use `reader`, which keeps line numbers. Both
modules accept the same syntax.
"""

import json
from collections.abc import Iterator
from typing import Any

import yaml

from nodewright.manifests import kubectl_yaml
from nodewright.manifests.invisible import describe_yaml_error


class ObjectsError(ValueError):
    """The text is not a list of Kubernetes objects. The message is worded to be printed after the file's name."""


def objects_in(text: str, *, plural: str) -> list[dict[str, Any]]:
    """Return every object in the text, with lists flattened.

    `plural` is the word for the expected objects in error messages, such as "nodes".

    Raises:
        ObjectsError: the text is empty, is neither JSON nor YAML, or holds something other than objects.
    """
    try:
        documents = [document for document in kubectl_yaml.load_all(text) if document is not None]
        if not documents:
            raise ObjectsError("is empty, so the command that wrote it may have failed")
        json.dumps(documents, ensure_ascii=False).encode()
        return [item for document in documents for item in _flatten(document, "", plural)]
    except yaml.YAMLError as error:
        line, problem = describe_yaml_error(text, error)
        raise ObjectsError(f"is not JSON or YAML ({f'line {line}: ' if line else ''}{problem})") from None
    except UnicodeEncodeError:
        raise ObjectsError("contains an invalid Unicode character (a lone surrogate)") from None
    except RecursionError:
        raise ObjectsError("is nested too deeply") from None


def fill_empty_metadata(fields: dict[str, Any]) -> None:
    """Replace null labels and annotations with empty strings, as kubectl and the API server do."""
    metadata = fields.get("metadata")
    if not isinstance(metadata, dict):
        return
    for name in ("labels", "annotations"):
        if isinstance(metadata.get(name), dict):
            metadata[name] = {key: "" if value is None else value for key, value in metadata[name].items()}


def _flatten(value: Any, kind: str, plural: str) -> Iterator[dict[str, Any]]:
    """Yield the objects in a value, with lists expanded.

    The items of a typed list get their kind from the list. For example, the items of a `PodList` get the kind `Pod`.
    """
    if isinstance(value, list):
        for item in value:
            yield from _flatten(item, kind, plural)
    elif not isinstance(value, dict):
        raise ObjectsError(f"is not a list of {plural}")
    elif "items" in value:
        yield from _flatten(value["items"] or [], str(value.get("kind") or "").removesuffix("List"), plural)
    else:
        fill_empty_metadata(value)
        yield {"kind": kind, **value} if kind else value

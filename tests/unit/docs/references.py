"""The pages of docs/reference, made of what they tell about: `python -m tests.unit.docs.references` writes them anew.

A test beside this module holds what is committed to what would be written.
"""

import json
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Any, Final

import yaml

from nodewright.api.crd import all_crds
from tests.unit.docs.messages import said
from tests.unit.docs.pages import ROOT
from tests.unit.monitoring.registry import families

FOLDER: Final = ROOT / "docs/reference"
_MADE: Final = "<!-- Made by `python -m tests.unit.docs.references`; do not edit. -->\n"


def table(head: tuple[str, ...], rows: Sequence[tuple[str, ...]]) -> str:
    """A Markdown table; `|` within a cell is escaped."""
    lines = [head, tuple("---" for _ in head), *rows]
    return "\n".join("| " + " | ".join(cell.replace("|", "\\|") for cell in line) + " |" for line in lines) + "\n"


def values() -> str:
    """The values of the chart, of its schema."""
    chart = ROOT / "deploy/chart"
    schema = json.loads((chart / "values.schema.json").read_text("utf-8"))
    defaults = yaml.safe_load((chart / "values.yaml").read_text("utf-8"))

    def rows(of: Mapping[str, Any], given: Mapping[str, Any], path: str) -> Iterator[tuple[str, ...]]:
        for name, field in of["properties"].items():
            if "properties" in field:
                yield from rows(field, given.get(name, {}), f"{path}{name}.")
                continue
            kinds = field.get("type") or field["enum"]
            kind = kinds if isinstance(kinds, str) else " or ".join(kinds)
            default = f"`{json.dumps(given[name], ensure_ascii=False)}`" if name in given else ""
            yield (f"`{path}{name}`", kind, default, field["description"])

    text = (
        "# Values of the chart\n\n"
        "The chart rejects values that are not listed here. Where no default is shown, the operator's applies.\n\n"
    )
    return text + table(("value", "type", "default", "meaning"), list(rows(schema, defaults, "")))


def metrics() -> str:
    """The operator's metrics, of its registry."""
    rows = []
    for family in sorted(families(), key=lambda each: each.name):
        if family.name.startswith("skyhook_") or not family.samples:
            continue
        name = family.name + ("_total" if family.type == "counter" else "")
        labels = dict.fromkeys(key for sample in family.samples for key in sample.labels if key != "le")
        rows.append((f"`{name}`", family.type, ", ".join(f"`{key}`" for key in labels), family.documentation))
    text = (
        "# Metrics\n\n"
        "`/metrics` serves these series. With `PUBLISH_LEGACY_METRICS`, each series of a NodeWright also appears as\n"
        "`skyhook_*`, with the label `skyhook_name` instead of `nodewright_name`. Only the leader exports rollout\n"
        "series. Deleting a NodeWright removes its series.\n"
        "`strategy` is `fixed`, `linear`, `exponential` or `unknown`.\n"
        "Without a DeploymentPolicy it is `fixed`, and `policy_name` is `legacy`.\n"
        "Histograms have `_bucket`, `_sum` and `_count`.\n\n"
    )
    return text + table(("metric", "type", "labels", "meaning"), rows)


def fields() -> str:
    """Every field of the kinds, of the CRDs that are made from the models."""

    def rows(schema: Mapping[str, Any], path: str, *, required: bool) -> Iterator[tuple[str, ...]]:
        if path:
            kind = schema.get("type") or ("integer or string" if schema.get("x-kubernetes-int-or-string") else "any")
            limits = (
                [f"one of {', '.join(str(each) or 'nothing' for each in schema['enum'])}"] if "enum" in schema else []
            )
            limits += [f"{word} {schema[key]}" for key, word in _LIMITS.items() if key in schema]
            limits += ["must match a pattern"] if "pattern" in schema else []
            default = f"`{json.dumps(schema['default'])}`" if "default" in schema else "required" if required else ""
            meaning = " ".join(schema.get("description", "").split())
            yield (f"`{path}`", kind, "; ".join(limits), default, meaning)
        for name, field in schema.get("properties", {}).items():
            below = f"{path}.{name}" if path else name
            yield from rows(field, below, required=name in schema.get("required", ()))
        if isinstance(schema.get("additionalProperties"), dict):
            yield from _below(schema["additionalProperties"], f"{path}.*")
        if isinstance(schema.get("items"), dict):
            yield from _below(schema["items"], f"{path}[]")

    def _below(schema: Mapping[str, Any], path: str) -> Iterator[tuple[str, ...]]:
        return (row for row in rows(schema, path, required=False) if row[0] != f"`{path}`" or row[4])

    text = "# Fields of the kinds\n\n`.*` is any key of a map, `[]` an item of a list.\n"
    for crd in all_crds():
        (version,) = crd["spec"]["versions"]
        schema = version["schema"]["openAPIV3Schema"]
        text += f"\n## {crd['spec']['names']['kind']}\n\n{schema['description']}\n"
        for part in ("spec", "status"):
            table_rows = list(rows(schema["properties"][part], part, required=False))
            text += f"\n### {crd['spec']['names']['kind']}: {part}\n\n"
            text += table(("field", "type", "limits", "default", "meaning"), table_rows)
    return text


def messages() -> str:
    """Build the page of admission and `lint` messages from what the code reports."""
    text = (
        "# Admission messages\n\n"
        "This page lists every message of the webhooks and of `nodewright lint`, each with an example value.\n"
        "A message names the field, the value, the problem and the fix.\n\n"
        "The rule numbers refer to [the specification](../spec/admission.md). "
        "`shape` marks a value of the wrong type or form.\n"
        "The API server's schema rejects some values before the webhook is called, with its own wording.\n"
    )
    for title, rows in said().items():
        text += f"\n## {title}\n\n"
        text += table(("rule", "message"), [(rules, f"`` {message} ``") for rules, message in rows])
    return text


_LIMITS: Final = {
    "minimum": "at least",
    "maximum": "at most",
    "minLength": "length at least",
    "maxLength": "length at most",
    "maxProperties": "entries at most",
    "maxItems": "items at most",
}

PAGES: Final[Mapping[str, Callable[[], str]]] = {
    "values": values,
    "metrics": metrics,
    "fields": fields,
    "messages": messages,
}


def render(name: str) -> str:
    """What the page should hold."""
    return _MADE + "\n" + PAGES[name]()


def main() -> None:
    """Write every page."""
    FOLDER.mkdir(exist_ok=True)
    for name in PAGES:
        (FOLDER / f"{name}.md").write_text(render(name), encoding="utf-8")


if __name__ == "__main__":
    main()

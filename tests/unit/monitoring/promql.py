"""The queries of dashboard and alert rules, and which metrics and labels they name.

No parser: enough for the queries that are here.
"""

import json
import re
from collections.abc import Iterator
from typing import Any, Final

import yaml

from tests.unit.docs.pages import ROOT

MONITORING: Final = ROOT / "deploy/monitoring"
_STRING: Final = re.compile(r'"[^"]*"')
_LABELS: Final = re.compile(r"\{([^}]*)\}")
_GROUPING: Final = re.compile(r"\b(?:by|without|on|ignoring|group_left|group_right)\s*\(([^)]*)\)")
_WORD: Final = re.compile(r"[a-zA-Z_:][a-zA-Z0-9_:]*(?!\s*\()\b")
_OPERATORS: Final = {"and", "or", "unless", "by", "on", "bool", "offset"}


def dashboard() -> Any:
    """The dashboard."""
    return json.loads((MONITORING / "dashboard.json").read_text("utf-8"))


def rules() -> list[dict[str, Any]]:
    """Every alert rule."""
    groups = yaml.safe_load((MONITORING / "alerts.yaml").read_text("utf-8"))["groups"]
    return [rule for group in groups for rule in group["rules"]]


def panels() -> list[dict[str, Any]]:
    """Every panel that shows something."""
    return [each for each in dashboard()["panels"] if each["type"] != "row"]


def queries() -> Iterator[tuple[str, str]]:
    """What each query belongs to, and the query."""
    for rule in rules():
        yield rule["alert"], rule["expr"]
    for panel in panels():
        for target in panel["targets"]:
            yield panel["title"], target["expr"]


def names(query: str) -> set[str]:
    """The metrics that a query names."""
    bare = re.sub(r"\[[^]]*\]", "", _LABELS.sub("", _GROUPING.sub("", _STRING.sub("", query))))
    return {word for word in _WORD.findall(bare) if not re.fullmatch(r"[0-9.e]+", word)} - _OPERATORS


def matched(query: str) -> dict[str, set[str]]:
    """The labels that a query selects each metric by."""
    found: dict[str, set[str]] = {}
    for name, selector in re.findall(r"([a-zA-Z_:][a-zA-Z0-9_:]*)\{([^}]*)\}", query):
        found.setdefault(name, set()).update(re.findall(r'(\w+)\s*(?:=|!=|=~|!~)\s*"', selector))
    return found


def grouped(query: str) -> set[str]:
    """The labels that a query groups by."""
    return {label.strip() for group in _GROUPING.findall(query) for label in group.split(",")} - {""}

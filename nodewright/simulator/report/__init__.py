"""The report: one self-contained HTML page that draws a simulated or real rollout.

`nodewright simulate --report` and `kubectl nodewright report` write this page. The template, style sheet and script are
files in this package. The rollout is embedded in the page as JSON. Each package and reason is stored once and referred
to by index, so a thousand nodes take only about a megabyte.
"""

import html
from collections.abc import Mapping
from importlib.resources import files
from typing import Any, Final

import msgspec

from nodewright.node_texts import of_any_node
from nodewright.simulator.outcome import CrOutcome, Outcome
from nodewright.simulator.timeline import Timeline, Track
from nodewright.simulator.unused_rules import unused_rule_note

FORMAT: Final = 1
LOOK_AGAIN_SECONDS: Final = 2.0
"""How often a self-updating report page polls for new data."""


def render(outcome: Outcome, timeline: Timeline, *, title: str, began: str = "", seen: str = "") -> str:
    """Return the report as HTML.

    For a real rollout, `began` is when the rollout started, and `seen` is when its state was read from the cluster.
    Both are RFC 3339 times.
    """
    return page_of(blob_of(outcome, timeline, title=title, began=began, seen=seen))


def page_of(data: Mapping[str, Any], *, live: bool = False) -> str:
    """Return the HTML page that draws `data`, which comes from `blob_of`.

    A `live` page keeps itself up to date by polling the relative URL "data".
    """
    title = str(data["title"])
    parts = files(__name__)
    names = ("page.html", "page.css", "time_scale.js", "page.js", "live.js")
    text = {name: parts.joinpath(name).read_text(encoding="utf-8") for name in names}
    blob = msgspec.json.encode(data).decode()
    # Escape the characters that could end the script element.
    safe = blob.replace("<", "\\u003c").replace("\u2028", "\\u2028").replace("\u2029", "\\u2029")
    page = text["page.html"]
    for mark, value in (
        ("{{live}}", f' data-live="{LOOK_AGAIN_SECONDS}"' if live else ""),
        ("{{title}}", html.escape(title)),
        ("{{style}}", text["page.css"]),
        ("{{script}}", text["time_scale.js"] + text["page.js"] + (text["live.js"] if live else "")),
        ("{{blob}}", safe),
    ):
        page = page.replace(mark, value, 1)
    return page


def blob_of(outcome: Outcome, timeline: Timeline, *, title: str, began: str = "", seen: str = "") -> dict[str, Any]:
    """Return the data that `page.js` draws. Times are seconds since the start, virtual in a simulation."""
    reasons = _Table()
    return {
        "format": FORMAT,
        "title": title,
        "seed": outcome.seed,
        "began": began,
        "seen": seen,
        "succeeded": outcome.succeeded,
        "ending": outcome.ending.value,
        "rolledBack": outcome.is_rolled_back,
        "end": round(max(outcome.seconds, 1.0), 1),
        "edits": [[round(at, 1), file] for at, file in outcome.edits],
        "warnings": list(outcome.warnings),
        "notes": [
            *outcome.notes,
            *filter(None, [outcome.assumed]),
            *(f"{cr.name}: {text}" for cr in outcome.crs for text in cr.cost.advice),
            *map(unused_rule_note, outcome.unused_rules),
        ],
        "crs": [_cr(cr, timeline.tracks.get(cr.name, {}), outcome, reasons) for cr in outcome.crs],
        "reasons": reasons.rows,
        "schedule": _schedule(outcome),
        "budgets": [
            [one.name, list(one.nodes), round(one.seconds, 1), round(one.total, 1), list(one.still)]
            for one in outcome.budgets
        ],
    }


def _schedule(outcome: Outcome) -> dict[str, Any] | None:
    schedule = outcome.schedule
    if schedule is None:
        return None
    return {
        "start": schedule.start,
        "zone": schedule.zone,
        "windows": schedule.windows,
        "closed": [[[round(each.start, 1), round(each.end, 1)] for each in spans] for spans in schedule.closed],
        "places": {node: list(place) for node, place in schedule.places.items()},
    }


class _Table:
    """A table of the distinct reasons why nodes wait. Nodes refer to a reason by its index, to save space."""

    def __init__(self) -> None:
        self.rows: list[tuple[str, str, str]] = []
        self._numbers: dict[tuple[str, str, str], int] = {}

    def number(self, *row: str) -> int:
        key = (row[0], row[1], row[2])
        if key not in self._numbers:
            self._numbers[key] = len(self.rows)
            self.rows.append(key)
        return self._numbers[key]


def _cr(cr: CrOutcome, tracks: Mapping[str, Track], outcome: Outcome, reasons: _Table) -> dict[str, Any]:
    packages = list(dict.fromkeys((figures.package, figures.version) for figures in cr.stages))
    stages = list(dict.fromkeys(figures.stage for figures in cr.stages))
    order = {package: number for number, package in enumerate(packages)}
    return {
        "name": cr.name,
        "status": cr.status,
        "finishedAt": cr.finished_at,
        "undrawnFailures": sum(each.attempts for each in cr.failures if not each.stage),
        **cr.cost.to_plain(),
        "packages": [f"{name} {version}" for name, version in packages],
        "stages": stages,
        "figures": [
            [
                order[figures.package, figures.version],
                stages.index(figures.stage),
                figures.succeeded,
                figures.failed,
                figures.p50,
                figures.longest,
            ]
            for figures in cr.stages
        ],
        "conditions": [
            [condition.get("type"), condition.get("status"), condition.get("message", ""), condition.get("reason")]
            for condition in cr.conditions
        ],
        "batches": [[round(batch.at, 1), batch.number, batch.compartment] for batch in cr.batches],
        "nodes": [
            _node(name, track, order, stages, reasons, outcome.seconds) for name, track in sorted(tracks.items())
        ],
    }


def _node(
    name: str,
    track: Track,
    order: Mapping[tuple[str, str], int],
    stages: list[str],
    reasons: _Table,
    end: float,
) -> list[Any]:
    """Return the list that describes a node to `page.js`.

    The list has the node's name, batch, compartment, attempts and status changes. Some failed attempts cannot be drawn
    because their pods were deleted (`Span.omitted`). If there are any, the list has one more item. That item maps the
    index of an attempt to the number of attempts that are missing before it.
    """
    spans = [
        [
            order[span.package, span.version],
            stages.index(span.stage),
            span.attempt,
            round(span.start, 1),
            round(end if span.end is None else span.end, 1),
            span.outcome if span.end is not None else "",
            *filter(None, [span.message]),
        ]
        for span in track.spans
    ]
    sayings = [
        [
            round(each.at, 1),
            each.status,
            reasons.number(each.code, of_any_node(each.text, name), of_any_node(each.release, name)),
        ]
        for each in track.sayings
    ]
    omitted = {str(index): span.omitted for index, span in enumerate(track.spans) if span.omitted}
    return [name, track.batch, track.compartment, spans, sayings, *([omitted] if omitted else [])]

"""The terminal output of `nodewright simulate`: timestamped lines or a live table, and the final summary."""

import math
import textwrap
import time
from collections.abc import Iterable, Sequence
from types import TracebackType
from typing import Final, Self

from rich.console import Console, Group
from rich.live import Live
from rich.progress_bar import ProgressBar
from rich.table import Table
from rich.text import Text

from nodewright.model.reason import Code
from nodewright.node_texts import of_any_node, of_group
from nodewright.simulator.outcome import BudgetOutcome, CrOutcome, Ending, Failure, Outcome, Unfinished
from nodewright.simulator.time_left import TimeLeft
from nodewright.simulator.timeline import COMPLETE, Batch, Saying, Span, Timeline
from nodewright.words import counted, shortened

SHOWN: Final = 10
"""The maximum number of failures, and of incomplete nodes, that are listed individually."""
_DEFAULT: Final = "__default__"
_REFRESH_SECONDS: Final = 0.1
_DRAWING_SHARE: Final = 0.05
"""The largest fraction of real time to spend on redrawing the table. Each redraw has to count all nodes."""
_ROOMY: Final = 75
"""The minimum terminal width for unabbreviated headings."""
_STYLES: Final = {
    "complete": "green",
    "in_progress": "cyan",
    "waiting": "yellow",
    "blocked": "yellow",
    "erroring": "bold red",
    "paused": "yellow",
    "disabled": "dim",
    "unknown": "dim",
}


def clock(seconds: float) -> str:
    """Format seconds as `1:02:03`."""
    whole = int(seconds)
    return f"{whole // 3600}:{whole // 60 % 60:02d}:{whole % 60:02d}"


def span_of_time(seconds: float) -> str:
    """Format a duration as `1h 02m`, `2m 03s` or `4.5s`."""
    if seconds < 60:
        return f"{seconds:.1f}s"
    whole = round(seconds)
    if whole < 3600:
        return f"{whole // 60}m {whole % 60:02d}s"
    if whole >= 3 * 86400:
        return f"{whole // 86400}d {whole // 3600 % 24:02d}h"
    return f"{whole // 3600}h {whole // 60 % 60:02d}m"


class Lines:
    """A `Listener` that prints a line when a batch begins, at every 10% of progress, and for the first few failures."""

    def __init__(self, console: Console) -> None:
        self._console = console
        self._timeline: Timeline | None = None
        self._failures = 0
        self._deferred: set[tuple[str, str]] = set()
        self._tenths: dict[str, int] = {}
        self._complete: dict[str, set[str]] = {}

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        """Do nothing: there is nothing to close."""

    def began(self, timeline: Timeline) -> None:
        """Store the timeline when the simulation starts, because the other callbacks read it."""
        self._timeline = timeline

    def batch(self, batch: Batch) -> None:
        """Print that a batch begins."""
        where = "" if batch.compartment == _DEFAULT else f" of compartment {batch.compartment}"
        self._say(batch.at, f"{batch.cr}: batch {batch.number}{where} begins")

    def said(self, at: float, cr: str, node: str, saying: Saying) -> None:
        """Print a line each time another tenth of the nodes is complete."""
        assert self._timeline is not None
        tracks = self._timeline.tracks[cr]
        if cr not in self._complete:
            self._complete[cr] = {name for name, track in tracks.items() if track.complete}
        complete, total = self._complete[cr], len(tracks)
        if saying.code == Code.NODES_BUSY and len(self._deferred) < SHOWN and (cr, node) not in self._deferred:
            self._deferred.add((cr, node))
            self._say(at, f"{cr}: {node} is deferred for protected pods")
        if saying.status != COMPLETE:
            complete.discard(node)
            return
        complete.add(node)
        tenth = 10 * len(complete) // total
        if tenth > self._tenths.get(cr, 0):
            self._tenths[cr] = tenth
            self._say(at, f"{cr}: {len(complete)}/{total} nodes complete")

    def ended(self, at: float, span: Span) -> None:
        """Print a failed attempt, unless many have been printed already."""
        if not span.failed:
            return
        self._failures += 1
        if self._failures <= SHOWN:
            self._say(at, f"{span.cr}: {told(span)} on {span.node}", style="red")
        if self._failures == SHOWN:
            self._say(at, "further failures appear only in the summary")

    def applied(self, at: float, file: str) -> None:
        """Print that a `--then` manifest was applied. Reset the progress count, because nodes may have new work."""
        self._tenths.clear()
        self._say(at, f"applied {file}")

    def looked(self, at: float) -> None:
        """Do nothing."""

    def _say(self, at: float, text: str, *, style: str = "") -> None:
        self._console.print(f"{clock(at):>8}  {text}", style=style, soft_wrap=True, highlight=False, markup=False)


class LiveTable:
    """A `Listener` and context manager that redraws a table with a bar for each compartment."""

    def __init__(self, console: Console, left: TimeLeft) -> None:
        self._left, self._began = left, 0.0
        self._live = Live(console=console, auto_refresh=False, transient=True)
        self._timeline: Timeline | None = None
        self._due = 0.0
        self._failures: list[Span] = []

    def __enter__(self) -> Self:
        self._live.start()
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self._live.stop()

    def began(self, timeline: Timeline) -> None:
        """Store the timeline, and start the real-time clock."""
        self._timeline, self._began = timeline, time.monotonic()

    def batch(self, batch: Batch) -> None:
        """Do nothing: the table shows batches."""

    def said(self, at: float, cr: str, node: str, saying: Saying) -> None:
        """Redraw the table, unless it was redrawn too recently."""
        self.looked(at)

    def ended(self, at: float, span: Span) -> None:
        """Remember the most recent failures, to show them with the table."""
        self._left.ended(span)
        if span.failed:
            self._failures = [*self._failures[-2:], span]
        self.looked(at)

    def applied(self, at: float, file: str) -> None:
        """Print above the table that a `--then` manifest was applied."""
        self._live.console.print(f"{clock(at):>8}  applied {file}", highlight=False, markup=False)

    def looked(self, at: float) -> None:
        """Redraw the table if enough real time has passed since the last redraw."""
        now = time.monotonic()
        if now < self._due or self._timeline is None:
            return
        self._live.update(self._picture(self._timeline, at), refresh=True)
        self._due = now + max(_REFRESH_SECONDS, (time.monotonic() - now) / _DRAWING_SHARE)

    def _picture(self, timeline: Timeline, at: float) -> Group:
        bars = [(cr, *item) for cr in timeline.tracks for item in _by_compartment(timeline, cr).items()]
        named = any(compartment != _DEFAULT for _, compartment, _ in bars)
        roomy = self._live.console.width >= _ROOMY
        table = Table(box=None, pad_edge=False, padding=(0, 2 if roomy else 1, 0, 0), header_style="dim")
        table.add_column("NODEWRIGHT" if roomy else "NAME", no_wrap=True)
        if named:
            table.add_column("COMPARTMENT" if roomy else "PART", no_wrap=True)
        table.add_column("BATCH" if roomy else "BAT", justify="right", no_wrap=True)
        table.add_column("PROGRESS" if roomy else "", min_width=12 if roomy else 4)
        for heading in ("COMPLETE", "RUNNING", "FAILED", "WAITING") if roomy else ("DONE", "RUN", "ERR", "WAIT"):
            table.add_column(heading, justify="right", no_wrap=True)
        for cr, compartment, counts in bars:
            total, complete = sum(counts.values()), counts.get(COMPLETE, 0)
            running, failed = counts.get("in_progress", 0), counts.get("erroring", 0)
            batch = next(
                (b.number for b in reversed(timeline.batches) if (b.cr, b.compartment) == (cr, compartment)), None
            )
            table.add_row(
                Text(cr, style="bold"),
                *([Text(compartment)] if named else []),
                "" if batch is None else str(batch),
                ProgressBar(
                    total=max(total, 1),
                    completed=complete,
                    width=24 if roomy else 5,
                    complete_style="cyan",
                    finished_style="green",
                ),
                f"{complete}/{total}",
                str(running),
                Text(str(failed), style="bold red" if failed else ""),
                str(total - complete - running - failed),
            )
        failures = [
            Text(f"{clock(s.end or 0):>8}  {told(s)} on {s.node}", style="red", no_wrap=True, overflow="ellipsis")
            for s in self._failures
        ]
        left = self._left.seconds(timeline, spent=time.monotonic() - self._began)
        more = "" if left is None else f", about {clock(math.ceil(left))} of real time left"
        return Group(Text(f"{clock(at)} simulated{more}", style="dim"), table, *_holding(timeline), *failures)


def _holding(timeline: Timeline) -> Iterable[Text]:
    """Yield a line for each PodDisruptionBudget that is blocking a drain."""
    nodes: dict[str, list[str]] = {}
    for hold in timeline.holds:
        if hold.end is None:
            nodes.setdefault(hold.budget, []).append(hold.node)
    for budget, held in sorted(nodes.items())[:SHOWN]:
        text = f"PodDisruptionBudget {budget} is blocking {shortened(held, SHOWN)}"
        yield Text(text, style="yellow", no_wrap=True, overflow="ellipsis")


def _by_compartment(timeline: Timeline, cr: str) -> dict[str, dict[str, int]]:
    """Count each compartment's nodes by status.

    The timeline does not know a node's compartment until the node joins a batch. The remaining nodes are therefore
    counted from the NodeWright's status.
    """
    found: dict[str, dict[str, int]] = {}
    published = timeline.compartments.get(cr, {})
    for track in timeline.tracks.get(cr, {}).values():
        if track.compartment or not published:
            counts = found.setdefault(track.compartment or _DEFAULT, {})
            counts[track.last.status] = counts.get(track.last.status, 0) + 1
    for name, (matched, complete) in published.items():
        counts = found.setdefault(name, {})
        counts[COMPLETE] = max(counts.get(COMPLETE, 0), complete)
        counts["waiting"] = max(0, matched - sum(counts.values()) + counts.get("waiting", 0))
    return dict(sorted((name, counts) for name, counts in found.items() if any(counts.values())))


def told(span: Span) -> str:
    """Describe a failed attempt: `drivers 2.0.0 apply failed (exit code 1), attempt 2`."""
    return f"{span.package} {span.version} {span.stage} {how_it_ended(span.outcome)}, attempt {span.attempt}"


def how_it_ended(outcome: str) -> str:
    """Put an attempt's recorded outcome into words. For example, `failed:1` becomes `failed (exit code 1)`."""
    kind, _, detail = outcome.partition(":")
    return {
        "failed": f"failed (exit code {detail})",
        "killed": f"was killed ({detail})",
        "refused": f"was rejected by the kubelet ({detail})",
        "lost": "was lost in a reboot",
    }.get(kind, outcome)


# --- the summary -----------------------------------------------------------------------------------------------------


def print_summary(console: Console, outcome: Outcome, *, wall: float) -> None:
    """Print the summary of a simulation."""
    for cr in outcome.crs:
        _print_cr(console, cr)
    for budget in outcome.budgets:
        print_line(console, _budget(budget), style="yellow")
    for rule in outcome.unused_rules:
        text = f"Note: --fail {rule} matched nothing; check the names in the rule"
        print_line(console, text, style="yellow")
    for warning in outcome.warnings:
        print_line(console, f"Warning: {warning}", style="yellow")
    if outcome.assumed:
        print_line(console, outcome.assumed, style="dim")
    took = span_of_time(outcome.seconds)
    if outcome.succeeded:
        head, style = f"Every node is complete: {took} simulated", "green"
    elif outcome.ending is Ending.COMPLETE:
        head, style = "No node is selected: check nodeSelectors against the nodes' labels", "bold red"
    elif outcome.is_rolled_back:
        head, style = f"The rollout was rolled back: {took} simulated", "bold yellow"
    elif outcome.ending is Ending.STUCK:
        head, style = f"The rollout is stalled and needs your action: {took} simulated", "bold red"
    else:
        head, style = f"Not complete at the time limit: {span_of_time(outcome.played)} simulated", "bold red"
    # omitted in a file, so that the output is reproducible
    elapsed = f", {wall:.1f} s elapsed" if console.is_terminal else ""
    print_line(console, f"{head}{elapsed}, seed {outcome.seed}.", style=style)
    if outcome.schedule is not None and outcome.schedule.start is not None:
        print_line(console, outcome.schedule.summary(outcome.finished_at), style=style)


def print_line(console: Console, text: str, *, style: str = "") -> None:
    """Print a line. On a terminal, a long line is wrapped between words and indented."""
    if console.is_terminal:
        indent = " " * (len(text) - len(text.lstrip()) + 2)
        width = max(console.width, 40)
        text = textwrap.fill(text, width, subsequent_indent=indent, break_long_words=False, break_on_hyphens=False)
    console.print(text, style=style, soft_wrap=True, highlight=False, markup=False)


def _budget(one: BudgetOutcome) -> str:
    """Describe which drains a PodDisruptionBudget blocked, and for how long."""
    nodes, took = counted(len(one.nodes), "node"), span_of_time(one.seconds)
    still = f"; it still blocks {shortened(one.still, SHOWN)}" if one.still else ""
    return f"PodDisruptionBudget {one.name} blocked {nodes} for up to {took}: {shortened(one.nodes, SHOWN)}{still}"


def _print_cr(console: Console, cr: CrOutcome) -> None:
    console.print()
    if not cr.nodes and cr.status == COMPLETE:
        console.print(Text.assemble((cr.name, "bold"), ": ", ("no node selected", "yellow")), soft_wrap=True)
        return
    counts = ", ".join(f"{count} {status.replace('_', ' ')}" for status, count in sorted(cr.counts.items()))
    took = f" in {span_of_time(cr.finished_at)}" if cr.nodes and cr.finished_at is not None else ""
    rest = f"{took}, {counts or 'no node selected'}{_batch_count(cr)}"
    console.print(Text.assemble((cr.name, "bold"), ": ", (cr.status, _STYLES.get(cr.status, "")), rest), soft_wrap=True)
    for line in _batch_lines(cr):
        print_line(console, f"  {line}")
    if cr.stages:
        console.print(_stage_table(cr))
    for line in cost_lines(cr):
        print_line(console, f"  {line}")
    for condition in cr.conditions:
        if condition.get("status") == "True" and condition.get("type") not in ("Ready", "ApplyPackage"):
            print_line(console, f"  {condition['type']}: {condition.get('message', '')}", style="yellow")
    if cr.failures:
        console.print("  Failed attempts:", highlight=False)
        for each in cr.failures[:SHOWN]:
            print_line(console, f"    {_failure(each)}", style="red")
        if len(cr.failures) > SHOWN:
            console.print(f"    and {counted(len(cr.failures) - SHOWN, 'more kind')} of failure", highlight=False)
    if cr.unfinished:
        console.print("  Not complete:", highlight=False)
        for line in _reasons(cr.unfinished):
            print_line(console, f"    {line}")


def _batch_count(cr: CrOutcome) -> str:
    """Return a suffix for the summary, such as `, 3 batches` or `, rolling`. It is empty if no node has started."""
    together = dict(cr.refills.together)
    recorded = sum(batch.compartment not in (*cr.refills.rolling, *together) for batch in cr.batches)
    count = recorded + sum(map(len, together.values()))
    batches = "" if not count else ", 1 batch" if count == 1 else f", {count} batches"
    return batches + (", rolling" if cr.refills.rolling else "")


def _batch_lines(cr: CrOutcome) -> Iterable[str]:
    """Yield a line with the batch sizes of each compartment.

    Yield nothing for a simple rollout, which has only the default compartment and batches of one size. The last batch
    may differ.
    """
    together = dict(cr.refills.together)
    varied = len(set(cr.sizes.get(_DEFAULT, ())[:-1])) > 1  # a policy's default can have a strategy
    for compartment, recorded in cr.sizes.items() if varied or together or set(cr.sizes) - {_DEFAULT} else ():
        sizes = together.get(compartment, recorded)
        how = ", rolling" if compartment in cr.refills.rolling else f" in batches of {_listed(sizes)}"
        yield f"compartment {compartment}: {counted(sum(recorded), 'node')}{how}"
    if together:
        yield "pacing: Rolling does not apply under topology.together. Status counts these batches as one."


def cost_lines(cr: CrOutcome) -> list[str]:
    """Describe how long nodes were out of service, the ideal duration, and how to speed the rollout up (WRK-10).

    The result is empty if no node has started.
    """
    cost = cr.cost
    if not cost.ideal:
        return []
    down = "No node was cordoned."
    if cost.most_out_of_service:
        hours, most = cost.out_of_service / 3600, counted(cost.most_out_of_service, "node")
        down = f"Out of service: {hours:.2f} node-hours, with a peak of {most} at the same time."
    ratio = f"; the rollout took {cr.finished_at / cost.ideal:.2f} times as long" if cr.finished_at else ""
    waits = f", including {span_of_time(cost.planned_wait)} of planned waiting" if cost.planned_wait >= 1 else ""
    return [down, f"Ideal duration for its budget: {span_of_time(cost.ideal)}{waits}{ratio}.", *cost.advice]


def _listed(sizes: Sequence[int]) -> str:
    """Format batch sizes as `1, 2, 4`. Three or more repeats are shortened: ten batches of size 1 become `10 x 1`."""
    runs: list[tuple[int, int]] = []
    for size in sizes:
        if runs and runs[-1][1] == size:
            runs[-1] = (runs[-1][0] + 1, size)
        else:
            runs.append((1, size))
    return ", ".join(f"{times} x {size}" if times > 2 else ", ".join([str(size)] * times) for times, size in runs)


def _stage_table(cr: CrOutcome) -> Table:
    table = Table(box=None, pad_edge=False, padding=(0, 2, 0, 0), header_style="dim")
    table.add_column("  PACKAGE")
    table.add_column("STAGE")
    for heading in ("SUCCEEDED", "FAILED", "P50", "MAX"):
        table.add_column(heading, justify="right")
    for stage in cr.stages:
        table.add_row(
            f"  {stage.package} {stage.version}",
            stage.stage,
            str(stage.succeeded),
            Text(str(stage.failed), style="bold red" if stage.failed else ""),
            "-" if stage.p50 is None else span_of_time(stage.p50),
            "-" if stage.longest is None else span_of_time(stage.longest),
        )
    return table


def _failure(each: Failure) -> str:
    """Describe one kind of failure: `drivers 2.0.0 apply failed (exit code 1): 4 attempts on node-0007`."""
    attempts = counted(each.attempts, "attempt")
    what = f"{each.package} {each.version} {each.stage} {how_it_ended(each.outcome)}"
    return f"{what}: {attempts} on {shortened(each.nodes, SHOWN)}{each.message and f': {each.message}'}"


def _reasons(unfinished: Iterable[Unfinished]) -> Iterable[str]:
    """Describe the incomplete nodes, grouped by reason."""
    groups: dict[tuple[str, str, str, str], list[Unfinished]] = {}
    for member in unfinished:
        text, release = of_any_node(member.text, member.node), of_any_node(member.release, member.node)
        groups.setdefault((member.status, member.code, text, release), []).append(member)
    for (status, code, _, _), members in sorted(groups.items(), key=lambda group: -len(group[1])):
        nodes = [member.node for member in members]
        text, release = of_group(members[0].text, nodes), of_group(members[0].release, nodes)
        why = f"{code}: {text}" if code else "no reason given"
        yield f"{len(nodes)} {status.replace('_', ' ')}: {shortened(nodes, SHOWN)}"
        yield f"  {why}{f'; unblocks when {release}' if release else ''}"

"""What a person reads: times, failures, and nodes with the same reason in one line."""

import io

import pytest
from rich.console import Console

from nodewright.api.nodewright import NodeWrightSpec, parse_nodewright_spec
from nodewright.cli.output.simulation_text import LiveTable, clock, print_line, print_summary, span_of_time, told
from nodewright.simulator.outcome import Ending, Outcome, cr_outcome
from nodewright.simulator.time_left import TimeLeft
from nodewright.simulator.timeline import Span, Timeline


@pytest.mark.parametrize(
    ("seconds", "shown"), [(0, "0:00:00"), (59.9, "0:00:59"), (3723, "1:02:03"), (90_000, "25:00:00")]
)
def test_a_virtual_time_is_a_clock(seconds: float, shown: str) -> None:
    assert clock(seconds) == shown


@pytest.mark.parametrize(("seconds", "shown"), [(4.54, "4.5s"), (123, "2m 03s"), (3720, "1h 02m")])
def test_a_duration_has_two_units(seconds: float, shown: str) -> None:
    assert span_of_time(seconds) == shown


@pytest.mark.parametrize(
    ("outcome", "how"),
    [
        ("failed:3", "failed (exit code 3)"),
        ("killed:deadline", "was killed (deadline)"),
        ("refused:OutOfcpu", "was rejected by the kubelet (OutOfcpu)"),
        ("lost", "was lost in a reboot"),
    ],
)
def test_a_failure_says_how(outcome: str, how: str) -> None:
    assert told(Span("c", "n", "a", "1.0.0", "apply", 2, 0.0, 1.0, outcome)) == f"a 1.0.0 apply {how}, attempt 2"


def timeline() -> Timeline:
    made = Timeline(lambda: 0.0, epoch=0.0)
    for node in ("n1", "n2"):
        made.said("c", node, status="erroring", code="StageFailed", text=f"failed on {node}", release="you rerun it")
    made.said("c", "n3", status="complete", code="", text="", release="")
    return made


def test_nodes_with_the_same_reason_are_one_line() -> None:
    text = io.StringIO()
    cr = cr_outcome("c", {"status": "erroring"}, timeline())
    print_summary(
        Console(file=text, width=100), Outcome(seed=0, nodes=3, ending=Ending.STUCK, seconds=1.0, crs=(cr,)), wall=1.0
    )
    assert "2 erroring: n1, n2" in text.getvalue()
    assert "StageFailed: failed on the node; unblocks when you rerun it" in text.getvalue()


def test_the_live_table_fits_eighty_columns() -> None:
    text = io.StringIO()
    console = Console(file=text, width=80, force_terminal=True, color_system=None)
    with LiveTable(console, TimeLeft({})) as table:
        table.began(timeline())
        table.looked(61.0)
    assert "0:01:01 simulated" in text.getvalue()
    assert "1/3" in text.getvalue()
    assert "…" not in text.getvalue()


def test_the_time_that_is_left_goes_by_the_stages_that_are_still_to_be_played(monkeypatch: pytest.MonkeyPatch) -> None:
    """CLI-13: one node took ten seconds, three wait, and one will never begin."""
    spec = parse_nodewright_spec({"packages": {"tuning": {"version": "1.0.0", "image": "registry.example/tuning"}}})
    assert isinstance(spec, NodeWrightSpec)
    made, left, text = Timeline(lambda: 0.0, epoch=0.0), TimeLeft({"c": spec}), io.StringIO()
    for number, status in enumerate(("complete", "waiting", "waiting", "waiting", "blocked")):
        made.said("c", f"n{number}", status=status, code="", text="", release="")
    assert left.seconds(made, spent=10.0) is None
    monkeypatch.setattr("time.monotonic", lambda: 100.0)
    with LiveTable(Console(file=text, width=80, force_terminal=True, color_system=None), left) as table:
        table.began(made)
        for stage in ("apply", "config"):
            table.ended(1.0, Span("c", "n0", "tuning", "1.0.0", stage, 1, 0.0, 1.0, "succeeded"))
        assert "left" not in text.getvalue()
        monkeypatch.setattr("time.monotonic", lambda: 110.0)
        table.looked(61.0)
    assert "0:01:01 simulated, about 0:00:30 of real time left" in text.getvalue()


def test_the_live_table_counts_nodes_that_were_never_picked_where_they_belong() -> None:
    """Of ten nodes of `production` one is complete and one at work; the eight others are in no batch yet."""
    made = Timeline(lambda: 0.0, epoch=0.0)
    for number in range(12):
        made.said("c", f"n{number}", status="waiting", code="BatchFull", text="", release="")
    for node, status in (("n1", "complete"), ("n2", "in_progress")):
        made.picked("c", node, compartment="production", batch=1)
        made.said("c", node, status=status, code="", text="", release="")
    made.compartments["c"] = {"production": (10, 0), "__default__": (2, 0)}
    text = io.StringIO()
    with LiveTable(Console(file=text, width=100, force_terminal=True, color_system=None), TimeLeft({})) as table:
        table.began(made)
        table.looked(61.0)
    assert "1/10" in text.getvalue()
    assert "0/2" in text.getvalue()


@pytest.mark.parametrize("is_terminal", [True, False])
def test_a_long_line_is_broken_between_words_on_a_terminal_alone(is_terminal: bool) -> None:
    text = io.StringIO()
    print_line(Console(file=text, width=50, force_terminal=is_terminal, color_system=None), f"  {'some-word ' * 9}end")
    lines = text.getvalue().splitlines()
    assert len(lines) == (3 if is_terminal else 1)
    assert all(line.endswith(("some-word", "end")) for line in lines)
    assert all(line.startswith("    some-word") for line in lines[1:])

"""Tables fit a terminal of 80 columns and lose nothing (CLI-22)."""

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from nodewright.cli.output import printer
from nodewright.cli.output.table_layout import lay_out
from tests.unit.cli.plugin_world import entry, state_text

LONG = "ip-10-123-145-167.ap-southeast-2.compute.internal"
CELL = st.lists(st.text("abc-./", min_size=1, max_size=70), min_size=1, max_size=6).map(" ".join)
TABLE = st.integers(1, 9).flatmap(lambda n: st.lists(st.lists(CELL, min_size=n, max_size=n), min_size=1, max_size=3))


@example([[" ".join("a" * size for size in (1, 23, 26, 28)), *"aaaa", "a" * 11]], True)
@given(TABLE, st.booleans())
def test_any_table_fits_and_keeps_every_word_whole(rows, headers):
    head = [f"LONG-HEADING-{number}" for number in range(len(rows[0]))]
    lines = ["".join(cells) for cells in lay_out(head, rows, width=80, headers=headers)]
    assert max(map(len, lines)) <= 80
    words = [word for line in lines for word in line.split() if not word.strip("abc-./")]
    assert sorted(words) == sorted(word for row in rows for cell in row for word in cell.split())


@pytest.mark.parametrize("node", ["gpu-07", LONG])
@pytest.mark.parametrize("output", ["table", "wide"])
@pytest.mark.parametrize("line", ["node list", "node status", "package status tuning", "explain gpu-tuning", "status"])
def test_the_plugins_tables_fit_a_terminal(world, monkeypatch, line, output, node):
    world.cr("gpu-tuning")
    state = state_text(entry(stage="post-interrupt", state="in_progress"))
    world.node(node, **{"nodeState_gpu-tuning": state, "status_gpu-tuning": "in_progress"})
    monkeypatch.setattr("nodewright.cli.explain.at_work.MOMENT", 0)
    monkeypatch.setattr(printer, "terminal_width", lambda: 80)
    shown = world.run(f"{line} -o {output}").out
    assert max(map(len, shown.splitlines())) <= 80
    assert node in shown


def test_a_pipe_gets_one_line_for_each_row(world):
    world.cr()
    world.node(LONG)
    assert len(world.run("node status -o wide").out.splitlines()) == 2

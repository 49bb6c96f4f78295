"""A line and a key of one file."""

import pytest

from nodewright.agent.errors import AgentError

PATH, PEERS = "/etc/tool.toml", {"demo/a": "", "demo/b": ""}
LINE = {"lines": [{"path": PATH, "match": "^mode", "line": 'mode = "csv"'}]}


def key(name, value):
    return {"configFiles": [{"path": PATH, "set": {name: value}}]}


@pytest.mark.parametrize("mode", ["auto", "cdi", "csv"])
@pytest.mark.parametrize(
    ("first", "second"), [({}, LINE | key("mode", "cdi")), (LINE, key("mode", "cdi")), (key("mode", "cdi"), LINE)]
)
def test_a_line_and_a_key_that_undo_each_other_fail_before_any_write(tree, mode, first, second):
    """HST-6, CFG-4."""
    tree.put(PATH, f'mode = "{mode}"\n')
    tree.apply(first, "demo/a", peers=PEERS)
    before = tree.snapshot()
    with pytest.raises(AgentError, match=f"{'package a of NodeWright demo: ' if first else ''}overlaps"):
        tree.apply(second, "demo/b", peers=PEERS)
    assert tree.snapshot() == before


@pytest.mark.parametrize("keys", [key("mode", "csv"), key("debug", True)])
def test_a_line_and_a_key_that_agree_share_the_file(tree, keys):
    """HST-6."""
    tree.put(PATH, 'mode = "auto"\n')
    original = tree.snapshot()
    tree.apply(LINE, "demo/a", peers=PEERS)
    tree.apply(keys, "demo/b", peers=PEERS)
    for owner in ("demo/b", "demo/a"):
        tree.apply({}, owner, peers=PEERS)
    tree.apply(LINE | keys)
    tree.apply({})
    assert tree.snapshot() == original

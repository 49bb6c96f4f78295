"""What the playground prints."""

from pathlib import Path
from unittest.mock import Mock

import pytest

from nodewright.simulator.console import PlainConsole
from nodewright.simulator.playground import _stay


def test_the_lines_to_paste_stand_apart_from_the_suggestions(capsys: pytest.CaptureFixture[str], monkeypatch) -> None:
    """The tutorial says to paste these lines. Pasting one more would apply the sample by accident."""
    cluster = Mock(admin_kubeconfig=Path("admin.kubeconfig"))
    monkeypatch.setattr("nodewright.simulator.playground.kubectl_or_none", lambda: Path("kubectl"))
    processes = Mock(check_running=Mock(side_effect=KeyboardInterrupt))
    with pytest.raises(KeyboardInterrupt):
        _stay(cluster, processes, [], PlainConsole())
    _, to_paste, heading, suggestions, _ = capsys.readouterr().out.strip().split("\n\n")
    assert [line.split()[0] for line in to_paste.splitlines()] == ["export", "export", "alias"]
    assert heading.startswith("Optional")
    assert "kubectl apply" in suggestions

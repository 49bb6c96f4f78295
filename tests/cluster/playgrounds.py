"""Starts a playground as a user does, and runs shell commands in its second terminal."""

import contextlib
import re
import shlex
import subprocess
import sys
from collections.abc import Callable, Iterator
from pathlib import Path

from tests.unit.docs.pages import ROOT

Terminal = Callable[[str], str]
"""Runs a script, which must succeed, and returns its output with single spaces."""


@contextlib.contextmanager
def playground(command: str, folder: Path) -> Iterator[Terminal]:
    """Run the shell command that starts a playground. The terminal works in `folder`."""
    start = command.replace(".venv/bin/", f"{shlex.quote(sys.executable)} -m ")
    with subprocess.Popen(["bash", "-c", f"exec env {start}"], cwd=ROOT, stdout=subprocess.PIPE, text=True) as process:
        try:
            printed = ""
            while "Ctrl-C" not in printed:
                line = process.stdout.readline()
                assert line, printed
                printed += line
            pasted = "".join(re.findall(r"^ +((?:export|alias) .*\n)", printed, re.MULTILINE))
            yield lambda script: _run(pasted, script, folder)
        finally:
            process.terminate()


def _run(pasted: str, script: str, folder: Path) -> str:
    command = ["bash", "-c", f"set -e\nshopt -s expand_aliases\n{pasted}{script}"]
    done = subprocess.run(command, cwd=folder, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False)
    print(f"$ {script}\n{done.stdout}")
    assert done.returncode == 0
    return " ".join(done.stdout.split())

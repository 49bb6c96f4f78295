"""Sets up the command, so that a history is the same wherever it is played."""

import gc
import logging
import os
import subprocess
import sys
from pathlib import Path

from controller_runtime.memory import THRESHOLDS

SEEDS = int(os.environ.get("NODEWRIGHT_SIMULATION_SEEDS", "40"))
"""How many seeds the slow tests play."""
_SAME_HASHES = {"PYTHONHASHSEED": "0"}


def prepare_process(*, logs: bool = False) -> None:
    """Start the command again with fixed string hashes if necessary, and collect garbage as the operator does."""
    if not _SAME_HASHES.items() <= os.environ.items():
        os.execve(sys.executable, sys.orig_argv, os.environ | _SAME_HASHES)
    gc.set_threshold(*THRESHOLDS)
    if not logs:
        logging.disable(logging.CRITICAL)


def run_command(*arguments: str) -> subprocess.CompletedProcess[str]:
    """Run the command, as a developer does to replay a history."""
    return subprocess.run(
        [sys.executable, "-m", "tests.simulation", *arguments],
        cwd=Path(__file__).parents[2], env=os.environ | _SAME_HASHES, capture_output=True, text=True, check=False,
    )  # fmt: skip

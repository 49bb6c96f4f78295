"""Runs `kubectl nodewright` as kubectl would run it: a program of its own, in the checkout."""

import subprocess
from collections.abc import Sequence
from pathlib import Path
from typing import Final

from controller_runtime.testing.control_plane import Cluster
from tests.forked import run_forked

CHECKOUT: Final = Path(__file__).resolve().parents[2]


def run_plugin(cluster: Cluster, arguments: Sequence[str]) -> "subprocess.CompletedProcess[str]":
    """What it says and its exit code. It is the cluster's administrator, and says yes when it is asked."""
    kubeconfig = ("--kubeconfig", cluster.admin_kubeconfig)
    return run_forked(*arguments, *kubeconfig, program="plugin", stdin="y\n", cwd=CHECKOUT)

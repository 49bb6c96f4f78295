"""The hook queries of the guide's storage table, as Prometheus evaluates them."""

import json
import re
import subprocess
from pathlib import Path

import pytest

GUIDE = Path(__file__).parents[3] / "docs/platforms.md"
MANAGER = {"longhorn_node_count_total": 3}
VOLUME = 'longhorn_volume_robustness{volume="data"}'


def by_state(current):
    """Newer versions of Longhorn export a series for each state."""
    states = ("unknown", "healthy", "degraded", "faulted")
    return {f'longhorn_volume_robustness{{volume="data",state="{each}"}}': int(each == current) for each in states}


CASES = {
    "Longhorn, healthy": (MANAGER | {VOLUME: 1}, False),
    "Longhorn, detached": (MANAGER | {VOLUME: 0}, False),
    "Longhorn, no volumes": (MANAGER, False),
    "Longhorn, rebuilding": (MANAGER | {VOLUME: 2}, True),
    "Longhorn, healthy by state": (MANAGER | by_state("healthy"), False),
    "Longhorn, rebuilding by state": (MANAGER | by_state("degraded"), True),
    "Longhorn, no exporter": ({}, True),
    "Rook, clean": ({'ceph_pg_total{pool_id="1"}': 32, 'ceph_pg_clean{pool_id="1"}': 32}, False),
    "Rook, rebuilding": ({'ceph_pg_total{pool_id="1"}': 32, 'ceph_pg_clean{pool_id="1"}': 31}, True),
    "Rook, no exporter": ({}, True),
}


@pytest.mark.parametrize("case", CASES)
def test_a_storage_query_holds_the_node_during_a_rebuild_or_without_metrics(promtool, tmp_path, case):
    """HOK-2"""
    series, holds = CASES[case]
    (query,) = re.findall(rf"^\| {case.split(',')[0]} \|.*\| `(.*)` \|$", GUIDE.read_text("utf-8"), re.MULTILINE)
    test = {
        "interval": "1m",
        "input_series": [{"series": name, "values": str(value)} for name, value in series.items()],
        "promql_expr_test": [{"expr": f"count({query})", "exp_samples": [{"labels": "{}", "value": 1}] * holds}],
    }
    (file := tmp_path / "test.yaml").write_text(json.dumps({"tests": [test]}))

    done = subprocess.run([promtool, "test", "rules", file], capture_output=True, text=True, check=False)

    assert done.returncode == 0, done.stdout + done.stderr

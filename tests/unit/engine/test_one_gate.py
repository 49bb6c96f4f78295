"""Slots are decided by `Membership`, and cordons by the gate."""

import re
from pathlib import Path

import nodewright

ROOT = Path(nodewright.__file__).parent
SOURCES = {
    str(path.relative_to(ROOT)): path.read_text(encoding="utf-8")
    for package in ("engine", "model", "operator")
    for path in (ROOT / package).rglob("*.py")
}


def having(pattern):
    return {name for name, text in SOURCES.items() if re.search(pattern, text)}


def test_only_membership_reads_the_flags_of_a_pick():
    """ROL-13."""
    flags = r"(pick|\bp|coming)\.(completed|outcome|returned|is_open)\b(?!\()|\.over\b(?!\()|pick\.parked\b"
    assert having(flags) == {"model/pick.py", "model/membership.py", "engine/rollout/membership.py"}


def test_every_module_that_decides_on_a_cordon_asks_the_gate():
    """GUA-2, RTR-4."""
    deciding = having(r"takes_cordon ?= ?(?!False)|unschedulable=True")
    assert deciding == {"engine/writes/starts.py", "engine/disruption/runtime_required.py"}
    assert deciding <= having(r"disruption\.permit import")

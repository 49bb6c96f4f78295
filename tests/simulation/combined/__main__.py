"""Plays combined histories. A single one is printed as a timeline. The exit code is 1 if one fails.

python -m tests.simulation.combined 17
python -m tests.simulation.combined guarded/soaking/edit-version
python -m tests.simulation.combined 0-499 '*/*/*' --processes 2
"""

import argparse
import contextlib
import fnmatch
import json
import os
import re
import sys
from collections import Counter, defaultdict
from collections.abc import Iterator
from dataclasses import asdict
from itertools import chain, groupby
from multiprocessing import get_context
from pathlib import Path

from tests.simulation.combined.branches import played
from tests.simulation.combined.cases import CASES
from tests.simulation.combined.generator import draw
from tests.simulation.combined.plants import PLANTS
from tests.simulation.combined.scenario import Combined
from tests.simulation.combined.table import CELLS, cell
from tests.simulation.command import prepare_process
from tests.simulation.world import Report


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument(
        "histories", nargs="+", help="a seed, a range of seeds, a pattern of cells or cases, or a JSON file"
    )
    parser.add_argument("--every", type=int, default=1, metavar="N", help="play only every Nth history")
    parser.add_argument("--processes", type=int, default=1)
    parser.add_argument("--tell", action="store_true", help="print the timeline of each history that fails")
    parser.add_argument("--plant", choices=PLANTS, metavar="BUG", help="play with a planted bug")
    arguments = parser.parse_args()
    prepare_process()
    names = list(dict.fromkeys(name for each in arguments.histories for name in _expand(each)))[:: arguments.every]
    if not names:
        parser.error("no history matches; a cell looks like plain/rebooting/taint")
    kinds, failed, excused = defaultdict(list), 0, Counter()
    bug = PLANTS[arguments.plant].bug if arguments.plant else contextlib.nullcontext
    with bug(), get_context("fork").Pool(arguments.processes) as pool:
        rows = [list(row) for _, row in groupby(names, _row)]
        for count, report in enumerate(chain.from_iterable(pool.imap(_play, rows)), start=1):
            name, failed = names[count - 1], failed + report.failed
            excused.update(report.exemptions.keys())
            if count % 25 == 0:
                print(f"played {count} of {len(names)}, up to {name}", file=sys.stderr)
            if len(names) == 1 or (arguments.tell and report.failed):
                print(f"=== {name}", *_described(scenario_of(name)), *report.history, sep="\n")
            for problem in report.problems:
                print(f"{name}: {problem}", flush=True)
                kinds[problem.partition(":")[0]].append(name)
    for kind, found in sorted(kinds.items()):
        print(f"{len(found):4} x {kind}: {' '.join(found[:6])}")
    for exemption, count in sorted(excused.items()):
        print(f"exemption {exemption} applied in {count} of {len(names)} histories")
    print(f"{failed} of {len(names)} histories failed ({sum(os.times()[:4]):.0f} s of CPU)")
    return 1 if failed else 0


def scenario_of(name: str) -> Combined:
    if name.endswith(".json"):
        return Combined.load(Path(name))
    if name.startswith("case/"):
        return CASES[name.removeprefix("case/")]
    return draw(int(name)) if name.isdigit() else cell(name)


def _expand(pattern: str) -> list[str]:
    if seeds := re.fullmatch(r"(\d+)(?:-(\d+))?", pattern):
        return [str(seed) for seed in range(int(seeds[1]), int(seeds[2] or seeds[1]) + 1)]
    return (
        [pattern]
        if pattern.endswith(".json")
        else fnmatch.filter([*CELLS, *(f"case/{name}" for name in CASES)], pattern)
    )


def _row(name: str) -> str:
    row = name.rpartition("/")[0]
    return row if name in CELLS and row.partition("/")[2] not in ("harm", "fleet") else name


def _play(names: list[str]) -> list[Report]:
    return played([scenario_of(name) for name in names])


def _described(scenario: Combined) -> Iterator[str]:
    fields = asdict(scenario)
    for name, spec in fields.pop("crs").items():
        fields[name] = {
            key: each for key, each in spec.items() if each and key not in ("nodeSelectors", "podNonInterruptLabels")
        }
    fields["installed"] = [f"{name} {each['version']}" for name, each in scenario.installed.items()]
    for name, value in fields.items():
        if value and name not in ("seed", "happenings", "needs_moments", "operators"):
            yield f"{name}: {json.dumps(value)}".replace('"', "")


if __name__ == "__main__":
    sys.exit(main())

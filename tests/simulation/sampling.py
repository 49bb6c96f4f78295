"""What the slow tests play: an eighth by NODEWRIGHT_SAMPLE_SEED, or share K of N by NODEWRIGHT_SHARD=K/N."""

import re
from collections.abc import Mapping, Sequence
from itertools import groupby
from typing import NamedTuple

SAMPLES = 8
"""So many consecutive seeds play everything."""


class Share(NamedTuple):
    index: int
    of: int

    def __str__(self) -> str:
        return f"shard {self.index + 1}/{self.of}"

    def among(self, names: Sequence[str]) -> list[str]:
        """Each row starts one column later, so that a share has every row and every column."""
        rows = (list(row) for _, row in groupby(names, lambda name: name.rpartition("/")[0]))
        return [name for number, row in enumerate(rows) for name in row[(self.index + number) % self.of :: self.of]]

    def block_of(self, seeds: Sequence[str]) -> list[str]:
        """Consecutive seeds, because a seed's remainder selects the kind of its history."""
        return list(seeds[len(seeds) * self.index // self.of : len(seeds) * (self.index + 1) // self.of])


def share_of(environment: Mapping[str, str]) -> Share:
    if not (shard := environment.get("NODEWRIGHT_SHARD")):
        return Share(int(environment.get("NODEWRIGHT_SAMPLE_SEED") or 0) % SAMPLES, SAMPLES)
    found = re.fullmatch(r"(\d+)/(\d+)", shard)
    if found is None or not 1 <= int(found[1]) <= int(found[2]):
        raise ValueError(f"NODEWRIGHT_SHARD is {shard!r}; write K/N with K from 1 to N, such as 3/8")
    return Share(int(found[1]) - 1, int(found[2]))

"""Many objects through the API server at once: what it refuses and what it lets in, held against `lint` and the engine
(ADM-26).
"""

import json
import re
from collections.abc import Iterator
from typing import Any

from hypothesis import HealthCheck, Phase, given, settings
from hypothesis import strategies as st

from nodewright.api import keys
from tests.cluster.admission_place import Place
from tests.unit.operator.generated_objects import documents


def drawn(kind: str, count: int) -> list[dict[str, Any]]:
    """Objects of that kind, most with something changed; the same ones each time. Each has a name of its own."""
    found: list[dict[str, Any]] = []

    @settings(
        max_examples=count,
        derandomize=True,
        database=None,
        phases=[Phase.generate],
        deadline=None,
        suppress_health_check=list(HealthCheck),
    )
    @given(st.one_of(documents(kind)))
    def collect(document: dict[str, Any]) -> None:
        found.append(json.loads(json.dumps(document)))

    collect()
    for number, document in enumerate(found):
        document["metadata"]["name"] = f"law-{number}"
    return found


def let_in(place: Place, made: list[dict[str, Any]]) -> set[str]:
    """Names of those that the API server would create; one call of kubectl, which goes on after each refusal."""
    return set(
        _created(place.kubectl("create", "--dry-run=server", "-f", "-", stdin="\n".join(map(json.dumps, made)))[1])
    )


def _created(said: str) -> Iterator[str]:
    group = re.escape(keys.GROUP)
    yield from re.findall(rf"^[a-z]+\.{group}/(\S+) created \(server dry run\)$", said, re.MULTILINE)

"""Lines up the nodes that need a Job before they start: an image pull (WRK-2) or an inspection (INS-7).

A node is *prepared* once the result of that Job is stored. Both constraints take the same steps:

1. They set aside the nodes whose Job has failed or is slow, so that other nodes take their places.
2. `next_nodes` selects the nodes that would start now.
3. In a batch, the prepared nodes wait while results for the others keep arriving (`GATHER_SECONDS`).
4. `line_up` gives a reason to each node that waits.
"""

from collections.abc import Callable, Collection, Mapping, Sequence
from typing import Final

from nodewright.api import keys
from nodewright.api.nodewright import NodeWrightSpec
from nodewright.api.workloads import Pacing
from nodewright.engine.constraints.interface import Hold, Situation
from nodewright.engine.node.cr_scope import Scope
from nodewright.engine.node.facts import NodeFacts
from nodewright.model.reason import Reason

GATHER_SECONDS: Final = 15.0
"""How long a batch waits for its remaining results after one has arrived.

The wait is needed because no node can join a batch that has started.
"""
NAMES_SHOWN: Final = 5


def next_nodes(situation: Situation, aside: Mapping[str, Reason]) -> Sequence[NodeFacts]:
    """Return the nodes that would start now if they were prepared."""
    return situation.select(situation.holds.plus(Hold(nodes=aside), situation.facts))


def starts_together(spec: NodeWrightSpec) -> bool:
    """Whether nodes start in batches, which no node can join later."""
    has_budget = spec.interruption_budget is not None and spec.interruption_budget.is_set
    return bool(spec.deployment_policy) or (has_budget and spec.pacing is not Pacing.ROLLING)


def line_up(
    waiting: Collection[str], due: Sequence[NodeFacts], *, when_due: Callable[[str], Reason], in_line: Reason
) -> dict[str, Reason]:
    """Return the reason of each waiting node. If no node would start anyway, each keeps the reason that it has."""
    if not due:
        return {}
    return dict.fromkeys(waiting, in_line) | {node.name: when_due(node.name) for node in due if node.name in waiting}


def pods_command(scope: Scope, kind: str) -> str:
    """Return the command that lists the pods of the NodeWright's Jobs with `kind` in their stage label."""
    selector = f"{keys.LABEL_NAME}={keys.label_value(scope.name)},{keys.LABEL_STAGE}={kind}"
    return f"kubectl get pods -n {scope.settings.namespace} -o wide -l {selector}"

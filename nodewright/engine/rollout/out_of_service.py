"""Failed nodes that cannot run workloads keep counting against the budget (SAF-1 to SAF-3)."""

from collections.abc import Collection

from nodewright.api import keys
from nodewright.engine.node.facts import NodeFacts, Outcome
from nodewright.model.pick import DEFAULT_COMPARTMENT
from nodewright.model.reason import Code, Reason

_NAMES_SHOWN = 10


def has_failed(node: NodeFacts) -> bool:
    """Whether a stage or the drain has failed permanently on the node.

    The failure stays recorded in the node's `Pick` annotation until the node resumes.
    """
    return (
        node.failed or node.outcome is Outcome.ERRORING or (node.pick is not None and node.pick.outcome == "erroring")
    )


def is_out_of_service(node: NodeFacts) -> bool:
    """Whether the node is cordoned or not Ready after a failure, so that it keeps counting against the budget.

    This also covers a node that stays unavailable after a reboot, before `post-interrupt` has succeeded. Such a node
    has not failed, but if it did not count, a package that breaks the network would take down one node after another.
    """
    return node.unavailable and not node.complete and (has_failed(node) or node.unverified_reboot)


def budget_used_up(compartment: str, ceiling: int, nodes: Collection[NodeFacts]) -> Reason:
    """Return the reason for nodes that wait because the out-of-service `nodes` have used up the budget."""
    names = sorted(node.name for node in nodes)
    named = ", ".join(names[:_NAMES_SHOWN]) + (
        f" and {len(names) - _NAMES_SHOWN} more" if len(names) > _NAMES_SHOWN else ""
    )
    where = "" if compartment == DEFAULT_COMPARTMENT else f" in compartment {compartment}"
    return Reason(
        Code.BUDGET_USED_UP,
        f"the budget of {ceiling}{where} is used up by {'nodes that are' if len(names) > 1 else 'a node that is'} "
        f"out of service ({named})",
        f"an out-of-service node completes (after a rerun or a fixed version), is labelled {keys.IGNORE_LABEL}=true, "
        "is no longer selected, or is deleted",
    )

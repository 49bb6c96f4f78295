"""A node waits until every NodeWright that is ahead in priority order is complete on that node (ROL-17)."""

from typing import Final

from msgspec.structs import replace

from nodewright.engine.constraints.interface import Hold, Situation
from nodewright.engine.disruption.disruptive import has_begun_disruption, undoes

_POLL_SECONDS: Final = 10.0
"""How often a cordoned node checks the status of a `sequencing: all` predecessor, which triggers no reconcile."""


def hold(situation: Situation) -> Hold | None:
    """Block each node until the NodeWrights that run before this one are complete on that node.

    If one of these NodeWrights has `sequencing: all`, block every node until that NodeWright is complete on
    all its nodes. A rollback of one of them blocks all nodes but new ones and those of our own rollback (RBK-6).
    """
    turn = situation.turn
    if turn is None:
        return None
    facts, barrier = situation.facts, turn.barrier
    held = turn.on(facts) if barrier is None else dict.fromkeys(facts, barrier)
    if barrier is not None:
        # The predecessor may need the room of a claimed node, so that node has to finish (BUD-10).
        claimed = {name for name in situation.claimed if name in facts and not facts[name].outcome}
        for name in claimed - turn.on(facts).keys() if claimed else ():
            del held[name]
    for name, node in facts.items() if turn.rolled_back and barrier is None else ():
        is_free = node.complete or node.awaits_health or node.may_be_new or undoes(situation.scope, node)
        if not is_free and not (name in held and held[name].nodewright) and (reason := turn.behind_rollback(node.node)):
            held[name] = reason
    give_back = {}
    cordoned = [node for name in held if (node := facts[name]).own_cordon and node.node.spec.unschedulable]
    for node in cordoned:
        reason = held[node.name]
        if not turn.yields(node.node):
            held[node.name] = replace(reason, text=f"{reason.text}; the node stays cordoned and is out of service")
        elif has_begun_disruption(situation.scope, node):
            del held[node.name]  # a half-changed node finishes (GUA-6)
        elif node.outcome is None:
            give_back[node.name] = reason
    return Hold(
        everywhere=barrier if len(held) == len(facts) else None,
        nodes=held,
        stops_work=True,
        give_back=give_back,
        ask_again_at=situation.now + _POLL_SECONDS if barrier is not None and cordoned else None,
    )

"""A node waits until every NodeWright that is ahead in priority order is complete on that node (ROL-17)."""

from nodewright.engine.constraints.interface import Hold, Situation


def hold(situation: Situation) -> Hold | None:
    """Block each node until the NodeWrights that run before this one are complete on that node.

    If one of these NodeWrights has `sequencing: all`, block every node until that NodeWright is complete on
    all its nodes.
    """
    turn = situation.turn
    if turn is None:
        return None
    if turn.barrier is None:
        return Hold(nodes=turn.on(situation.facts), stops_work=True)
    # The predecessor may need the room of a claimed node, so that node has to finish (BUD-10).
    claimed = {name for name in situation.claimed if name in situation.facts and not situation.facts[name].outcome}
    if claimed and (spared := claimed - turn.on(situation.facts).keys()):
        return Hold(nodes=dict.fromkeys(situation.facts.keys() - spared, turn.barrier), stops_work=True)
    return Hold(everywhere=turn.barrier, stops_work=True)

"""Keeps a node out of a batch while its first stage would wait for another NodeWright's Job (INT-11, ROL-13)."""

from nodewright.engine.constraints.interface import Hold, Situation
from nodewright.engine.disruption.gate import held_from_picks


def hold(situation: Situation) -> Hold | None:
    """Keep a node out of the batch while another Job blocks its stages, so that the node does not waste budget."""
    return None if situation.scope.deleting else Hold(nodes=held_from_picks(situation.facts, situation.gates))

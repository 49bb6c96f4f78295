"""Counts the slots of a batch against its size and its budget (ROL-5, ROL-7, SAF-1 to SAF-3)."""

import sys
from collections.abc import Collection, Mapping

from nodewright.engine.node.facts import NodeFacts
from nodewright.engine.rollout.compartments import Compartment
from nodewright.engine.rollout.moved_nodes import Elsewhere
from nodewright.engine.rollout.out_of_service import budget_used_up, has_failed
from nodewright.engine.rollout.round import Round
from nodewright.model.pick import DEFAULT_COMPARTMENT
from nodewright.model.reason import Code, Reason


class Slots:
    """The slots of one batch: those in progress, and the out-of-service nodes that count like them."""

    def __init__(
        self, compartment: Compartment, common: Round, size: int, *, taken: int, down: Mapping[str, NodeFacts]
    ) -> None:
        self.slots = taken
        self.out_of_service = dict(down)
        self._compartment = compartment
        self._common = common
        self._size = size
        self._elsewhere = 0

    def count(self, elsewhere: Elsewhere) -> None:
        """Count the compartment's nodes in other batches. They take no slot if the budget has room beside the batch."""
        self.out_of_service |= elsewhere.out_of_service
        if not self._compartment.unlimited and self._size + elsewhere.in_progress > self._compartment.ceiling:
            self._elsewhere = elsewhere.in_progress
            self.slots += elsewhere.in_progress

    @property
    def largest_domain(self) -> int:
        """The maximum size of the batch when it takes a whole domain whose nodes must start together (BUD-6)."""
        return sys.maxsize if self._compartment.unlimited else max(self._size, self._compartment.ceiling)

    @property
    def down(self) -> int:
        """The number of out-of-service nodes that count against the budget (SAF-1)."""
        return 0 if self._compartment.unlimited or can_stop(self._compartment) else len(self.out_of_service)

    @property
    def places(self) -> int | None:
        """How many nodes an empty batch accepts, or None if the compartment does not use batches."""
        if self._compartment.unlimited:
            return None
        return self._size if self._compartment.strategy is not None else max(0, self._size - self.down)

    def _full(self, more: int = 0) -> Reason | None:
        return None if self._compartment.unlimited or self.slots + more < self._size else self._too_full()

    def _used_up(self, more: int = 0) -> Reason | None:
        """Return a reason to wait if out-of-service nodes leave no budget for another node, or None (SAF-1, SAF-2)."""
        compartment, down = self._compartment, len(self.out_of_service)
        if not down or compartment.unlimited:
            return None
        if compartment.strategy is not None and (threshold := compartment.strategy.failure_threshold) is not None:
            # Blocked nodes fail no batch, so the threshold would never see them.
            blocked = [each for each in self.out_of_service.values() if not has_failed(each)]
            return self._filled(threshold, blocked) if len(blocked) >= threshold else None
        if down >= compartment.ceiling:
            return self._filled(compartment.ceiling, self.out_of_service.values())
        is_full = compartment.strategy is None and self.slots + more + down >= self._size
        return self._too_full() if is_full else None

    def _is_overfull(self, *, new: int) -> bool:
        """Whether the batch exceeds a limit that was lowered after it started. `new` nodes do not count (SAF-3a)."""
        down = self.down if self._compartment.strategy is None else 0
        return self.slots - new + down > self.largest_domain

    def _filled(self, ceiling: int, nodes: Collection[NodeFacts]) -> Reason:
        return budget_used_up(self._compartment.name, ceiling, nodes, may_uninstall=self._common.may_uninstall)

    def _too_full(self) -> Reason:
        if not self._size:
            return Reason(Code.BUDGET_ZERO, "the budget allows 0 nodes at a time", "you raise interruptionBudget")
        name = self._compartment.name
        where = "" if name == DEFAULT_COMPARTMENT else f" in compartment {name}"
        if self._elsewhere and self._elsewhere == self.slots:
            text = f"nodes that have moved to compartment {name} are still in progress in their earlier batch"
            return Reason(Code.BATCH_FULL, text, "those nodes have finished", compartment=name)
        if self._common.rolls(self._compartment):
            text = f"waiting for a free slot in the budget of {self._size}{where}"
            return Reason(Code.BATCH_FULL, text, "a node in progress finishes", compartment=name)
        # The text omits the batch's nodes, or each finished one would replan all waiting nodes. `explain` names them.
        text = f"waiting for the current batch{where} to finish (size {self._size})"
        return Reason(Code.BATCH_FULL, text, "every node in the batch has finished", compartment=name)


def can_stop(compartment: Compartment) -> bool:
    """Whether failed batches stop the compartment, which they do only with a `failureThreshold` (ROL-11)."""
    return compartment.strategy is not None and compartment.strategy.failure_threshold is not None

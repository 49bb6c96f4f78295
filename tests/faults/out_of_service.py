"""The claim that a bad package stays inside the budget (SAF-1, SAF-3), for the fault tests and the
seeded simulation.
"""

from typing import Any

from nodewright.model.objects import Node
from tests.faults.journal import ClusterState, Moment
from tests.faults.reading import KEY, entries, ignored, is_done, is_ready, pick, selects, spec


class OutOfService:
    """Follows which nodes have failed permanently for a NodeWright and are unschedulable or not Ready.

    A node under the NodeWright's own cordon stays failed until it completes, whatever is done to make it go on (SAF-3).
    """

    def __init__(self, cr: str) -> None:
        self._cr = cr
        self._cordoned: set[str] = set()
        self._others: dict[str, float] = {}
        """Nodes that somebody else cordoned, or that are only not Ready, and when that or their
        failure last changed.
        """

    def __contains__(self, name: str) -> bool:
        return name in self._cordoned or name in self._others

    def known(self, *, by: float) -> set[str]:
        """The nodes that the operator must know of: those it cordoned itself, and others that were out at time `by`."""
        return self._cordoned | {name for name, since in self._others.items() if since <= by}

    def update(self, name: str, moment: Moment, cluster: ClusterState, *, works: bool) -> None:
        """Look at the node again. `works` says that it is in progress, so that an erroring entry is
        only being retried.
        """
        node, cr = cluster.nodes.get(name), cluster.crs.get(self._cr)
        was_cordoned = name in self._cordoned
        self._cordoned.discard(name)
        since = self._others.pop(name, moment.time)
        if node is None or cr is None or cr.metadata.deletion_timestamp or ignored(node):
            return
        if (is_ready(node) and not node.spec.unschedulable) or not selects(spec(cr), node):
            return
        wanted = self._wanted_entries(node, spec(cr))
        if all(is_done(entry) for entry in wanted):
            return
        gave_up = not works and any(entry is not None and entry["state"] == "erroring" for entry in wanted)
        failed = gave_up or (pick(node, self._cr) or {}).get("outcome") == "erroring"
        if node.spec.unschedulable and f"{KEY}/cordon_{self._cr}" in node.metadata.annotations:
            if failed or was_cordoned:
                self._cordoned.add(name)
        elif failed:
            self._others[name] = moment.time if moment.kind == "NodeWright" else since

    def _wanted_entries(self, node: Node, cr_spec: dict[str, Any]) -> list[dict[str, Any] | None]:
        state = entries(node, self._cr)
        return [state.get(f"{name}|{package['version']}") for name, package in cr_spec["packages"].items()]

"""Gives generated nodes the labels that MaintenancePolicies select, and divides them into racks or zones."""

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import replace

from nodewright.api.selectors import LabelSelector, is_qualified_name
from nodewright.model.maintenance import Maintenance
from nodewright.simulator.made_nodes import Labels, MadeNodes, NodesError, labels_for
from nodewright.words import counted


def parse_domains(texts: Sequence[str], nodes: int) -> dict[str, int]:
    """Read `KEY=COUNT` options. Raises NodesError."""
    found = {}
    for text in texts:
        key, _, count = text.partition("=")
        if not is_qualified_name(key) or not count.isdecimal() or len(count) > 9:
            raise NodesError(f"{text!r} is not a label key and a number, such as topology.kubernetes.io/zone=3")
        if not 1 <= int(count) <= nodes:
            raise NodesError(f"{text!r}: the number of domains must be from 1 to the number of nodes ({nodes})")
        found[key] = int(count)
    return found


def with_policy_labels(
    nodes: MadeNodes,
    policies: Sequence[Maintenance],
    domains: Mapping[str, int],
    selectors: Collection[LabelSelector],
    checks: Sequence[LabelSelector] = (),
) -> MadeNodes:
    """Label the nodes with their domains, and with the labels that the MaintenancePolicies and `checks` select.

    A node does not get a policy's labels if they would stop the node from matching one of `selectors`. If no single
    node can match all policies, the nodes are divided among the policies.
    """
    items, total = [], len(nodes.items)
    wanted = [*(policy.selector for policy in policies), *checks]
    for number, item in enumerate(nodes.items):
        labels = {**item["metadata"]["labels"], **{key: _domain(key, n, number, total) for key, n in domains.items()}}
        first = number * len(wanted) // total
        kept = [each for each in selectors if each.matches(labels)]
        for selector in (*wanted[first:], *wanted[:first]):
            merged = {**(labels_for([selector], number) or {}), **labels}
            if all(each.matches(merged) for each in (*kept, selector)):
                labels, kept = merged, [*kept, selector]
        items.append({**item, "metadata": {**item["metadata"], "labels": labels}})
    return replace(nodes, items=tuple(items))


def policy_notes(nodes: MadeNodes, policies: Sequence[Maintenance]) -> Iterator[str]:
    """Yield a note for each policy, with its number of nodes and domains."""
    for policy in policies:
        selected: list[Labels] = [
            labels for item in nodes.items if policy.selects(labels := item["metadata"]["labels"])
        ]
        text = f"MaintenancePolicy {policy.name} selects {counted(len(selected), 'node')}"
        if selected and policy.spec is not None and policy.spec.topology is not None:
            key = policy.spec.topology.key
            values = {labels[key] for labels in selected if key in labels}
            alone = f"; none has the label {key}, so each node is its own domain (see --domains)"
            text += f" in {counted(len(values), 'domain')}" if values else alone
        yield text


def _domain(key: str, count: int, number: int, total: int) -> str:
    """Return the domain, such as `zone-1`, of the node with this number. Each domain has consecutive nodes."""
    word = key.rpartition("/")[2].rpartition(".")[2][:40].lstrip("-_")
    return f"{word}-{number * count // total + 1:0{len(str(count))}d}"

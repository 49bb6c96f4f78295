"""Builds the nodes of a simulation: generated to fit the manifests, or read from `kubectl get nodes -o json`.

Generated nodes get the labels that the NodeWrights' selectors require. If no single node can match all selectors, the
nodes are assigned to the selectors round-robin. Nodes are also assigned round-robin to the compartments of a
DeploymentPolicy. The functions are pure.
"""

import itertools
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, Final

import msgspec

from nodewright.api import keys
from nodewright.api.deployment_policy import DeploymentPolicySpec
from nodewright.api.nodewright import NodeWrightSpec
from nodewright.api.selectors import LabelSelector, Operator
from nodewright.manifests.objects import ObjectsError, objects_in
from nodewright.model.objects import Node
from nodewright.words import counted, shortened

Labels = dict[str, str]
_COMMAND: Final = "kubectl get nodes -o json"
_PACKAGES_A_GIB: Final = 8_000
_PACKAGES_A_MINUTE: Final = 5_000
"""Roughly how many package installations can be simulated in one real minute.

Measured with `python -m tests.benchmarks.simulation`.
"""
MOST: Final = 10_000
"""The maximum number of nodes in a simulation. With more nodes, the result would be too large to read."""


class NodesError(ValueError):
    """The nodes cannot be read or generated. The message says how to fix it."""


@dataclass(frozen=True, slots=True)
class MadeNodes:
    """The Nodes to create, and notes for the user."""

    items: tuple[dict[str, Any], ...]
    notes: tuple[str, ...] = ()
    silent: frozenset[str] = field(default_factory=frozenset)
    """The nodes that were not Ready in the real cluster. No kubelet is simulated for them."""
    are_imported: bool = False

    @property
    def names(self) -> list[str]:
        """The names of the nodes, in the order of `items`."""
        return [item["metadata"]["name"] for item in self.items]


def make_nodes(
    count: int, specs: Mapping[str, NodeWrightSpec], policies: Mapping[str, DeploymentPolicySpec]
) -> MadeNodes:
    """Generate `count` nodes, labelled so that each spec selects some of them.

    Raises:
        NodesError: `count` is not 1 to 10,000.
    """
    if count > MOST:
        packages = count * max(sum(len(spec.packages) for spec in specs.values()), 1)
        cost = f"about {packages // _PACKAGES_A_GIB + 1:,} GiB and {packages // _PACKAGES_A_MINUTE:,} minutes or more"
        raise NodesError(f"simulating {count} nodes would take {cost}; use 1 to {MOST} nodes")
    if count < 1:
        raise NodesError(f"{count} nodes cannot be simulated; use 1 to {MOST}")
    groups, unfit = _groups(specs)
    width = max(4, len(str(count)))
    labels_of: list[Labels] = []
    for number in range(count):
        selectors, names = groups[number % len(groups)]
        own = labels_for(selectors, number // len(groups)) or {}
        labels_of.append(_with_compartment(own, selectors, names, specs, policies, number))
    items = tuple(_node(f"node-{number + 1:0{width}d}", labels) for number, labels in enumerate(labels_of))
    notes = [_told(labels_of)]
    notes += [
        f"no labels satisfy the nodeSelectors of NodeWright {name}: it selects none of the nodes" for name in unfit
    ]
    return MadeNodes(items, tuple(notes))


def read_nodes(text: str) -> MadeNodes:
    """Read the output of `kubectl get nodes`, in JSON or YAML: a List, or single Nodes.

    Each node keeps its name, labels, NodeWright annotations, taints, `spec.unschedulable` and boot ID. A node that is
    not Ready is simulated with a kubelet that does not respond.

    Raises `NodesError` if the text is not a valid export of nodes.
    """
    try:
        found = objects_in(text, plural="Nodes")
    except ObjectsError as error:
        raise NodesError(f"{error}; export it with `kubectl get nodes -o json`") from None
    items, silent = [], set()
    for raw in found:
        metadata = raw.get("metadata")
        name = metadata.get("name") if isinstance(metadata, dict) else None
        if raw.get("kind", "Node") != "Node":
            kind = f"of kind {raw['kind']!r}" if raw["kind"] else "without a kind"
            raise NodesError(f"has an object {kind}; export it with `kubectl get nodes -o json`")
        if not name or not isinstance(name, str):
            raise NodesError("has a Node without a name; export it with `kubectl get nodes -o json`")
        _check_shape(name, raw)
        items.append(_checked(name, _cleaned(raw)))
        if not _is_ready(raw):
            silent.add(name)
    if not items:
        raise NodesError("has no nodes")
    if len(items) > MOST:
        raise NodesError(f"has {len(items)} nodes; at most {MOST} can be simulated")
    if len({item["metadata"]["name"] for item in items}) < len(items):
        raise NodesError("has two nodes with the same name")
    notes = [f"imported {counted(len(items), 'node')}"]
    carried = sum(1 for item in items if item["metadata"]["annotations"])
    if carried:
        notes.append(f"the operator resumes from the NodeWright annotations on {counted(carried, 'node')}")
    if silent:
        notes.append(f"nothing runs on nodes that are not Ready: {shortened(sorted(silent), 5)}")
    return MadeNodes(tuple(items), tuple(notes), frozenset(silent), are_imported=True)


def _check_shape(name: str, raw: Mapping[str, Any]) -> None:
    """Check that the Node fields that this module reads have the right JSON types."""
    spec, status = raw.get("spec") or {}, raw.get("status") or {}
    for where, value, shape in (
        ("spec", spec, dict),
        ("spec.taints", spec.get("taints") if isinstance(spec, dict) else None, list),
        ("status", status, dict),
        ("metadata.labels", raw["metadata"].get("labels"), dict),
        ("metadata.annotations", raw["metadata"].get("annotations"), dict),
        ("status.conditions", status.get("conditions") if isinstance(status, dict) else None, list),
    ):
        if value is not None and not isinstance(value, shape):
            wanted = "an object" if shape is dict else "a list"
            raise NodesError(f"node {name}: {where} is not {wanted}; export it with `kubectl get nodes -o json`")
    if not all(isinstance(each, dict) for each in status.get("conditions") or ()):
        raise NodesError(f"node {name}: a status.conditions item is not an object; export it with `{_COMMAND}`")


def _checked(name: str, item: dict[str, Any]) -> dict[str, Any]:
    """Check that the operator can decode the node, and return the node.

    Otherwise raise `NodesError`, because the operator would silently skip the node.
    """
    try:
        msgspec.convert(item, Node)
    except msgspec.ValidationError as error:
        raise NodesError(f"node {name}: {error}; export it with `kubectl get nodes -o json`") from None
    return item


# --- making ----------------------------------------------------------------------------------------------------------

_Group = tuple[list[LabelSelector], list[str]]


def _groups(specs: Mapping[str, NodeWrightSpec]) -> tuple[list[_Group], list[str]]:
    """Divide the NodeWrights' selectors into groups, so that a single node can match all selectors of a group.

    Also return the NodeWrights whose selectors no node can match.
    """
    groups: list[_Group] = []
    unfit = []
    for name, spec in specs.items():
        selector = spec.node_selectors
        if labels_for([selector], 0) is None:
            unfit.append(name)
            continue
        for selectors, names in groups:
            if labels_for([*selectors, selector], 0) is not None:
                selectors.append(selector)
                names.append(name)
                break
        else:
            groups.append(([selector], [name]))
    return groups or [([], [])], unfit


def labels_for(selectors: Sequence[LabelSelector], turn: int) -> Labels | None:
    """Return labels that satisfy all the selectors, or None if there are no such labels.

    If an `In` expression allows several values, `turn` is the index of the value to try first.
    """
    wanted: Labels = {}
    choices: list[tuple[str, tuple[str, ...]]] = []
    for selector in selectors:
        for key, value in selector.match_labels.items():
            if wanted.setdefault(key, value) != value:
                return None
        for requirement in selector.match_expressions:
            if requirement.operator == Operator.IN:
                choices.append((requirement.key, requirement.values))
            elif requirement.operator == Operator.EXISTS:
                choices.append((requirement.key, ()))
    for key, values in choices:
        if key in wanted or not values:
            continue
        common = [value for value in values if all(value in other for name, other in choices if name == key and other)]
        for value in _turned(common, turn):
            if all(_allows(selector, key, value) for selector in selectors):
                wanted[key] = value
                break
    for key, values in choices:
        if not values and key not in wanted:
            wanted[key] = "true"
    return wanted if all(selector.matches(wanted) for selector in selectors) else None


def _turned(values: Sequence[str], turn: int) -> Iterator[str]:
    start = turn % len(values) if values else 0
    yield from itertools.chain(values[start:], values[:start])


def _allows(selector: LabelSelector, key: str, value: str) -> bool:
    return not any(
        requirement.operator == Operator.NOT_IN and requirement.key == key and value in requirement.values
        for requirement in selector.match_expressions
    )


def _with_compartment(
    own: Labels,
    selectors: Sequence[LabelSelector],
    names: Sequence[str],
    specs: Mapping[str, NodeWrightSpec],
    policies: Mapping[str, DeploymentPolicySpec],
    number: int,
) -> Labels:
    """Add the labels that put a node into one DeploymentPolicy compartment.

    The compartment is chosen round-robin, by the node's `number`. The labels are not added if the node would then no
    longer match `selectors`.
    """
    labels = own
    for name in names:
        policy = policies.get(specs[name].deployment_policy)
        compartments = policy.compartments if policy is not None else ()
        turn = number % (len(compartments) + 1)
        if turn == len(compartments):
            continue
        added = labels_for([compartments[turn].selector], number)
        merged = {**(added or {}), **labels}
        if added is not None and all(s.matches(merged) for s in (*selectors, compartments[turn].selector)):
            labels = merged
    return labels


def _told(labels_of: Sequence[Labels]) -> str:
    kinds: dict[tuple[tuple[str, str], ...], int] = {}
    for labels in labels_of:
        kind = tuple(sorted(labels.items()))
        kinds[kind] = kinds.get(kind, 0) + 1
    if set(kinds) == {()}:
        return f"{counted(len(labels_of), 'node')}; the nodeSelectors require no labels"
    parts = [
        f"{count} with {', '.join(f'{k}={v}' for k, v in kind) or 'no labels'}"
        for kind, count in list(kinds.items())[:6]
    ]
    parts += [counted(len(kinds) - 6, "more combination")] if len(kinds) > 6 else []
    return f"{counted(len(labels_of), 'node')} with labels taken from the nodeSelectors: {'; '.join(parts)}"


def _node(name: str, labels: Mapping[str, str]) -> dict[str, Any]:
    basic = {"kubernetes.io/hostname": name, "kubernetes.io/os": "linux", "kubernetes.io/arch": "amd64"}
    metadata = {"name": name, "labels": {**basic, **labels}, "annotations": {}}
    return {"apiVersion": "v1", "kind": "Node", "metadata": metadata}


# --- reading ---------------------------------------------------------------------------------------------------------


def _cleaned(raw: Mapping[str, Any]) -> dict[str, Any]:
    metadata, spec, status = raw["metadata"], raw.get("spec") or {}, raw.get("status") or {}
    annotations = {k: v for k, v in (metadata.get("annotations") or {}).items() if k.startswith(keys.PREFIX)}
    kept_spec = {key: spec[key] for key in ("taints", "unschedulable") if spec.get(key)}
    kept_status = {
        key: status[key]
        for key in ("nodeInfo", "conditions", "capacity", "allocatable", "addresses")
        if status.get(key)
    }
    return {
        "apiVersion": "v1",
        "kind": "Node",
        "metadata": {"name": metadata["name"], "labels": metadata.get("labels") or {}, "annotations": annotations},
        "spec": kept_spec,
        "status": kept_status,
    }


def _is_ready(raw: Mapping[str, Any]) -> bool:
    conditions = (raw.get("status") or {}).get("conditions") or []
    ready = [condition.get("status") for condition in conditions if condition.get("type") == "Ready"]
    return not ready or ready[0] == "True"

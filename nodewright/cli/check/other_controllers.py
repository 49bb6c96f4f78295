"""Finds controllers that work on the nodes and that no MaintenancePolicy knows of (OTH-7)."""

from collections.abc import Iterable, Sequence
from typing import Final, NamedTuple

import msgspec

from nodewright.cli.check.result import Fix, Installation, Result, Verdict
from nodewright.cli.explain.policies import read_policies
from nodewright.model.maintenance import Maintenance
from nodewright.model.objects import Node
from nodewright.operator.caches.api_resources import NODE
from nodewright.words import counted


class Controller(NamedTuple):
    """`marks` are parts of the keys that it puts on nodes. A policy covers it by using the key `key`."""

    name: str
    marks: tuple[str, ...]
    key: str


KNOWN: Final = (
    Controller("NVSentinel", ("quarantinehealthevent", "nvsentinel"), "quarantineHealthEvent"),
    Controller("the GPU operator", ("nvidia.com/gpu-driver-upgrade-state",), "nvidia.com/gpu-driver-upgrade-state"),
    Controller(
        "the network operator", ("nvidia.com/ofed-driver-upgrade-state",), "nvidia.com/ofed-driver-upgrade-state"
    ),
    Controller("kured", ("weave.works/kured",), "weave.works/kured-reboot-in-progress"),
    Controller("medik8s", ("medik8s.io",), "remediation.medik8s.io/exclude-from-remediation"),
)


async def other_controllers(target: Installation) -> Result | None:
    """Check that a MaintenancePolicy covers each known controller on the nodes that have its marks."""
    nodes = [msgspec.json.decode(raw, type=Node) for raw in await target.session.list(NODE, msgspec.Raw)]
    texts = [(node, _keys_of(node)) for node in nodes]
    seen = {each: [node for node, text in texts if any(mark in text for mark in each.marks)] for each in KNOWN}
    if not any(seen.values()):
        return None
    policies = [each.policy for each in await read_policies(target.session)]
    missing = [
        f"{each.name} ({each.key}, on {counted(count, 'node')})"
        for each, marked in seen.items()
        if (count := _uncovered(each, marked, policies))
    ]
    if not missing:
        return Result(Verdict.OK, f"covered by a policy: {', '.join(each.name for each in KNOWN if seen[each])}")
    advice = "add its key to spec.otherControllers of a MaintenancePolicy; see deploy/samples/other-controllers.yaml"
    return Result(Verdict.WARNING, f"no MaintenancePolicy covers {', '.join(missing)}", Fix(advice))


def _keys_of(node: Node) -> str:
    meta = node.metadata
    return " ".join((*meta.labels, *meta.annotations, *(each.key for each in node.spec.taints))).lower()


def _uncovered(controller: Controller, nodes: Sequence[Node], policies: Iterable[Maintenance]) -> int:
    covering = [
        policy
        for policy in policies
        if (others := policy.others) is not None
        if controller.key in {*others.labels_during_change, *(each.label or each.annotation for each in others.holds)}
    ]
    return sum(not any(each.selects(node.metadata.labels) for each in covering) for node in nodes)

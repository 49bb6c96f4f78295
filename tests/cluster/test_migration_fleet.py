"""A fleet of 50 nodes in every state that an older operator leaves behind (MIG-4, MIG-6): what was complete runs on no
node again, and what was in the middle goes on from there. It needs the operator for itself: a hold would hold
everybody.
"""

import asyncio
import json
from collections import Counter
from typing import Any, Final, NamedTuple

import pytest

from tests.cluster.legacy import OLD, SKYHOOK, Legacy, legacy_kinds, old_entry, state_of
from tests.cluster.observer import KEY, NODE
from tests.cluster.scenario import Scenario, package, scenario

INSTALL: Final = ("apply", "config", "interrupt", "post-interrupt")


class Left(NamedTuple):
    """What a node was left with, its old Status, the stages that run there afterwards in order, and how many such nodes
    there are.
    """

    entries: tuple[dict[str, Any], ...]
    status: str
    runs: tuple[str, ...]
    nodes: int = 1


def tuning(stage: str, state: str, version: str = "2.0.0", *, flag: bool = True) -> tuple[dict[str, Any], ...]:
    """The package that the spec has at 2.0.0, with the flag of a pending interrupt while it is; operators of long ago
    had none.
    """
    pending = (
        {"interruptPending": True}
        if flag and stage not in INSTALL[3:] and (stage, state) != ("interrupt", "complete")
        else {}
    )
    return (old_entry("tuning", version, stage, state, **pending),)


def retired(stage: str, state: str, **fields: Any) -> tuple[dict[str, Any], ...]:
    """The package that the spec wants uninstalled, beside a finished one."""
    return (*tuning("post-interrupt", "complete"), old_entry("retired", "1.0.0", stage, state, **fields))


LEFT: Final[dict[str, Left]] = {
    "nothing": Left((), "waiting", INSTALL, 4),
    "complete": Left(tuning("post-interrupt", "complete"), "complete", (), 4),
    "an older version": Left(tuning("post-interrupt", "complete", "1.0.0"), "in_progress", ("upgrade", *INSTALL[1:])),
    "a newer version": Left(tuning("post-interrupt", "complete", "3.0.0"), "in_progress", INSTALL),
    "no flag yet": Left(tuning("apply", "complete", flag=False), "in_progress", ("config",)),
    "an unknown state": Left(tuning("apply", "unknown"), "unknown", INSTALL),
    "uninstalling": Left(retired("uninstall", "in_progress"), "in_progress", ("uninstall",)),
    "uninstall failing": Left(retired("uninstall", "erroring"), "erroring", ("uninstall",)),
    "uninstalled": Left(retired("uninstall", "complete"), "in_progress", ()),
    "interrupted after it": Left(
        retired("uninstall-interrupt", "in_progress", uninstallInterrupt={"type": "noop"}),
        "in_progress", ("uninstall-interrupt",)
    ),
    "installed, to be uninstalled": Left(retired("config", "complete"), "in_progress", ("uninstall",), 2),
    "upgrading": Left(tuning("upgrade", "in_progress"), "in_progress", ("upgrade", *INSTALL[1:]), 2),
    "upgraded": Left(tuning("upgrade", "complete"), "in_progress", INSTALL[1:]),
    "upgrade failing": Left(tuning("upgrade", "erroring"), "erroring", ("upgrade", *INSTALL[1:])),
    **{
        f"{stage} {state}": Left(
            tuning(stage, state), "erroring" if state == "erroring" else "in_progress",
            INSTALL[number + (state == "complete"):], 2
        )
        for number, stage in enumerate(INSTALL)
        for state in ("in_progress", "complete", "erroring")
        if (stage, state) != ("post-interrupt", "complete")
    },
}  # fmt: skip
"""By what it is called."""
SPECIAL: Final = ("malformed", "ignored", "cordoned", "draining", "tainted", "of nobody")


async def leave(s: Scenario, legacy: Legacy) -> dict[str, list[str]]:
    """Make the fleet, as the older operator left it; the nodes by what they are called."""
    kinds = [name for name, left in LEFT.items() for _ in range(left.nodes)] + list(SPECIAL)
    found: dict[str, list[str]] = {}
    for name, node in zip(kinds, await s.nodes(len(kinds)), strict=True):
        found.setdefault(name, []).append(node)
    for name, left in LEFT.items():
        for node in found[name]:
            await legacy.node(node, s.name, state_of(*left.entries), status=left.status)
    done, begun = (state_of(*LEFT[name].entries) for name in ("complete", "apply complete"))
    await legacy.node(found["malformed"][0], s.name, "{not json")
    await legacy.node(found["ignored"][0], s.name, begun, status="blocked")
    await legacy.old_label(found["ignored"][0], ignore="true")
    await legacy.node(found["cordoned"][0], s.name, done, **{f"cordon_{s.name}": "true"})
    await s.merge(NODE, found["cordoned"][0], {"spec": {"unschedulable": True}})
    drain = {f"cordon_{s.name}": "true", f"drainStart_{s.name}": "2026-01-01T00:00:00Z"}
    await legacy.node(
        found["draining"][0], s.name, state_of(*tuning("config", "complete")), status="in_progress", **drain
    )
    await s.merge(NODE, found["draining"][0], {"spec": {"unschedulable": True}})
    await legacy.node(found["tainted"][0], s.name, begun, status="in_progress")
    await s.taint(found["tainted"][0], {"key": OLD, "value": "runtime-required", "effect": "NoSchedule"})
    await legacy.node(found["of nobody"][0], f"{s.name}-other", done)
    return found


PACKAGES: Final = {
    "tuning": package("2.0.0", interrupt={"type": "noop"}),
    "retired": package(uninstall={"enabled": True, "apply": True}),
}


def ran(s: Scenario, node: str, cr: str | None = None) -> list[str]:
    """The stages that ran on the node, in order, each as often as it did."""
    stages = Counter(job.label("stage") for job in s.jobs(cr, node=node))
    assert not [stage for stage, count in stages.items() if count > 1], f"twice on {node}: {stages}"
    order = ("uninstall", "uninstall-interrupt", "upgrade", *INSTALL)
    return sorted((stage for stage in stages if stage), key=order.index)


@pytest.mark.slow
@scenario(within=300, exclusive=True)
async def test_fifty_nodes_in_every_state_go_on_from_where_they_were(s: Scenario) -> None:
    """MIG-4, MIG-6, LIF-4, CHG-6, CHG-7: each node runs exactly what was not complete there, once; the old keys stay
    whole (MIG-5).
    """
    async with legacy_kinds(s) as legacy:
        found = await leave(s, legacy)
        assert sum(map(len, found.values())) == 50
        old = {node: legacy.keys(node, OLD, s.name) for nodes in found.values() for node in nodes}
        await legacy.skyhook(s.name, PACKAGES, status="complete")
        await legacy.mirrored(s.name)
        for name in (*LEFT, "cordoned", "draining", "tainted", "of nobody"):
            await s.until_nodes(*found[name], status="complete", within=200)
        for name, left in LEFT.items():
            assert {node: tuple(ran(s, node)) for node in found[name]} == dict.fromkeys(found[name], left.runs), name
        assert ran(s, found["draining"][0]) == ["interrupt", "post-interrupt"]
        assert ran(s, found["tainted"][0]) == list(INSTALL[1:])
        assert ran(s, found["of nobody"][0]) == list(INSTALL)
        assert not [job.name for name in ("malformed", "ignored", "cordoned") for job in s.jobs(node=found[name][0])]
        for name in ("cordoned", "draining"):
            await s.until(lambda name=name: not s.node(found[name][0]).spec.get("unschedulable"), "released")  # type: ignore[misc]
        await s.until_node(found["ignored"][0], "blocked")
        assert s.node(found["malformed"][0]).key(f"nodeState_{s.name}") == "{not json"
        assert s.node(found["of nobody"][0]).annotations[f"{OLD}/nodeState_{s.name}-other"]
        for node, keys in old.items():
            assert keys.items() <= legacy.keys(node, OLD, s.name).items(), node
        # A deletion waits for a node of which nobody can say what is on it (CHG-12).
        await s.patch_node(found["malformed"][0], annotations={f"nodeState_{s.name}": None})


@pytest.mark.slow
@scenario(within=120, exclusive=True)
async def test_a_skyhook_that_rests_is_taken_over_and_rests_on(s: Scenario) -> None:
    """MIG-1, MIG-3, MIG-4: paused and disabled ones, and one without any status; state is kept, and work goes on when
    it may.
    """
    orders = {"paused": "pause", "disabled": "disable", "": ""}
    nodes = {status: (await s.nodes(1, group=order or "none"))[0] for status, order in orders.items()}
    names = {status: f"{s.name}-{order or 'none'}" for status, order in orders.items()}
    async with legacy_kinds(s) as legacy:
        for status, order in orders.items():
            name = names[status]
            await legacy.node(nodes[status], name, state_of(*tuning("apply", "complete")), status=status)
            selectors = {"matchLabels": {"scenario": s.name, "group": order or "none"}}
            annotations = {f"{OLD}/{order}": "true"} if order else {}
            await legacy.skyhook(
                name, PACKAGES, status=status, annotations=annotations, nodeSelectors=selectors, priority=900
            )
        for status, name in names.items():
            await s.until(lambda: s.node(nodes[status]).key(f"nodeState_{name}"), f"{name} is taken over")  # noqa: B023
        await s.until_status("complete", cr=names[""], within=60)
        assert ran(s, nodes[""], names[""]) == list(INSTALL[1:])
        for status in ("paused", "disabled"):
            name = names[status]
            await s.until_status(status, cr=name)
            assert s.cr(name).key(orders[status]) == "true"
            assert not s.jobs(name)
            assert json.loads(s.node(nodes[status]).key(f"nodeState_{name}") or "")["tuning|2.0.0"]["stage"] == "apply"
            await s.merge(SKYHOOK, name, {"metadata": {"annotations": {f"{OLD}/{orders[status]}": None}}})
            await s.until_status("complete", cr=name, within=60)
            assert ran(s, nodes[status], name) == list(INSTALL[1:])


@pytest.mark.slow
@scenario(within=180, exclusive=True)
async def test_an_operator_that_is_killed_in_the_middle_of_it_begins_no_work_and_the_next_one_ends_it(
    s: Scenario,
) -> None:
    """MIG-4, LIF-2: the stamp comes last, so nothing runs on a fleet of which a part was copied."""
    nodes = await s.nodes(40)
    async with legacy_kinds(s) as legacy:
        for node in nodes:
            await legacy.node(node, s.name, state_of(*tuning("post-interrupt", "complete")))
        await legacy.skyhook(s.name, PACKAGES, status="complete")
        await s.until(lambda: any(s.node(node).key(f"nodeState_{s.name}") for node in nodes), "it has begun")
        await asyncio.to_thread(s.stage.kill_operator)
        try:
            await s.until(
                lambda: (
                    s.cr().key("legacy-migrated-at") is None
                    or all(s.node(node).key(f"nodeState_{s.name}") for node in nodes)
                ),
                "it is stamped only when all were copied",
                within=5,
            )
            await s.stage.hurry_takeover()
        finally:
            await asyncio.to_thread(s.stage.start_operator)
        await s.until_status("complete", within=90)
        for node in nodes:
            old, new = legacy.keys(node, OLD, s.name), legacy.keys(node, KEY, s.name)
            assert old.items() <= new.items()
        assert not s.jobs()

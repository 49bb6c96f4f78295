"""What has really happened on each simulated host, from the kubelets' ledger, and the claim that `complete` agrees with
it.

Nothing here comes from the operator. A host's record changes only when a pod runs to its end there or the machine goes
down.
"""

from collections.abc import Iterator
from dataclasses import dataclass
from enum import IntEnum
from typing import Any

from controller_runtime.testing.ledger import Entry, Event, Ledger
from tests.faults.journal import ClusterState, Moment
from tests.faults.reading import entries, is_done, spec, wanted
from tests.simulation.journal import Write
from tests.simulation.scenario import Scenario

CONFIRM_SECONDS = 300.0
"""The default of REBOOT_CONFIRM_TIMEOUT."""


class Reached(IntEnum):
    """How far a version has come on a host. Each step counts only after the one before it."""

    NOTHING = 0
    APPLY_OR_UPGRADE = 1
    CONFIG = 2
    INTERRUPT = 3
    POST_INTERRUPT = 4


@dataclass(slots=True)
class Installed:
    """One package of one NodeWright on one host."""

    version: str = ""
    reached: Reached = Reached.NOTHING
    applied: bool = False
    """Whether the `apply` of any version has succeeded since the last uninstall."""

    def advance(self, to: Reached) -> None:
        """Take the step if it is the next one."""
        if self.reached == to - 1:
            self.reached = to


class Hosts(Ledger):
    """The ledger of the simulated kubelets, kept as the state of each host."""

    def __init__(self, scenario: Scenario) -> None:
        super().__init__()
        self._hosts: dict[str, dict[tuple[str, str], Installed]] = {}
        self._interrupts = {
            (cr, name): package["interrupt"]["type"]
            for cr, spec in scenario.crs.items()
            for name, package in spec["packages"].items()
            if "interrupt" in package
        }
        # SAF-5 lets a node go on unconfirmed after a timeout, and an operator whose clock jumps ahead reaches it early.
        jumps = sum(max(one["seconds"], 0) for one in scenario.happenings if one["do"] == "jump")
        self._reboots_are_awaited = jumps < CONFIRM_SECONDS

    def record(self, entry: Entry) -> None:
        """See `Ledger`."""
        host = self._hosts.setdefault(entry.node, {})
        if entry.event is Event.REBOOT:
            for package in host.values():
                package.advance(Reached.INTERRUPT)
        elif entry.event is Event.END and (entry.container, entry.outcome) == ("done", "succeeded"):
            self._stage_succeeded(host, entry)

    def forget(self, node: str) -> None:
        """A Node that is created again is a new machine."""
        self._hosts.pop(node, None)

    def lacks(self, node: str, cr: str, entry: dict[str, Any], *, interrupt_waived: bool) -> str:
        """What the host would still need for this entry's package to be complete; empty if nothing."""
        key = (cr, entry["name"])
        package = self._hosts.get(node, {}).get(key, Installed())
        if not package.applied:
            return "a successful apply of any version"
        reached = package.reached if package.version == entry["version"] else Reached.NOTHING
        interrupt = None if interrupt_waived else self._interrupts.get(key)
        if reached >= (Reached.CONFIG if interrupt is None else Reached.POST_INTERRUPT):
            return ""
        missing = Reached(reached + 1)
        return f"its {interrupt} before post-interrupt" if missing is Reached.INTERRUPT else missing.name.lower()

    def _stage_succeeded(self, host: dict[tuple[str, str], Installed], entry: Entry) -> None:
        package = host.setdefault((entry.cr, entry.package), Installed())
        match entry.stage:
            case "apply" | "upgrade":
                package.version, package.reached = entry.version, Reached.APPLY_OR_UPGRADE
                package.applied |= entry.stage == "apply"
            case "config" if entry.version == package.version:
                package.advance(Reached.CONFIG)
            case "interrupt":  # one Job stands for all packages of the NodeWright that are ready (INT-10)
                for key, member in host.items():
                    if key[0] == entry.cr and not (self._interrupts.get(key) == "reboot" and self._reboots_are_awaited):
                        member.advance(Reached.INTERRUPT)
            case "post-interrupt" if entry.version == package.version:
                package.advance(Reached.POST_INTERRUPT)
            case "uninstall":
                del host[entry.cr, entry.package]


class CompleteIsTrue:
    """SAF-5, SAF-6, LIF-5, LIF-9: a package reads complete only if the host has had each stage it needed, in order.

    A reboot counts when the machine went down between `config` and `post-interrupt`, whatever its Job says. One thing
    is forgiven: a person who sends an entry back without `interruptPending` has said that no interrupt is needed
    (LIF-8).
    """

    def __init__(self, crs: list[str], hosts: Hosts) -> None:
        self.broken: list[str] = []
        self._crs = crs
        self._hosts = hosts
        self._waived: set[tuple[str, str, str]] = set()
        """Node UID, NodeWright and key of each entry that a person sent back without its interrupt."""

    def see(self, moment: Moment, cluster: ClusterState) -> None:
        """See `Claim`."""
        assert isinstance(moment, Write)
        if moment.kind != "Node":
            return
        if moment.old is None or moment.new is None:
            self._hosts.forget(moment.name)
            return
        for cr in self._crs:
            before, after = entries(moment.old, cr), entries(moment.new, cr)
            if before is not after:
                self.broken += self._changed(moment, cr, before, after)

    def at_the_end(self, cluster: ClusterState) -> Iterator[str]:
        """Check the packages of the final specs again: a stage of another version may have changed the host since."""
        for cr in self._crs:
            for node in cluster.nodes.values():
                for key, entry in entries(node, cr).items():
                    if key in wanted(spec(cluster.crs[cr])):
                        yield from self._check(node, cr, key, entry)

    def _changed(self, moment: Write, cr: str, before: dict[str, Any], after: dict[str, Any]) -> Iterator[str]:
        for key, entry in after.items():
            if entry == before.get(key):
                continue
            place = (moment.new.metadata.uid, cr, key)
            if entry.get("interruptPending"):
                self._waived.discard(place)
            elif not moment.by_operator:
                self._waived.add(place)
            if is_done(entry) and not is_done(before.get(key)):
                yield from self._check(moment.new, cr, key, entry)

    def _check(self, node: Any, cr: str, key: str, entry: dict[str, Any]) -> Iterator[str]:
        waived = (node.metadata.uid, cr, key) in self._waived
        if missing := self._hosts.lacks(node.name, cr, entry, interrupt_waived=waived):
            yield f"{key} of {cr} reads complete on {node.name}, and the host has not had {missing}"

"""Which version and configuration each host has, for histories in which packages are edited in the middle of stages."""

from collections import defaultdict
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass

from controller_runtime.testing.ledger import Entry, Event
from tests.simulation.hosts import Hosts
from tests.simulation.scenario import Scenario


@dataclass(slots=True)
class Content:
    """What a host has of one package. A stage that has begun and not ended leaves `version` or `config` unknown."""

    is_there: bool = False
    version: str = ""
    config: Mapping[str, str] | None = None
    is_forgotten: bool = False
    """A user or a reboot has removed its entry, so nothing uninstalls it (CHG-14, RTR-5)."""


class Contents(Hosts):
    """LIF-9, CHG-1 to CHG-11. `config_of` reads a package's ConfigMap, as a pod does when it starts."""

    def __init__(self, scenario: Scenario, config_of: Callable[[str, str, str], Mapping[str, str]]) -> None:
        super().__init__(scenario)
        self._config_of = config_of
        self._contents = defaultdict[str, defaultdict[tuple[str, str], Content]](lambda: defaultdict(Content))
        self._mounted: dict[str, Mapping[str, str]] = {}
        if scenario.settings["reapply_on_reboot"]:
            self._interrupts.clear()  # RTR-6

    def waive_interrupt(self, cr: str, package: str) -> None:
        """Which interrupt a node needs after an edit depends on the stage that the edit met."""
        self._interrupts.pop((cr, package), None)

    def record(self, entry: Entry) -> None:
        super().record(entry)
        content = self._contents[entry.node][entry.cr, entry.package]
        if entry.event is Event.START and entry.pod_uid not in self._mounted:
            self._mounted[entry.pod_uid] = self._config_of(entry.cr, entry.package, entry.version)
            if entry.stage in ("apply", "upgrade"):
                self._contents[entry.node][entry.cr, entry.package] = Content(is_there=True)
            content.version = "" if entry.stage == "uninstall" else content.version
            content.config = None if entry.stage == "config" else content.config
        elif entry.event is Event.END and (entry.container, entry.outcome) == ("done", "succeeded"):
            content.version = entry.version if entry.stage in ("apply", "upgrade") else content.version
            content.config = self._mounted[entry.pod_uid] if entry.stage == "config" else content.config
            content.is_there &= entry.stage != "uninstall"

    def forget(self, node: str) -> None:
        super().forget(node)
        self._contents.pop(node, None)

    def entry_removed(self, node: str, cr: str, package: str) -> None:
        self._contents[node][cr, package].is_forgotten = True

    def differences(self, node: str, cr: str, packages: Mapping[str, dict]) -> Iterator[str]:
        """How the host differs from the packages of a NodeWright that reads complete."""
        for name, package in packages.items():
            content = self._contents[node][cr, name]
            if package.get("uninstall", {}).get("apply"):
                yield from self.left_over(node, cr, name)
            elif (content.version, content.config) != (package["version"], package.get("configMap", {})):
                yield f"{node} has {content} of {name}"

    def left_over(self, node: str, cr: str, package: str) -> Iterator[str]:
        content = self._contents[node][cr, package]
        if content.is_there and not content.is_forgotten:
            yield f"{node} still has {package}"

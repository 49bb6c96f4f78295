"""A node's host on which the real agent runs what the real engine tells it.

The host is a directory with the agent's flags, markers and history, and what the programs of its packages did, which
are played here: each check fails unless its package is there as it should be. The agent is killed between any two
programs, and the host boots under it.
"""

import json
import random
from collections import defaultdict
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Final
from unittest import mock

from nodewright.agent import process
from nodewright.agent.arguments import MODES, Interrupt, parse
from nodewright.agent.main import run
from nodewright.agent.output import Output
from nodewright.agent.shutdown import Shutdown
from nodewright.api import keys
from nodewright.model.node_state import Stage
from nodewright.model.objects import Job, NodeInfo, Pod
from nodewright.model.snapshot import PlanSettings
from tests.unit.agent.rig import PROC_BOOT_ID
from tests.unit.engine.machines import replace
from tests.unit.engine.world import CR_NAME, SETTINGS, World

NODE: Final = "n1"
FOREVER: Final = 99


class Killed(BaseException):
    """The agent ends without a word."""


@dataclass
class Host:
    """What is on a host, by package."""

    root: Path
    installed: dict[str, str] = field(default_factory=dict)
    finished: dict[str, str] = field(default_factory=dict)
    """Versions whose `apply` or `upgrade` succeeded."""

    config: dict[str, dict[str, str]] = field(default_factory=dict)
    at: defaultdict[str, int] = field(default_factory=lambda: defaultdict(int))
    """When a package was installed (`install …`) or configured (`config …`), and when a service, `all` or the host was
    last restarted.
    """

    programs: int = FOREVER
    """After how many the agent is killed, before it can say that the last one ended."""

    shutdown: Shutdown = field(default_factory=Shutdown)
    clock: int = 0

    def __post_init__(self) -> None:
        self.boot()

    def happens(self, what: str) -> None:
        self.clock += 1
        self.at[what] = self.clock

    @property
    def boot_id(self) -> str:
        return (self.root / PROC_BOOT_ID).read_text()

    def boot(self) -> None:
        self.happens("reboot")
        file = self.root / PROC_BOOT_ID
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(f"{self.root.name}-{self.clock}")

    def agent(self, container: Mapping[str, Any], programs: int) -> bool:
        """One start of the agent, killed when it has run so many programs; whether it came to a good end."""
        self.programs, self.shutdown = programs, Shutdown()
        arguments = [str(self.root) if each == "/root" else each for each in container["args"]]
        said: list[bytes] = []
        listens = mock.patch.object(Output, "_write", lambda _output, _stream, line: said.append(line))
        with listens, mock.patch.object(process, "run", self._program):
            try:
                environment = {each["name"]: each["value"] for each in container["env"]}
                code = run(parse(arguments), environment, self.shutdown)
            except Killed:
                return False
        assert code == 0, f"{arguments} failed: {said[-3:]}"
        return True

    def _program(self, command: Sequence[str], *, environment: Mapping[str, str], directory: str, **_: Any) -> int:
        """In the place of `process.run`."""
        if directory == "/":
            code = self._restart(command)
        else:
            package, version = environment["SKYHOOK_RESOURCE_ID"].split("_")[1:]
            code = self._step(command[1], package, version, environment["PREVIOUS_VERSION"], self.root / directory[1:])
        self.programs -= 1
        if self.programs == 0:
            raise Killed
        return code

    def _restart(self, command: Sequence[str]) -> int:
        if command[0] != "reboot":
            self.happens("all" if command[0] == "service" else command[-1])
            return 0
        self.boot()
        if self.clock % 2:
            raise Killed
        self.shutdown.requested = True
        return 0

    def _step(self, mode: str, package: str, version: str, told: str, copy_dir: Path) -> int:
        if mode == "upgrade":
            known = (self.finished.get(package, ""), self.installed.get(package))
            assert told in known or version in known, f"{package} {version} is told {told!r}, and there was {known}"
        if mode in ("apply", "upgrade"):
            self.installed[package] = version
            self.happens(f"install {package}")
        elif mode in ("apply-check", "upgrade-check"):
            self.finished[package] = version
            return int(self.installed.get(package) != version)
        elif mode == "uninstall":
            self.installed.pop(package, None)
            self.config.pop(package, None)
        elif mode == "uninstall-check":
            self.finished.pop(package, None)
            return int(package in self.installed)
        data = {path.name: path.read_text() for path in (copy_dir / "configmaps").glob("*")}
        if mode == "config":
            self.config[package] = data
            self.happens(f"config {package}")
        return int(mode == "config-check" and self.config.get(package) != data)

    def had(self, interrupt: Interrupt, since: str) -> bool:
        """Whether the interrupt, or a reboot, came after this (SAF-9)."""
        own = {"node_restart": ("reboot",), "restart_all_services": ("all",)}
        needed = (*own.get(interrupt.type, ()), *interrupt.services)
        return all(max(self.at[each], self.at["reboot"]) > self.at[since] for each in needed)


class HostWorld(World):
    """A world with one node, whose Jobs change its host."""

    def __init__(self, directory: Path, rnd: random.Random, *, settings: PlanSettings = SETTINGS) -> None:
        self.host = Host(directory)
        self.random = rnd
        self._pods: dict[str, dict[str, Any]] = {}
        super().__init__(NODE, settings=settings)
        self._tell_boot_id()

    def boot(self) -> None:
        """Somebody restarts the host."""
        self.host.boot()
        self._tell_boot_id()

    def _tell_boot_id(self) -> None:
        old = self.nodes[NODE]
        status = replace(old.status, node_info=NodeInfo(boot_id=self.host.boot_id))
        self.nodes[NODE] = replace(old, status=status, metadata=self.moved(old.metadata))

    def create_job(self, body: Mapping[str, Any]) -> None:
        super().create_job(body)
        self._pods[body["metadata"]["name"]] = body["spec"]["template"]["spec"]

    def start(self, what: str) -> Pod:
        """The package's files come to the host, and the agent does a part of its work."""
        pod, job = super().start(what), self.job(what)
        copies = self._pods[job.metadata.name]["initContainers"][0]
        if "command" in copies:
            self._copy_package(job, copies)
        self._work(job, self.random.randint(1, 4))
        return pod

    def succeed(self, what: str) -> None:
        """The agent is started until it comes to the end: once, or once more after a reboot."""
        job = self.job(what)
        assert self._work(job) or self._work(job), self.describe(job)
        if job.metadata.labels[keys.LABEL_STAGE] == Stage.INTERRUPT:
            self._is_for_all(job)
        super().succeed(what)

    def _work(self, job: Job, programs: int = FOREVER) -> bool:
        """Starts the pod's agents; whether all came to their end."""
        agents = [each for each in self._pods[job.metadata.name]["initContainers"] if "args" in each]
        ended = all(self.host.agent(each, programs) for each in agents)
        self._tell_boot_id()
        return ended

    def _copy_package(self, job: Job, container: Mapping[str, Any]) -> None:
        """What the init container does, with the ConfigMap as it is now."""
        package = json.loads(job.metadata.annotations[keys.ANNOTATION_PACKAGE])
        copy_dir = self.host.root / container["env"][0]["value"][1:]
        for each in ("skyhook_dir", "configmaps"):
            (copy_dir / each).mkdir(parents=True, exist_ok=True)
        (copy_dir / "skyhook_dir/step").touch(0o755)
        modes = {mode: [{"name": mode, "path": "step", "arguments": [mode], "upgrade_step": True}] for mode in MODES}
        config = {"schema_version": "v1", "package_name": "pkg", "package_version": package["version"], "modes": modes}
        (copy_dir / "config.json").write_text(json.dumps(config))
        configmap = keys.package_configmap_name(cr=CR_NAME, package=package["name"], version=package["version"])
        for mount in container["volumeMounts"]:
            if mount["name"] == "configmap":
                (copy_dir / "configmaps" / mount["subPath"]).write_text(
                    self.configmaps[configmap].data[mount["subPath"]]
                )

    def _is_for_all(self, job: Job) -> None:
        """An interrupt comes after the `config` of every package it stands for (INT-11, INT-12, CHG-2)."""
        interrupt = parse(self._pods[job.metadata.name]["initContainers"][0]["args"]).interrupt
        assert interrupt is not None
        for entry in self.state(NODE).values():
            if entry.stage is Stage.INTERRUPT and entry.run == job.metadata.annotations[keys.RUN]:
                assert self.host.had(interrupt, f"config {entry.name}"), (
                    f"{interrupt} is older than the config of {entry}"
                )

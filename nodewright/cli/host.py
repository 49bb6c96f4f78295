"""Runs the host packages of manifests with the agent's code (HST-10). Node selectors play no part."""

import base64
import contextlib
import os
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from typing import Final, Literal

import typer

from nodewright.agent.declared import restarts
from nodewright.agent.declared.files import CONFIG_MAP, SECRET
from nodewright.agent.declared.kinds import TYPES
from nodewright.agent.declared.ledger import Ledger
from nodewright.agent.declared.machine import Machine
from nodewright.agent.declared.package import HostPackage, locked
from nodewright.agent.errors import AgentError
from nodewright.agent.host import Host as HostRoot
from nodewright.agent.output import Output
from nodewright.api.host import Host
from nodewright.api.nodewright import NodeWrightSpec, Package
from nodewright.engine.node.package_order import package_order
from nodewright.manifests.reader import Document, ManifestError, check_documents, documents_in, files_of, read_text
from nodewright.words import counted, printable
from nodewright.workloads.host_packages import agreement

Action = Literal["diff", "apply", "undo"]
SAME: Final = 0
DIFFERS: Final = 1
ERROR: Final = 2


def run(action: Action, files: Sequence[str], root: str, *, run_scripts: bool = True) -> int:
    """Run the command and return its exit code."""
    output = _Terminal()
    try:
        documents = [document for file in files_of(files) for document in documents_in(*read_text(file))]
        specs, sources, host = _specs(documents, files), dict(_sources(documents)), _root(root)
        for document in (each for each in documents if each.name in specs):
            for changed in document.changed_values():
                output.warn(document.told(changed.fault.path, str(changed.fault)))
        secrets = [content.decode("utf-8", "replace") for name, content in sources.items() if name.startswith(SECRET)]
        with contextlib.nullcontext(Ledger(host, TYPES)) if action == "diff" else locked(host, output) as ledger:
            machine = Machine(host, ledger, output, host.is_this_one, os.environ, sources, secrets, run_scripts)
            changes = _run_all(action, machine, specs)
    except BrokenPipeError:
        raise
    except (ManifestError, AgentError, OSError) as error:
        advice = "; run as root" if isinstance(error, PermissionError) else ""
        typer.echo(printable(f"error: {error}{advice}"), err=True)
        return ERROR
    typer.echo(counted(changes, "difference" if action == "diff" else "change"))
    return DIFFERS if action == "diff" and changes else SAME


def _run_all(action: Action, machine: Machine, specs: Mapping[str, NodeWrightSpec]) -> int:
    packages = {
        f"{name}/{package}": spec.packages[package]
        for name, spec in sorted(specs.items(), key=lambda each: (each[1].priority, each[0]))
        for package in package_order(spec.packages)
    }
    hosts = {
        owner: Host() if action == "undo" or package.uninstall.apply else package.host
        for owner, package in packages.items()
        if package.host is not None
    }
    recorded = {owner for record in machine.ledger.records.values() for owner in record.owners}
    # A NodeWright that is not in the files may still exist, so it keeps its items.
    foreign = {owner: "" for owner in recorded if owner.partition("/")[0] not in specs}
    if action == "undo":  # also what the NodeWrights' removed packages left
        hosts = dict.fromkeys([*sorted(recorded - foreign.keys() - hosts.keys()), *hosts][::-1], Host())
    for owner in sorted(packages.keys() - hosts.keys()):
        typer.echo(f"{owner}: skipped, because it is an image package")
    changes = 0
    for owner, host in hosts.items():
        package = packages.get(owner, Package())
        peers = foreign | {name: agreement(host, other) for name, other in hosts.items()}
        env = {each["name"]: each["value"] for each in package.env if "value" in each}
        own = replace(machine, environment={**machine.environment, **env})
        changes += _run_one(action, HostPackage(own, owner, host.declaration, peers), package)
    return changes


def _run_one(action: Action, package: HostPackage, declared: Package) -> int:
    typer.echo(printable(f"{package.owner}:"))
    say = package.machine.output.say
    if action != "undo" and declared.interrupt and not declared.uninstall.apply:
        restarts.check(package, declared.interrupt.services)
    result = package.compare() if action == "diff" else package.apply()
    for difference in result.differences if action == "diff" else ():
        say(str(difference))
    for item, reason in result.skipped.items():
        say(f"skipped {item}: {reason}")
    for item in sorted(result.unknown.keys() - result.skipped.keys()):
        say(f"cannot tell whether {item} is right: {result.unknown[item]}")
    for warning in result.warnings:
        package.machine.output.warn(warning)
    if action != "diff" and package.machine.live:
        package.verify(declared.interrupt.type.value if declared.interrupt else "")
        if declared.interrupt and result.differences:
            say(f"skipped the interrupt ({declared.interrupt.type.value}); perform it yourself")
    return len(result.differences)


def _specs(documents: Sequence[Document], files: Sequence[str]) -> dict[str, NodeWrightSpec]:
    specs = check_documents(documents).nodewrights
    if not any(package.host for spec in specs.values() for package in spec.packages.values()):
        raise ManifestError(f"there is no package with host in {', '.join(files)}; nodewright init prints an example")
    return specs


def _root(root: str) -> HostRoot:
    if not os.path.isdir(root):  # noqa: PTH112 - a Path would read "" as the current directory
        raise AgentError(f"--root {root!r} is not a directory; name an existing one")
    return HostRoot(root)


def _sources(documents: Sequence[Document]) -> Iterator[tuple[str, bytes]]:
    """Yield the contents for `contentFrom` from the Secrets and ConfigMaps among the documents."""
    for document in (each for each in documents if each.kind in (SECRET, CONFIG_MAP)):
        encoded, plain = ("data", "stringData") if document.kind == SECRET else ("binaryData", "data")
        for field in (encoded, plain):
            try:
                for key, text in (document.fields.get(field) or {}).items():
                    content = (
                        base64.b64decode("".join(text.split()), validate=True) if field == encoded else text.encode()
                    )
                    yield f"{document.kind}/{document.name}/{key}", content
            except (ValueError, AttributeError):
                form = "base64" if field == encoded else "strings"
                raise ManifestError(document.told(field, f"{field} must map keys to {form}")) from None


class _Terminal(Output):
    """Prints the agent's messages without timestamps."""

    def say(self, text: str) -> None:
        for line in text.splitlines():
            typer.echo(printable(f"  {line}"))

    def warn(self, text: str) -> None:
        typer.echo(printable(f"warning: {text}"), err=True)

    def out(self, line: bytes) -> None:
        self.say(line.decode("utf-8", "replace"))

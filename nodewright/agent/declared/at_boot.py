"""Sets the declared keys in a file that the platform has just written in a version unknown to the agent (CFG-2).

This runs with the host's own Python during a boot, before the kubelet or containerd starts. Nothing could revert its
write, so the result must pass the checks of any other edit first (CFG-3).
"""

from __future__ import annotations

import json
import time
from collections.abc import Mapping, Sequence
from dataclasses import replace
from pathlib import PurePosixPath
from typing import Any

from nodewright.agent.declared import containerd, edits, entries, validators
from nodewright.agent.declared.config_files import Document
from nodewright.agent.declared.containerd_setup import Setup
from nodewright.agent.declared.entries import Entry
from nodewright.agent.declared.ledger import Ledger
from nodewright.agent.declared.machine import Machine
from nodewright.agent.errors import AgentError
from nodewright.agent.formats import data, documents
from nodewright.agent.host import Host
from nodewright.agent.output import Output


def main(keys_path: str, root: str = "/") -> int:
    """Set the keys that `boot_keys` has stored in that file, and return the exit code."""
    host = Host(root)
    machine = Machine(host, Ledger(host, None), Output(), live=True)
    listed = machine.text(keys_path)
    target, keys = (json.loads(listed)[each] for each in ("file", "keys"))
    try:
        draft = _draft(machine, target, keys) if _is_from_this_boot(machine, target) else None
        if draft is not None and machine.text(keys_path) == listed:  # a revert may have begun meanwhile
            entries.write(machine, target, draft)
            machine.output.say(f"{keys_path} sets the keys of NodeWright in {target} again")
    except (AgentError, OSError) as error:
        machine.output.warn(f"{target} stays without the keys of NodeWright: {error}")
        for state in {each for key in keys for each in key["states"]}:
            entries.write(machine, state, Entry())  # the kubelet would not start with the state of another policy
        return 1
    return 0


def _is_from_this_boot(machine: Machine, target: str) -> bool:
    """Whether the file was written since the boot. An earlier edit may be a person's repair, and stays."""
    booted = time.time() - float(machine.text("/proc/uptime").split()[0])
    return machine.path(target).stat().st_mtime >= booted


def _draft(machine: Machine, target: str, keys: Sequence[Mapping[str, Any]]) -> Entry | None:
    """Return the checked file with the keys, or None if it has them already."""
    entry = entries.read(machine, target)
    content = entry.content or b""
    for key in keys:
        value = data.get(documents.load(content, key["format"]), key["names"])
        if not (key["anyMap"] and isinstance(value, dict)):
            content = documents.edited(content, key["format"], key["names"], data.recalled(key["value"]))
    if content == entry.content:
        return None
    draft = replace(entry, content=content)
    edits.check(machine, target, draft)
    for key in keys:
        validators.run(machine, key["validate"], target, draft)
    if containerd.is_configuration(Document(target, target)):
        _ask_containerd(machine, target, draft)
    return draft


def _ask_containerd(machine: Machine, target: str, draft: Entry) -> None:
    """Raise AgentError if containerd rejects a copy. It is beside the file, so that relative imports are the same."""
    setup = Setup(machine)
    setup.path = str(PurePosixPath(target).with_name(".nodewright-draft"))
    entries.write(machine, setup.path, draft)
    try:
        if problem := setup.problem:
            raise AgentError(problem)
    finally:
        entries.write(machine, setup.path, Entry())

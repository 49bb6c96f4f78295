"""Admission warnings for `files`, `lines`, `configFiles` and `kubelet` whose edit may not do what it says (CFG-3)."""

import re
from collections.abc import Iterator
from typing import Final

from nodewright.agent import distributions
from nodewright.agent.declared.files import normalized
from nodewright.agent.formats import documents
from nodewright.api.host import ConfigFile, File, Host, Line, Presence
from nodewright.api.host_keys import kubelet_warnings
from nodewright.api.shape import Fault, child

_OF_THE_KUBELET: Final = re.compile(
    "|".join([*(re.escape(each.file) for each in distributions.KUBELETS if each.file), r".*kubelet.*\.d/.*\.conf"])
)
_SSH: Final = re.compile(r"/etc/ssh/sshd?_config")
_BACK_REFERENCE: Final = re.compile(r"\\[1-9]|\\g<\w+>")
_MOST_PARSED: Final = 256 * 1024
"""Admission must answer quickly, so it parses no more characters of one package's files."""


def edit_warnings(host: Host, path: str) -> Iterator[Fault]:
    """Yield the warnings about a declaration."""
    budget = _MOST_PARSED
    for index, file in enumerate(host.files):
        content = (file.content or "").encode()
        if content and (format_ := _format(file.path, content)) and len(content) <= budget:
            budget -= len(content)
            if problem := documents.syntax_error(content, format_):
                message = f"is not {format_}, so its program may not start: {problem}"
                yield Fault(child(path, "files", index, "content"), None, message)
    for index, line in enumerate(host.lines):
        yield from _line(line, child(path, "lines", index))
    for index, each in enumerate(host.config_files):
        if _OF_THE_KUBELET.fullmatch(normalized(each.path)):
            message = "is the kubelet's file on only some hosts, and some write it again at boot; use kubelet"
            yield Fault(child(path, "configFiles", index, "path"), each.path, message)
    yield from kubelet_warnings(host.kubelet, child(path, "kubelet"))
    lists: dict[str, tuple[File | Line | ConfigFile, ...]]
    lists = {"files": host.files, "lines": host.lines, "configFiles": host.config_files}
    for kind, items in lists.items():
        for index, item in enumerate(items):
            if item.validate_with and not any("{path}" in each for each in item.validate_with):
                message = 'never sees the new content; add "{path}" to its arguments'
                yield Fault(child(path, kind, index, "validate"), None, message)


def _format(path: str, content: bytes) -> str:
    """A template starts with two braces, and is not JSON."""
    return documents.named_format(path) if content.startswith(b"{{") else documents.apparent_format(path, content)


def _line(line: Line, path: str) -> Iterator[Fault]:
    target = normalized(line.path)
    if _OF_THE_KUBELET.fullmatch(target):
        message = "is JSON or YAML, where a line may break the file or set another key; use kubelet, or configFiles"
        yield Fault(child(path, "path"), line.path, message)
    elif format_ := documents.named_format(target):
        message = f"is {format_}, where a line may break the file or set another key; use configFiles"
        yield Fault(child(path, "path"), line.path, message)
    is_directive = line.state is Presence.PRESENT and not re.match(r"\s|(Match|Host)\s|#", line.line or "")
    if _SSH.fullmatch(target) and is_directive and line.before is None:
        block = "Match" if "sshd" in target else "(Host|Match)"
        message = f'may be appended to a {block} block, and then counts only there; add before: "^{block} "'
        yield Fault(child(path, "line"), None, message)
    if "(" in (line.match or "") and (found := _BACK_REFERENCE.search(line.line or "")):
        message = f"is written as it is: {found[0]} does not stand for a group of match; write the whole line"
        yield Fault(child(path, "line"), None, message)

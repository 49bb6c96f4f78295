"""Helpers that parse a NodeWright's spec, find nodes by name or pattern, and read a NodeWright's progress on a node."""

import fnmatch
import re
import sys
import warnings
from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass
from functools import cached_property

import msgspec

from nodewright.api import keys
from nodewright.api.nodewright import NodeWrightSpec
from nodewright.api.shape import parse_leniently
from nodewright.api.status import Status
from nodewright.cli.cluster.in_force import Gap, gap_of
from nodewright.cli.failure import CommandFailed, WrongUsage
from nodewright.migration.legacy import is_adopted, is_mirror
from nodewright.model import inspection, node_state
from nodewright.model.node_state import Entry, Malformed, NodeState, State
from nodewright.model.objects import Node, NodeWrightObject
from nodewright.model.texts import shorten
from nodewright.words import counted, printable

_WILDCARD = re.compile(r"(?<![.\])\\])(?<!\\\w)\*")
"""A `*` that may be meant as in a shell."""
MISSING_STATUS = "unknown"
DRIFTED = "drifted"
PER_CR = (keys.NODE_STATE_PREFIX, keys.STATUS_PREFIX, keys.CORDON_PREFIX)
"""The prefixes of the Node annotations that a NodeWright leaves when it works on a node.

The `version_` annotation is not among them, because it is never removed (RTR-2).
"""


@dataclass(frozen=True, slots=True)
class Known:
    """A NodeWright with its parsed spec. Invalid parts of the spec are absent."""

    object: NodeWrightObject
    spec: NodeWrightSpec

    @property
    def name(self) -> str:
        """The NodeWright's name."""
        return self.object.metadata.name

    def selects(self, node: Node) -> bool:
        """Whether the NodeWright's selector matches the node (ROL-1)."""
        return self.spec.node_selector_matcher(node.metadata.labels)


def known(cr: NodeWrightObject) -> Known:
    """Return the NodeWright with its spec parsed."""
    spec, _ = parse_leniently(NodeWrightSpec, msgspec.json.decode(cr.spec), path="spec")
    return Known(cr, spec)


def editable(cr: NodeWrightObject) -> Known:
    """Return the parsed NodeWright, after checking that commands may edit its node state.

    Raises:
        CommandFailed: the NodeWright is being migrated, and the old operator's node state has not been copied yet. If a
            command removed state now, the copy would restore it. If a command added state, the operator would skip the
            copy (MIG-4).
    """
    name = cr.metadata.name
    if is_mirror(cr.metadata) and not is_adopted(cr.metadata) and cr.metadata.deletion_timestamp is None:
        raise CommandFailed(
            f'the nodes of NodeWright "{name}" have not been taken over from the old operator yet, '
            f'so their node state cannot be changed; run "kubectl nodewright explain {name}" to see why'
        )
    return known(cr)


@dataclass(frozen=True)
class OnNode:
    """The progress and status of one NodeWright on one node."""

    node: Node
    cr: str
    spec: NodeWrightSpec | None

    @cached_property
    def state(self) -> NodeState | Malformed:
        """The parsed node state, or the reason why it cannot be parsed."""
        return node_state.parse(self.node.metadata.annotations.get(keys.node_state_key(self.cr)))

    @property
    def status(self) -> str:
        """The status that the operator last wrote to the node for this NodeWright."""
        return self.node.metadata.annotations.get(keys.status_key(self.cr), MISSING_STATUS)

    @property
    def entries(self) -> list[Entry]:
        """The entries sorted by key. The list is empty if the node state is malformed."""
        state = self.state
        return [] if isinstance(state, Malformed) else [state[key] for key in sorted(state)]

    @property
    def progress(self) -> str:
        """The number of packages that are in force and the total, such as `1/2`."""
        return f"{sum(gap is None for gap in self.gaps.values())}/{len(self.gaps)}"

    @cached_property
    def findings(self) -> inspection.Findings:
        """The result of each package's last inspection."""
        return inspection.parse(self.node.metadata.annotations.get(keys.inspect_key(self.cr)))

    @cached_property
    def gaps(self) -> dict[str, Gap | None]:
        """For each package of the spec, why it is not in force, or None if it is (DAY-4)."""
        packages = self.spec.packages if self.spec is not None else {}
        if isinstance(self.state, Malformed):
            return dict.fromkeys(packages, Gap.UNKNOWN)
        return {name: gap_of(each, self.entries_of(name), self.findings.get(name)) for name, each in packages.items()}

    @property
    def drifted(self) -> list[str]:
        """The packages that have drifted."""
        return sorted(name for name, gap in self.gaps.items() if gap is Gap.DRIFTED)

    @property
    def shown_status(self) -> str:
        """The status for a table. The operator's own status of a drifted node stays `complete` (INS-5)."""
        return DRIFTED if self.status == Status.COMPLETE and self.drifted else self.status

    def entries_of(self, package: str) -> list[Entry]:
        """Return a package's entries, without markers (CHG-6)."""
        return [entry for entry in self.entries if entry.name == package and entry.state is not State.UNKNOWN]

    @property
    def restarts(self) -> int:
        """The total number of restarts over all entries."""
        return sum(entry.restarts for entry in self.entries)


def cordoned_by(node: Node) -> list[str]:
    """Return the names of the NodeWrights that have cordoned the node (INT-3)."""
    return sorted(
        key.removeprefix(keys.CORDON_PREFIX) for key in node.metadata.annotations if key.startswith(keys.CORDON_PREFIX)
    )


def is_ignored(node: Node) -> bool:
    """Whether the node has the ignore label (ROL-2)."""
    return node.metadata.labels.get(keys.IGNORE_LABEL) == "true"


def touched_by(node: Node) -> set[str]:
    """Return the names of the NodeWrights that have annotations on the node."""
    found: set[str] = set()
    for key in node.metadata.annotations:
        for prefix in PER_CR:
            if key.startswith(prefix):
                found.add(key.removeprefix(prefix))
    return found


def chosen(nodes: Sequence[Node], wanted: Iterable[str]) -> list[Node]:
    """Return the nodes that match a name or a pattern, in the order of `nodes`.

    A pattern must match the whole name, unless it begins with `^` or ends with `$`.

    Raises:
        WrongUsage: a pattern is invalid, or a name is empty.
        CommandFailed: a name or pattern matches no node.
    """
    by_name = {node.name: node for node in nodes}
    found: set[str] = set()
    wanted = [each.removeprefix("node/") for each in wanted]  # accept the output of -o name
    if any(not each.strip(",") for each in wanted):
        raise WrongUsage('"" is not a valid node name')
    for word in [part for each in wanted for part in ([each] if _is_pattern(each) else each.split(",")) if part]:
        if word in by_name:
            found.add(word)
            continue
        matches = _matching(word, by_name)
        if not matches:
            raise CommandFailed(
                f'no node is named "{word}" or fully matches it as a regular expression; '
                'list the nodes with "kubectl get nodes"'
            )
        found.update(matches)
    return [node for node in nodes if node.name in found]


def _matching(word: str, names: Collection[str]) -> list[str]:
    hint = f'patterns are regular expressions, so write "{_WILDCARD.sub(".*", word)}"' if _WILDCARD.search(word) else ""
    try:
        with warnings.catch_warnings(action="ignore"):  # about syntax whose meaning may change
            pattern = re.compile(word)
    except (re.error, RecursionError, OverflowError, ValueError) as error:
        why = "it is nested too deeply" if isinstance(error, RecursionError) else error
        problem = f'"{shorten(word, 80)}" is neither a node nor a regular expression: {why}'
        raise WrongUsage(f"{problem}{hint and f'; {shorten(hint, 160)}'}") from None
    is_anchored = word.startswith("^") or word.endswith("$")
    matches = [name for name in names if (pattern.search if is_anchored else pattern.fullmatch)(name)]
    if hint and (meant := fnmatch.filter(names, word)) and meant != matches:
        found = f'"{word}" matches {counted(len(matches), "node")}'
        sys.stderr.write(printable(f"Warning: {found}; {hint} to match {len(meant)}\n"))
    return matches


def _is_pattern(word: str) -> bool:
    return bool(set(word) & set("*+?()[]{}|^$\\"))

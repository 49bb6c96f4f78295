"""Makes all of the plugin's writes: shows a preview, asks for confirmation, then patches each object (CLI-7, CLI-8).

A `Change` computes a JSON patch from an object's current state. The patch has `test` operations for the object's UID
and for each value that it changes (CON-11). After a conflict, the object is read again and the patch is recomputed.
"""

import asyncio
import sys
from collections.abc import Callable, Mapping, Sequence
from contextlib import AbstractAsyncContextManager, nullcontext
from dataclasses import dataclass
from typing import Any, Final

import msgspec
from tenacity import AsyncRetrying, RetryError, retry_if_exception_type, stop_after_attempt, wait_random_exponential

from controller_runtime.transport import Absent, ApiError, Conflict, Invalid, Resource, TransportError
from nodewright.api import keys
from nodewright.cli.cluster.session import TIMEOUT, Operation, Session, explained
from nodewright.cli.failure import CommandFailed
from nodewright.cli.flags import DryRun, Output
from nodewright.model.node_plan import NodePatch
from nodewright.model.objects import Node, NodeWrightObject
from nodewright.operator.caches import api_resources as resources
from nodewright.operator.writes import node_patch

AT_ONCE: Final = 16
TRIES: Final = 6
_AGAIN: Final = wait_random_exponential(multiplier=0.05, max=1.0)
SHOWN: Final = 20
"""The maximum number of objects that are listed before a confirmation prompt."""

Patch = Sequence[Operation]


@dataclass(frozen=True, slots=True)
class Change:
    """A change to one object.

    `patch` takes the object's JSON and returns the JSON patch operations, which may be an empty list. `done` is the
    word that reports success, such as "reset". `effects` describes the consequences, and `left` describes any step that
    the user must still take.
    """

    resource: Resource
    name: str
    seen: bytes
    patch: Callable[[bytes], Patch]
    done: str
    effects: tuple[str, ...] = ()
    subresource: str | None = None
    left: str = ""
    details: Mapping[str, object] | None = None
    """Further keys for JSON and YAML output."""

    @property
    def shown_name(self) -> str:
        """The object's name in kubectl's format, such as `node/gpu-0`."""
        kind = self.resource.kind.lower()
        return f"{kind}.{self.resource.group}/{self.name}" if self.resource.group else f"{kind}/{self.name}"


def of_node(node: Node, change: Callable[[Node], NodePatch | None], done: str, *effects: str) -> Change:
    """Return a `Change` to a node's labels and annotations.

    The function `change` takes the node and returns the patch, or None if the node needs no change.
    """
    decoder = msgspec.json.Decoder(Node)

    def patch(raw: bytes) -> Patch:
        live = decoder.decode(raw)
        if live.metadata.uid != node.metadata.uid:
            raise CommandFailed(f'node "{node.name}" was replaced while the command ran; check it before you retry')
        wanted = change(live)
        if wanted is None:
            return []
        return node_patch.operations(live, wanted, resource_version=live.metadata.resource_version)

    return Change(resources.NODE, node.name, msgspec.json.encode(node), patch, done, effects)


def of_annotation(cr: NodeWrightObject, key: str, value: str | None, done: str, *effects: str) -> Change:
    """Return a `Change` that sets or removes an annotation of a NodeWright."""
    return of_annotations(cr, {key: value}, done, *effects)


def of_annotations(cr: NodeWrightObject, values: Mapping[str, str | None], done: str, *effects: str) -> Change:
    """Return a `Change` that sets or removes several annotations of a NodeWright in one patch."""

    def patch(raw: bytes) -> Patch:
        live = msgspec.json.decode(raw, type=NodeWrightObject)
        parts = list(node_patch.map_operations("/metadata/annotations", live.metadata.annotations, values))
        if all(part["op"] == "test" for part in parts):
            return []
        return [{"op": "test", "path": "/metadata/uid", "value": cr.metadata.uid}, *parts]

    return Change(resources.NODEWRIGHT, cr.metadata.name, msgspec.json.encode(cr), patch, done, effects)


async def carry_out(
    session: Session,
    changes: Sequence[Change],
    *,
    question: str | None,
    yes: bool,
    during: AbstractAsyncContextManager[None] | None = None,
) -> int:
    """Preview the changes, ask for confirmation, write them, and return the exit code.

    Changes without an effect are skipped. There is no prompt if `question` is None. The writes happen inside the
    context manager `during`.
    """
    planned = [(change, change.patch(change.seen)) for change in changes]
    planned = [(change, patch) for change, patch in planned if patch]
    if session.flags.dry_run is DryRun.CLIENT:
        _print_dry_run(session, planned)
        return 0
    if question is not None and not yes and session.flags.dry_run is DryRun.NONE and planned:
        _show(session, planned)
        ask(question)
    async with during or nullcontext():
        return await _write(session, planned)


async def _write(session: Session, planned: Sequence[tuple[Change, Patch]]) -> int:
    slots = asyncio.Semaphore(AT_ONCE)

    async def applied(change: Change, patch: Patch) -> str | None:
        async with slots:
            try:
                await _until_written(session, change, patch)
            except Absent:
                return f"{change.shown_name} is gone; nothing was written to it"
            except (ApiError, TransportError) as error:
                if isinstance(error, TransportError) and error.sent is not False:
                    return f"{change.shown_name}: the write may have been applied: {error}; check before you retry"
                return f"{change.shown_name}: {explained(error)}"
            except CommandFailed as error:
                return f"{change.shown_name}: {error}"
        return None

    # Batch state is reset first, so that the nodes are selected for the new rollout (CLI-7).
    planned = sorted(planned, key=lambda each: each[0].subresource is None)
    batches = [each for each in planned if each[0].subresource is not None]
    faults = [
        *await asyncio.gather(*(applied(change, patch) for change, patch in batches)),
        *await asyncio.gather(*(applied(change, patch) for change, patch in planned[len(batches) :])),
    ]
    suffix = " (server dry run)" if session.flags.dry_run is DryRun.SERVER else ""
    done = [(c, patch) for (c, patch), fault in zip(planned, faults, strict=True) if fault is None]
    _print_done(session, done, suffix)
    failed = [fault for fault in faults if fault is not None]
    for fault in failed:
        session.printer.error(fault)
    return 1 if failed else 0


async def _until_written(session: Session, change: Change, patch: Patch) -> None:
    """Write the change. After a conflict, read the object again and recompute the patch."""
    refusal: Invalid | Conflict | None = None
    try:
        async for attempt in AsyncRetrying(
            retry=retry_if_exception_type((Invalid, Conflict)), stop=stop_after_attempt(TRIES), wait=_AGAIN
        ):
            with attempt:
                if refusal is not None:
                    raw = await session.client.get(change.resource, change.name, timeout=TIMEOUT)
                    again = change.patch(raw)
                    # A failed test and an invalid patch get the same response. Only a failed test changes the patch.
                    if again == patch and attempt.retry_state.attempt_number > 2:
                        raise CommandFailed(f"the API server rejected the change: {refusal.message}")
                    patch = again
                if not patch:
                    return
                try:
                    await session.patch(change.resource, change.name, patch, subresource=change.subresource)
                except (Invalid, Conflict) as error:
                    refusal = error
                    raise
    except RetryError as error:
        raise CommandFailed("the object keeps being modified, so nothing was written; try again") from error


# --- output ----------------------------------------------------------------------------------------------------------


def ask(question: str) -> None:
    """Prompt on standard error, and read the answer from standard input.

    Raises:
        CommandFailed: the answer is not yes.
    """
    sys.stdout.flush()
    sys.stderr.write(f"{question} [y/N] ")
    sys.stderr.flush()
    answer = sys.stdin.readline() if sys.stdin is not None else ""
    if not answer:
        sys.stderr.write("\n")
        raise CommandFailed("no confirmation was given, so nothing was written; use -y to skip the prompt")
    if answer.strip().lower() not in ("y", "yes"):
        raise CommandFailed("cancelled; nothing was written")


def _show(session: Session, planned: Sequence[tuple[Change, Patch]]) -> None:
    for change, patch in planned[:SHOWN]:
        session.printer.note(f"{change.shown_name}: {'; '.join(change.effects) or _summary(patch)}")
    if len(planned) > SHOWN:
        session.printer.note(f"… and {len(planned) - SHOWN} more")


def _summary(patch: Patch) -> str:
    words = {"add": "set", "replace": "set", "remove": "remove"}
    touched = [f"{words[op['op']]} {_key(op)}" for op in patch if op["op"] in words]
    return ", ".join(touched)


def _key(operation: Operation) -> str:
    path = str(operation["path"])
    if path.endswith(("/annotations", "/labels")):
        return ", ".join(operation["value"])
    return path.rsplit("/", 1)[-1].replace("~1", "/").replace("~0", "~").removeprefix(keys.PREFIX)


def _print_dry_run(session: Session, planned: Sequence[tuple[Change, Patch]]) -> None:
    if _as_items(session, planned, " (dry run)"):
        return
    for change, patch in planned:
        session.printer.line(
            f"{change.shown_name} {change.done} (dry run): {'; '.join(change.effects) or _summary(patch)}"
        )
        session.printer.line(f"  patch: {msgspec.json.encode(list(patch)).decode()}")


def _print_done(session: Session, done: Sequence[tuple[Change, Patch]], suffix: str) -> None:
    if not _as_items(session, done, suffix):
        for change, _ in done:
            session.printer.line(f"{change.shown_name} {change.done}{suffix}")
    for change, _ in done if not suffix else ():
        if change.left:
            session.printer.note(f"{change.shown_name}: {change.left}")


def _as_items(session: Session, planned: Sequence[tuple[Change, Patch]], suffix: str) -> bool:
    """Print the changes in a machine-readable format if the user asked for one. Return whether they were printed."""
    output = session.flags.output
    if output is Output.NAME:
        for change, _ in planned:
            session.printer.line(change.shown_name)
    elif not output.is_for_people:
        session.printer.document([_item(change, patch, suffix) for change, patch in planned])
    else:
        return False
    return True


def _item(change: Change, patch: Patch, suffix: str) -> Mapping[str, Any]:
    return {
        "kind": change.resource.kind,
        "name": change.name,
        "action": change.done,
        "dryRun": bool(suffix),
        **(change.details or {}),
        "patch": [dict(operation) for operation in patch],
        **({"subresource": change.subresource} if change.subresource else {}),
    }

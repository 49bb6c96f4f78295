"""The list-and-watch protocol as a pure function: `step(state, input) -> (state, effects)`.

It uses no clock, network or randomness. The reflector performs the effects and reports the results, so the rules for
resuming, relisting and backing off can be tested exhaustively.

    Empty ──── streaming list ────────────▶ Streaming ──(end mark)──▶ Watching ──(cut, timeout)──▶ Watching
      │                                          │                        │
      ├──── or, if unsupported, pages ─────▶ Listing ──(last page)──▶ Watching
      └───────────◀── cut, page failed ──────────┴──────◀── expired ──────┘
"""

from enum import StrEnum
from typing import TypeAlias

import msgspec


class Fault(StrEnum):
    """The kinds of list and watch failure. Each kind has its own way to recover.

    The values are used as metric labels.
    """

    EXPIRED = "expired"
    """A 410 response or ERROR event: the resourceVersion is too old. Recover by listing again (traps 2, 3)."""
    AHEAD = "too_large_resource_version"
    """The requested resourceVersion is newer than the server's. Recover by listing without a version (trap 12)."""
    BUSY = "busy"
    """429, or no connection. Repeat the request later, because a relist would add load (trap 13)."""
    UNSUPPORTED = "streaming_unsupported"
    """The server does not support streaming lists."""
    ABSENT = "absent"
    """404 or 403. Wait until the resource is installed or permitted (trap 48)."""
    STALLED = "stalled"
    """The server sent nothing within the timeout (trap 14)."""
    CUT = "cut"
    """The stream broke, or ended as soon as it was open (trap 15)."""
    OTHER = "error"
    """Anything else: a 5xx, an ERROR event, a broken connection."""


RELIST_AFTER_FAULTS = 3
"""List again after this many consecutive `Fault.OTHER` failures of a watch at the same resourceVersion."""
PAGES_AFTER_FAULTS = 3
"""Use a paged list after this many consecutive failed streaming lists."""


# --- states -----------------------------------------------------------------------------------------------------------


class Empty(msgspec.Struct, frozen=True):
    """The state before a list is requested.

    The list must be at least as new as the resourceVersion `version`. An empty `version` requests the latest data.

    The next state is `Streaming` or `Listing`.
    """

    version: str = ""
    streaming: bool = True
    """False once the server is known not to support streaming lists."""
    paged: bool = True
    """False after a continue token has expired. The list is then fetched in one request."""
    faults: int = 0
    """The number of consecutive streaming lists that failed."""


class Streaming(msgspec.Struct, frozen=True):
    """The state during a streaming list, in which the server sends all objects as watch events.

    The objects arrive in any order, followed by a bookmark that marks the end of the list. They enter the cache only
    when that bookmark arrives (traps 9, 10).

    After the bookmark, the next state is `Watching`, on the same stream. It is `Empty` if the stream breaks, and
    `Listing` if the request is rejected or stalls.
    """

    asked: str
    faults: int = 0


class Listing(msgspec.Struct, frozen=True):
    """The state during a paged list. The objects enter the cache only after the last page (trap 8).

    The next state is `Watching` after the last page, or `Empty` if a page fails.
    """

    asked: str
    streaming: bool
    paged: bool = True


class Watching(msgspec.Struct, frozen=True):
    """The state after a complete list: the watch delivers the changes since the resourceVersion `version`.

    The state stays `Watching` after an event, a bookmark, a broken stream or a timeout. It becomes `Empty` if `version`
    is too old or the watch fails repeatedly.
    """

    version: str
    streaming: bool
    faults: int = 0
    mute: bool = False
    """Whether the stream was reopened at `version` and has sent nothing since."""


State: TypeAlias = Empty | Streaming | Listing | Watching


# --- inputs -----------------------------------------------------------------------------------------------------------


class Start(msgspec.Struct, frozen=True):
    """The input that starts a list: the reflector was started, or its backoff has ended."""


class Item(msgspec.Struct, frozen=True):
    """An ADDED, MODIFIED or DELETED event arrived. `version` is the resourceVersion of its object."""

    version: str


class Bookmark(msgspec.Struct, frozen=True):
    """A BOOKMARK event. `end_of_list` is true if the event marks the end of a streaming list."""

    version: str
    end_of_list: bool = False


class Page(msgspec.Struct, frozen=True):
    """A page of a list arrived. `continue_` is the token for the next page, and is empty on the last page."""

    version: str
    continue_: str = ""


class Ended(msgspec.Struct, frozen=True):
    """The stream ended normally. A stream that ends right after it was opened is reported as `Failed` instead."""


class Failed(msgspec.Struct, frozen=True):
    """A list request or a watch failed. `fault` is the kind of failure."""

    fault: Fault


Input: TypeAlias = Start | Item | Bookmark | Page | Ended | Failed


# --- effects ----------------------------------------------------------------------------------------------------------


class Begin(msgspec.Struct, frozen=True):
    """Start collecting the objects of a new list. The cache stays unchanged until `Commit`."""


class Stage(msgspec.Struct, frozen=True):
    """Add the objects that have just arrived, in a watch event or a page, to the list that is being collected."""


class Discard(msgspec.Struct, frozen=True):
    """Discard the incomplete list that is being collected."""


class Commit(msgspec.Struct, frozen=True):
    """Atomically replace the cache's content with the collected list. `version` is the list's resourceVersion."""

    version: str


class Apply(msgspec.Struct, frozen=True):
    """Apply the watch event that has just arrived to the cache."""


class Pause(msgspec.Struct, frozen=True):
    """Wait before the next request. The delay depends on the kind of failure in `fault`."""

    fault: Fault


class FetchPage(msgspec.Struct, frozen=True):
    """Request one page of a list.

    The first page must be at least as new as the resourceVersion `version`. Later pages are requested with
    the token `continue_`.
    """

    version: str
    continue_: str = ""
    paged: bool = True


class OpenStream(msgspec.Struct, frozen=True):
    """Open a watch from the resourceVersion `version`.

    If `initial` is true, the server first sends all existing objects, and then a bookmark that marks the end of them.
    """

    version: str
    initial: bool = False


Effect: TypeAlias = Begin | Stage | Discard | Commit | Apply | Pause | FetchPage | OpenStream
Effects: TypeAlias = tuple[Effect, ...]

_STAGE: Effects = (Stage(),)
_APPLY: Effects = (Apply(),)
_NONE: Effects = ()


def step(state: State, happened: Input) -> tuple[State, Effects]:
    """Return the next state, and the effects that the caller must perform in order.

    An input that is irrelevant in the current state is ignored.
    """
    match state:
        case Watching():
            return _watching(state, happened)
        case Streaming():
            return _streaming(state, happened)
        case Listing():
            return _listing(state, happened)
        case Empty():
            return _list(state, _NONE) if isinstance(happened, Start) else (state, _NONE)


def _list(wish: Empty, before: Effects) -> tuple[State, Effects]:
    """Return the state and the effects that start a new list. The effects in `before` come first."""
    if wish.streaming and wish.faults < PAGES_AFTER_FAULTS:
        return Streaming(wish.version, wish.faults), (*before, Begin(), OpenStream(wish.version, initial=True))
    state = Listing(wish.version, streaming=wish.streaming, paged=wish.paged)
    return state, (*before, Begin(), FetchPage(wish.version, paged=wish.paged))


def _streaming(state: Streaming, happened: Input) -> tuple[State, Effects]:
    match happened:
        case Item():
            return state, _STAGE
        case Bookmark(version=version, end_of_list=True):
            return Watching(version, streaming=True), (Commit(version),)
        case Failed(fault=Fault.UNSUPPORTED):
            return _list(Empty(state.asked, streaming=False), (Discard(),))
        case Failed(fault=Fault.STALLED):
            # The server may be ignoring `sendInitialEvents`. A later list may try streaming again.
            listing = Listing(state.asked, streaming=True)
            return listing, (Discard(), Begin(), FetchPage(state.asked))
        case Failed(fault=fault):
            faults = state.faults + (fault in (Fault.OTHER, Fault.CUT))
            return _list(Empty(_version_after(fault, state.asked), faults=faults), (Discard(), Pause(fault)))
        case Ended():
            return _list(Empty(state.asked, faults=state.faults + 1), (Discard(), Pause(Fault.CUT)))
        case _:
            return state, _NONE


def _listing(state: Listing, happened: Input) -> tuple[State, Effects]:
    match happened:
        case Page(version=version, continue_=""):
            return Watching(version, streaming=state.streaming), (Stage(), Commit(version), OpenStream(version))
        case Page(continue_=token):
            return state, (Stage(), FetchPage(state.asked, token, paged=state.paged))
        case Failed(fault=Fault.EXPIRED) if state.paged and not state.asked:
            # No version was requested, so the continue token expired before the list finished.
            return _list(Empty("", streaming=state.streaming, paged=False), (Discard(), Pause(Fault.EXPIRED)))
        case Failed(fault=fault):
            wish = Empty(_version_after(fault, state.asked), streaming=state.streaming, paged=state.paged)
            return _list(wish, (Discard(), Pause(fault)))
        case _:
            return state, _NONE


def _watching(state: Watching, happened: Input) -> tuple[State, Effects]:
    match happened:
        case Item(version=version):
            return Watching(version or state.version, state.streaming), _APPLY
        case Bookmark(version=version):
            return Watching(version or state.version, state.streaming), _NONE
        case Ended():
            return Watching(state.version, state.streaming, mute=True), (OpenStream(state.version),)
        case Failed(fault=Fault.EXPIRED):
            return _list(Empty(state.version, state.streaming), (Pause(Fault.EXPIRED),))
        case Failed(fault=Fault.AHEAD):
            return _list(Empty("", state.streaming), (Pause(Fault.AHEAD),))
        case Failed(fault=Fault.ABSENT):
            return _list(Empty("", state.streaming), (Pause(Fault.ABSENT),))
        case Failed(fault=Fault.STALLED) if state.mute:
            # A server restored from a backup sends nothing until it reaches our version, which can take days. A relist
            # detects this.
            return _list(Empty(state.version, state.streaming), (Pause(Fault.STALLED),))
        case Failed(fault=fault):
            faults = state.faults + (fault is Fault.OTHER)
            if faults >= RELIST_AFTER_FAULTS:
                return _list(Empty(state.version, state.streaming), (Pause(fault),))
            return Watching(state.version, state.streaming, faults, mute=True), (
                Pause(fault),
                OpenStream(state.version),
            )
        case _:
            return state, _NONE


def _version_after(fault: Fault, asked: str) -> str:
    """Return the resourceVersion to request after a list failed. `asked` is the version that the failed list requested.

    The result is normally `asked` again. It is empty, which requests the latest data, if `asked` was too old or too
    new, or if the resource was missing or forbidden.
    """
    return "" if fault in (Fault.EXPIRED, Fault.AHEAD, Fault.ABSENT) else asked

"""Asks containerd's CRI for its version (CFG-3). containerd keeps running when that plugin fails to start.

One gRPC call with an empty request needs so little of HTTP/2 that the agent carries no library for it.
"""

from __future__ import annotations

import contextlib
import socket
import time
from pathlib import Path
from typing import Final

from nodewright.agent import distributions
from nodewright.agent.host import Host

START_SECONDS: Final = 120.0
"""How long CRI may take to answer after a restart. It first loads all containers and images."""
_CALL_SECONDS: Final = 5.0
_DATA, _HEADERS, _RESET, _SETTINGS, _GO_AWAY = 0, 1, 3, 4, 7
_END_STREAM, _END_HEADERS = 1, 4
_REQUEST: Final = {
    ":method": "POST",
    ":scheme": "http",
    ":path": "/runtime.v1.RuntimeService/Version",
    ":authority": "localhost",
    "content-type": "application/grpc",
    "te": "trailers",
}


def serving(host: Host) -> list[Path]:
    """Return the sockets of the host on which CRI answers."""
    return [path for path in map(host.path, distributions.CRI_SOCKETS) if answers(path)]


def returns(path: Path) -> bool:
    """Wait until CRI answers on the socket, and return whether it did."""
    deadline = time.monotonic() + START_SECONDS
    while not answers(path):
        if time.monotonic() >= deadline:
            return False
        time.sleep(1)
    return True


def answers(path: Path) -> bool:
    """Whether the call returns a message. An error, such as that of an unknown service, has none."""
    with contextlib.suppress(OSError), socket.socket(socket.AF_UNIX) as connection:
        connection.settimeout(_CALL_SECONDS)
        connection.connect(str(path))
        connection.sendall(_call(_REQUEST, b""))
        with connection.makefile("rb") as frames:
            while len(head := frames.read(9)) == 9:
                kind, flags, payload = head[3], head[4], frames.read(int.from_bytes(head[:3], "big"))
                if kind == _DATA and payload:
                    return True
                if kind in (_RESET, _GO_AWAY) or (kind in (_DATA, _HEADERS) and flags & _END_STREAM):
                    break
    return False


def _call(request: dict[str, str], message: bytes) -> bytes:
    headers = b"".join(b"\0" + _text(name) + _text(value) for name, value in request.items())
    return (
        b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
        + _frame(_SETTINGS, 0, 0, b"")
        + _frame(_HEADERS, _END_HEADERS, 1, headers)
        + _frame(_DATA, _END_STREAM, 1, len(message).to_bytes(5, "big") + message)
    )


def _frame(kind: int, flags: int, stream: int, payload: bytes) -> bytes:
    return len(payload).to_bytes(3, "big") + bytes([kind, flags]) + stream.to_bytes(4, "big") + payload


def _text(text: str) -> bytes:
    return bytes([len(text)]) + text.encode()

"""Runs the `nodewright` command or the plugin in a process of its own, without the second or two of its imports.

One server for each test process imports them once, and forks for each command. The children share its string hashes,
so a test of determinism, of the start itself, or of a terminal uses `subprocess` instead.
"""

import atexit
import contextlib
import functools
import importlib
import json
import os
import signal
import socket
import subprocess
import sys
import tempfile
import threading
import traceback
from pathlib import Path

CHECKOUT = Path(__file__).resolve().parents[1]
_PRELOADED = ("main", "simulate", "explain.explain", "explain.status", "preview.plan", "actions.package")
_TIMEOUT_SECONDS = 300
_starting = threading.Lock()


def run_forked(*arguments, program="main", stdin="", env=None, cwd=None) -> subprocess.CompletedProcess[str]:
    """Run `main` or `plugin` of `nodewright.cli.main`. The exit code is -1 if it was killed or timed out."""
    request = [program, [str(each) for each in arguments], dict(env or os.environ), str(cwd or Path.cwd())]
    with _starting:
        server = _server()
    with contextlib.ExitStack() as stack:
        files = [stack.enter_context(tempfile.TemporaryFile("w+", encoding="utf-8")) for _ in range(4)]
        given, out, err, asked = files
        for file, text in ((given, stdin), (asked, json.dumps(request))):
            file.write(text)
            file.seek(0)
        ours, theirs = map(stack.enter_context, socket.socketpair())
        socket.send_fds(server, [b"."], [each.fileno() for each in (*files, theirs)])
        theirs.close()
        code = int(ours.recv(16) or -1)
        out.seek(0)
        err.seek(0)
        return subprocess.CompletedProcess(request[1], code, out.read(), err.read())


@functools.cache
def _server() -> socket.socket:
    ours, theirs = socket.socketpair()
    with theirs:
        process = subprocess.Popen(
            [sys.executable, "-m", __name__], cwd=CHECKOUT, stdin=theirs, stdout=subprocess.DEVNULL
        )
    atexit.register(process.wait)
    atexit.register(ours.close)
    return ours


def _serve() -> None:
    """Fork for each request, until the test process closes the socket or ends."""
    for name in _PRELOADED:
        importlib.import_module(f"nodewright.cli.{name}")
    signal.signal(signal.SIGCHLD, signal.SIG_IGN)
    with socket.socket(fileno=os.dup(0)) as requests:
        while descriptors := socket.recv_fds(requests, 1, 5)[1]:
            if os.fork() == 0:
                try:
                    os.write(descriptors[4], b"%d" % _run(*descriptors[:4]))
                finally:
                    os._exit(0)
            for each in descriptors:
                os.close(each)


def _run(stdin: int, stdout: int, stderr: int, request: int) -> int:
    signal.signal(signal.SIGCHLD, signal.SIG_DFL)
    signal.alarm(_TIMEOUT_SECONDS)
    for number, descriptor in enumerate((stdin, stdout, stderr)):
        os.dup2(descriptor, number)
    with os.fdopen(request) as file:
        program, sys.argv[1:], env, cwd = json.load(file)
    os.environ.clear()
    os.environ.update(env)
    os.chdir(cwd)
    try:
        getattr(sys.modules["nodewright.cli.main"], program)()
    except SystemExit as ended:
        return int(ended.code or 0)
    except BaseException:  # noqa: BLE001 - as the interpreter would
        traceback.print_exc()
        return 1
    finally:
        sys.stderr.flush()
    return 0


if __name__ == "__main__":
    _serve()

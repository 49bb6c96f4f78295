"""Sets up the standard streams as UTF-8, and reports a failed write in one sentence (CLI-1)."""

import io
import os
import sys
from collections.abc import Callable

from nodewright.cli.failure import FAILED, INTERRUPTED


def run(program: Callable[[], None]) -> None:
    """Run a program and flush its output. Exit the process if the output cannot be written, or on Ctrl-C."""
    _prepare()
    try:
        try:
            program()
        finally:
            if not sys.stdout.closed:
                sys.stdout.flush()  # short output is still buffered
    except KeyboardInterrupt:  # before the command has started; commands handle it themselves
        raise SystemExit(INTERRUPTED) from None
    except BrokenPipeError:  # the reader closed the pipe
        _let_go()
        raise SystemExit(FAILED) from None
    except OSError as error:
        if error.filename is not None:
            raise
        _let_go()
        sys.stderr.write(f"error: the output cannot be written: {error.strerror}\n")
        raise SystemExit(FAILED) from None


def _prepare() -> None:
    """Use UTF-8 whatever the locale, and replace a closed stream with the null device."""
    for name in ("stdout", "stderr"):
        stream = getattr(sys, name)
        if stream is None:
            setattr(sys, name, open(os.devnull, "w", encoding="utf-8"))  # noqa: SIM115, PTH123 - until the process ends
        elif isinstance(stream, io.TextIOWrapper):
            stream.reconfigure(encoding="utf-8", errors="backslashreplace")


def _let_go() -> None:
    """Redirect standard output to the null device, so that Python does not print an error when it flushes at exit."""
    os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())

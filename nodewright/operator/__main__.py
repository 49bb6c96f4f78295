"""The operator's entry point: `python -m nodewright.operator [--kubeconfig FILE] [--context NAME]`.

`nodewright operator` executes this module, so that the long-running process does not load typer and rich. Exit codes: 0
for a graceful shutdown, 1 for a failure, 2 for invalid arguments or settings.
"""

import signal
import sys


def _leave(_signal: int, _frame: object) -> None:
    raise SystemExit(0)


# Install the handlers before the slow imports, so that an early signal also exits cleanly (LIF-2).
if __name__ == "__main__":
    for _each in (signal.SIGINT, signal.SIGTERM):
        signal.signal(_each, _leave)

# ruff: noqa: E402
import argparse
import asyncio
import os
from collections.abc import Sequence
from pathlib import Path

from controller_runtime.observability.tracing import TracingError
from controller_runtime.transport import ConfigError
from nodewright.operator import wiring
from nodewright.operator.reporting import logs
from nodewright.operator.settings import Settings, SettingsError


def main(arguments: Sequence[str] | None = None) -> int:
    """Run the operator and return the exit code."""
    parser = argparse.ArgumentParser(prog="nodewright operator", description="Run the operator until it is stopped.")
    parser.add_argument(
        "--kubeconfig", type=Path, help="kubeconfig file; default: $KUBECONFIG, else the pod's service account"
    )
    parser.add_argument("--context", help="kubeconfig context; default: the current context")
    chosen = parser.parse_args(arguments)
    try:
        settings = Settings.from_environment(os.environ)
    except SettingsError as error:
        print(error, file=sys.stderr)  # noqa: T201 - logging is not set up without settings
        return 2
    logs.configure(level=settings.log_level, format=settings.log_format)
    try:
        return asyncio.run(wiring.run(settings, kubeconfig=chosen.kubeconfig, context=chosen.context))
    except ConfigError as error:
        print(error, file=sys.stderr)  # noqa: T201
        return 1
    except TracingError as error:
        print(f"invalid settings:\n  {error}", file=sys.stderr)  # noqa: T201
        return 2
    except KeyboardInterrupt:  # before the signal handlers were in place
        return 1


if __name__ == "__main__":
    sys.exit(main())

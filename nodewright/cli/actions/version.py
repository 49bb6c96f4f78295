"""`version`: prints the versions of this program, the operator and the cluster (CLI-3).

Modules that are slow to import are loaded only if the cluster is queried.
"""

from collections.abc import Mapping

import nodewright
from nodewright.cli.failure import WrongUsage
from nodewright.cli.flags import Flags
from nodewright.cli.output.printer import Printer


def show(flags: Flags, *, client_only: bool, timeout: str) -> None:
    """Print the versions. If the cluster does not respond in time, print only the client's and exit with 1."""
    if client_only:
        _print(flags, {"clientVersion": nodewright.__version__})
        return
    from nodewright.cli.cluster.cluster_version import of_cluster
    from nodewright.cli.cluster.session import Session, run

    seconds = _seconds(timeout)
    answered = False

    async def ask(session: Session) -> int:
        nonlocal answered
        found = await of_cluster(session)
        answered = True
        _print(flags, {"clientVersion": nodewright.__version__, **found})
        return 0

    try:
        run(flags, ask, timeout=seconds)
    finally:
        if not answered:
            _print(flags, {"clientVersion": nodewright.__version__})


def _seconds(text: str) -> float:
    """Parse a Go duration, such as `1m30s`, or a number of seconds."""
    from nodewright.api.durations import duration_seconds

    try:
        seconds = float(text) if text.replace(".", "", 1).isdigit() else duration_seconds(text)
    except ValueError:
        seconds = 0.0
    if seconds <= 0:
        raise WrongUsage(f"--timeout {text}: must be a duration above zero, such as 10s or 1m")
    return seconds


def _print(flags: Flags, found: Mapping[str, str]) -> None:
    printer = Printer(flags)
    if not flags.output.is_for_people:
        printer.document(dict(found))
        return
    printer.line(f"client: {found['clientVersion']}")
    if "operatorVersion" in found:
        printer.line(f"operator: {found['operatorVersion']} (namespace {found['operatorNamespace']})")
        printer.line(f"kubernetes: {found['kubernetesVersion']}")

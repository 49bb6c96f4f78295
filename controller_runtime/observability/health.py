"""The `/healthz` and `/readyz` probes, made of named checks.

A check returns None if it passes, or a sentence that describes the problem. Checks are synchronous and make no
requests.
"""

from __future__ import annotations

import logging
from collections.abc import Awaitable, Callable, Mapping

from aiohttp import web

_logger = logging.getLogger(__name__)
Check = Callable[[], str | None]


class Health:
    """The liveness and readiness checks of one process.

    If no checks were added for a probe, that probe succeeds as soon as the HTTP server is running.
    """

    def __init__(self) -> None:
        self._live: dict[str, Check] = {}
        self._ready: dict[str, Check] = {}

    def add_liveness(self, name: str, check: Check) -> None:
        """Add a check whose failure restarts the process. Use it only for problems that a restart fixes.

        Raises ValueError if the name is taken.
        """
        _add(self._live, name, check)

    def add_readiness(self, name: str, check: Check) -> None:
        """Add a check whose failure removes the Pod from its Services. Raises ValueError if the name is taken."""
        _add(self._ready, name, check)

    def routes(self) -> list[web.RouteDef]:
        """Return the routes for `/healthz` and `/readyz`.

        Both accept `?verbose` and `?exclude=<name>`. Each check also has its own path, such as `/readyz/<name>`.
        """
        return [
            route
            for path, checks in (("/healthz", self._live), ("/readyz", self._ready))
            for route in (
                web.get(path, _handler(path, checks)),
                web.get(path + "/{name}", _single_handler(checks)),
            )
        ]


def _add(checks: dict[str, Check], name: str, check: Check) -> None:
    if name in checks:
        raise ValueError(f"a check named {name!r} already exists")
    checks[name] = check


def _handler(path: str, checks: Mapping[str, Check]) -> Callable[[web.Request], Awaitable[web.Response]]:
    async def handle(request: web.Request) -> web.Response:
        excluded = set(request.query.getall("exclude", []))
        found = {name: _run(name, check) for name, check in checks.items() if name not in excluded}
        failed = {name: complaint for name, complaint in found.items() if complaint is not None}
        if failed:
            _logger.info("%s: %s", path, "; ".join(f"{name}: {complaint}" for name, complaint in failed.items()))
        if not failed and "verbose" not in request.query:
            return web.Response(text="ok")
        lines = [f"[+]{name} ok" if it is None else f"[-]{name} failed: {it}" for name, it in found.items()]
        lines += [f"[+]{name} excluded: ok" for name in sorted(excluded & checks.keys())]
        lines.append(f"{path.strip('/')} check {'failed' if failed else 'passed'}")
        return web.Response(text="\n".join(lines) + "\n", status=500 if failed else 200)

    return handle


def _single_handler(checks: Mapping[str, Check]) -> Callable[[web.Request], Awaitable[web.Response]]:
    async def handle(request: web.Request) -> web.Response:
        name = request.match_info["name"]
        check = checks.get(name)
        if check is None:
            return web.Response(text="no such check\n", status=404)
        complaint = _run(name, check)
        return web.Response(text="ok") if complaint is None else web.Response(text=complaint + "\n", status=500)

    return handle


def _run(name: str, check: Check) -> str | None:
    try:
        return check()
    except Exception:
        _logger.exception("the check %s raised an error", name)
        return "the check raised an error; see the log"

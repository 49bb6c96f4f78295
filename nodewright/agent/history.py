"""Records which versions of a package a host has had, newest first, in `history/<package>.json` (AGT-7).

The file name comes from `package_name` in `config.json`, so all packages that use one image share the file. A
NodeWright may give a package a name other than `package_name`. The history entries of that package then include this
name, to tell the packages apart.
"""

from __future__ import annotations

import json
from datetime import datetime, timezone
from typing import Any, Final

from nodewright.agent import durable
from nodewright.agent.host import Host
from nodewright.agent.output import Output

UNINSTALLED: Final = "uninstalled"
_PACKAGE: Final = "package"
"""The JSON key under which a history entry stores the package's name in the NodeWright.

The key is omitted if that name equals `package_name` in `config.json`.
"""


class History:
    """The versions of one package that the host has had.

    `name` is the package's name in `config.json`. `package` is the package's name in the NodeWright.
    """

    def __init__(self, host: Host, root_dir: str, name: str, package: str, output: Output) -> None:
        self._path = host.path(f"{root_dir}/history/{name}.json")
        self._whose = {} if package == name else {_PACKAGE: package}
        self._output = output

    def previous(self, version: str) -> str | None:
        """Return the version that the host had before `version`, or None if there was none or it is unknown."""
        document = self._read()
        if document is None:
            return None
        # Fall back to entries without a package name, which other agents write.
        for each in (*self._own(document), *_versions(document, None)):
            if each != version:
                return None if each == UNINSTALLED else each
        return None

    def record(self, version: str) -> None:
        """Record `version` as the package's current version. Idempotent."""
        document = self._read()
        if document is not None and self._own(document)[:1] == [version]:
            return
        now = datetime.now(timezone.utc).isoformat(timespec="seconds")
        entries = [{"version": version, "time": now, **self._whose}, *(document["history"] if document else ())]
        durable.write(self._path, json.dumps({"current-version": version, "history": entries}, indent=2) + "\n")

    def _own(self, document: dict[str, Any]) -> list[str]:
        return _versions(document, self._whose.get(_PACKAGE))

    def _read(self) -> dict[str, Any] | None:
        """Return the file's content, or None if it is missing. An invalid file is renamed to `*.backup`."""
        try:
            document = json.loads(self._path.read_text("utf-8"))
        except FileNotFoundError:
            return None
        except (ValueError, RecursionError):
            document = None
        if _is_history(document):
            return document  # type: ignore[no-any-return]
        kept = self._path.with_name(f"{self._path.name}.backup")
        self._output.warn(f"the history {self._path} is invalid; renaming it to {kept.name} and starting a new one")
        durable.move(self._path, kept)
        return None


def _versions(document: dict[str, Any], package: str | None) -> list[str]:
    """Return a package's versions, newest first. With `package=None`, use the entries that have no package name."""
    current, entries = {"version": document["current-version"]}, document["history"]
    if not entries or entries[0]["version"] != current["version"]:
        entries = [current, *entries]
    return [each["version"] for each in entries if each.get(_PACKAGE) == package]


def _is_history(document: Any) -> bool:
    return (
        isinstance(document, dict)
        and isinstance(document.get("current-version"), str)
        and isinstance(document.get("history"), list)
        and all(isinstance(each, dict) and isinstance(each.get("version"), str) for each in document["history"])
    )

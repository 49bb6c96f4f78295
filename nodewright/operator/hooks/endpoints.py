"""Reads the hook endpoints from the file that `HOOK_ENDPOINTS_FILE` names (HOK-1).

Error messages never quote the contents of a file, which may be secret.
"""

import ssl
from collections.abc import Collection, Mapping
from dataclasses import dataclass, field
from enum import StrEnum
from functools import lru_cache
from pathlib import Path
from typing import Final

import yaml
from yarl import URL

_FIELDS: Final = ("url", "urlFile", "caFile", "tokenFile", "format")
_LARGEST_FILE: Final = 1024 * 1024


class Format(StrEnum):
    """The format in which an endpoint receives notifications."""

    CLOUDEVENTS = "cloudevents"
    SLACK = "slack"


class EndpointError(Exception):
    """An endpoint cannot be used. The message is safe to show."""


@dataclass(frozen=True, slots=True)
class Endpoint:
    """A hook endpoint: its URL, credentials, trusted CAs and format."""

    url: URL = field(repr=False)
    token: str = field(default="", repr=False)
    ca: str = field(default="", repr=False)
    """The certificates to trust, in PEM; empty for those of the system."""
    format: Format = Format.CLOUDEVENTS

    def tls(self) -> ssl.SSLContext | bool:
        """Return the TLS context, or True to use the system's CAs. Raises `EndpointError`."""
        return _trusting(self.ca) if self.ca else True


class Endpoints:
    """Looks up hook endpoints. The files are read each time, so a changed URL, token or CA applies to the next call."""

    def __init__(self, path: str) -> None:
        self._path = path

    def names(self) -> Collection[str]:
        """Return the names of the endpoints. The result is empty if the file cannot be read."""
        try:
            return self._entries().keys()
        except EndpointError:
            return ()

    def get(self, name: str) -> Endpoint:
        """Return the endpoint called `name`. Raise `EndpointError` if it is missing or invalid."""
        entries = self._entries()
        if name not in entries:
            raise EndpointError("the endpoint is not in HOOK_ENDPOINTS_FILE; add it there (chart value hookEndpoints)")
        return _endpoint(entries[name])

    def _entries(self) -> Mapping[str, object]:
        if not self._path:
            raise EndpointError("HOOK_ENDPOINTS_FILE is not set; set it (chart value hookEndpoints)")
        return _parse(_read(self._path, "HOOK_ENDPOINTS_FILE"))


def _endpoint(entry: object) -> Endpoint:
    if not isinstance(entry, dict) or not all(key in _FIELDS and isinstance(entry[key], str) for key in entry):
        raise EndpointError(
            f"the endpoint's entry in HOOK_ENDPOINTS_FILE must be a map of strings with only {', '.join(_FIELDS)}"
        )
    if ("url" in entry) == ("urlFile" in entry):
        raise EndpointError("the endpoint's entry in HOOK_ENDPOINTS_FILE needs exactly one of url and urlFile")
    if entry.get("format", Format.CLOUDEVENTS) not in tuple(Format):
        raise EndpointError(f"the endpoint's format must be one of {', '.join(Format)}")
    files = {
        key: _read(entry[key], f"the endpoint's {key}") for key in ("urlFile", "caFile", "tokenFile") if key in entry
    }
    if empty := [key for key, text in files.items() if not text]:
        raise EndpointError(f"the endpoint's {empty[0]} is empty")
    url, token = _url(files.get("urlFile") or entry["url"]), files.get("tokenFile", "")
    if not (token.isascii() and token.isprintable()):
        raise EndpointError("the endpoint's tokenFile must contain one line of ASCII text")
    if token and (url.user or url.password):
        raise EndpointError("the endpoint has both a tokenFile and a user in its URL; remove one of them")
    return Endpoint(url, token, files.get("caFile", ""), Format(entry.get("format", Format.CLOUDEVENTS)))


def _url(text: str) -> URL:
    try:
        url = URL(text)
        if url.scheme in ("http", "https") and url.host and url.port:
            return url
    except ValueError:
        pass
    raise EndpointError("the endpoint's URL must begin with https:// or http:// and name a host")


def _read(path: str, what: str) -> str:
    try:
        with Path(path).open("rb") as file:
            content = file.read(_LARGEST_FILE + 1)
        if len(content) > _LARGEST_FILE:
            raise EndpointError(f"{what} is larger than 1 MiB")
        return content.decode().strip()
    except OSError as error:
        raise EndpointError(f"{what} cannot be read: {error.strerror}") from None
    except ValueError:
        raise EndpointError(f"{what} is not UTF-8 text") from None


@lru_cache(maxsize=1)
def _parse(text: str) -> Mapping[str, object]:
    try:
        document = yaml.safe_load(text) or {}
    except (yaml.YAMLError, ValueError, RecursionError) as error:
        mark = getattr(error, "problem_mark", None)
        where = f" (line {mark.line + 1})" if mark is not None else ""
        raise EndpointError(f"HOOK_ENDPOINTS_FILE is not valid YAML{where}") from None
    if not isinstance(document, dict):
        raise EndpointError("HOOK_ENDPOINTS_FILE must be a map from names to endpoints")
    return {str(name): entry for name, entry in document.items()}


@lru_cache(maxsize=32)
def _trusting(ca: str) -> ssl.SSLContext:
    try:
        return ssl.create_default_context(cadata=ca.encode("ascii", "ignore").decode() or "-")
    except (ssl.SSLError, ValueError):
        raise EndpointError("the endpoint's caFile contains no PEM certificate") from None

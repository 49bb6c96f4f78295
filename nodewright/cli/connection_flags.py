"""kubectl's global flags that choose the cluster, the user and the TLS settings (CLI-1a).

This module imports no library but typer, so that the program starts quickly.
"""

import math
from collections.abc import Mapping, Sequence
from typing import Any, Final, NamedTuple

import typer


class ConnectionFlag(NamedTuple):
    """A kubectl connection flag, and the field of the transport's `Overrides` that stores its value.

    A flag without `metavar` takes no value.
    """

    names: tuple[str, ...]
    field: str
    metavar: str
    help: str
    repeats: bool = False


CONNECTION_FLAGS: Final = (
    ConnectionFlag(("--cluster",), "cluster", "NAME", "The kubeconfig cluster to use."),
    ConnectionFlag(("--user",), "user", "NAME", "The kubeconfig user to use."),
    ConnectionFlag(("--server", "-s"), "server", "URL", "Address of the API server."),
    ConnectionFlag(("--token",), "token", "TOKEN", "Bearer token."),
    ConnectionFlag(("--username",), "username", "NAME", "User for basic authentication."),
    ConnectionFlag(("--password",), "password", "TEXT", "Password for basic authentication."),
    ConnectionFlag(("--client-certificate",), "client_certificate", "FILE", "Client certificate."),
    ConnectionFlag(("--client-key",), "client_key", "FILE", "Private key of the client certificate."),
    ConnectionFlag(("--certificate-authority",), "certificate_authority", "FILE", "CA certificates to trust."),
    ConnectionFlag(("--tls-server-name",), "tls_server_name", "NAME", "Name to expect in the server's certificate."),
    ConnectionFlag(("--insecure-skip-tls-verify",), "insecure_skip_tls_verify", "", "Accept any server certificate."),
    ConnectionFlag(("--as",), "as_user", "NAME", "User to impersonate."),
    ConnectionFlag(("--as-group",), "as_groups", "NAME", "Group to impersonate; repeatable.", repeats=True),
    ConnectionFlag(("--as-uid",), "as_uid", "UID", "UID to impersonate."),
    ConnectionFlag(("--as-user-extra",), "as_user_extra", "KEY=VALUE", "Extra field to impersonate.", repeats=True),
    ConnectionFlag(("--request-timeout",), "request_timeout", "TIME", "Timeout per request; default 30s, 0 for none."),
    ConnectionFlag(("--disable-compression",), "disable_compression", "", "Ask for uncompressed responses."),
    ConnectionFlag(("--cache-dir",), "", "DIR", "Ignored: nothing is cached."),
)
BY_NAME: Final[Mapping[str, ConnectionFlag]] = {name: flag for flag in CONNECTION_FLAGS for name in flag.names}


def field_value(flag: ConnectionFlag, value: Any) -> Any:
    """Convert a command-line value to the type of the flag's field.

    Raises:
        typer.BadParameter: the value is invalid.
    """
    if flag.field == "request_timeout":
        return _seconds(value)
    if flag.field == "as_user_extra":
        return _pairs(value)
    return tuple(value) if flag.repeats else value


def _seconds(text: str) -> float:
    from nodewright.api.durations import DurationError, duration_seconds

    try:
        seconds = duration_seconds(f"{text}s" if text.isdecimal() else text)
    except DurationError as error:
        raise typer.BadParameter(str(error)) from None
    return seconds if seconds > 0 else math.inf


def _pairs(texts: Sequence[str]) -> tuple[tuple[str, str], ...]:
    parts = [text.partition("=") for text in texts]
    if not all(key and equals for key, equals, _ in parts):
        raise typer.BadParameter("expected KEY=VALUE, such as scopes=view")
    return tuple((key, value) for key, _, value in parts)

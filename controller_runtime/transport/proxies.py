"""Chooses a proxy from `HTTPS_PROXY`, `HTTP_PROXY` and `NO_PROXY`, by the same rules as kubectl (Go's rules)."""

import ipaddress
import os
from typing import Any, Final
from urllib.parse import unquote, urlsplit

import aiohttp
import aiohttp_socks

from controller_runtime.transport.errors import ConfigError

SOCKS_ERRORS: Final = (aiohttp_socks.ProxyError, aiohttp_socks.ProxyConnectionError, aiohttp_socks.ProxyTimeoutError)
"""The errors of a SOCKS proxy. They occur before a request is sent, and are not subclasses of aiohttp's errors."""
_PORTS: Final = {"http": 80, "https": 443, "socks5": 1080, "socks5h": 1080}
_Address = ipaddress.IPv4Address | ipaddress.IPv6Address


def proxy_of_environment(server: str) -> str | None:
    """Return the proxy URL that the environment variables set for `server`.

    Return None if no proxy is set, if the server is on this machine, or if `NO_PROXY` matches the server.

    Raises:
        ConfigError: `HTTPS_PROXY` or `HTTP_PROXY` is not a valid proxy address.
    """
    parts = urlsplit(server)
    name, host = f"{parts.scheme.upper()}_PROXY", parts.hostname
    proxy = _variable(name)
    if not proxy or not host or host == "localhost":
        return None
    address, port = _address(host), parts.port or _PORTS.get(parts.scheme)
    if address is not None and address.is_loopback:
        return None
    rules = (rule.strip().lower() for rule in _variable("NO_PROXY").split(","))
    if any(_matches(rule, host, address, port) for rule in rules if rule):
        return None
    return checked_proxy(proxy if "://" in proxy else f"http://{proxy}", name)


def checked_proxy(url: str, source: str) -> str:
    """Validate a proxy URL and return it. The error omits the URL, which may contain a password.

    Raises:
        ConfigError: the URL is not a valid proxy address.
    """
    try:
        parts = urlsplit(url)
        usable = parts.scheme in _PORTS and bool(parts.hostname) and parts.port != 0
    except ValueError:
        usable = False
    if not usable:
        raise ConfigError(f"{source} is not a proxy address; write it like http://HOST:3128 or socks5://HOST:1080")
    return url


def is_socks(proxy: str | None) -> bool:
    """Whether `proxy` is a SOCKS proxy. Such a proxy needs `socks_connector`, as aiohttp supports only HTTP proxies."""
    return proxy is not None and proxy.lower().startswith("socks")


def socks_connector(proxy: str, **options: Any) -> aiohttp.TCPConnector:
    """Return an aiohttp connector that connects through a SOCKS 5 proxy.

    As with kubectl, host names are resolved by the proxy.
    """
    parts = urlsplit(proxy)
    return aiohttp_socks.ProxyConnector(
        host=parts.hostname or "",
        port=parts.port or _PORTS[parts.scheme],
        username=unquote(parts.username or ""),
        password=unquote(parts.password or ""),
        rdns=True,
        **options,
    )


def _variable(name: str) -> str:
    return os.environ.get(name) or os.environ.get(name.lower(), "")


def _matches(rule: str, host: str, address: _Address | None, port: int | None) -> bool:
    """Whether the server matches one entry of `NO_PROXY`.

    An entry is `*`, a network in CIDR notation, or an IP address or domain with an optional port.
    """
    if rule == "*":
        return True
    if "/" in rule:
        try:
            return address is not None and address in ipaddress.ip_network(rule, strict=False)
        except ValueError:
            return False
    if _address(rule) is None and ":" in rule:
        rule, _, wanted = rule.rpartition(":")
        if wanted not in ("", str(port)):
            return False
    if address is not None:
        return address == _address(rule.strip("[]"))
    if rule.startswith((".", "*.")):  # subdomains only
        return host.endswith(rule.removeprefix("*"))
    return bool(rule) and (host == rule or host.endswith(f".{rule}"))


def _address(text: str) -> _Address | None:
    try:
        address = ipaddress.ip_address(text)
    except ValueError:
        return None
    return getattr(address, "ipv4_mapped", None) or address

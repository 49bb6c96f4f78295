"""Warns once when the API server is older than the oldest supported Kubernetes (CON-29)."""

import logging
import re
from typing import Final

import anyio
import msgspec

from controller_runtime.transport import ApiError, Client, TransportError

_log = logging.getLogger(__name__)
OLDEST_SUPPORTED: Final = (1, 30)
"""Major and minor version; the chart's `kubeVersion` is the same."""
RETRY_SECONDS: Final = 30.0


class _Version(msgspec.Struct, rename="camel"):
    git_version: str


async def warn_if_unsupported(client: Client) -> None:
    """Log one warning if the API server's version is too old.

    This retries while the server is unreachable. It does not raise if the server returns an error or an unreadable
    version.
    """
    version = await _server_version(client)
    found = re.match(r"v?(\d+)\.(\d+)", version)
    if found is not None and (int(found[1]), int(found[2])) < OLDEST_SUPPORTED:
        _log.warning(
            "Kubernetes %s is not supported: Jobs may be retried or reported incorrectly. Upgrade to %d.%d or later",
            version,
            *OLDEST_SUPPORTED,
        )


async def _server_version(client: Client) -> str:
    """The server's `gitVersion`; empty if the server does not report it."""
    while True:
        try:
            response = await client.request("GET", "/version")
            return msgspec.json.decode(response.body, type=_Version).git_version
        except TransportError:
            await anyio.sleep(RETRY_SECONDS)
        except (ApiError, msgspec.DecodeError) as error:
            _log.debug("cannot read the Kubernetes version: %s", error)
            return ""

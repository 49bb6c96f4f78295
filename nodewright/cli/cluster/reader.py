"""The subset of `Session` that is needed to find the operator's namespace."""

from typing import Final, Protocol, TypeVar

from controller_runtime.transport import Client, Resource
from nodewright.cli.output.printer import Printer

T = TypeVar("T")

TIMEOUT: Final = 30.0
"""The timeout of one request, in seconds."""


class Reader(Protocol):
    """Reads from the cluster and prints notes. `Session` implements it."""

    @property
    def client(self) -> Client:
        """The connection to the API server."""

    @property
    def printer(self) -> Printer:
        """The printer for notes."""

    async def list(
        self,
        resource: Resource,
        type_: type[T],
        *,
        namespace: str | None = None,
        label_selector: str | None = None,
        field_selector: str | None = None,
    ) -> list[T]:
        """List all matching objects."""

"""A client of its own embedded API server, to prove what the executor's writes mean.

It keeps a log of requests, and answers the next requests with what a test puts into `faults`. The executor's writes are
validated; those of the test (`put`, and edits of `objects`) are not.
"""

import copy
from collections.abc import Callable, Mapping
from typing import Any

import anyio
import msgspec

from controller_runtime.testing.api_server import ApiServer, EmbeddedClient
from controller_runtime.transport import ApiError, Resource
from controller_runtime.transport.errors import Status, api_error
from nodewright.migration.kinds import LEGACY_POLICY, SKYHOOK
from nodewright.operator.caches import api_resources as resources
from tests.unit.any_kind import definition_of

NAMESPACE = "nodewright"
_CUSTOM = (resources.NODEWRIGHT, resources.DEPLOYMENT_POLICY, resources.MAINTENANCE_POLICY, SKYHOOK, LEGACY_POLICY)


def refusal(kind: type[ApiError], status: int, message: str = "refused by test") -> ApiError:
    """An error as the client raises it."""
    return api_error(Status(reason=kind.reasons[0], message=message), code=status)


class Objects(Mapping):
    """The server's objects by plural and name. An edit of one is stored before the next request, as another's write."""

    def __init__(self, server: ApiServer) -> None:
        self._server = server
        self.resources: dict[Resource, None] = {}
        self._lent = {}

    def __getitem__(self, place):
        resource, _, stored = self._all()[place]
        if place not in self._lent or self._lent[place][1] is not stored:
            self._lent[place] = resource, stored, copy.deepcopy(stored)
        return self._lent[place][2]

    def __delitem__(self, place):
        self._lent.pop(place, None)
        self._server.erase(*self._all()[place][:2])

    def __iter__(self):
        return iter(self._all())

    def __len__(self):
        return len(self._all())

    def store_edits(self) -> None:
        for place, (resource, stored, edited) in list(self._lent.items()):
            if edited != stored:
                del self._lent[place]
                if place in self and self._all()[place][2] is stored:
                    self._server.overwrite(resource, edited)

    def _all(self):
        found = ((resource, *each) for resource in self.resources for each in self._server.stored(resource).items())
        return {(resource.plural, key.rpartition("/")[2]): (resource, key, stored) for resource, key, stored in found}


class RecordingClient(EmbeddedClient):
    def __init__(self) -> None:
        super().__init__(ApiServer(managed_fields=False))
        self._server.load({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": NAMESPACE}})
        for resource in _CUSTOM:
            self._server.load(definition_of(resource))
        self.objects = Objects(self._server)
        self.log: list[tuple[str, str, Any]] = []
        """(verb, plural/name[/subresource], body) of each request."""
        self.faults: list[Callable[[str, str], Exception | None]] = []
        """Asked with (verb, where) before each request; the first exception is raised instead of acting."""
        self.delays: Callable[[str, str], float] = lambda _verb, _where: 0.0

    async def get(self, resource, name, **options):
        await self._begin("get", resource, name)
        return await super().get(resource, name, **options)

    async def list(self, resource, **options):
        await self._begin("list", resource)
        return await super().list(resource, **options)

    async def create(self, resource, body, **options):
        await self._begin("create", resource, body["metadata"]["name"], body=body)
        return await super().create(resource, body, **options)

    async def patch(self, resource, name, body, patch_type, **options):
        await self._begin("patch", resource, name, options.get("subresource"), body=body)
        return await super().patch(resource, name, body, patch_type, **options)

    async def delete(self, resource, name, **options):
        await self._begin("delete", resource, name, body=options)
        return await super().delete(resource, name, **options)

    async def _begin(self, verb: str, resource: Resource, *names: str | None, body: Any = None) -> None:
        self.objects.resources[resource] = None
        where = "/".join(filter(None, (resource.plural, *names)))
        self.log.append((verb, where, msgspec.json.decode(body) if isinstance(body, bytes) else copy.deepcopy(body)))
        await anyio.sleep(self.delays(verb, where))
        for fault in self.faults:
            if (error := fault(verb, where)) is not None:
                raise error
        self.objects.store_edits()

    # --- for tests ----------------------------------------------------------------------------------------------------

    def put(self, resource: Resource, body: Any) -> dict[str, Any]:
        """Store an object as somebody else's write; it gets a UID and a version."""
        self.objects.resources[resource] = None
        meta = {"uid": f"uid-{body['metadata']['name']}"} | ({"namespace": NAMESPACE} if resource.namespaced else {})
        self._server.overwrite(resource, {**body, "metadata": meta | body["metadata"]})
        return self.objects[resource.plural, body["metadata"]["name"]]

    def raw(self, resource: Resource, name: str) -> bytes:
        """The object's bytes, as a watch would bring them."""
        self.objects.store_edits()
        return msgspec.json.encode(self.objects[resource.plural, name])

    def writes(self, verb: str | None = None, where: str = ""):
        """The writes of this verb to places that begin so."""
        return [e for e in self.log if e[0] not in ("get", "list") and verb in (None, e[0]) and e[1].startswith(where)]

    def fail_once(self, verb: str, where: str, error: Exception) -> None:
        """Raise `error` at the next such request."""
        left = [error]
        self.faults.append(lambda v, w: left.pop() if left and v == verb and w.startswith(where) else None)

    def fail_always(self, verb: str, where: str, error: Exception) -> None:
        """Raise `error` at each such request."""
        self.faults.append(lambda v, w: error if v == verb and w.startswith(where) else None)

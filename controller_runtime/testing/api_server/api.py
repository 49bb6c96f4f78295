"""The embedded API server, which handles requests and watches in memory.

The HTTP server and the in-process client call it. It is synchronous, except for injected delays, webhook calls and
watches. `docs/design/embedded.md` lists its limitations.
"""

from __future__ import annotations

import asyncio
import random
from collections.abc import Callable, Mapping
from typing import Any

import msgspec

from controller_runtime.clock import Clock, SystemClock
from controller_runtime.testing.api_server import discovery, representation
from controller_runtime.testing.api_server.core import Core
from controller_runtime.testing.api_server.custom import CRD_SHELF, CustomResources
from controller_runtime.testing.api_server.deletion import Deletions, delete_options, without_preconditions
from controller_runtime.testing.api_server.lists import ListPage, check_not_ahead, list_page
from controller_runtime.testing.api_server.refusals import (
    RefusalError,
    bad_request,
    method_not_allowed,
    page_not_found,
    warned,
    warning_header,
)
from controller_runtime.testing.api_server.registry import ResourceType
from controller_runtime.testing.api_server.reviews import review
from controller_runtime.testing.api_server.routes import Route, find_route
from controller_runtime.testing.api_server.selection import select
from controller_runtime.testing.api_server.subresources import Subresources, Tokens
from controller_runtime.testing.api_server.values import (
    ADMINISTRATOR,
    AfterHook,
    AnswerLostError,
    ApiRequest,
    ApiResponse,
    BeforeHook,
    Fault,
    Object,
    User,
)
from controller_runtime.testing.api_server.watches import Watch
from controller_runtime.testing.api_server.webhooks import MUTATING, VALIDATING, ReviewNeededError, Reviews
from controller_runtime.testing.api_server.writes import Writes, Written
from controller_runtime.transport import Resource

_MOST_REVIEWS = 100
NAMESPACES = ("default", "kube-node-lease", "kube-public", "kube-system")


class ApiServer:
    """A Kubernetes API server that runs in the current process.

    `rng` generates UIDs, names and tokens, so the same seed gives the same run. `allows` receives the spec of an access
    review, as sent by `kubectl auth can-i`, and decides the result. Other requests are not checked for authorization.
    The hooks `before` and `after` can inject a `Fault` into each request. For a watch, only `before` is called.
    """

    def __init__(
        self,
        *,
        clock: Clock | None = None,
        rng: random.Random | None = None,
        window: int = 10_000,
        managed_fields: bool = True,
        allows: Callable[[Object], bool] = lambda spec: True,
        tokens: Mapping[str, User] | None = None,
        before: BeforeHook | None = None,
        after: AfterHook | None = None,
    ) -> None:
        self.clock: Clock = clock or SystemClock()
        self.tokens = Tokens(tokens)
        self.before = before
        self.after = after
        self._core = Core(
            clock=self.clock,
            rng=rng or random.Random(),
            window=window,
            managed_fields=managed_fields,
            allows=allows,
        )
        self._deletions = Deletions(self._core)
        self._writes = Writes(self._core, self._deletions)
        self._custom = CustomResources(self._core, self._deletions)
        self._writes.observers[CRD_SHELF] = self._custom.written
        self._subresources = Subresources(self._core, self._deletions, self.tokens)
        self._watches: set[Watch] = set()
        self._frozen = False
        for name in NAMESPACES:
            self.load({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}})

    # --- requests ---------------------------------------------------------------------------------------------------

    def handle(self, request: ApiRequest) -> ApiResponse:
        """Handle any request except a watch.

        If the request is rejected, return the error response instead of raising.
        """
        try:
            answer = discovery.answer(self._core.registry, request)
            if answer is not None:
                return answer
            route = find_route(self._core.registry, request.path)
            return self._answer(route, request)
        except RefusalError as refusal:
            return refusal.response()

    def watch(self, request: ApiRequest) -> Watch:
        """Open a watch.

        Raises:
            RefusalError: the request is rejected with an HTTP status.
        """
        route = find_route(self._core.registry, request.path)
        if "watch" not in route.kind.verbs or route.subresource:
            raise method_not_allowed()
        show = representation.event_form(route.kind, request.accept, self._core.clock.now)
        opened = Watch(self._core, route, request, show=show, on_close=self._watches.discard)
        if self._frozen:
            opened.freeze()
        self._watches.add(opened)
        return opened

    async def serve(self, request: ApiRequest) -> ApiResponse:
        """Handle a request as `handle` does, but also call webhooks and apply injected faults.

        Raises:
            AnswerLostError: an injected fault dropped the response.
        """
        if self.before is not None and (fault := self.before(request)) is not None:
            instead = await _suffered(fault)
            if instead is not None:
                return instead
        answer = await self._reviewed(request)
        if self.after is not None and (fault := self.after(request, answer)) is not None:
            return await _suffered(fault) or answer
        return answer

    async def _reviewed(self, request: ApiRequest) -> ApiResponse:
        """Handle the request, calling admission webhooks as needed.

        Whenever `handle` needs a webhook's response, call that webhook and then call `handle` again.
        """
        shelves = [self._core.store.shelf(each) for each in (MUTATING, VALIDATING)]
        if request.method == "GET" or not any(shelf.objects for shelf in shelves):
            return self.handle(request)
        from controller_runtime.testing.api_server.webhook_calls import answer_of

        reviews = Reviews(self._core, request)
        for _ in range(_MOST_REVIEWS):
            self._core.reviews = reviews
            try:
                return warned(self.handle(request), reviews.warnings)
            except ReviewNeededError as needed:
                call = needed.call
            finally:
                self._core.reviews = None
            try:
                response, warnings = await answer_of(call)
            except RefusalError as refusal:
                return refusal.response()
            reviews.answers[call.key] = response
            reviews.warnings += warnings
        return bad_request(
            f"webhooks were asked {_MOST_REVIEWS} times about this request, and it has changed again"
        ).response()

    async def serve_watch(self, request: ApiRequest) -> Watch | ApiResponse:
        """Start a watch, first applying any fault that the `before` hook injects. Return a rejection as a response.

        Raises:
            AnswerLostError: an injected fault dropped the response.
        """
        if self.before is not None and (fault := self.before(request)) is not None:
            instead = await _suffered(fault)
            if instead is not None:
                return instead
        try:
            return self.watch(request)
        except RefusalError as refusal:
            return refusal.response()

    # --- for tests and simulations ----------------------------------------------------------------------------------

    def load(self, item: Mapping[str, Any], *, user: User = ADMINISTRATOR) -> Object:
        """Create an object as `user`, and return it as stored.

        Raises:
            RefusalError: the server rejects the object.
        """
        api_version, kind = str(item["apiVersion"]), str(item["kind"])
        found = next(
            (each for each in self._core.registry if (each.resource.api_version, each.kind) == (api_version, kind)),
            None,
        )
        if found is None:
            raise page_not_found()
        namespace = str((item.get("metadata") or {}).get("namespace") or "default")
        path = found.resource.path(namespace=namespace if found.resource.namespaced else None)
        request = ApiRequest(method="POST", path=path, body=msgspec.json.encode(item), user=user)
        answer = self._answer(find_route(self._core.registry, path), request)
        loaded: Object = msgspec.json.decode(answer.body)
        return loaded

    def stored(self, resource: Resource) -> dict[str, Object]:
        """Return the stored objects by key (`name` or `namespace/name`). Do not modify them."""
        objects = self._core.store.shelf((resource.group, resource.plural)).objects
        return {key: each.fields for key, each in objects.items()}

    def overwrite(self, resource: Resource, item: Mapping[str, Any]) -> Object:
        """Store an object as it is, with a new resourceVersion, as a write to etcd would. Return it as stored.

        Nothing is validated or defaulted, so a test can set any state in one step. The object must have a UID.
        """
        fields: Object = msgspec.json.decode(msgspec.json.encode(item))
        for name in ("apiVersion", "kind"):
            fields.pop(name, None)
        meta = fields["metadata"]
        key = f"{meta['namespace']}/{meta['name']}" if resource.namespaced else meta["name"]
        return self._core.store.put((resource.group, resource.plural), key, fields).fields

    def erase(self, resource: Resource, key: str) -> Object:
        """Remove an object regardless of its finalizers. Return its last state. Raises `KeyError` if it is absent."""
        return self._core.store.remove((resource.group, resource.plural), key).fields

    def expire_window(self, resource: Resource | None = None) -> None:
        """Compact the change history of one resource, or of all resources.

        A watch or a paged list that continues from a resourceVersion before this call then gets a 410.
        """
        self._core.store.forget(None if resource is None else (resource.group, resource.plural))

    def cut_watches(self, *, cleanly: bool = False) -> None:
        """Break the connection of every open watch. With `cleanly`, end each watch normally instead."""
        for watch in tuple(self._watches):
            watch.cut(cleanly=cleanly)

    def freeze_watches(self, *, frozen: bool = True) -> None:
        """Freeze or unfreeze all watches, including those opened later. A frozen watch sends nothing."""
        self._frozen = frozen
        for watch in tuple(self._watches):
            watch.freeze(frozen=frozen)

    @property
    def version(self) -> int:
        """The newest resourceVersion."""
        return self._core.store.version

    @property
    def open_watches(self) -> int:
        """How many watches are open."""
        return len(self._watches)

    # --- verbs ------------------------------------------------------------------------------------------------------

    def _answer(self, route: Route, request: ApiRequest) -> ApiResponse:
        verbs = route.kind.verbs
        match request.method, bool(route.name), route.subresource:
            case "GET", False, _ if "list" in verbs:
                return self._listed(route, request, list_page(self._core, route, request))
            case "GET", True, "" | "status" if "get" in verbs:
                return self._read(route, request)
            case "POST", False, _ if "list" not in verbs:
                return _created(review(self._core, self.tokens, route, request))
            case "POST", False, _ if "create" in verbs:
                return self._written(route, request, self._writes.create(route, request))
            case "POST", True, "eviction" | "binding" | "token":
                return _created(self._subresources.post(route, request))
            case "PUT", True, "" | "status" | "finalize" if "update" in verbs:
                return self._written(route, request, self._writes.replace(route, request))
            case "PATCH", True, "" | "status" if "patch" in verbs:
                return self._written(route, request, self._writes.patch(route, request))
            case "DELETE", True, "" if "delete" in verbs:
                return self._delete(route, request)
            case "DELETE", False, _ if "deletecollection" in verbs:
                return self._delete_collection(route, request)
        raise method_not_allowed()

    def _read(self, route: Route, request: ApiRequest) -> ApiResponse:
        if request.query.get("resourceVersion"):
            check_not_ahead(self._core, request.query["resourceVersion"])
        stored = self._core.require(route)
        return ApiResponse(200, representation.one(route.kind, stored, request.accept, self._core.clock.now()))

    def _listed(self, route: Route, request: ApiRequest, page: ListPage) -> ApiResponse:
        return ApiResponse(200, representation.many(route, page, request.accept, self._core.clock.now()))

    def _written(self, route: Route, request: ApiRequest, written: Written) -> ApiResponse:
        body = representation.one(route.kind, written.stored, request.accept, self._core.clock.now())
        return ApiResponse(201 if written.created else 200, body, warning_header(written.warnings))

    def _delete(self, route: Route, request: ApiRequest) -> ApiResponse:
        kind, options = route.kind, delete_options(request)
        if self._core.reviews is not None:
            self._core.reviews.validate(route, None, self._core.require(route), dry=bool(options.dry_run))
        deleted = self._deletions.delete(route, options)
        if not deleted.gone or kind.strategy.answers_deleted:
            return ApiResponse(200, representation.one(kind, deleted.stored, "", self._core.clock.now()))
        details = {"name": route.name, "group": kind.group, "kind": kind.plural, "uid": deleted.stored.uid}
        status = {
            "kind": "Status",
            "apiVersion": "v1",
            "metadata": {},
            "status": "Success",
            "details": {name: value for name, value in details.items() if value},
        }
        return ApiResponse(200, msgspec.json.encode(status) + b"\n")

    def _delete_collection(self, route: Route, request: ApiRequest) -> ApiResponse:
        kind = route.kind
        selection = select(kind, route.namespace, "", request.query)
        options = without_preconditions(delete_options(request))
        shelf = self._core.store.shelf(kind.shelf)
        chosen = {
            key: shelf.objects[key]
            for key in shelf.sorted_keys()
            if selection.covers(key) and selection.matches(shelf.objects[key])
        }
        if self._core.reviews is not None:
            for key, stored in chosen.items():
                self._core.reviews.validate(_route(kind, key), None, stored, dry=bool(options.dry_run))
        items = [self._deletions.delete(_route(kind, key), options).stored for key in chosen if key in shelf.objects]
        page = ListPage(items, self._core.store.version)
        return ApiResponse(200, representation.many(route, page, "", self._core.clock.now()))


async def _suffered(fault: Fault) -> ApiResponse | None:
    """Apply an injected fault to a request.

    Return the response that replaces the normal response, or None to let the request continue. Raises `AnswerLostError`
    if the fault drops the response.
    """
    if fault.delay:
        await asyncio.sleep(fault.delay)
    if fault.lost:
        raise AnswerLostError
    return fault.answer


def _route(kind: ResourceType, key: str) -> Route:
    namespace, _, name = key.rpartition("/")
    return Route(kind, namespace, name)


def _created(item: Object) -> ApiResponse:
    return ApiResponse(201, msgspec.json.encode(item) + b"\n")

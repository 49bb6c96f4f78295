"""An informer for a custom resource whose CRD may be missing, or be installed and removed at any time."""

import asyncio
import logging
from collections.abc import Callable
from typing import Final, Generic, TypeVar

import msgspec

from controller_runtime.cache.informer import Informer
from controller_runtime.cache.objects import KubeObject, ObjectMeta
from controller_runtime.clock import Clock
from controller_runtime.transport import Resource
from controller_runtime.watch import WatchClient

_log = logging.getLogger(__name__)
T = TypeVar("T", bound=KubeObject)
DEFINITION: Final = Resource(
    "apiextensions.k8s.io", "v1", "customresourcedefinitions", "CustomResourceDefinition", namespaced=False
)


class _Version(msgspec.Struct, frozen=True):
    name: str = ""
    served: bool = False


class _Spec(msgspec.Struct, frozen=True):
    versions: tuple[_Version, ...] | None = None


class _Condition(msgspec.Struct, frozen=True):
    type: str = ""
    status: str = ""


class _Status(msgspec.Struct, frozen=True):
    conditions: tuple[_Condition, ...] | None = None  # briefly null in a new CRD


class Definition(msgspec.Struct, frozen=True):
    """The fields of a CustomResourceDefinition that show whether its kind is served."""

    metadata: ObjectMeta
    spec: _Spec = _Spec()
    status: _Status = _Status()

    def serves(self, version: str) -> bool:
        """Whether the API server serves this version of the kind.

        A CRD that is being deleted is still served until its last object is gone.
        """
        established = any(each.type == "Established" and each.status == "True" for each in self.status.conditions or ())
        return established and any(each.name == version and each.served for each in self.spec.versions or ())


class OptionalInformer(Generic[T]):
    """Watches the objects of a custom resource whenever its CRD is installed and served.

    At other times, `informer.store` is empty. The callback `tell` is called after the objects have been listed, and
    again when the API server stops serving the kind.
    """

    def __init__(
        self,
        client: WatchClient,
        resource: Resource,
        type_: type[T],
        *,
        clock: Clock,
        tell: Callable[[], None] = lambda: None,
        gather: bool = True,
    ) -> None:
        self.informer: Informer[T] = Informer(client, resource, type_, clock=clock, optional=True, gather=gather)
        self._name = f"{resource.plural}.{resource.group}"
        self._definitions: Informer[Definition] = Informer(
            client, DEFINITION, Definition, field_selector=f"metadata.name={self._name}", clock=clock
        )
        self._moved = asyncio.Event()
        self.looked = asyncio.Event()
        """Set once the objects have been listed for the first time, or the kind is found not to be served."""
        self._read = False
        self._tell = tell
        self._definitions.store.subscribe(lambda _change: self._moved.set())

    @property
    def served(self) -> bool:
        """Whether the API server serves the kind."""
        found = self._definitions.store.get(self._name)
        return found is not None and found.serves(self.informer.resource.version)

    @property
    def known(self) -> bool:
        """Whether the store reflects the cluster: either the objects have been listed, or the kind is not served."""
        return self._definitions.store.synced and (self._read or not self.served)

    async def wait_synced(self) -> None:
        """Wait until the objects have been listed for the first time, or the kind is found not to be served."""
        await self.looked.wait()

    async def run(self) -> None:
        """Watch the CRD, and also the custom resource's objects while the kind is served. Run until cancelled."""
        async with asyncio.TaskGroup() as group:
            group.create_task(self._definitions.run(), name=f"watch of CRD {self._name}")
            await self._definitions.wait_synced()
            if not self.served:
                self.looked.set()
            while True:
                await self._until(served=True)
                _log.info("the CRD %s is available; watching its objects", self._name)
                watching = group.create_task(self._watch(), name=f"watch of {self._name}")
                await self._until(served=False)
                watching.cancel()
                await asyncio.wait([watching])  # `await watching` would confuse its cancellation with ours
                self._empty()
                _log.info("the CRD %s was removed or is no longer served", self._name)

    async def _watch(self) -> None:
        async with asyncio.TaskGroup() as group:
            group.create_task(self.informer.run(), name=f"list and watch of {self._name}")
            await self.informer.wait_synced()
            self._read = True
            self.looked.set()
            self._tell()

    def _empty(self) -> None:
        self._read = False
        self.looked.set()
        self.informer.forget()
        self._tell()

    async def _until(self, *, served: bool) -> None:
        while self.served is not served:
            self._moved.clear()
            await self._moved.wait()

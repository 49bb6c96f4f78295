"""The name of an API resource and the paths under which it is served."""

from dataclasses import dataclass
from urllib.parse import quote


@dataclass(frozen=True, slots=True)
class Resource:
    """Identifies an API resource, for example `Resource("batch", "v1", "jobs", "Job", namespaced=True)`.

    The group is `""` for the core API group.
    """

    group: str
    version: str
    plural: str
    kind: str
    namespaced: bool

    @property
    def api_version(self) -> str:
        """The resource's `apiVersion`: `group/version`, or just the version for the core group."""
        return f"{self.group}/{self.version}" if self.group else self.version

    def path(self, name: str | None = None, *, namespace: str | None = None, subresource: str | None = None) -> str:
        """Return the percent-encoded path of the collection, of one object, or of its subresource.

        For a namespaced resource without `namespace`, the collection spans all namespaces.

        Raises:
            ValueError: the name is invalid, a cluster-scoped resource has a namespace, or a namespaced object has none.
        """
        root = f"/apis/{self.group}/{self.version}" if self.group else f"/api/{self.version}"
        if namespace:
            if not self.namespaced:
                raise ValueError(f"{self.plural} are cluster-scoped, but the namespace {namespace!r} was given")
            root = f"{root}/namespaces/{quote(namespace, safe='')}"
        elif self.namespaced and name is not None:
            raise ValueError(f"{self.plural} {name!r} needs a namespace")
        path = f"{root}/{self.plural}"
        if name is not None:
            if not name or name in {".", ".."}:
                raise ValueError(f"{name!r} is not a valid name for {self.plural}")
            path = f"{path}/{quote(name, safe='')}"
        return f"{path}/{subresource}" if subresource else path

    def __str__(self) -> str:
        return f"{self.plural}.{self.group}" if self.group else self.plural

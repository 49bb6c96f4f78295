"""The ResourceSlices that `devices` health checks count (HLT-1)."""

from collections.abc import Callable, Collection

import msgspec

from nodewright.model.objects import ObjectMeta

DeviceCounts = Callable[[str, str], int | None]
"""Returns the number of a driver's devices on a node, or None if its ResourceSlices have not been listed."""


class Pool(msgspec.Struct, frozen=True, gc=False):
    """The pool of a slice. Only the slices of a pool's highest generation are valid."""

    name: str = ""
    generation: int = 0


class Device(msgspec.Struct, frozen=True, gc=False):
    """A device. Its name is unique in its pool."""

    name: str = ""


class SliceSpec(msgspec.Struct, frozen=True, rename="camel", gc=False):
    """The devices of a slice, and the node that has them."""

    node_name: str = ""
    pool: Pool = Pool()
    devices: tuple[Device, ...] | None = None
    driver: str = ""


class ResourceSlice(msgspec.Struct, frozen=True, gc=False):
    """Devices that a driver of Dynamic Resource Allocation has published."""

    metadata: ObjectMeta
    spec: SliceSpec = SliceSpec()


def count_devices(slices: Collection[ResourceSlice]) -> int:
    """Count the devices in one driver's slices, without those of outdated generations."""
    specs = sorted((each.spec for each in slices), key=lambda spec: spec.pool.generation)
    newest = {spec.pool.name: spec.pool for spec in specs}
    current = (spec for spec in specs if spec.pool == newest[spec.pool.name])
    return len({(spec.pool.name, device.name) for spec in current for device in spec.devices or ()})

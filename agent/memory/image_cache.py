"""Page hashes and the budget for cached memory images of VMs that migrated away.

When such a VM returns, pages that match the cached image are not sent. They are compared by a
128-bit hash, with a collision probability of 2^-128, and the batch checksum would have to collide
too before a wrong page was accepted. The hash is not cryptographic, but a guest that crafts
collisions corrupts only its own memory.
"""

from dataclasses import dataclass, field

import numpy as np
import xxhash
from numpy.typing import NDArray

from agent.memory.page_runs import Content, Pages
from protocol.messages import KeptImage
from protocol.names import PAGE_BYTES, VmName

HASH_BYTES = 16

Hashes = NDArray[np.uint64]
"""Two 64-bit words per page."""


def hashes_of(content: Content) -> Hashes:
    data = content.reshape(-1).data.cast("B")
    starts = range(0, len(data), PAGE_BYTES)
    digests = b"".join(xxhash.xxh3_128_digest(data[at : at + PAGE_BYTES]) for at in starts)
    return np.frombuffer(digests, np.uint64).reshape(-1, 2)


def table_bytes(vm_pages: int) -> int:
    return vm_pages * HASH_BYTES


def table_from(data: bytes | bytearray | memoryview) -> Hashes:
    """Parse the hash table that the target sent."""
    assert len(data) % HASH_BYTES == 0, "the table must consist of whole hashes"
    return np.frombuffer(data, np.uint64).reshape(-1, 2)


def kept_among(numbers: Pages, content: Content, table: Hashes) -> NDArray[np.intp]:
    """Return the indexes of the pages whose hash matches the target's table."""
    return np.flatnonzero((hashes_of(content) == table[numbers]).all(axis=1))


@dataclass(frozen=True, slots=True)
class ImagesKept:
    """The node's cached images after a change, oldest first."""

    images: tuple[KeptImage, ...]


@dataclass(slots=True)
class KeptBudget:
    """Accounting for cached images, which are evicted oldest first.

    Images must fit both `budget_bytes` and the part of `node_bytes` that VMs do not use
    (`used_bytes`).
    """

    budget_bytes: int
    node_bytes: int
    _sizes: dict[VmName, int] = field(default_factory=dict)

    @property
    def kept_bytes(self) -> int:
        return sum(self._sizes.values())

    @property
    def images(self) -> tuple[KeptImage, ...]:
        return tuple(KeptImage(vm, size) for vm, size in self._sizes.items())

    def keep(
        self, vm: VmName, memory_bytes: int, used_bytes: int
    ) -> tuple[bool, tuple[VmName, ...]]:
        """Return whether the image is admitted, and the images evicted.

        An older image of the same VM is always evicted.
        """
        gone = [vm] if self._sizes.pop(vm, None) is not None else []
        room_bytes = min(self.budget_bytes, self.node_bytes - used_bytes)
        if memory_bytes > room_bytes:
            return False, tuple(gone)
        while self.kept_bytes + memory_bytes > room_bytes:
            gone.append(oldest := next(iter(self._sizes)))
            del self._sizes[oldest]
        self._sizes[vm] = memory_bytes
        return True, tuple(gone)

    def let_go(self, vm: VmName) -> None:
        self._sizes.pop(vm, None)

    def is_in_the_way(self, used_bytes: int) -> bool:
        """Return whether images must be evicted for VMs to use `used_bytes`."""
        return self.kept_bytes + used_bytes > self.node_bytes

    def oldest(self) -> VmName | None:
        return next(iter(self._sizes), None)

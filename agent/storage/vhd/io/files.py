"""Raw files, on which the VHD formats are built."""

import asyncio
import errno
import os
from collections.abc import Callable, Collection, Coroutine, Sequence
from typing import Any, Protocol

import numpy as np

from agent.storage.vhd.footer import SECTOR_BYTES
from protocol.names import Epoch, NodeName, VmName, VolumeName
from protocol.vm_files import VhdPath

NO_VM = VmName("")
NO_EPOCH = Epoch(0)
CHUNK_BYTES = 1 << 20

Progress = Callable[[int, int], None]
"""Called with the bytes done and the bytes in all. It may raise to cancel the operation."""


class Readable(Protocol):
    @property
    def size_bytes(self) -> int: ...

    async def read_into(self, offset: int, into: memoryview) -> None: ...

    async def allocated(self) -> list[range]:
        """Return the sorted byte ranges outside which everything is zero."""
        ...


class VirtualDisk(Readable, Protocol):
    """An open disk. `flush`, and `write` with `fua`, return once the data is on stable storage.

    A cancelled call returns only when none of its I/O can still reach the disk. A failed call may
    be retried with the same data and offset.
    """

    async def write(
        self, offset: int, buffers: Sequence[memoryview], fua: bool = False
    ) -> None: ...

    async def flush(self) -> None: ...

    async def close(self) -> None: ...


class RawFile(VirtualDisk, Protocol):
    """An open file, accessed in whole sectors. A sector is written whole or not at all."""

    async def grow(self, size_bytes: int) -> None:
        """Durably extend the file with zeros to at least this size."""
        ...

    async def prepare_write(self, offset: int, length: int) -> None:
        """Do now what the first write to a range would wait for. The content does not change."""
        ...


class FileStore(Protocol):
    """Volumes or folders of raw files. All methods may raise `ClusterError` or `OSError`."""

    async def open_file(
        self, volume: VolumeName, path: str, vm: VmName, epoch: Epoch, writable: bool
    ) -> RawFile:
        """Open a file. Raises `NoSuchFile`, `FileInUse` or `StaleEpoch`."""
        ...

    async def create_file(self, volume: VolumeName, path: str, size_bytes: int) -> None:
        """Create a file of zeros and any missing folders. An existing file is kept as it is."""
        ...

    async def remove_file(self, volume: VolumeName, path: str) -> None:
        """Remove a file that nobody has open. A missing file is not an error."""
        ...

    def check_parent(self, parent: VhdPath) -> None:
        """Raise `BadParent` if a path that was read from a file leads out of the store."""
        ...

    async def record_child(self, parent: VhdPath, child: VhdPath) -> None:
        """Record that a disk which exists depends on `parent`. Idempotent."""
        ...

    async def forget_child(self, parent: VhdPath, child: VhdPath) -> None:
        """Remove the record of a disk that no longer depends on `parent`."""
        ...

    async def check_no_children(
        self,
        parent: VhdPath,
        other_than: VhdPath | None = None,
        nodes_without_children: Collection[NodeName] = (),
    ) -> None:
        """Raise `HasChildren` if a change to the file would, or might, destroy another disk."""
        ...


async def read_bytes(file: Readable, offset: int, length: int) -> bytes:
    content = bytearray(length)
    await file.read_into(offset, memoryview(content))
    return bytes(content)


async def run_all(operations: Sequence[Coroutine[Any, Any, None]]) -> None:
    """Run I/O concurrently. The first error is raised once all of it has ended."""
    if len(operations) == 1:
        return await operations[0]
    try:
        async with asyncio.TaskGroup() as group:
            for work in operations:
                group.create_task(work)
    except BaseExceptionGroup as errors:
        raise errors.exceptions[0] from None


def is_blank(content: bytes | memoryview) -> bool:
    values = np.frombuffer(content, np.uint8)
    # `any` does not short-circuit, so check the first sector before the rest.
    return not (values[:SECTOR_BYTES].any() or values.any())


def allocated_ranges(fd: int) -> list[range]:
    """Return the parts of a local file that are not holes."""
    ranges, at = list[range](), 0
    while True:
        try:
            start = os.lseek(fd, at, os.SEEK_DATA)
        except OSError as error:
            if error.errno == errno.ENXIO:
                return ranges
            raise
        at = os.lseek(fd, start, os.SEEK_HOLE)
        ranges.append(range(start, at))

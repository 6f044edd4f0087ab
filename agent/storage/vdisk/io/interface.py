"""Interfaces through which the agent opens virtual disks and runs their I/O."""

import asyncio
from collections.abc import Coroutine, Sequence
from typing import Any, Protocol, TypeVar

from protocol.names import Epoch, VmName, VolumeName

T = TypeVar("T")


class VirtualDisk(Protocol):
    """An open VHD. `flush`, and `write` with `fua`, return once the data is on stable storage.

    A cancelled call returns only when none of its I/O can still reach the disk. A failed call may
    be retried with the same data and offset.
    """

    @property
    def size_bytes(self) -> int: ...

    async def read_into(self, offset: int, into: memoryview) -> None: ...

    async def write(
        self, offset: int, buffers: Sequence[memoryview], fua: bool = False
    ) -> None: ...

    async def flush(self) -> None: ...

    async def close(self) -> None: ...


class VhdFolder(Protocol):
    """The volume operations that VMs need. All methods may raise `ClusterError`.

    Paths are relative to the volume's root; a leading slash is optional.
    """

    async def open_vhd(
        self, volume: VolumeName, path: str, vm: VmName, epoch: Epoch
    ) -> VirtualDisk: ...

    async def make_vhd(self, volume: VolumeName, path: str, size_bytes: int) -> None:
        """Create a zeroed VHD and any missing folders. An existing VHD of that size is kept."""
        ...

    async def exists(self, volume: VolumeName, path: str) -> bool: ...

    async def read_text(self, volume: VolumeName, path: str) -> str | None:
        """Return the file's text, or None if it does not exist."""
        ...

    async def write_text(self, volume: VolumeName, path: str, text: str) -> None:
        """Replace the file's content atomically."""
        ...

    async def remove_folder(self, volume: VolumeName, path: str) -> None:
        """Remove a folder and its files. A missing folder is not an error."""
        ...


class DiskThread(Protocol):
    """The event loop that runs all of the node's disk I/O, separate from the agent's loop."""

    @property
    def loop(self) -> asyncio.AbstractEventLoop: ...

    async def run(self, work: Coroutine[Any, Any, T]) -> T: ...

"""Interfaces through which the agent opens virtual disks and runs their I/O."""

import asyncio
from collections.abc import Coroutine
from typing import Any, Protocol, TypeVar

from agent.storage.vhd.io.files import FileStore, VirtualDisk
from agent.storage.vhd.io.parents import OpenParents
from protocol.names import Epoch, VhdKind, VmName, VolumeName
from protocol.vm_files import VhdPath

__all__ = ["DiskThread", "VhdFolder", "VirtualDisk"]

T = TypeVar("T")


class VhdFolder(FileStore, Protocol):
    """The volume operations that VMs need. All methods may raise `ClusterError`.

    Paths are relative to the volume's root; a leading slash is optional.
    """

    def is_served(self, volume: VolumeName) -> bool:
        """Return whether a request would be sent now, and not wait for an owner."""
        ...

    async def open_vhd(
        self,
        volume: VolumeName,
        path: str,
        vm: VmName,
        epoch: Epoch,
        writable: bool = True,
        *,
        keeps_content: bool = False,
        parents: OpenParents | None = None,
    ) -> VirtualDisk: ...

    async def make_vhd(
        self,
        volume: VolumeName,
        path: str,
        size_bytes: int,
        kind: VhdKind = VhdKind.FIXED,
        parent: VhdPath | None = None,
    ) -> None:
        """Create an empty VHD and any missing folders. An existing one like it is kept."""
        ...

    async def exists(self, volume: VolumeName, path: str) -> bool: ...

    async def rename(self, volume: VolumeName, path: str, to: str, replaces: bool = False) -> None:
        """Rename a file atomically, creating any missing folders. Raises `FileExists`."""
        ...

    async def read_text(self, volume: VolumeName, path: str) -> str | None:
        """Return the file's text, or None if it does not exist."""
        ...

    async def write_text(self, volume: VolumeName, path: str, text: str) -> None:
        """Replace the file's content atomically."""
        ...

    async def remove_state(self, volume: VolumeName, path: str) -> None:
        """Remove the saved memory in a state folder, if any, and the folder if it is then empty."""
        ...


class DiskThread(Protocol):
    """The event loop that runs all of the node's disk I/O, separate from the agent's loop."""

    @property
    def loop(self) -> asyncio.AbstractEventLoop: ...

    async def run(self, work: Coroutine[Any, Any, T]) -> T: ...

"""Copies the files of VMs that are off, for export and import."""

import asyncio
from collections.abc import Callable, Coroutine, Sequence
from pathlib import Path
from typing import Any

import numpy as np

from agent.events import Event
from agent.storage.vdisk.io.interface import VhdFolder, VirtualDisk
from agent.vm.configuration import configuration_path, exported, exported_disk
from agent.vm.export_events import CopyFiles, FilesCopied, FilesCopying, StopCopying
from agent.vm.io.files import Storage
from agent.vm.io.local_folder import LocalFolder
from agent.vm.saved_state import description_path, memory_path, state_folder
from protocol.errors import ClusterError, Refused
from protocol.names import NO_VOLUME, Epoch

AT_ONCE_BYTES = 4 << 20
SAY_EACH_S = 0.25


class Transfers:
    """Runs exports and imports from the agent's loop. Volume I/O runs on the disk thread's loop."""

    def __init__(
        self,
        storage: Storage,
        feed: Callable[[Event], None],
        spawn: Callable[[Coroutine[Any, Any, None]], object],
    ) -> None:
        self._storage = storage
        self._feed = feed
        self._spawn = spawn
        self._copies: dict[tuple[str, int], Copy] = {}

    def begin(self, order: CopyFiles) -> None:
        copy = self._copies[order.vm, order.transfer] = Copy(order, self._storage, self._feed)
        self._spawn(self._carry_out(copy))

    def stop(self, order: StopCopying) -> None:
        if copy := self._copies.get((order.vm, order.transfer)):
            copy.is_wanted = False

    def stop_all(self) -> None:
        """Cancel all copies when the incarnation ends. Partial exports are removed."""
        for copy in self._copies.values():
            copy.is_wanted = False

    async def _carry_out(self, copy: "Copy") -> None:
        vm, transfer = copy.order.vm, copy.order.transfer
        reason = ""
        try:
            await (copy.bring_in() if copy.order.inwards else copy.take_out())
        except (ClusterError, OSError, ValueError) as error:  # ValueError: invalid path
            reason = str(error)
        del self._copies[vm, transfer]
        self._feed(FilesCopied(vm, transfer, reason))


class Copy:
    """One export or import. Raises ClusterError or OSError on failure or cancellation."""

    def __init__(self, order: CopyFiles, storage: Storage, feed: Callable[[Event], None]) -> None:
        self.order = order
        self.is_wanted = True
        self._storage = storage
        self._feed = feed
        self._loop = asyncio.get_running_loop()
        sizes = [disk.size_bytes for disk in order.spec.disks]
        self._total_bytes = sum(sizes) + (order.spec.memory_bytes if order.spec.saved else 0)
        self._copied_bytes = 0
        self._said_at = 0.0

    # ---- export

    async def take_out(self) -> None:
        """Export into a new folder, which is removed again on failure."""
        order, outside = self.order, LocalFolder(Path(self.order.folder))
        where = f"/{order.vm}"
        if await asyncio.to_thread((outside.root / order.vm).exists):
            raise Refused(f"{outside.root / order.vm} already exists: choose another folder.")
        opened = await self._storage.open(order.vm, order.epoch, order.spec, boot=True)
        try:
            inside = self._storage.folder_of(order.vm, order.spec)
            await self._storage.beside(order.spec, self._out(inside, outside, opened.disks))
        except BaseException:
            await outside.remove_folder(NO_VOLUME, where)
            raise
        finally:
            await self._storage.close(opened)

    async def _out(
        self, inside: VhdFolder, outside: LocalFolder, disks: Sequence[VirtualDisk]
    ) -> None:
        vm, spec = self.order.vm, self.order.spec
        for number, disk in enumerate(disks, start=1):
            path = exported_disk(vm, number)
            await outside.make_vhd(NO_VOLUME, path, disk.size_bytes)
            await self._copy_to(disk, outside, path)
        if spec.saved is not None:
            await self._copy_state(inside, outside)
        await outside.write_text(NO_VOLUME, configuration_path(vm), exported(vm, spec))

    # ---- import

    async def bring_in(self) -> None:
        """Import the files. The configuration is written last, so a partial import is not a VM."""
        order, spec = self.order, self.order.spec
        outside = LocalFolder(Path(order.folder).parent)
        opened = None
        if spec.volumes:
            opened = await self._storage.open_elsewhere(order.vm, order.epoch, spec)
        try:
            inside = self._storage.folder_of(order.vm, spec)
            disks = () if opened is None else opened.disks
            await self._storage.beside(spec, self._in(inside, outside, disks))
        finally:
            if opened is not None:
                await self._storage.close(opened)
        if spec.home:
            await self._storage.configure(order.vm, spec)

    async def _in(
        self, inside: VhdFolder, outside: LocalFolder, disks: Sequence[VirtualDisk]
    ) -> None:
        for number, disk in enumerate(disks, start=1):
            path = exported_disk(self.order.vm, number)
            exported_vhd = await outside.open_vhd(NO_VOLUME, path, self.order.vm, Epoch(0))
            try:
                await self._copy(exported_vhd, disk)
            finally:
                await exported_vhd.close()
        if self.order.spec.saved is not None:
            await self._copy_state(outside, inside)

    # ---- both directions

    async def _copy_state(self, here: VhdFolder, there: VhdFolder) -> None:
        """Copy the saved memory, then the metadata that marks it complete."""
        vm, epoch, home = self.order.vm, self.order.epoch, self.order.spec.home
        told = await here.read_text(home, description_path(vm))
        if told is None:
            raise Refused(f"The saved state of {vm} is missing or incomplete.")
        await there.remove_folder(home, state_folder(vm))
        memory = await here.open_vhd(home, memory_path(vm), vm, epoch)
        try:
            await there.make_vhd(home, memory_path(vm), memory.size_bytes)
            await self._copy_to(memory, there, memory_path(vm))
        finally:
            await memory.close()
        await there.write_text(home, description_path(vm), told)

    async def _copy_to(self, disk: VirtualDisk, there: VhdFolder, path: str) -> None:
        fresh = await there.open_vhd(self.order.spec.home, path, self.order.vm, self.order.epoch)
        try:
            await self._copy(disk, fresh)
        finally:
            await fresh.close()

    async def _copy(self, disk: VirtualDisk, fresh: VirtualDisk) -> None:
        """Copy a disk to a new file, skipping chunks that are all zero."""
        if disk.size_bytes != fresh.size_bytes:
            raise Refused(
                f"Disk size mismatch: found {disk.size_bytes} bytes, expected {fresh.size_bytes}."
            )
        content = memoryview(bytearray(min(AT_ONCE_BYTES, disk.size_bytes)))
        for start in range(0, disk.size_bytes, AT_ONCE_BYTES):
            if not self.is_wanted:
                raise Refused("The copy was cancelled.")
            part = content[: min(AT_ONCE_BYTES, disk.size_bytes - start)]
            await disk.read_into(start, part)
            if np.frombuffer(part, np.uint8).any():
                await fresh.write(start, [part])
            self._copied(len(part))
        await fresh.flush()

    def _copied(self, length: int) -> None:
        self._copied_bytes += length
        now = asyncio.get_running_loop().time()
        if now - self._said_at >= SAY_EACH_S:
            self._said_at = now
            words = self.order.vm, self.order.transfer, self._copied_bytes, self._total_bytes
            self._loop.call_soon_threadsafe(self._feed, FilesCopying(*words))

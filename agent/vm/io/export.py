"""Copies the files of VMs that are off, for export and import."""

import asyncio
from collections.abc import Callable, Coroutine, Sequence
from pathlib import Path
from typing import Any

import numpy as np

from agent.events import Event
from agent.storage.vdisk.io.interface import VhdFolder, VirtualDisk
from agent.vm.configuration import (
    check_export_format,
    configuration_path,
    export_disk_path,
    format_export_configuration,
)
from agent.vm.export_events import CopyFiles, FileCopyProgress, FilesCopied, StopCopying
from agent.vm.io.files import VmStorage
from agent.vm.io.local_folder import LocalFolder
from agent.vm.saved_state import memory_path, metadata_path, parse_metadata, state_folder
from protocol.errors import ClusterError, Refused
from protocol.names import NO_VOLUME, Epoch

CHUNK_BYTES = 4 << 20
PROGRESS_INTERVAL_S = 0.25


class TransferRunner:
    """Runs exports and imports from the agent's loop. Volume I/O runs on the disk thread's loop."""

    def __init__(
        self,
        storage: VmStorage,
        feed: Callable[[Event], None],
        spawn: Callable[[Coroutine[Any, Any, None]], object],
    ) -> None:
        self._storage = storage
        self._feed = feed
        self._spawn = spawn
        self._copies: dict[tuple[str, int], CopyJob] = {}

    def begin(self, order: CopyFiles) -> None:
        copy = self._copies[order.vm, order.transfer] = CopyJob(order, self._storage, self._feed)
        self._spawn(self._run(copy))

    def stop(self, order: StopCopying) -> None:
        if copy := self._copies.get((order.vm, order.transfer)):
            copy.is_wanted = False

    def stop_all(self) -> None:
        """Cancel all copies when the incarnation ends. Partial exports are removed."""
        for copy in self._copies.values():
            copy.is_wanted = False

    async def _run(self, copy: "CopyJob") -> None:
        vm, transfer = copy.order.vm, copy.order.transfer
        reason = ""
        try:
            await (copy.run_import() if copy.order.is_import else copy.run_export())
        except (ClusterError, OSError, ValueError) as error:  # ValueError: invalid path
            reason = str(error)
        del self._copies[vm, transfer]
        self._feed(FilesCopied(vm, transfer, reason))


class CopyJob:
    """One export or import. Raises ClusterError or OSError on failure or cancellation."""

    def __init__(self, order: CopyFiles, storage: VmStorage, feed: Callable[[Event], None]) -> None:
        self.order = order
        self.is_wanted = True
        self._storage = storage
        self._feed = feed
        self._loop = asyncio.get_running_loop()
        sizes = [disk.size_bytes for disk in order.spec.disks]
        self._total_bytes = sum(sizes) + (order.spec.memory_bytes if order.spec.saved else 0)
        self._copied_bytes = 0
        self._reported_at = 0.0

    # ---- export

    async def run_export(self) -> None:
        """Export into a new folder, which is removed again on failure."""
        order, export_folder = self.order, LocalFolder(Path(self.order.folder))
        path = f"/{order.vm}"
        if await asyncio.to_thread((export_folder.root / order.vm).exists):
            raise Refused(f"{export_folder.root / order.vm} already exists: choose another folder.")
        opened = await self._storage.open(order.vm, order.epoch, order.spec, boot=True)
        try:
            cluster_folder = self._storage.folder_for(order.vm, order.spec)
            await self._storage.run_for(
                order.spec, self._export_files(cluster_folder, export_folder, opened.disks)
            )
        except BaseException:
            await export_folder.remove_folder(NO_VOLUME, path)
            raise
        finally:
            await self._storage.close(opened)

    async def _export_files(
        self, cluster_folder: VhdFolder, export_folder: LocalFolder, disks: Sequence[VirtualDisk]
    ) -> None:
        vm, spec = self.order.vm, self.order.spec
        for number, disk in enumerate(disks, start=1):
            path = export_disk_path(vm, number)
            await export_folder.make_vhd(NO_VOLUME, path, disk.size_bytes)
            await self._copy_to(disk, export_folder, path)
        if spec.saved is not None:
            await self._copy_state(cluster_folder, export_folder)
        await export_folder.write_text(
            NO_VOLUME, configuration_path(vm), format_export_configuration(vm, spec)
        )

    # ---- import

    async def run_import(self) -> None:
        """Import the files. The configuration is written last, so a partial import is not a VM."""
        order, spec = self.order, self.order.spec
        export_folder = LocalFolder(Path(order.folder).parent, read_only=True)
        await self._check_formats(export_folder)
        opened = None
        if spec.volumes:
            opened = await self._storage.create_and_open(order.vm, order.epoch, spec)
        try:
            cluster_folder = self._storage.folder_for(order.vm, spec)
            disks = () if opened is None else opened.disks
            await self._storage.run_for(
                spec, self._import_files(cluster_folder, export_folder, disks)
            )
        finally:
            if opened is not None:
                await self._storage.close(opened)
        if spec.home:
            await self._storage.write_configuration(order.vm, spec)

    async def _check_formats(self, export_folder: LocalFolder) -> None:
        """Refuse an export of a newer format before any file is created."""
        vm = self.order.vm
        if text := await export_folder.read_text(NO_VOLUME, configuration_path(vm)):
            check_export_format(text, vm)
        if self.order.spec.saved is not None:
            parse_metadata(await export_folder.read_text(NO_VOLUME, metadata_path(vm)), vm)

    async def _import_files(
        self, cluster_folder: VhdFolder, export_folder: LocalFolder, disks: Sequence[VirtualDisk]
    ) -> None:
        for number, disk in enumerate(disks, start=1):
            path = export_disk_path(self.order.vm, number)
            exported_vhd = await export_folder.open_vhd(NO_VOLUME, path, self.order.vm, Epoch(0))
            try:
                await self._copy(exported_vhd, disk)
            finally:
                await exported_vhd.close()
        if self.order.spec.saved is not None:
            await self._copy_state(export_folder, cluster_folder)

    # ---- both directions

    async def _copy_state(self, source: VhdFolder, target: VhdFolder) -> None:
        """Copy the saved memory, then the metadata that marks it complete."""
        vm, epoch, home = self.order.vm, self.order.epoch, self.order.spec.home
        metadata = await source.read_text(home, metadata_path(vm))
        if metadata is None:
            raise Refused(f"The saved state of {vm} is missing or incomplete.")
        await target.remove_folder(home, state_folder(vm))
        memory = await source.open_vhd(home, memory_path(vm), vm, epoch)
        try:
            await target.make_vhd(home, memory_path(vm), memory.size_bytes)
            await self._copy_to(memory, target, memory_path(vm))
        finally:
            await memory.close()
        await target.write_text(home, metadata_path(vm), metadata)

    async def _copy_to(self, disk: VirtualDisk, target: VhdFolder, path: str) -> None:
        destination = await target.open_vhd(
            self.order.spec.home, path, self.order.vm, self.order.epoch
        )
        try:
            await self._copy(disk, destination)
        finally:
            await destination.close()

    async def _copy(self, disk: VirtualDisk, destination: VirtualDisk) -> None:
        """Copy a disk to a new file, skipping chunks that are all zero."""
        if disk.size_bytes != destination.size_bytes:
            raise Refused(
                f"Disk size mismatch: found {disk.size_bytes} bytes, expected "
                f"{destination.size_bytes}."
            )
        content = memoryview(bytearray(min(CHUNK_BYTES, disk.size_bytes)))
        for start in range(0, disk.size_bytes, CHUNK_BYTES):
            if not self.is_wanted:
                raise Refused("The copy was cancelled.")
            part = content[: min(CHUNK_BYTES, disk.size_bytes - start)]
            await disk.read_into(start, part)
            if np.frombuffer(part, np.uint8).any():
                await destination.write(start, [part])
            self._on_copied(len(part))
        await destination.flush()

    def _on_copied(self, length: int) -> None:
        self._copied_bytes += length
        now = asyncio.get_running_loop().time()
        if now - self._reported_at >= PROGRESS_INTERVAL_S:
            self._reported_at = now
            fields = self.order.vm, self.order.transfer, self._copied_bytes, self._total_bytes
            self._loop.call_soon_threadsafe(self._feed, FileCopyProgress(*fields))

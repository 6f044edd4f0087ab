"""Copies the files of VMs that are off, for export, import and storage migration."""

import asyncio
import contextlib
import secrets
from collections.abc import Awaitable, Callable, Coroutine, Sequence
from pathlib import Path
from typing import Any

from agent.events import Event
from agent.storage.vdisk.io.interface import VirtualDisk
from agent.storage.vhd.io.files import Progress
from agent.storage.vhd.io.operations import copy_disk
from agent.vm.checkpoints.io.copies import bases_of, copy_checkpoints
from agent.vm.checkpoints.io.files import CheckpointFiles
from agent.vm.configuration import (
    check_export_format,
    export_disk_path,
    exported_kind,
    format_export_configuration,
    read_export_id,
)
from agent.vm.export_events import (
    CopyFiles,
    FileCopyProgress,
    FilesCopied,
    RunSteps,
    StepsRan,
    StopCopying,
    StopSteps,
)
from agent.vm.io import vhdx
from agent.vm.io.disk_jobs import DiskJob, open_outside
from agent.vm.io.files import VmStorage
from agent.vm.io.local_folder import LocalFolder
from agent.vm.io.staging import staged_folder
from agent.vm.io.vm_disks import OpenDisks
from agent.vm.saved_state import parse_metadata
from protocol.checkpoints.files import memory_folder, tree_path
from protocol.checkpoints.tree import NO_TREE, Checkpoint
from protocol.errors import ClusterError, Refused
from protocol.io.export_folder import find_manifest
from protocol.io.os_errors import in_words
from protocol.json_text import parse_json
from protocol.messages.disk_jobs import VhdAction
from protocol.names import NO_VOLUME, VmDisk, VmName, VmSpec
from protocol.naming import file_name
from protocol.vm_files import (
    VhdPath,
    configuration_path,
    is_vhdx,
    metadata_path,
    state_folder,
)

PROGRESS_INTERVAL_S = 0.25


class TransferRunner:
    """Runs exports and imports from the agent's loop. Volume I/O runs on the disk thread's loop."""

    def __init__(
        self,
        storage: VmStorage,
        feed: Callable[[Event], None],
        spawn: Callable[[Coroutine[Any, Any, None]], object],
        resize_open_disk: Callable[[VmDisk], Awaitable[bool]] | None = None,
    ) -> None:
        self._resize_open_disk = resize_open_disk
        self._storage = storage
        self._feed = feed
        self._spawn = spawn
        self._copies: dict[tuple[str, int], CopyJob] = {}
        self._disk_jobs: set[DiskJob] = set()

    def begin(self, order: CopyFiles) -> None:
        copy = self._copies[order.vm, order.transfer] = CopyJob(order, self._storage, self._feed)
        self._spawn(self._run(copy))

    def stop(self, order: StopCopying | StopSteps) -> None:
        if isinstance(order, StopSteps):
            for job in self._disk_jobs:
                job.is_cancelled |= job.order.job == order.job
        elif copy := self._copies.get((order.vm, order.transfer)):
            copy.is_wanted = False

    def stop_all(self) -> None:
        """Stop all jobs when the incarnation ends. Partial exports are removed."""
        for job in self._disk_jobs:
            job.is_node_leaving = True
        for copy in self._copies.values():
            copy.is_wanted = False

    def run_steps(self, order: RunSteps) -> None:
        job = DiskJob(order, self._storage.volumes, self._storage.scratch)
        self._disk_jobs.add(job)
        self._spawn(self._run_steps(job))

    async def _run_steps(self, job: DiskJob) -> None:
        online = await self._resize_online(job)
        result: StepsRan = online if online is not None else await self._storage.run(job.run())
        self._disk_jobs.remove(job)
        if not job.is_node_leaving:  # the next incarnation may be running the job again
            self._feed(result)

    async def _resize_online(self, job: DiskJob) -> StepsRan | None:
        """Run the job if it resizes a disk that a VM on this node has open."""
        step = job.order.steps[-1]
        if step.action is not VhdAction.RESIZE or self._resize_open_disk is None:
            return None
        try:
            return StepsRan(job.order.job) if await self._resize_open_disk(step.disk) else None
        except (ClusterError, OSError) as error:
            return job.failure(error)

    async def _run(self, copy: "CopyJob") -> None:
        vm, transfer = copy.order.vm, copy.order.transfer
        reason = ""
        try:
            await copy.run()
        except (ClusterError, OSError, ValueError) as error:  # ValueError: invalid path
            reason = in_words(error)
        del self._copies[vm, transfer]
        has_tree = copy.order.is_import and copy.tree.revision
        self._feed(
            FilesCopied(
                vm,
                transfer,
                reason,
                tree=copy.tree if has_tree else None,
                target_was_free=copy.target_was_free,
                export_id=copy.export_id,
            )
        )


class CopyJob:
    """One export, import or move. Raises ClusterError or OSError on failure or cancellation."""

    def __init__(
        self,
        order: CopyFiles,
        storage: VmStorage,
        feed: Callable[[Event], None],
        checkpoint: Checkpoint | None = None,
    ) -> None:
        """With `checkpoint`, an export is of the VM as it was then."""
        self.order = order
        self.tree = NO_TREE
        self._checkpoint = checkpoint
        self.is_wanted = True
        self.target_was_free = False
        self.export_id = ""
        self._storage = storage
        self._feed = feed
        self._loop = asyncio.get_running_loop()
        sizes = [disk.size_bytes for disk in order.spec.disks]
        self._total_bytes = sum(sizes) + (order.spec.memory_bytes if order.spec.saved else 0)
        self._copied_bytes = 0
        self._reported_at = 0.0

    async def run(self) -> None:
        if self.order.target is not None:
            await self.run_move(self.order.target)
        else:
            await (self.run_import() if self.order.is_import else self.run_export())

    # ---- storage migration

    async def run_move(self, target: VmSpec) -> None:
        """Copy the files to another volume. The coordinator has the side that loses removed."""
        order, storage = self.order, self._storage
        await self._check_target(target)
        async with contextlib.AsyncExitStack() as stack:
            old = await self._open_source()
            stack.push_async_callback(storage.close, old)
            new = await storage.create_and_open(order.vm, order.epoch, target)
            stack.push_async_callback(storage.close, new)
            await storage.run(self._move_files(old.disks, new.disks, target))
            await storage.before_commit("move", order.vm)
        await storage.write_configuration(order.vm, target, new.identities)

    async def _move_files(
        self, old: Sequence[VirtualDisk], new: Sequence[VirtualDisk], target: VmSpec
    ) -> None:
        for disk, destination in zip(old, new, strict=True):
            await self._copy(disk, destination)
        if self.order.spec.saved is not None:
            await self._copy_state(self._location(self.order.spec), self._location(target))
        spec = self.order.spec
        await self._copy_checkpoints(
            self._location(spec), bases_of(spec), self._location(target), bases_of(target)
        )

    # ---- export

    async def run_export(self) -> None:
        """Export into a new folder, which appears complete or not at all."""
        order = self.order
        for disk in order.spec.disks:
            if is_vhdx(disk.path):
                vhdx.require_qemu_img(f"{disk.volume}/{disk.path}")
        async with staged_folder(Path(order.folder) / file_name(order.vm)) as staging:
            opened = await self._open_source()
            try:
                work = self._export_files(LocalFolder(staging), opened.disks)
                await self._storage.run_for(order.spec, work)
            finally:
                await self._storage.close(opened)
            await self._storage.before_commit("export", order.vm)
            self._check_wanted()

    async def _export_files(self, export_folder: LocalFolder, disks: Sequence[VirtualDisk]) -> None:
        vm, spec = self.order.vm, self.order.spec
        folder = VmName(file_name(vm))
        exported = CheckpointFiles(export_folder, NO_VOLUME, folder)
        for number, (disk, opened) in enumerate(zip(spec.disks, disks, strict=True), start=1):
            await self._export_disk(disk, opened, export_folder, export_disk_path(folder, number))
        if spec.saved is not None:
            await self._copy_state(self._location(spec), exported)
        if not self.tree.is_empty:
            await self._copy_checkpoints(
                self._location(spec), bases_of(spec), exported, self._exported_bases(folder)
            )
        self.export_id = secrets.token_hex(8)
        text = format_export_configuration(
            vm, spec, self.order.settings, not self.tree.is_empty, self.export_id
        )
        await export_folder.write_text(NO_VOLUME, configuration_path(folder), text)

    async def _export_disk(
        self, disk: VmDisk, opened: VirtualDisk, folder: LocalFolder, path: str
    ) -> None:
        """Export a disk as one file, with the data of its parents."""
        kind = exported_kind(disk)
        exported = CheckpointFiles(folder, NO_VOLUME, VmName(file_name(self.order.vm)))
        await exported.store.make_vhd(NO_VOLUME, path, disk.size_bytes, kind)
        await self._copy_to(opened, exported, path)
        if is_vhdx(disk.path) and not self.tree.has_layers(disk.path):  # layers need a VHD
            vhd = folder.root / path.lstrip("/")
            await vhdx.to_vhdx(vhd, vhd.with_suffix(".vhdx"), kind, self._check_wanted)
            await exported.store.remove_file(NO_VOLUME, path)

    # ---- import

    async def run_import(self) -> None:
        """Import the files. The configuration is written last, so a partial import is not a VM."""
        order, spec = self.order, self.order.spec
        export_folder = LocalFolder(Path(order.folder).parent, read_only=True)
        manifest = await asyncio.to_thread(find_manifest, Path(order.folder))
        await self._check_formats(export_folder, manifest)
        opened = None
        if spec.volumes:
            await self._check_target(spec)
            opened = await self._storage.create_and_open(order.vm, order.epoch, spec)
        try:
            disks = () if opened is None else opened.disks
            await self._storage.run_for(spec, self._import_files(export_folder, manifest, disks))
        finally:
            if opened is not None:
                await self._storage.close(opened)
        if spec.home and opened is not None:
            await self._storage.write_configuration(order.vm, spec, opened.identities)

    async def _check_formats(self, export_folder: LocalFolder, manifest: Path) -> None:
        """Refuse an export of a newer format before any file is created."""
        vm, folder = self.order.vm, VmName(manifest.parent.name)
        if text := await export_folder.read_text(NO_VOLUME, f"/{folder}/{manifest.name}"):
            check_export_format(text, vm)
            self.export_id = read_export_id(text)
        self.tree = await CheckpointFiles(export_folder, NO_VOLUME, folder).read_tree()
        if text and parse_json(text).get("checkpoints") and self.tree.is_empty:
            raise Refused(f"The export of {vm} is incomplete: {tree_path(folder)} is missing.")
        if self.order.spec.saved is not None:
            parse_metadata(await export_folder.read_text(NO_VOLUME, metadata_path(folder)), vm)

    async def _import_files(
        self, export_folder: LocalFolder, manifest: Path, disks: Sequence[VirtualDisk]
    ) -> None:
        # The checkpoints know the disks by their paths at the time of the export.
        folder, exported_as = VmName(manifest.parent.name), VmName(manifest.stem)
        for number, disk in enumerate(disks, start=1):
            await self._import_disk(export_folder, export_disk_path(folder, number), disk)
        spec, exported = self.order.spec, CheckpointFiles(export_folder, NO_VOLUME, folder)
        if spec.saved is not None:
            await self._copy_state(exported, self._location(spec))
        await self._copy_checkpoints(
            exported, self._exported_bases(exported_as), self._location(spec), bases_of(spec)
        )

    async def _import_disk(self, folder: LocalFolder, path: str, disk: VirtualDisk) -> None:
        """Copy the VHD at `path`, or else the VHDX beside it."""
        if not await folder.exists(NO_VOLUME, path) and await folder.exists(NO_VOLUME, f"{path}x"):
            path += "x"
        async with open_outside(folder, path, self._storage.scratch, self._check_wanted) as file:
            await self._copy(file, disk)

    # ---- all directions

    async def _check_target(self, target: VmSpec) -> None:
        """Check that the target paths are free, and report it before any file is created."""
        await self._storage.check_paths_free(self.order.vm, target)
        self._check_wanted()
        self.target_was_free = True
        self._feed(FileCopyProgress(self.order.vm, self.order.transfer, 0, self._total_bytes))

    def _location(self, spec: VmSpec) -> CheckpointFiles:
        return self._storage.checkpoint_files(self.order.vm, spec)

    async def _copy_state(self, source: CheckpointFiles, target: CheckpointFiles) -> None:
        folder, checkpoint = state_folder(source.folder), self._checkpoint
        folder = folder if checkpoint is None else memory_folder(source.folder, checkpoint.id)
        to, size_bytes = state_folder(target.folder), self.order.spec.memory_bytes
        await source.copy_memory(folder, target, to, self.order.epoch, self._progress(size_bytes))

    async def _open_source(self) -> OpenDisks:
        """Open the disks to copy: a checkpoint's, or else the bases, whose layers follow them."""
        order, files, checkpoint = self.order, self._location(self.order.spec), self._checkpoint
        tree = order.tree or NO_TREE
        if order.spec.home:
            tree = await self._storage.run(files.read_tree())
        layers = () if checkpoint is None else checkpoint.layers
        frozen = [files.top(tree, disk, layers) for disk in order.spec.disks if tree.layers]
        self.tree = tree if checkpoint is None else NO_TREE
        return await self._storage.open(
            order.vm,
            order.epoch,
            order.spec,
            boot=checkpoint is None,
            frozen=frozen,
            keeps_content=True,
        )

    async def _copy_checkpoints(
        self,
        source: CheckpointFiles,
        old: list[VhdPath],
        target: CheckpointFiles,
        new: list[VhdPath],
    ) -> None:
        if self.tree.revision:
            self.tree = await copy_checkpoints(
                self.tree, source, old, target, new, self.order.epoch, self._progress(0)
            )

    def _exported_bases(self, vm: VmName) -> list[VhdPath]:
        numbers = range(1, len(self.order.spec.disks) + 1)
        return [VhdPath(NO_VOLUME, export_disk_path(vm, n)) for n in numbers]

    async def _copy_to(self, disk: VirtualDisk, target: CheckpointFiles, path: str) -> None:
        destination = await target.store.open_vhd(
            target.volume, path, target.folder, self.order.epoch
        )
        try:
            await self._copy(disk, destination)
        finally:
            await destination.close()

    async def _copy(self, disk: VirtualDisk, destination: VirtualDisk) -> None:
        before = self._copied_bytes
        await copy_disk(disk, destination, self._progress(disk.size_bytes))
        self._copied_bytes = before + disk.size_bytes

    def _progress(self, size_bytes: int) -> Progress:
        """Return the callback for a copy of what is allocated, which counts as `size_bytes`."""
        before = self._copied_bytes

        def on_progress(done: int, total: int) -> None:
            self._check_wanted()
            self._on_copied(before + size_bytes * done // total - self._copied_bytes)

        self._check_wanted()
        return on_progress

    def _check_wanted(self) -> None:
        if not self.is_wanted:
            raise Refused("The copy was cancelled.")

    def _on_copied(self, length: int) -> None:
        self._copied_bytes += length
        now = asyncio.get_running_loop().time()
        if now - self._reported_at >= PROGRESS_INTERVAL_S:
            self._reported_at = now
            self._loop.call_soon_threadsafe(
                self._feed,
                FileCopyProgress(
                    vm=self.order.vm,
                    transfer=self.order.transfer,
                    copied_bytes=self._copied_bytes,
                    total_bytes=self._total_bytes,
                ),
            )

"""Access to a VM's files: its configuration, virtual disks and saved state.

A migration opens the disks on the target during the storage handover (S10). If that fails, the VM
stays on the source.

On a shared volume a VM has the folder `/NAME` with `NAME.json` and its disks. The configuration is
written last, so a folder without one is an incompletely created VM. A renamed VM keeps its
folder (`VmSpec.folder`). Each node also keeps the configurations of its open VMs in its state
folder; these back the group's "Virtual Machine Configuration" resource.
"""

import asyncio
import contextlib
import os
from collections import defaultdict
from collections.abc import Awaitable, Callable, Coroutine, Iterable, Sequence
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Any, TypeVar

from agent.storage.csv.io.bulk import CopyQueue
from agent.storage.errors import FileExists
from agent.storage.vdisk.io.interface import DiskThread, VhdFolder, VirtualDisk
from agent.vm.checkpoints.io.copies import copy_frozen
from agent.vm.checkpoints.io.files import CheckpointFiles
from agent.vm.configuration import Identities, format_configuration
from agent.vm.io.job_breakpoint import pass_job_breakpoint
from agent.vm.io.local_folder import LocalFolder
from agent.vm.io.saved_memory import PausedVm, read_memory, write_memory
from agent.vm.io.vm_disks import OpenDisks, PreparedDisks, VmDisks, update_configuration
from protocol.checkpoints.files import tree_path
from protocol.checkpoints.tree import NO_TREE, Tree
from protocol.errors import Refused
from protocol.io.breakpoints import JobKind
from protocol.names import NO_VOLUME, Epoch, VmDisk, VmName, VmSpec, VolumeName
from protocol.vm_files import VhdPath, configuration_path, registration_name, state_folder
from protocol.workload import check_workload_disks

T = TypeVar("T")


class VmStorage:
    """Opens the files of this node's VMs. `volumes` is None on a node without shared storage."""

    def __init__(
        self, folder: Path, volumes: VhdFolder | None = None, disks: DiskThread | None = None
    ) -> None:
        assert (volumes is None) == (disks is None), "volumes need a disk thread"
        self.thread = disks
        self._folder = folder
        self._volumes = volumes
        self._local = LocalFolder(folder)
        self._prepared: dict[VmName, PreparedDisks] = {}
        self._copy_queues = defaultdict[frozenset[VolumeName], CopyQueue](CopyQueue)

    @property
    def volumes(self) -> VhdFolder:
        if self._volumes is None:
            raise Refused("This node has no storage for virtual disks.")
        return self._volumes

    def copy_queue(self, volumes: Iterable[VolumeName]) -> CopyQueue:
        """Return the queue of the storage moves between these volumes. Use it on the disk loop.

        With a window each, they would mistake each other's data for the path's delay, and grow.
        """
        return self._copy_queues[frozenset(volumes)]

    @property
    def scratch(self) -> LocalFolder:
        """The node's folder for temporary files."""
        return LocalFolder(self._folder / ".scratch")

    async def before_commit(self, kind: JobKind, vm: VmName) -> None:
        """Call this last before a job commits. Raises Refused if an armed fault fails the job."""
        await pass_job_breakpoint(self._folder.parent, kind, vm)

    # ---- disks

    async def open(
        self,
        vm: VmName,
        epoch: Epoch,
        spec: VmSpec,
        *,
        boot: bool,
        frozen: Sequence[VhdPath] = (),
        keeps_content: bool = False,
    ) -> OpenDisks:
        """Open all disks at `epoch`, or none. Raises ClusterError or OSError.

        With `boot`, the files of a new VM and of newly added disks are created first. `frozen` has
        a file for each disk, to open read-only in place of the one that the guest writes. With
        `keeps_content` nothing will be written, so a disk may be the parent of others.
        """
        if problem := check_workload_disks(
            spec.workload, tuple(disk.size_bytes for disk in spec.disks)
        ):
            raise Refused(problem)
        if not spec.volumes:
            return OpenDisks(epoch)
        if self.thread is None or self._volumes is None:
            raise Refused(
                f"{vm} needs volume {spec.volumes[0]}, but this node has no shared storage: start "
                "its agent with the portals of a SAN."
            )
        files = VmDisks(self._volumes, vm, epoch, spec, frozen, keeps_content)
        if boot:
            return await self._run_open(files.boot)
        if spec.saved is not None:
            return await self._run_open(files.resume)
        # The guest has had the files open all along, and a migration's blackout must be short.
        return await self._run_open(partial(files.open, self._prepared.get(vm)))

    async def _run_open(self, opening: Callable[[], Awaitable[OpenDisks]]) -> OpenDisks:
        """Like `run`, but close the disks if a cancellation reaches the disk thread too late."""
        opened: OpenDisks | None = None

        async def open_disks() -> OpenDisks:
            nonlocal opened
            opened = await opening()
            return opened

        async def close_if_opened() -> None:
            if opened is not None:
                await opened.close()

        try:
            return await self.run(open_disks())
        except asyncio.CancelledError:
            await asyncio.shield(self.run(close_if_opened()))
            raise

    async def prepare(self, vm: VmName, epoch: Epoch, spec: VmSpec) -> None:
        """Do what an incoming VM's `open` can do before the pause. Call `end_preparation` later."""
        if spec.disks and self._volumes is not None:
            prepared = self._prepared[vm] = PreparedDisks()
            await self.run(VmDisks(self._volumes, vm, epoch, spec).prepare(prepared))

    async def end_preparation(self, vm: VmName) -> None:
        """Close what `open` has not taken. The files may change once the migration has ended."""
        if (prepared := self._prepared.pop(vm, None)) is not None:
            await self.run(prepared.parents.close())

    async def open_added(self, vm: VmName, epoch: Epoch, spec: VmSpec, disk: VmDisk) -> VirtualDisk:
        """Open a disk of `spec` that is new to a running VM, and create its file if need be.

        Raises like `open`, and then leaves no new file.
        """
        files = VmDisks(self.volumes, vm, epoch, spec)

        async def add() -> OpenDisks:
            return OpenDisks(epoch, (await files.add(disk),))

        return (await self._run_open(add)).disks[0]

    async def check_paths_free(self, vm: VmName, spec: VmSpec) -> None:
        """Raise `FileExists` if the location in `spec` has a file where the VM needs one."""
        await self.run(_check_paths_free(self.volumes, vm, spec))

    async def create_and_open(
        self, vm: VmName, epoch: Epoch, spec: VmSpec, copied: Tree = NO_TREE
    ) -> OpenDisks:
        """Create and open the VM's disks at the location in `spec`. Raises like `open`.

        Call `check_paths_free` first. `copied` is from `copy_frozen`.
        """
        if self.thread is None or self._volumes is None:
            raise Refused(f"{vm} cannot be moved: this node has no shared storage.")
        files = VmDisks(self._volumes, vm, epoch, replace(spec, has_layers=False))
        return await self._run_open(partial(files.create, copied))

    async def copy_frozen(self, vm: VmName, epoch: Epoch, old: VmSpec, new: VmSpec) -> Tree:
        """Copy a running VM's checkpoints and the disks below them, and return their tree."""

        async def copy() -> Tree:
            source, target = self.checkpoint_files(vm, old), self.checkpoint_files(vm, new)
            if (tree := await source.read_tree()).revision:
                await copy_frozen(tree, source, old, target, new, epoch)
            return tree

        return await self.run(copy()) if old.home else NO_TREE

    async def write_configuration(
        self, vm: VmName, spec: VmSpec, identities: Identities | None = None
    ) -> None:
        """Write the VM's configuration to the location in `spec`, once its disks are complete.

        `identities` are those of files that the configuration does not know yet.
        """
        assert self._volumes is not None, "requires shared storage"
        await self.run(update_configuration(self._volumes, vm, spec, identities or {}))

    async def close(self, opened: OpenDisks) -> None:
        if opened.disks:
            await self.run(opened.close())

    async def run(self, work: Coroutine[Any, Any, T]) -> T:
        """Run `work` on the disk thread's event loop, as all use of open disks must."""
        assert self.thread is not None, "requires a disk thread"
        return await self.thread.run(work)

    # ---- saved state

    async def save(self, paused: PausedVm) -> None:
        """Write the VM's memory to its folder. Raises ClusterError or OSError."""
        await self.run_for(
            paused.spec, write_memory(self.folder_for(paused.vm, paused.spec), paused)
        )

    async def restore(self, paused: PausedVm) -> None:
        """Read the VM's saved memory. Raises like `save`."""
        await self.run_for(
            paused.spec, read_memory(self.folder_for(paused.vm, paused.spec), paused)
        )

    async def delete_saved_state(self, vm: VmName, spec: VmSpec) -> None:
        """Delete a saved state that has been restored or discarded."""
        folder = self.folder_for(vm, spec)
        await self.run_for(spec, folder.remove_state(spec.home, state_folder(spec.folder_of(vm))))

    def folder_for(self, vm: VmName, spec: VmSpec) -> VhdFolder:
        """Return the VM's storage: the shared volumes, or a local folder if it has no home
        volume.
        """
        if not spec.home:
            return self._local
        if self._volumes is None:
            raise Refused(
                f"{vm} has its files on {spec.home}, but this node has no shared storage."
            )
        return self._volumes

    def checkpoint_files(self, vm: VmName, spec: VmSpec) -> CheckpointFiles:
        return CheckpointFiles(self.folder_for(vm, spec), spec.home, spec.folder_of(vm))

    def local_checkpoint_files(self, folder: VmName) -> CheckpointFiles:
        return CheckpointFiles(self._local, NO_VOLUME, folder)

    async def run_for(self, spec: VmSpec, work: Coroutine[Any, Any, T]) -> T:
        """Run `work` on the event loop that owns the VM's folder."""
        return await (self.run(work) if spec.home else work)

    # ---- the node's copy of the configuration

    def register(self, vm: VmName, epoch: Epoch, spec: VmSpec) -> None:
        """Atomically record that the VM is on this node at `epoch`. Raises OSError."""
        self._folder.mkdir(mode=0o700, parents=True, exist_ok=True)
        temporary = self._path(vm).with_suffix(".new")
        fd = os.open(temporary, os.O_WRONLY | os.O_CREAT | os.O_TRUNC | os.O_CLOEXEC, 0o600)
        try:
            os.write(fd, format_configuration(vm, spec, epoch).encode())
        finally:
            os.close(fd)
        temporary.replace(self._path(vm))

    def unregister(self, vm: VmName) -> None:
        """Remove the node's copy of the configuration. Idempotent."""
        with contextlib.suppress(OSError):  # a leftover file is replaced when the VM returns
            self._path(vm).unlink()

    def _path(self, vm: VmName) -> Path:
        return self._folder / registration_name(vm)


async def _check_paths_free(volumes: VhdFolder, vm: VmName, spec: VmSpec) -> None:
    paths, folder = [(disk.volume, disk.path) for disk in spec.disks], spec.folder_of(vm)
    paths += [(spec.home, configuration_path(folder)), (spec.home, tree_path(folder))]
    for volume, path in paths:
        if volume and await volumes.exists(volume, path):
            raise FileExists(
                f"{volume}/{path.lstrip('/')} already exists, and is not this VM's to overwrite."
            )

"""Runs the steps of a disk job, on the disk thread's event loop."""

import contextlib
import uuid
from collections.abc import AsyncIterator, Callable
from dataclasses import replace
from functools import partial
from pathlib import Path

from agent.storage.errors import BadParent, Conflict, FileExists, PathLost, RequestInDoubt
from agent.storage.io.progress import note_progress, stall_timeout
from agent.storage.vdisk.io.interface import VhdFolder, VirtualDisk
from agent.storage.vhd.io import operations, whole_files
from agent.storage.vhd.io.chain import open_chain
from agent.storage.vhd.io.files import NO_EPOCH, NO_VM
from agent.vm.export_events import RunSteps, StepsRan
from agent.vm.io import vhdx
from agent.vm.io.disk_image import copy_image
from agent.vm.io.local_folder import LocalFolder
from protocol.errors import ClusterError, NotReady, Refused
from protocol.messages.disk_jobs import CANCELLED, Effect, VhdAction, VhdFacts, VhdStep
from protocol.names import NO_VOLUME, VmDisk
from protocol.vm_files import VhdPath, is_vhdx

IMAGE_STALL_TIMEOUT_S = 60.0


def path_of(disk: VmDisk) -> VhdPath:
    return VhdPath(disk.volume, disk.path)


async def create_disk(store: VhdFolder, disk: VmDisk) -> None:
    """Create a disk's file. An existing one of that kind and size is kept."""
    parent = None if disk.parent is None else path_of(disk.parent)
    await store.make_vhd(disk.volume, disk.path, disk.size_bytes, disk.kind, parent)


@contextlib.asynccontextmanager
async def open_outside(
    folder: LocalFolder, path: str, scratch: LocalFolder, check_wanted: Callable[[], None]
) -> AsyncIterator[VirtualDisk]:
    """Open a disk that is not the lab's, to read. A VHDX is read by way of a temporary VHD."""
    name = path.lstrip("/")
    async with contextlib.AsyncExitStack() as stack:
        if is_vhdx(path):
            source = folder.root / name
            folder, path = scratch, f"import-{uuid.uuid4().hex}.vhd"
            stack.push_async_callback(folder.remove_file, NO_VOLUME, path)
            await vhdx.from_vhdx(source, folder.root / path, name, check_wanted)
        try:
            disk = await folder.open_vhd(NO_VOLUME, path, NO_VM, NO_EPOCH, False)
        except BadParent as error:
            raise BadParent(f"{name} is a differencing disk. {error.message}") from error
        async with disk:
            yield disk


class DiskJob:
    """One run of a job. The agent's loop may set the two flags at any time."""

    def __init__(self, order: RunSteps, store: VhdFolder, scratch: LocalFolder) -> None:
        self.order = order
        self.is_cancelled = False
        self.is_node_leaving = False
        self._store = store
        self._scratch = scratch
        self._merged_into: VmDisk | None = None
        """A merge works in place, so its first write to a parent is its commit."""

    async def run(self) -> StepsRan:
        """Run the steps. The result has the facts that the last step found."""
        facts = None
        try:
            for step in self.order.steps:
                facts = await whole_files.when_closed(partial(self._run_step, step))
        except (ClusterError, OSError) as error:
            return self.failure(error)
        return StepsRan(self.order.job, facts=facts)

    def failure(self, error: Exception) -> StepsRan:
        reason, effect = str(error), Effect.NONE
        if isinstance(error, NotReady | Conflict | PathLost | RequestInDoubt):
            effect = Effect.UNKNOWN
        elif isinstance(error, whole_files.PartlyDone):
            effect = Effect.PARTIAL
        elif self._merged_into is not None:
            effect = Effect.PARTIAL
            reason = (
                f"{reason.rstrip('.')}. The disk reads as before, but some of its data is now in "
                f"{path_of(self._merged_into)} too: repeat the merge."
            )
        return StepsRan(self.order.job, reason, type(error).__name__, effect=effect)

    def _check_wanted(self, done: int = 0, total: int = 0) -> None:
        if self.is_node_leaving:
            raise NotReady("The node is leaving the cluster.")
        if self.is_cancelled and self._merged_into is None:
            raise Refused(f"{CANCELLED}.")

    async def _run_step(self, step: VhdStep) -> VhdFacts | None:
        store, disk, where = self._store, step.disk, path_of(step.disk)
        self._check_wanted()
        await self._check_no_children(step)
        match step.action:
            case VhdAction.CREATE if step.is_disk_image:
                await self._create_from_image(step)
            case VhdAction.CREATE | VhdAction.COPY:
                await self._create(step)
            case VhdAction.COPY_FILE | VhdAction.MOVE_FILE:
                assert step.source is not None, step
                is_copy = step.action is VhdAction.COPY_FILE
                await (whole_files.copy if is_copy else whole_files.move)(
                    store,
                    source=path_of(step.source),
                    to=where,
                    parent=path_of(disk.parent) if disk.parent else None,
                    replaces=step.replaces,
                    on_progress=self._check_wanted,
                    temporary_path=step.temporary_path(self.order.job),
                )
            case VhdAction.DELETE:
                await operations.remove_vhd(store, where)
            case VhdAction.RESERVE:
                await store.remove_file(disk.volume, disk.path)
                if disk.size_bytes:
                    await store.create_file(disk.volume, disk.path, disk.size_bytes)
            case VhdAction.RESIZE:
                await operations.resize_vhd(store, where, disk.size_bytes)
            case VhdAction.COMPACT:
                temporary_path = step.temporary_path(self.order.job)
                await whole_files.compact(store, where, self._check_wanted, temporary_path)
            case VhdAction.MERGE:
                await self._merge(disk)
            case VhdAction.SET_PARENT:
                await operations.set_parent(store, where, path_of(disk.chain[1]))
            case VhdAction.INSPECT | VhdAction.CHECK:
                if step.action is VhdAction.CHECK:
                    await operations.check_vhd(store, where)
                info = await operations.inspect_vhd(store, where)
                return VhdFacts(
                    kind=info.kind,
                    size_bytes=info.size_bytes,
                    file_bytes=info.file_bytes,
                    block_bytes=info.block_bytes,
                    identifier=str(uuid.UUID(bytes=info.uuid)),
                    parent=str(info.parent or ""),
                )
        return None

    async def _check_no_children(self, step: VhdStep) -> None:
        """Refuse a step that would change or take away a parent. A missing one can be put back."""
        match step.action:
            case VhdAction.RESIZE | VhdAction.DELETE | VhdAction.MOVE_FILE:
                changed = step.written
            case VhdAction.COPY_FILE if step.replaces:
                changed = step.written
            case VhdAction.MERGE:
                changed = step.disk.chain[1:2]
            case _:
                return
        merged = path_of(step.disk) if step.action is VhdAction.MERGE else None
        for disk in changed:
            if await self._store.exists(disk.volume, disk.path):
                await self._store.check_no_children(
                    path_of(disk), merged, step.nodes_without_children
                )

    async def _merge(self, disk: VmDisk) -> None:
        def on_progress(done: int, total: int) -> None:
            self._merged_into = disk.parent
            self._check_wanted()

        await operations.merge_vhd(self._store, path_of(disk), on_progress=on_progress)
        self._merged_into = disk.parent

    async def _create(self, step: VhdStep) -> None:
        """Create a disk, blank or as a copy. The data of an existing file is never changed."""
        store, disk = self._store, step.disk
        async with contextlib.AsyncExitStack() as stack:
            content = await self._open_content(step, stack)
            if await store.exists(disk.volume, disk.path):
                return await self._check_existing(disk, content)
            path = step.temporary_path(self.order.job)
            async with whole_files.built_beside(store, path_of(disk), path):
                await create_disk(store, replace(disk, path=path))
                if content is not None:
                    async with await open_chain(store, VhdPath(disk.volume, path)) as new:
                        await operations.copy_disk(content, new, self._check_wanted)
                self._check_wanted()

    async def _create_from_image(self, step: VhdStep) -> None:
        store = self._store
        disk = step.disk
        if await store.exists(disk.volume, disk.path):
            # From an earlier run, an export, or a first start that was cut short.
            return await self._fill(disk, step.file)
        path = step.temporary_path(self.order.job)
        async with whole_files.built_beside(store, path_of(disk), path):
            await self._fill(replace(disk, path=path), step.file)

    async def _fill(self, disk: VmDisk, image: str) -> None:
        def on_progress(done: int, total: int) -> None:
            note_progress()  # local storage reports none of its own
            self._check_wanted()

        try:
            async with stall_timeout(IMAGE_STALL_TIMEOUT_S):
                await create_disk(self._store, disk)
                async with await open_chain(self._store, path_of(disk)) as new:
                    await copy_image(image, new, on_progress)
        except TimeoutError:
            raise NotReady(
                f"The copy of {image} made no progress for {IMAGE_STALL_TIMEOUT_S:g} s: check "
                f"that the node reaches {disk.volume}."
            ) from None

    async def _open_content(
        self, step: VhdStep, stack: contextlib.AsyncExitStack
    ) -> VirtualDisk | None:
        if step.source is not None:
            source = await open_chain(self._store, path_of(step.source), writable=False)
            return await stack.enter_async_context(source)
        if not step.file:
            return None
        folder, name = LocalFolder(Path(step.file).parent), Path(step.file).name
        outside = open_outside(folder, name, self._scratch, self._check_wanted)
        return await stack.enter_async_context(outside)

    async def _check_existing(self, disk: VmDisk, content: VirtualDisk | None) -> None:
        """Accept what an earlier run of the job has committed, and refuse any other file."""
        await create_disk(self._store, disk)  # checks the kind, the size and the parent
        if content is not None:
            async with await open_chain(self._store, path_of(disk), writable=False) as existing:
                if not await operations.has_same_content(content, existing):
                    raise FileExists(f"{path_of(disk)} already exists: choose another path.")

"""Attaches a VM's virtual disks: opens them at the VM's epoch and serves its worker's I/O."""

import asyncio
import contextlib
from collections.abc import Callable, Coroutine
from dataclasses import replace
from typing import Any

from agent.actions import MirrorStorage
from agent.events import (
    Event,
    MirrorFailed,
    VmDiskLost,
    VmDiskRecovered,
    VmDiskRequestRejected,
    VmDiskStalled,
)
from agent.storage.errors import NoSpace, VolumeFull
from agent.storage.io.meter import IoMeter
from agent.storage.vdisk.io.mirror import MirroredDisk
from agent.storage.vdisk.io.ring import RingRequest
from agent.storage.vdisk.io.server import (
    DRAIN_TIMEOUT_S,
    FATAL_ERRORS,
    RETRY_INTERVAL_S,
    DiskServer,
)
from agent.storage.vhd.io.chain import Chain
from agent.vm.io.disk_jobs import path_of
from agent.vm.io.files import VmStorage
from agent.vm.io.storage_move import StorageMover
from agent.vm.io.vm_disks import OpenDisks
from agent.vm.io.worker_handle import VmWorker
from protocol.errors import ClusterError, NotReady, Refused
from protocol.io.os_errors import in_words
from protocol.names import Epoch, VmDisk, VmName, VmSpec


class DiskAttachment:
    """The disks of one VM. Call `open`, `serve`, `set_epoch` for each new epoch, then `close`."""

    def __init__(
        self, vm: VmName, spec: VmSpec, storage: VmStorage, feed: Callable[[Event], None]
    ) -> None:
        self.meter = IoMeter()
        self._vm = vm
        self._spec = spec
        self._storage = storage
        self._feed = feed
        self._loop = asyncio.get_running_loop()
        self._opened: OpenDisks | None = None
        self._opening: asyncio.Task[OpenDisks] | None = None
        self._reopening: asyncio.Task[None] | None = None
        self._changing: asyncio.Task[None] | None = None
        self._server: DiskServer | None = None
        self._mover: StorageMover | None = None
        self._closing_tasks: set[asyncio.Task[None]] = set()
        self._epoch = Epoch(0)
        self._is_closing = False

    async def open(self, epoch: Epoch, *, boot: bool) -> None:
        """Open the disks. Raises ClusterError or OSError. If cancelled, `close` cleans up."""
        assert self._opening is None, "open() may be called only once"
        work = self._open_disks(epoch, boot=boot)
        self._opening = asyncio.create_task(work)
        self._opened = await asyncio.shield(self._opening)

    def open_without_files(self, epoch: Epoch) -> None:
        """Like `open`, for a local VM whose first files a storage move is about to create."""
        assert not self._spec.volumes, "the VM has files to open"
        self._opened = OpenDisks(epoch)

    async def _open_disks(self, epoch: Epoch, *, boot: bool) -> OpenDisks:
        """Open the disks, wrapped so that they can be mirrored to another volume while in use."""
        opened = await self._storage.open(self._vm, epoch, self._spec, boot=boot)
        return OpenDisks(epoch, tuple(MirroredDisk(disk) for disk in opened.disks))

    async def serve(self, worker: VmWorker) -> None:
        """Start serving the disk requests of the worker's guest."""
        if worker.ring is None or self._opened is None or self._is_closing:
            return
        self._server = DiskServer(
            self._vm,
            worker.ring,
            worker.doorbell_fd,
            worker.command_fd,
            on_error=self._forward_status,
            on_refused=self._forward_refusal,
            meter=self.meter,
        )
        await self._storage.run(self._server.serve(*self._opened.disks))

    def set_blocked(self, is_blocked: bool) -> None:
        """Block or unblock new requests.

        They are blocked while the guest is paused for migration.
        """
        if self._server is not None:
            self._server.set_blocked(is_blocked)

    def set_epoch(self, epoch: Epoch) -> None:
        """Reopen the disks if they were opened at an older epoch.

        The guest's I/O waits meanwhile.
        """
        if not (self._opened and self._opened.disks) or self._is_closing:
            return
        is_same, self._epoch = self._epoch == epoch, epoch
        if self._opened.epoch == epoch or self._mover is not None:
            return  # during a storage move, reopening waits for the decision
        if is_same and self._reopening is not None and not self._reopening.done():
            return  # already being reopened
        if self._reopening is not None:
            self._reopening.cancel()
        self._reopening = asyncio.create_task(self._reopen(epoch, self._reopening))

    async def _reopen(self, epoch: Epoch, previous: asyncio.Task[None] | None) -> None:
        if previous is not None:
            await asyncio.gather(previous, return_exceptions=True)
        while not self._is_closing:
            work = self._open_disks(epoch, boot=False)
            self._opening = asyncio.create_task(work)
            try:
                await asyncio.wait({self._opening}, timeout=RETRY_INTERVAL_S)
                if not self._opening.done():  # another node may still have them open
                    self._feed(
                        VmDiskStalled(self._vm, "its disks are not available on this node yet")
                    )
                reopened = await asyncio.shield(self._opening)
            except asyncio.CancelledError:
                self._abandon(self._opening)
                raise
            except (ClusterError, OSError) as error:
                is_fatal = isinstance(error, FATAL_ERRORS)
                self._feed(
                    VmDiskLost(self._vm, in_words(error)) if is_fatal else self._stalled_by(error)
                )
                await asyncio.sleep(RETRY_INTERVAL_S)
                continue
            old, self._opened = self._opened, reopened
            await asyncio.shield(self._start_closing(self._replace_handles(old, reopened)))
            return

    def _abandon(self, opening: asyncio.Task[OpenDisks]) -> None:
        """Cancel an open, or close its disks if it has already succeeded."""
        if not opening.done():
            opening.cancel()
        elif not opening.cancelled() and opening.exception() is None:
            self._opening = None
            self._start_closing(self._storage.close(opening.result()))

    async def _replace_handles(self, old: OpenDisks | None, reopened: OpenDisks) -> None:
        if self._server is not None:
            await self._storage.run(self._server.serve(*reopened.disks))
        if not self._is_closing and (self._server is None or not self._server.is_stuck):
            self._feed(VmDiskRecovered(self._vm))
        if old is not None:
            await self._storage.close(old)

    def _start_closing(self, work: Coroutine[Any, Any, None]) -> asyncio.Task[None]:
        """Run `work` in a task that `close` waits for, and that nothing cancels."""
        closing = asyncio.create_task(work)
        self._closing_tasks.add(closing)
        closing.add_done_callback(self._closing_tasks.discard)
        return closing

    def chains(self) -> list[Chain]:
        """Return the open disks, for a checkpoint. Raises `Refused` if they are being replaced."""
        if (
            self._opened is None
            or self._mover is not None
            or (self._opened.disks and not self._is_current)
        ):
            raise Refused("its disks are being opened or moved: try again")
        inner = [disk.disk for disk in self._opened.disks if isinstance(disk, MirroredDisk)]
        return [disk for disk in inner if isinstance(disk, Chain)]

    # ---- changes while the guest runs

    def rename(self, vm: VmName) -> None:
        self._spec = replace(self._spec, folder=self._spec.folder_of(self._vm))
        self._vm = vm

    def has_open(self, disk: VmDisk) -> bool:
        return self._opened is not None and path_of(disk) in map(path_of, self._spec.disks)

    async def hot_plug(self, spec: VmSpec, epoch: Epoch) -> None:
        """Open the disk that `spec` adds, or close the one that it lacks. Raises like `open`."""
        await self._change(self._hot_plug(spec, epoch))

    async def resize(self, disk: VmDisk) -> tuple[VmDisk, ...]:
        """Give an open disk the size of `disk`, and return the VM's disks. Raises like `open`."""
        await self._change(self._resize(disk))
        return self._spec.disks

    async def _change(self, work: Coroutine[Any, Any, None]) -> None:
        """Run `work` so that `close` can end it, as it may wait for a volume indefinitely."""
        changing = self._changing = asyncio.create_task(work)
        await asyncio.wait({changing})
        if changing.cancelled():
            raise NotReady(f"{self._vm} was stopped meanwhile.")
        await changing

    async def _current_disks(self) -> OpenDisks:
        """Wait until the disks are open at the VM's epoch."""
        if self._reopening is not None:
            await asyncio.wait({self._reopening})
        if self._opened is None or self._is_closing:
            raise NotReady(f"{self._vm} was stopped meanwhile.")
        return self._opened

    async def _hot_plug(self, spec: VmSpec, epoch: Epoch) -> None:
        old = await self._current_disks()
        unclaimed = dict(zip(map(path_of, self._spec.disks), old.disks, strict=True))
        disks = [
            unclaimed.pop(path_of(disk))
            if path_of(disk) in unclaimed
            else MirroredDisk(await self._storage.open_added(self._vm, epoch, spec, disk))
            for disk in spec.disks
        ]
        self._spec, self._opened, self._opening = spec, OpenDisks(epoch, tuple(disks)), None
        self._epoch = epoch
        await self._storage.close(OpenDisks(epoch, tuple(unclaimed.values())))
        if self._server is not None and not self._is_closing:
            await self._storage.run(self._server.serve(*disks))

    async def _resize(self, disk: VmDisk) -> None:
        await self._current_disks()
        disks = list(self._spec.disks)
        index = list(map(path_of, disks)).index(path_of(disk))
        await self._storage.run(self.chains()[index].resize(disk.size_bytes))
        disks[index] = replace(disks[index], size_bytes=disk.size_bytes)
        self._spec = replace(self._spec, disks=tuple(disks))
        with contextlib.suppress(ClusterError, OSError):  # the next boot writes it too
            await self._storage.write_configuration(self._vm, self._spec)

    # ---- storage migration

    def mirror(self, order: MirrorStorage) -> None:
        """Start copying the files to the location in `order.spec`, mirroring all writes."""
        ready = self._opened is not None and (
            self._opened.epoch == order.epoch or not self._opened.disks
        )
        if self._opened is None or not ready or self._mover is not None or self._is_closing:
            reason = "its disks are being opened or moved"
            self._feed(MirrorFailed(self._vm, order.move, reason))
            return
        disks = [disk for disk in self._opened.disks if isinstance(disk, MirroredDisk)]
        self._mover = StorageMover(order, self._storage, disks, self._feed, self._spec)
        self._mover.begin()

    def leave_mirror(self, move: int) -> None:
        if (mover := self._mover) is not None and mover.order.move == move:
            mover.abort()
            self._finish_move(mover)

    def switch(self, move: int, spec: VmSpec) -> None:
        mover = self._mover
        assert mover is not None, "no such move was started"
        assert mover.order.move == move, "no such move was started"
        self._spec = spec
        mover.commit()
        self._finish_move(mover)

    def _finish_move(self, mover: StorageMover) -> None:
        """Close the abandoned location in the background, as its volume may be unavailable."""
        self._mover = None
        self._start_closing(mover.wait_closed())
        if self._epoch:
            self.set_epoch(self._epoch)

    async def close(self) -> None:
        """Stop all I/O and close the disks. Call it after the worker has been killed."""
        self._is_closing = True
        if self._reopening is not None:
            self._reopening.cancel()
            await asyncio.gather(self._reopening, return_exceptions=True)
        if self._changing is not None:
            await asyncio.wait({self._changing}, timeout=DRAIN_TIMEOUT_S)
            self._changing.cancel()
            await asyncio.wait({self._changing})
        if self._server is not None:
            await self._storage.run(self._server.stop())
        if self._mover is not None:
            await self._mover.wait_closed(bounded=True)
        if self._closing_tasks:
            await asyncio.wait(self._closing_tasks, timeout=DRAIN_TIMEOUT_S)
        opened = {id(self._opened): self._opened} if self._opened is not None else {}
        if self._opening is not None:  # its caller may have been cancelled
            await asyncio.wait({self._opening}, timeout=DRAIN_TIMEOUT_S)
            self._opening.cancel()
            (late,) = await asyncio.gather(self._opening, return_exceptions=True)
            if isinstance(late, OpenDisks):
                opened[id(late)] = late
        self._opened = self._opening = self._server = None
        for disks in opened.values():
            await self._storage.close(disks)

    def _forward_status(self, error: Exception | None, is_final: bool) -> None:
        """Forward a disk status change. Called on the disk thread's event loop."""
        # The error itself stays here: its traceback holds views of the guest's buffers.
        stall = None if error is None else self._stalled_by(error)
        self._loop.call_soon_threadsafe(self._on_status, stall, is_final)

    def _stalled_by(self, error: Exception) -> VmDiskStalled:
        if isinstance(error, VolumeFull | NoSpace):
            return VmDiskStalled(self._vm, f"it has run out of disk space: {error}", is_full=True)
        return VmDiskStalled(self._vm, str(error))

    def _on_status(self, stall: VmDiskStalled | None, is_final: bool) -> None:
        """Emit a disk event. An error on a stale handle is not fatal, as it will be reopened."""
        if stall is None:
            self._feed(VmDiskRecovered(self._vm))
        elif is_final and self._is_current and not self._is_closing:
            self._feed(VmDiskLost(self._vm, stall.reason))
        else:
            self._feed(stall)

    @property
    def _is_current(self) -> bool:
        """Whether the disks are open at the VM's newest epoch."""
        reopens = self._reopening is not None and not self._reopening.done()
        opened = None if self._opened is None else self._opened.epoch
        return not reopens and self._epoch in (Epoch(0), opened)

    def _forward_refusal(self, request: RingRequest) -> None:
        """Forward a refused request. Called on the disk thread's event loop."""
        event = VmDiskRequestRejected(self._vm, request.epoch, request.operation.name.lower())
        self._loop.call_soon_threadsafe(self._feed, event)

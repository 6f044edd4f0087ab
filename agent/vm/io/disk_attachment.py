"""Attaches a VM's virtual disks: opens them at the VM's epoch and serves its worker's I/O."""

import asyncio
from collections.abc import Callable

from agent.actions import MirrorStorage
from agent.events import DiskFlows, DiskGone, DiskRefused, DiskStuck, Event, MirrorFailed
from agent.storage.vdisk.io.mirror import MirroredDisk
from agent.storage.vdisk.io.ring import Wanted
from agent.storage.vdisk.io.server import AGAIN_S, END_WITHIN_S, FINAL, DiskServer
from agent.vm.io.files import OpenDisks, Storage
from agent.vm.io.storage_move import Relocation
from agent.vm.io.worker_handle import VmWorker
from protocol.errors import ClusterError
from protocol.names import Epoch, VmName, VmSpec


class DiskOfVm:
    """The disks of one VM. Call `open`, `serve`, `set_epoch` for each new epoch, then `close`."""

    def __init__(
        self, vm: VmName, spec: VmSpec, storage: Storage, feed: Callable[[Event], None]
    ) -> None:
        self._vm = vm
        self._spec = spec
        self._storage = storage
        self._feed = feed
        self._loop = asyncio.get_running_loop()
        self._opened: OpenDisks | None = None
        self._opening: asyncio.Task[OpenDisks] | None = None
        self._reopening: asyncio.Task[None] | None = None
        self._server: DiskServer | None = None
        self._relocation: Relocation | None = None
        self._left: set[asyncio.Task[None]] = set()
        self._epoch = Epoch(0)
        self._is_ending = False

    async def open(self, epoch: Epoch, *, boot: bool) -> None:
        """Open the disks. Raises ClusterError or OSError. If cancelled, `close` cleans up."""
        assert self._opening is None, "open() may be called only once"
        work = self._fresh(epoch, boot=boot)
        self._opening = asyncio.create_task(work)
        self._opened = await asyncio.shield(self._opening)

    async def _fresh(self, epoch: Epoch, *, boot: bool) -> OpenDisks:
        """Open the disks, wrapped so that they can be mirrored to another volume while in use."""
        opened = await self._storage.open(self._vm, epoch, self._spec, boot=boot)
        return OpenDisks(epoch, tuple(MirroredDisk(disk) for disk in opened.disks))

    async def serve(self, worker: VmWorker) -> None:
        """Start serving the disk requests of the worker's guest."""
        if worker.ring is None or self._opened is None or self._is_ending:
            return
        self._server = DiskServer(
            self._vm,
            worker.ring,
            worker.asked_fd,
            worker.command_fd,
            trouble=self._trouble,
            refused=self._refused,
        )
        await self._storage.run(self._server.serve(self._opened.disks[0]))

    def shut(self, is_shut: bool) -> None:
        """Block or unblock new requests.

        They are blocked while the guest is paused for migration.
        """
        if self._server is not None:
            self._server.shut(is_shut)

    def live_by(self, epoch: Epoch) -> None:
        """Reopen the disks if they were opened at an older epoch.

        The guest's I/O waits meanwhile.
        """
        if not (self._opened and self._opened.disks) or self._is_ending:
            return
        is_same, self._epoch = self._epoch == epoch, epoch
        if self._opened.epoch == epoch or self._relocation is not None:
            return  # during a storage move, reopening waits for the decision
        if is_same and self._reopening is not None and not self._reopening.done():
            return  # already being reopened
        if self._reopening is not None:
            self._reopening.cancel()
        self._reopening = asyncio.create_task(self._reopen(epoch, self._reopening))

    async def _reopen(self, epoch: Epoch, before: asyncio.Task[None] | None) -> None:
        if before is not None:
            await asyncio.gather(before, return_exceptions=True)
        while not self._is_ending:
            work = self._fresh(epoch, boot=False)
            self._opening = asyncio.create_task(work)
            try:
                await asyncio.wait({self._opening}, timeout=AGAIN_S)
                if not self._opening.done():  # another node may still have them open
                    self._feed(DiskStuck(self._vm, "its disks are not available on this node yet"))
                fresh = await asyncio.shield(self._opening)
            except asyncio.CancelledError:
                self._opening.cancel()  # nothing else would close it
                raise
            except (ClusterError, OSError) as error:
                kind = DiskGone if isinstance(error, FINAL) else DiskStuck
                self._feed(kind(self._vm, str(error)))
                await asyncio.sleep(AGAIN_S)
                continue
            old, self._opened = self._opened, fresh
            if self._server is not None:
                await self._storage.run(self._server.serve(fresh.disks[0]))
            self._feed(DiskFlows(self._vm))
            if old is not None:
                await self._storage.close(old)
            return

    # ---- storage migration

    def mirror(self, order: MirrorStorage) -> None:
        """Start copying the files to the location in `order.spec`, mirroring all writes."""
        ready = self._opened is not None and self._opened.epoch == order.epoch
        if self._opened is None or not ready or self._relocation is not None or self._is_ending:
            reason = "its disks are being opened or moved"
            self._feed(MirrorFailed(self._vm, order.move, reason))
            return
        disks = [disk for disk in self._opened.disks if isinstance(disk, MirroredDisk)]
        self._relocation = Relocation(order, self._storage, disks, self._feed)
        self._relocation.begin()

    def leave_mirror(self, move: int) -> None:
        if (relocation := self._relocation) is not None and relocation.order.move == move:
            relocation.leave()
            self._decided(relocation)

    def switch(self, move: int, spec: VmSpec) -> None:
        relocation = self._relocation
        assert relocation is not None, "no such move was started"
        assert relocation.order.move == move, "no such move was started"
        self._spec = spec
        relocation.switch()
        self._decided(relocation)

    def _decided(self, relocation: Relocation) -> None:
        """Close the abandoned location in the background, as its volume may be unavailable."""
        self._relocation = None
        closing = asyncio.create_task(relocation.ended())
        self._left.add(closing)
        closing.add_done_callback(self._left.discard)
        if self._epoch:
            self.live_by(self._epoch)

    async def end(self) -> None:
        """Stop all I/O and close the disks. Call it after the worker has been killed."""
        self._is_ending = True
        if self._reopening is not None:
            self._reopening.cancel()
            await asyncio.gather(self._reopening, return_exceptions=True)
        if self._server is not None:
            await self._storage.run(self._server.end())
        if self._relocation is not None:
            await self._relocation.ended(at_once=True)
        if self._left:
            await asyncio.wait(self._left, timeout=END_WITHIN_S)
        opened = {id(self._opened): self._opened} if self._opened is not None else {}
        if self._opening is not None:  # its caller may have been cancelled
            await asyncio.wait({self._opening}, timeout=END_WITHIN_S)
            self._opening.cancel()
            (late,) = await asyncio.gather(self._opening, return_exceptions=True)
            if isinstance(late, OpenDisks):
                opened[id(late)] = late
        self._opened = self._opening = self._server = None
        for disks in opened.values():
            await self._storage.close(disks)

    def _trouble(self, reason: str, is_final: bool) -> None:
        """Forward a disk status change. Called on the disk thread's event loop."""
        self._loop.call_soon_threadsafe(self._turned, reason, is_final)

    def _turned(self, reason: str, is_final: bool) -> None:
        """Emit a disk event. An error on a stale handle is not fatal, as it will be reopened."""
        if not reason:
            self._feed(DiskFlows(self._vm))
        elif is_final and self._is_newest and not self._is_ending:
            self._feed(DiskGone(self._vm, reason))
        else:
            self._feed(DiskStuck(self._vm, reason))

    @property
    def _is_newest(self) -> bool:
        """Whether the disks are open at the VM's newest epoch."""
        reopens = self._reopening is not None and not self._reopening.done()
        opened = None if self._opened is None else self._opened.epoch
        return not reopens and self._epoch in (Epoch(0), opened)

    def _refused(self, wanted: Wanted) -> None:
        """Forward a refused request. Called on the disk thread's event loop."""
        event = DiskRefused(self._vm, wanted.epoch, wanted.deed.name.lower())
        self._loop.call_soon_threadsafe(self._feed, event)

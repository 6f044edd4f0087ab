"""The I/O of a storage migration: open the new files, mirror and copy, then close one side."""

import asyncio
from collections.abc import Callable, Coroutine, Sequence
from typing import Any

from agent.actions import MirrorStorage
from agent.events import Event, MirrorFailed, MirrorProgressed, MirrorSynced
from agent.storage.io.progress import ProgressWatch, stall_timeout
from agent.storage.vdisk.io.interface import VirtualDisk
from agent.storage.vdisk.io.mirror import MirroredDisk
from agent.vm.io.files import VmStorage
from agent.vm.io.vm_disks import OpenDisks
from protocol.checkpoints.tree import NO_TREE
from protocol.errors import ClusterError
from protocol.io.os_errors import in_words
from protocol.names import VmSpec

OPEN_TIMEOUT_S = 30.0
PROGRESS_INTERVAL_S = 0.25
CLOSE_TIMEOUT_S = 5.0
"""An unavailable volume keeps its files open until it returns. Shutdown does not wait for that."""


class StorageMover:
    """One storage move, on the agent's loop. Call `begin` once, then `abort` or `commit`."""

    def __init__(
        self,
        order: MirrorStorage,
        storage: VmStorage,
        disks: Sequence[MirroredDisk],
        feed: Callable[[Event], None],
        source: VmSpec | None = None,
    ) -> None:
        """`source` is the VM's spec before the move, which locates its checkpoints."""
        self.order = order
        self._source = source
        self._storage = storage
        self._disks = disks
        self._feed = feed
        self._loop = asyncio.get_running_loop()
        self._total_bytes = sum(disk.size_bytes for disk in disks)
        self._copied_bytes = 0
        self._reported_at = 0.0
        self._reported_errors: set[str] = set()
        self._opening: asyncio.Task[OpenDisks] | None = None
        self._is_mirrored = False
        self._is_decided = False
        self._copy_task: asyncio.Task[None] | None = None
        self._cleanup_task: asyncio.Task[None] | None = None

    def begin(self) -> None:
        self._copy_task = asyncio.create_task(self._run())

    # ---- copying

    async def _run(self) -> None:
        order = self.order
        try:
            storage, tree = self._storage, NO_TREE
            async with stall_timeout(OPEN_TIMEOUT_S):
                await storage.check_paths_free(order.vm, order.spec)
            self._emit(MirrorProgressed(order.vm, order.move, 0, self._total_bytes))
            if self._source is not None:
                tree = await storage.copy_frozen(order.vm, order.epoch, self._source, order.spec)
            work = storage.create_and_open(order.vm, order.epoch, order.spec, tree)
            progress = ProgressWatch()
            with progress.watching():
                self._opening = asyncio.create_task(work)
            while not await progress.wait({self._opening}, OPEN_TIMEOUT_S):
                self._report_error(_not_opened_reason())
            new_disks = self._opening.result()
            self._is_mirrored = True
            await self._storage.run(self._copy(new_disks))
            await storage.before_commit("move", order.vm)
            if order.spec.home:
                await self._storage.write_configuration(order.vm, order.spec, new_disks.identities)
        except TimeoutError:
            self._report_error(_not_opened_reason())
        except (ClusterError, OSError) as error:
            self._report_error(in_words(error))
        else:
            self._emit(MirrorSynced(order.vm, order.move))

    async def _copy(self, new_disks: OpenDisks) -> None:
        """Start mirroring all disks, then copy them. Runs on the disk thread's event loop."""
        for disk, destination in zip(self._disks, new_disks.disks, strict=True):
            disk.mirror(destination, self._on_mirror_error)
        specs = filter(None, [self._source, self.order.spec])
        queue = self._storage.copy_queue(disk.volume for spec in specs for disk in spec.disks)
        for disk in self._disks:
            await disk.copy(self._on_copied, queue)

    def _on_copied(self, length: int) -> None:
        self._copied_bytes += length
        now = asyncio.get_running_loop().time()
        if (
            now - self._reported_at >= PROGRESS_INTERVAL_S
            or self._copied_bytes == self._total_bytes
        ):
            self._reported_at = now
            self._loop.call_soon_threadsafe(
                self._emit,
                MirrorProgressed(
                    vm=self.order.vm,
                    move=self.order.move,
                    copied_bytes=self._copied_bytes,
                    total_bytes=self._total_bytes,
                ),
            )

    def _on_mirror_error(self, reason: str) -> None:
        if reason not in self._reported_errors:  # every blocked request reports the same error
            self._reported_errors.add(reason)
            self._loop.call_soon_threadsafe(self._report_error, reason)

    def _report_error(self, reason: str) -> None:
        self._emit(MirrorFailed(self.order.vm, self.order.move, reason))

    def _emit(self, event: MirrorProgressed | MirrorSynced | MirrorFailed) -> None:
        if not self._is_decided:
            self._feed(event)

    # ---- the decision

    def abort(self) -> None:
        """Keep the old location and close the new one."""
        self._finish(self._close_new())

    def commit(self) -> None:
        """Switch to the new location and close the old one."""
        assert self._is_mirrored, "only a mirrored move can be committed"
        self._finish(self._close_old())

    async def wait_closed(self, bounded: bool = False) -> None:
        """Wait until the abandoned location is closed, aborting an undecided move first.

        With `bounded`, wait at most `CLOSE_TIMEOUT_S`.
        """
        if self._cleanup_task is None:
            self.abort()
        assert self._cleanup_task is not None
        await asyncio.wait({self._cleanup_task}, timeout=CLOSE_TIMEOUT_S if bounded else None)

    def _finish(self, cleanup: Coroutine[Any, Any, None]) -> None:
        assert self._cleanup_task is None, "the move is already decided"
        self._is_decided = True
        self._cleanup_task = asyncio.create_task(cleanup)

    async def _close_new(self) -> None:
        if self._copy_task is not None:
            self._copy_task.cancel()
        if self._opening is None:
            await asyncio.gather(*filter(None, [self._copy_task]), return_exceptions=True)
            return
        if not self._opening.done():
            self._opening.cancel()
        (new_disks,) = await asyncio.gather(self._opening, return_exceptions=True)
        if isinstance(new_disks, OpenDisks):
            pairs = zip(self._disks, new_disks.disks, strict=True)
            await asyncio.gather(*(self._storage.run(_close_destination(*pair)) for pair in pairs))

    async def _close_old(self) -> None:
        await asyncio.gather(*(self._storage.run(disk.switch()) for disk in self._disks))


def _not_opened_reason() -> str:
    return f"its files could not be opened within {OPEN_TIMEOUT_S:g} s"


async def _close_destination(disk: MirroredDisk, destination: VirtualDisk) -> None:
    """Close `destination`, whether it is already a mirror or was only opened."""
    if disk.is_mirrored_in(destination):
        await disk.abort_mirror()
    else:
        await destination.close()

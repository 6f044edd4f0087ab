"""A virtual disk that can be mirrored to a new location while the guest uses it.

While mirrored, a write completes once both replicas have it, and the source is copied to the
destination, several chunks at a time. A chunk takes seconds on a slow link, so a guest write within
it goes to the source alone, and is copied afterwards. A copy and a guest write never overlap on the
destination. The caller decides the outcome, with `abort_mirror` or `switch`.
"""

import asyncio
from collections import deque
from collections.abc import Callable, Coroutine, Sequence
from typing import Any

from agent.storage.csv.io.bulk import CopyQueue
from agent.storage.io.concurrency import complete_all
from agent.storage.io.progress import ProgressWatch
from agent.storage.vdisk.io.interface import VirtualDisk
from agent.storage.vhd.blocks import merge_ranges, overlaps, split_range
from agent.storage.vhd.io.chain import Chain
from agent.storage.vhd.io.operations import differing_part
from agent.storage.vhd.io.pipeline import copy_chunks
from protocol.errors import ClusterError

CHUNK_BYTES = 1 << 20
IN_FLIGHT_CHUNKS_MAX = 8
"""Enough for a window of reads and one of writes at 1 Gbit/s."""

PREPARE_AHEAD_BYTES = 16 << 20
STALL_TIMEOUT_S = 5.0
"""A destination that has made no progress for this long is reported as failing."""

STALL_MESSAGE = f"the destination has not responded for {STALL_TIMEOUT_S:g} s"
RETRY_INTERVAL_S = 0.5
ZERO_CHUNK = bytes(CHUNK_BYTES)

Work = Coroutine[Any, Any, None]
ErrorCallback = Callable[[str], None]


async def _cancel_and_wait(tasks: Sequence[asyncio.Task[None]]) -> None:
    """Cancel the tasks, and wait until none of their I/O can reach a disk."""
    pending = {task for task in tasks if not task.done()}
    for task in pending:
        task.cancel()
    if pending:
        await asyncio.wait(pending)


class _Replica:
    """One replica of the disk and its in-flight I/O."""

    def __init__(self, disk: VirtualDisk) -> None:
        self.disk = disk
        self.progress = ProgressWatch()
        self.is_retired = False
        self.unmirrored_requests = 0
        """Number of in-flight requests that started while the disk was not mirrored."""

        self._tasks: set[asyncio.Task[None]] = set()

    def spawn(self, work: Work) -> asyncio.Task[None]:
        with self.progress.watching():
            task = asyncio.create_task(work)
        self._tasks.add(task)
        task.add_done_callback(self._on_task_done)
        return task

    def _on_task_done(self, task: asyncio.Task[None]) -> None:
        self._tasks.discard(task)
        if not task.cancelled():
            task.exception()  # mark it as retrieved; the waiter handles it

    async def cancel_all(self) -> None:
        """Cancel this replica's tasks and wait for them to end."""
        for task in self._tasks:
            task.cancel()
        if self._tasks:
            await asyncio.wait(self._tasks)


class MirroredDisk:
    """A `VirtualDisk` with an optional mirror. Use it only on the disk loop."""

    def __init__(self, disk: VirtualDisk) -> None:
        self._main = _Replica(disk)
        self._mirror: _Replica | None = None
        self._on_error: ErrorCallback | None = None
        self._writing: list[range] = []
        """Byte ranges of the guest's in-flight writes."""

        self._copying: list[range] = []
        """The byte ranges being copied."""

        self._rewritten: dict[range, list[range]] = {}
        """For each chunk that the guest may write to during its copy, what it has written."""

        self._unprepared: deque[range] = deque()
        """The ranges to copy for which the destination has not been asked to prepare."""

        self._preparing: set[asyncio.Task[None]] = set()
        self._copy_order = asyncio.Lock()
        self._waiters: set[asyncio.Future[None]] = set()

    @property
    def size_bytes(self) -> int:
        return self.disk.size_bytes

    @property
    def disk(self) -> VirtualDisk:
        """The replica that is authoritative."""
        return self._main.disk

    # ---- guest I/O

    async def read_into(self, offset: int, into: memoryview) -> None:
        while True:
            replica = self._main
            if self._mirror is None:
                return await self._run_unmirrored(replica, replica.disk.read_into(offset, into))
            task = replica.spawn(replica.disk.read_into(offset, into))
            try:
                await asyncio.wait({task})
            finally:
                await _cancel_and_wait([task])
            if not (replica.is_retired and task.cancelled()):
                return await task

    async def write(self, offset: int, buffers: Sequence[memoryview], fua: bool = False) -> None:
        """Write to all replicas.

        Overlapping writes are serialised, or the replicas could diverge.
        """
        byte_range = range(offset, offset + sum(memoryview(buffer).nbytes for buffer in buffers))
        while self._must_wait(byte_range):
            await self._wait_for_change()
        self._writing.append(byte_range)
        try:
            if chunk := self._writable_chunk(byte_range):
                self._rewritten[chunk].append(byte_range)
                await self._run_unmirrored(self._main, self.disk.write(offset, buffers, fua))
            else:
                await self._run_on_replicas(lambda disk: disk.write(offset, buffers, fua))
        finally:
            self._writing.remove(byte_range)
            self._notify()

    def _must_wait(self, write: range) -> bool:
        copying = [] if self._writable_chunk(write) else self._copying
        return any(overlaps(write, other) for other in copying + self._writing)

    def _writable_chunk(self, write: range) -> range | None:
        """Return the chunk that holds all of a write and will copy it again, if there is one."""
        for chunk in self._rewritten:
            if chunk.start <= write.start and write.stop <= chunk.stop:
                return chunk
        return None

    async def flush(self) -> None:
        await self._run_on_replicas(lambda disk: disk.flush())

    async def allocated(self) -> list[range]:
        return await self._main.disk.allocated()

    async def close(self) -> None:
        """Close the disk. All users must have stopped, and any mirror must have been aborted."""
        await self._main.cancel_all()
        await self._main.disk.close()

    # ---- mirroring

    def mirror(self, disk: VirtualDisk, on_error: ErrorCallback) -> None:
        """Start mirroring writes to `disk`. `on_error` is called when it fails or stalls."""
        assert self._mirror is None, "the disk is already mirrored"
        self._mirror, self._on_error = _Replica(disk), on_error

    def is_mirrored_in(self, disk: VirtualDisk) -> bool:
        return self._mirror is not None and self._mirror.disk is disk

    async def abort_mirror(self) -> None:
        """Drop the destination and release requests that are waiting for it."""
        if self._mirror is not None:
            replica, self._mirror = self._mirror, None
            await self._retire(replica)

    async def switch(self) -> None:
        """Make the destination the only replica and close the source."""
        assert self._mirror is not None, "cannot switch a disk that is not mirrored"
        replica, self._main, self._mirror = self._main, self._mirror, None
        await self._retire(replica)

    async def _retire(self, replica: _Replica) -> None:
        replica.is_retired, self._on_error = True, None
        self._notify()
        await replica.cancel_all()
        while replica.unmirrored_requests:
            await self._wait_for_change()
        await replica.disk.close()

    async def copy(
        self, on_progress: Callable[[int], None], queue: CopyQueue | None = None
    ) -> None:
        """Copy what is allocated, calling `on_progress` with each advance through the disk.

        Returns when the replicas are identical and the destination is flushed. Cancel it before
        calling `abort_mirror`. Copies between the same volumes should share a `queue`.
        """
        done = 0
        queue = queue or CopyQueue()

        async def copy_with_retries(part: range) -> None:
            while not await self._copy_chunk(part, queue):  # noqa: ASYNC110 - retry loop
                await asyncio.sleep(RETRY_INTERVAL_S)

        def on_copied(part: range) -> None:
            nonlocal done
            on_progress(part.stop - done)
            done = part.stop

        ranges = await self._ranges_to_copy()
        self._unprepared = deque(
            span for whole in ranges for span in split_range(whole, PREPARE_AHEAD_BYTES)
        )
        parts = (part for whole in ranges for part in split_range(whole, CHUNK_BYTES))
        await copy_chunks(parts, copy_with_retries, on_copied, in_flight_max=IN_FLIGHT_CHUNKS_MAX)
        if done < self.size_bytes:
            on_progress(self.size_bytes - done)
        while not await self._run_on_mirror(self._finish_copy):  # noqa: ASYNC110 - retry loop
            await asyncio.sleep(RETRY_INTERVAL_S)

    async def _finish_copy(self, destination: VirtualDisk) -> None:
        if self._preparing:  # another node may open the file next, and read its block table
            await asyncio.wait(self._preparing)
        await destination.flush()

    async def _ranges_to_copy(self) -> list[range]:
        while self._main.unmirrored_requests:  # they may still allocate blocks
            await self._wait_for_change()
        ranges: list[range] = []

        async def find(destination: VirtualDisk) -> None:
            ranges[:] = await differing_part(destination, self.disk).allocated()

        while not await self._run_on_mirror(find) or self._mirror is None:  # noqa: ASYNC110
            await asyncio.sleep(RETRY_INTERVAL_S)
        source = differing_part(self.disk, self._mirror.disk)
        while True:
            try:
                return merge_ranges(ranges + await source.allocated())
            except (ClusterError, OSError):  # the guest's own requests report errors on the source
                await asyncio.sleep(RETRY_INTERVAL_S)

    async def _copy_chunk(self, part: range, queue: CopyQueue) -> bool:
        """Copy one chunk. Return False if it must be retried."""
        self._copying.append(part)
        try:
            await self._wait_for_writes(part)
            self._rewritten[part] = []
            self._notify()
            if not await self._copy_in_pieces(part, queue):
                return False
            # From here on the guest's writes wait, so the second pass is the last.
            rewritten = merge_ranges(self._rewritten.pop(part))
            await self._wait_for_writes(part)
            return all(await complete_all(self._copy_range(each) for each in rewritten))
        finally:
            self._rewritten.pop(part, None)
            self._copying.remove(part)
            self._notify()

    async def _wait_for_writes(self, part: range) -> None:
        while any(overlaps(part, other) for other in self._writing):
            await self._wait_for_change()

    async def _copy_in_pieces(self, part: range, queue: CopyQueue) -> bool:
        failed_offsets: set[int] = set()

        # Neither raises, as that would cancel the other pieces and end their iSCSI session.
        async def read(offset: int, piece: memoryview) -> None:
            if not await self._read_source(offset, piece):
                failed_offsets.add(offset)

        async def write(offset: int, piece: memoryview) -> None:
            if not failed_offsets and not await self._write_destination(offset, piece):
                failed_offsets.add(offset)

        buffer = memoryview(bytearray(len(part)))
        await queue.run(read, write, part.start, buffer, self._copy_order)
        return not failed_offsets

    async def _copy_range(self, part: range) -> bool:
        """Copy without waiting in the queue, because the guest's writes wait for this."""
        data = memoryview(bytearray(len(part)))
        if not await self._read_source(part.start, data):
            return False
        return await self._write_destination(part.start, data)

    async def _read_source(self, offset: int, into: memoryview) -> bool:
        try:
            await self._main.disk.read_into(offset, into)
        except (ClusterError, OSError):
            return False  # the guest's own requests report errors on the source
        return True

    async def _write_destination(self, offset: int, data: memoryview) -> bool:
        if data.tobytes() == ZERO_CHUNK[: len(data)]:
            # Skip writing zeros if possible: unwritten blocks of a new file are read without
            # disk I/O.
            existing = memoryview(bytearray(len(data)))
            read = await self._run_on_mirror(lambda disk: disk.read_into(offset, existing))
            if read and existing.tobytes() == data.tobytes():
                return True
        self._prepare_ahead(offset)
        return await self._run_on_mirror(lambda disk: disk.write(offset, (data,)))

    def _prepare_ahead(self, offset: int) -> None:
        """Have the destination allocate what follows, or the link would idle at each first write.

        Only data leads here, so a long run of zeros stays unallocated. Errors are ignored, because
        the write tries again and reports them.
        """
        replica = self._mirror
        if replica is None or not isinstance(replica.disk, Chain):
            return
        while self._unprepared and self._unprepared[0].start < offset + PREPARE_AHEAD_BYTES:
            span = self._unprepared.popleft()
            if remaining := range(max(span.start, offset), span.stop):
                task = replica.spawn(replica.disk.prepare_write(remaining))
                self._preparing.add(task)
                task.add_done_callback(self._preparing.discard)

    async def _run_on_mirror(self, operation: Callable[[VirtualDisk], Work]) -> bool:
        """Run `operation` on the destination. Return False on failure, and report any error."""
        replica = self._mirror
        if replica is None:
            return False
        task = replica.spawn(operation(replica.disk))
        try:
            while not await replica.progress.wait({task}, STALL_TIMEOUT_S):
                self._report_error(STALL_MESSAGE)
        finally:
            await _cancel_and_wait([task])
        if task.cancelled():
            return False
        if error := task.exception():
            self._report_error(str(error))
        return error is None

    # ---- running a request on each replica

    async def _run_unmirrored(self, replica: _Replica, work: Work) -> None:
        replica.unmirrored_requests += 1
        try:
            await work
        finally:
            replica.unmirrored_requests -= 1
            if replica.is_retired or self._mirror is not None:
                self._notify()

    async def _run_on_replicas(self, operation: Callable[[VirtualDisk], Work]) -> None:
        if self._mirror is None:
            return await self._run_unmirrored(self._main, operation(self._main.disk))
        progress = self._mirror.progress
        tasks = {
            replica: replica.spawn(operation(replica.disk))
            for replica in (self._main, self._mirror)
        }
        try:
            while not self._is_done(tasks):
                waiting = [
                    task
                    for replica, task in tasks.items()
                    if not (task.done() or replica.is_retired)
                ]
                waiter = self._add_waiter()
                try:
                    completed = await progress.wait({*waiting, waiter}, STALL_TIMEOUT_S)
                finally:
                    self._waiters.discard(waiter)
                if not completed and waiting and tasks[self._main].done():
                    self._report_error(STALL_MESSAGE)
        finally:
            await _cancel_and_wait(
                [task for replica, task in tasks.items() if not replica.is_retired]
            )

    def _is_done(self, tasks: dict[_Replica, asyncio.Task[None]]) -> bool:
        """Return whether the request has succeeded on every active replica.

        An error on the main replica is raised. An error on the mirror is reported, and the request
        then waits for the caller to abort or switch, because the mirror may yet become the main
        replica.
        """
        done = True
        for replica, task in tasks.items():
            if replica.is_retired:
                continue
            if not task.done():
                done = False
            elif error := task.exception():
                if replica is self._main:
                    raise error
                self._report_error(str(error))
                done = False
        return done

    def _report_error(self, reason: str) -> None:
        if self._on_error is not None:
            self._on_error(reason)

    # ---- change notification

    def _add_waiter(self) -> asyncio.Future[None]:
        waiter = asyncio.get_running_loop().create_future()
        self._waiters.add(waiter)
        return waiter

    async def _wait_for_change(self) -> None:
        waiter = self._add_waiter()
        try:
            await waiter
        finally:
            self._waiters.discard(waiter)

    def _notify(self) -> None:
        for waiter in self._waiters:
            if not waiter.done():
                waiter.set_result(None)
        self._waiters.clear()

"""A mounted volume on its owner: the pure file system connected to its disk.

A metadata change returns once its transaction is on disk. Changes that arrive during a write share
the next transaction (group commit). A failed commit, a lost path or a reservation conflict ends the
mount, except that a commit to a full thin LUN is repeated until there is room. Meanwhile requests
for a guest's I/O fail with `NoSpace`, so that it is paused, and the others wait.

Freed blocks are discarded in pieces, between transactions and never during one.
"""

import asyncio
import contextlib
from collections import Counter
from collections.abc import Callable, Coroutine, Sequence
from itertools import takewhile
from typing import Any, TypeVar

from agent.storage.block_device import BlockDevice
from agent.storage.csv.io.blocks import (
    Buffers,
    capacity_blocks,
    discard_extent,
    read_blocks,
    read_metadata,
    read_runs,
    write_runs,
    write_transaction,
)
from agent.storage.csv.preallocation import Preallocator
from agent.storage.csvfs.extents import BLOCK_BYTES, Extent, Run, blocks_for, map_range
from agent.storage.csvfs.filesystem import FileInfo, Filesystem
from agent.storage.csvfs.layout import HEAD_BLOCKS, SUPERBLOCK_LOCATIONS, read_superblock
from agent.storage.csvfs.recovery import mount
from agent.storage.errors import Conflict, DiskError, NoSpace, PathLost
from protocol.names import Epoch

T = TypeVar("T")

NO_SPACE_RETRY_S = 0.2

DISCARD_BYTES_MAX = 32 << 20
"""A commit waits for at most one discard of this size."""

DISCARD_GRACE_S = 0.5
"""How long an unmount goes on discarding. Guests wait meanwhile if the volume is moving."""


def _through_first_unwritten(file: FileInfo, offset: int, length: int) -> int:
    """Return the length of the range up to and including its first unwritten byte."""
    written = takewhile(lambda run: run.written, map_range(file.extents, offset, length))
    return min(length, sum(run.length_bytes for run in written) + 1)


def _convert(filesystem: Filesystem, grant: int, offset: int, length: int) -> FileInfo:
    filesystem.convert(grant, offset, length)
    return filesystem.file_info(grant)


class Mount:
    """One mount at one epoch. `on_fault` is called once if a disk failure ends it."""

    def __init__(
        self, device: BlockDevice, filesystem: Filesystem, on_fault: Callable[[str], None]
    ) -> None:
        self.device = device
        self.filesystem = filesystem
        self._on_fault = on_fault
        self._end_reason = ""
        self._is_abandoned = False
        self._may_discard = True
        self._converting = Counter[int]()
        """Pending conversions per file: blocks marked written whose zeros are not yet durable."""

        self._preallocators: dict[int, Preallocator] = {}
        self._next_commit: asyncio.Future[None] | None = None
        self._writer: asyncio.Task[None] | None = None
        self._no_space: asyncio.Future[str] = asyncio.get_running_loop().create_future()
        """Has the reason while a commit waits for room on a thin LUN."""

    @classmethod
    async def open(
        cls, device: BlockDevice, epoch: Epoch, on_fault: Callable[[str], None]
    ) -> "tuple[Mount, tuple[str, ...]]":
        """Replay the journal and write the epoch. Return the mount and the repairs made."""
        blocks = capacity_blocks(device)
        head = await read_blocks(device, 0, HEAD_BLOCKS)
        area = await read_metadata(device, read_superblock(head, blocks))
        mounted = mount(head, area, int(epoch), blocks)
        if mounted.transaction:
            await device.flush()  # the checkpoint may have been read from the disk's cache
        await write_transaction(device, mounted.transaction)
        return cls(device, mounted.filesystem, on_fault), mounted.repairs

    # ---- metadata

    async def change(self, operation: Callable[[Filesystem], T], for_guest: bool = False) -> T:
        """Run an operation and wait until it is on disk. A refused operation changes nothing.

        With `for_guest` it raises `NoSpace` instead of waiting for room, and may still take effect.
        """
        while self.filesystem.is_batch_full and not self._end_reason:
            await self._wait_for_commit(for_guest)
        self._check_mounted()
        if for_guest:
            self._check_space()
        result = operation(self.filesystem)
        await self._wait_for_commit(for_guest)
        return result

    def _check_mounted(self) -> None:
        if self._end_reason:
            raise PathLost(f"The volume is no longer mounted: {self._end_reason}")

    def _check_space(self) -> None:
        if self._no_space.done():
            raise NoSpace(self._no_space.result())

    async def _wait_for_commit(self, for_guest: bool = False) -> None:
        self._check_mounted()
        if self._next_commit is None:
            self._next_commit = asyncio.get_running_loop().create_future()
            if self._writer is None or self._writer.done():
                self._writer = asyncio.get_running_loop().create_task(self._commit_loop())
        commit, no_space = self._next_commit, self._no_space
        if for_guest:
            await asyncio.wait((commit, no_space), return_when=asyncio.FIRST_COMPLETED)
            if not commit.done():
                raise NoSpace(no_space.result())
        await asyncio.shield(commit)

    async def _commit_loop(self) -> None:
        """Commit and discard by turns, until neither is left to do."""
        while True:
            if (waiting := self._next_commit) is not None:
                self._next_commit = None
                try:
                    await self._commit()
                    if self._no_space.done():
                        await self._commit()  # the conversions whose callers have given up
                        self._no_space = asyncio.get_running_loop().create_future()
                except DiskError as error:
                    self._fail(str(error), waiting)
                    return
                waiting.set_result(None)
            extent = self._next_discard()
            if extent is not None:
                try:
                    await discard_extent(self.device, extent)
                except DiskError as error:
                    # It may still arrive, so nobody may reuse the blocks until this key is fenced.
                    self._fail(str(error))
                    return
            elif self._next_commit is None:
                return

    def _next_discard(self) -> Extent | None:
        if self._is_abandoned or not self._may_discard:
            return None
        bytes_max = min(DISCARD_BYTES_MAX, self.device.discard_blocks_max * self.device.block_bytes)
        return self.filesystem.committer.next_discard(bytes_max // BLOCK_BYTES)

    async def _commit(self) -> None:
        transaction = self.filesystem.commit()
        while True:
            try:
                return await write_transaction(self.device, transaction)
            except NoSpace as error:
                if not self._no_space.done():
                    self._no_space.set_result(error.message)
            await asyncio.sleep(NO_SPACE_RETRY_S)
            if self._is_abandoned or self._end_reason:
                raise PathLost("the disk was given up while it had no space")

    def abandon(self) -> None:
        """Repeat no commit and start no discard, because another node may mount the volume."""
        self._is_abandoned = True

    def _fail(self, reason: str, *waiting: asyncio.Future[None]) -> None:
        self.abandon()  # a failed mount must not be marked as clean
        has_ended, self._end_reason = bool(self._end_reason), self._end_reason or reason
        for future in (*waiting, *([self._next_commit] if self._next_commit else [])):
            future.set_exception(PathLost(f"The volume is no longer mounted: {reason}"))
            future.exception()  # mark it as retrieved; the waiter may be gone
        self._next_commit = None
        if not has_ended:
            self._on_fault(reason)

    async def convert(self, grant: int, offset: int, length: int) -> FileInfo:
        """Convert unwritten blocks, and return the file's committed state.

        The result omits later conversions by other clients, whose zeros may still be in flight.
        If the zeros must cross the link, only the first MiB is converted: ask again for the rest.
        """
        info = self.filesystem.file_info(grant)
        if not self.device.offloads_zeroing:
            length = _through_first_unwritten(info, offset, length)
        file = int(info.file)
        self._converting[file] += 1
        try:
            return await self.change(lambda fs: _convert(fs, grant, offset, length), True)
        finally:
            self._converting[file] -= 1
            if not self._converting[file]:
                del self._converting[file]

    async def file_info(self, grant: int) -> FileInfo:
        """Return the file's committed size and extents."""
        return await self.change(lambda fs: fs.file_info(grant), True)

    async def _wait_for_conversions(self, grant: int) -> None:
        """Wait until the file's pending conversions are on disk."""
        while int(self.filesystem.file_info(grant).file) in self._converting:
            await self._wait_for_commit(True)
        self._check_space()

    async def read_start(self, path: str, length: int, offset: int = 0) -> bytes:
        """Read up to `length` bytes of a file without a grant, which would cost a transaction."""
        self._check_mounted()
        skipped = offset % BLOCK_BYTES

        def locate() -> tuple[int, int, Sequence[Run]]:
            entry = self.filesystem.stat(path)
            available = max(0, min(length, entry.size_bytes - offset))
            aligned = blocks_for(skipped + available) * BLOCK_BYTES
            disk_runs = map_range(self.filesystem.extents(path), offset - skipped, aligned)
            return entry.file, available, disk_runs

        while True:
            location = locate()
            _, available, disk_runs = location
            target = memoryview(bytearray(blocks_for(skipped + available) * BLOCK_BYTES))
            await self._io(read_runs(self.device, disk_runs, target))
            # Without a grant, the file may have lost these blocks to a discard meanwhile.
            if locate() == location:
                return bytes(target[skipped : skipped + available])

    # ---- redirected file I/O

    async def read(self, grant: int, offset: int, target: memoryview) -> None:
        self._check_mounted()
        await self._wait_for_conversions(grant)
        disk_runs = self._runs(grant, offset, len(target))
        await self._io(read_runs(self.device, disk_runs, target))

    async def write(self, grant: int, offset: int, buffers: Buffers, durable: bool) -> None:
        self._check_mounted()
        length = sum(len(buffer) for buffer in buffers)
        await self._wait_for_conversions(grant)
        disk_runs = self._runs(grant, offset, length)
        while not all(run.written for run in disk_runs):
            converted = await self._convert_ahead(grant, offset, length)
            disk_runs = map_range(converted.extents, offset, length)
        await self._io(write_runs(self.device, disk_runs, buffers, durable))

    async def _convert_ahead(self, grant: int, offset: int, length: int) -> FileInfo:
        """Convert for a redirected write as much as a direct writer would ask for."""
        if grant not in self._preallocators:
            for closed in self._preallocators.keys() - self.filesystem.metadata.grants.keys():
                del self._preallocators[closed]
            self._preallocators[grant] = Preallocator()
        preallocator = self._preallocators[grant]
        low, high = preallocator.start(offset, length, self.filesystem.file_info(grant).size_bytes)
        try:
            return await self.convert(grant, low, high - low)
        finally:
            preallocator.finish((low, high))

    async def flush(self) -> None:
        self._check_mounted()
        await self._io(self.device.flush())

    def _runs(self, grant: int, offset: int, length: int) -> tuple[Run, ...]:
        return map_range(self.filesystem.file_info(grant).extents, offset, length)

    async def _io(self, work: Coroutine[Any, Any, None]) -> None:
        try:
            await work
        except (PathLost, Conflict) as error:
            self._fail(str(error))
            raise

    async def close(self) -> None:
        """Wait until no commit or discard is in flight, then refuse further operations."""
        if self._writer is not None and not self._writer.done():
            await asyncio.wait({self._writer}, timeout=DISCARD_GRACE_S)
        self._may_discard = False
        while self._writer is not None and not self._writer.done():
            await asyncio.wait({self._writer})
        self._end_reason = self._end_reason or "it was unmounted"

    async def mark_clean(self) -> None:
        """Record a clean unmount, so that the next owner need not read the journal.

        Call it after `close`. Raises `DiskError`.
        """
        committer = self.filesystem.committer
        on_disk = await read_blocks(self.device, SUPERBLOCK_LOCATIONS[0], 1)
        # New superblocks would hide from the next owner that something has overwritten the disk.
        if on_disk == committer.superblock.to_bytes() and not self._is_abandoned:
            with contextlib.suppress(NoSpace):  # the next owner then reads the journal
                await write_transaction(self.device, committer.unmount())

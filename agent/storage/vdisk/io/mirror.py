"""A virtual disk that can be mirrored to a new location while the guest uses it.

While mirrored, a write completes once both replicas have it, and the source is copied to the
destination chunk by chunk. A chunk copy and a guest write to the same range never overlap. The
caller decides the outcome, with `abort_mirror` or `switch`.
"""

import asyncio
from collections.abc import Callable, Coroutine, Sequence
from typing import Any

from agent.storage.vdisk.io.interface import VirtualDisk
from protocol.errors import ClusterError

PIECE_BYTES = 1 << 20
LATE_S = 5.0
"""A destination that has not responded for this long is reported as failing."""

LATE = f"the destination has not responded for {LATE_S:g} s"
AGAIN_S = 0.5
NOTHING = bytes(PIECE_BYTES)

Work = Coroutine[Any, Any, None]
Trouble = Callable[[str], None]


def _meet(one: range, other: range) -> bool:
    return one.start < other.stop and other.start < one.stop


async def _cut(legs: Sequence[asyncio.Task[None]]) -> None:
    """Cancel the tasks, and wait until none of their I/O can reach a disk."""
    left = {leg for leg in legs if not leg.done()}
    for leg in left:
        leg.cancel()
    if left:
        await asyncio.wait(left)


class _Place:
    """One replica of the disk and its in-flight I/O."""

    def __init__(self, disk: VirtualDisk) -> None:
        self.disk = disk
        self.is_left = False
        self.plain = 0
        """Number of in-flight requests that started while the disk was not mirrored."""

        self._legs: set[asyncio.Task[None]] = set()

    def begin(self, work: Work) -> asyncio.Task[None]:
        leg = asyncio.create_task(work)
        self._legs.add(leg)
        leg.add_done_callback(self._ended)
        return leg

    def _ended(self, leg: asyncio.Task[None]) -> None:
        self._legs.discard(leg)
        if not leg.cancelled():
            leg.exception()  # mark it as retrieved; the waiter handles it

    async def end(self) -> None:
        """Cancel this replica's tasks and wait for them to end."""
        for leg in self._legs:
            leg.cancel()
        if self._legs:
            await asyncio.wait(self._legs)


class MirroredDisk:
    """A `VirtualDisk` with an optional mirror. Use it only on the disk loop."""

    def __init__(self, disk: VirtualDisk) -> None:
        self.size_bytes = disk.size_bytes
        self._main = _Place(disk)
        self._mirror: _Place | None = None
        self._trouble: Trouble | None = None
        self._writing: list[range] = []
        """Byte ranges of the guest's in-flight writes."""

        self._copying = range(0)
        """The byte range being copied."""

        self._news: set[asyncio.Future[None]] = set()

    # ---- guest I/O

    async def read_into(self, offset: int, into: memoryview) -> None:
        while True:
            place = self._main
            if self._mirror is None:
                return await self._plainly(place, place.disk.read_into(offset, into))
            leg = place.begin(place.disk.read_into(offset, into))
            try:
                await asyncio.wait({leg})
            finally:
                await _cut([leg])
            if not (place.is_left and leg.cancelled()):
                return await leg

    async def write(self, offset: int, buffers: Sequence[memoryview], fua: bool = False) -> None:
        """Write to all replicas.

        Overlapping writes are serialised, or the replicas could diverge.
        """
        here = range(offset, offset + sum(memoryview(buffer).nbytes for buffer in buffers))
        while _meet(here, self._copying) or any(_meet(here, other) for other in self._writing):
            await self._changed()
        self._writing.append(here)
        try:
            await self._everywhere(lambda disk: disk.write(offset, buffers, fua))
        finally:
            self._writing.remove(here)
            self._tell()

    async def flush(self) -> None:
        await self._everywhere(lambda disk: disk.flush())

    async def close(self) -> None:
        """Close the disk. All users must have stopped, and any mirror must have been aborted."""
        await self._main.end()
        await self._main.disk.close()

    # ---- mirroring

    def mirror(self, disk: VirtualDisk, trouble: Trouble) -> None:
        """Start mirroring writes to `disk`. `on_error` is called when it fails or stalls."""
        assert self._mirror is None, "the disk is already mirrored"
        self._mirror, self._trouble = _Place(disk), trouble

    def is_mirrored_in(self, disk: VirtualDisk) -> bool:
        return self._mirror is not None and self._mirror.disk is disk

    async def leave(self) -> None:
        """Drop the destination and release requests that are waiting for it."""
        if self._mirror is not None:
            place, self._mirror = self._mirror, None
            await self._left(place)

    async def switch(self) -> None:
        """Make the destination the only replica and close the source."""
        assert self._mirror is not None, "cannot switch a disk that is not mirrored"
        place, self._main, self._mirror = self._main, self._mirror, None
        await self._left(place)

    async def _left(self, place: _Place) -> None:
        place.is_left, self._trouble = True, None
        self._tell()
        await place.end()
        while place.plain:
            await self._changed()
        await place.disk.close()

    async def copy(self, copied: Callable[[int], None]) -> None:
        """Copy the whole disk, calling `on_progress` with the size of each finished chunk.

        Returns when the replicas are identical and the destination is flushed. Cancel it before
        calling `abort_mirror`.
        """
        piece = memoryview(bytearray(min(PIECE_BYTES, self.size_bytes)))
        found = memoryview(bytearray(len(piece)))
        for number in range(-(-self.size_bytes // PIECE_BYTES)):
            offset = number * PIECE_BYTES
            length = min(PIECE_BYTES, self.size_bytes - offset)
            while not await self._copied(number, piece[:length], found[:length]):  # noqa: ASYNC110
                await asyncio.sleep(AGAIN_S)
            copied(length)
        while not await self._patiently(lambda disk: disk.flush()):  # noqa: ASYNC110 - retry loop
            await asyncio.sleep(AGAIN_S)

    async def _copied(self, number: int, piece: memoryview, found: memoryview) -> bool:
        """Copy one chunk with guest writes to it blocked. Return False if it must be retried."""
        offset = number * PIECE_BYTES
        self._copying = range(offset, offset + len(piece))
        try:
            while any(_meet(self._copying, other) for other in self._writing):
                await self._changed()
            try:
                await self._main.disk.read_into(offset, piece)
            except (ClusterError, OSError):
                return False  # the guest's own requests report errors on the source
            if piece.tobytes() == NOTHING[: len(piece)]:
                # Skip writing zeros if possible: unwritten blocks of a new file are read without
                # disk I/O.
                read = await self._patiently(lambda disk: disk.read_into(offset, found))
                if read and found.tobytes() == piece.tobytes():
                    return True
            return await self._patiently(lambda disk: disk.write(offset, (piece,)))
        finally:
            self._copying = range(0)
            self._tell()

    async def _patiently(self, do: Callable[[VirtualDisk], Work]) -> bool:
        """Run `operation` on the destination. Return False on failure, and report any error."""
        place = self._mirror
        if place is None:
            return False
        leg = place.begin(do(place.disk))
        await self._awaited(leg)
        if leg.cancelled():
            return False
        if error := leg.exception():
            self._complain(str(error))
        return error is None

    async def _awaited(self, leg: asyncio.Task[None]) -> None:
        try:
            while not leg.done():
                done, _ = await asyncio.wait({leg}, timeout=LATE_S)
                if not done:
                    self._complain(LATE)
        finally:
            await _cut([leg])

    # ---- running a request on each replica

    async def _plainly(self, place: _Place, work: Work) -> None:
        place.plain += 1
        try:
            await work
        finally:
            place.plain -= 1
            if place.is_left:
                self._tell()

    async def _everywhere(self, do: Callable[[VirtualDisk], Work]) -> None:
        if self._mirror is None:
            return await self._plainly(self._main, do(self._main.disk))
        legs = {place: place.begin(do(place.disk)) for place in (self._main, self._mirror)}
        try:
            while not self._is_done(legs):
                waiting = [leg for place, leg in legs.items() if not (leg.done() or place.is_left)]
                news = self._listen()
                try:
                    told, _ = await asyncio.wait(
                        {*waiting, news}, timeout=LATE_S, return_when=asyncio.FIRST_COMPLETED
                    )
                finally:
                    self._news.discard(news)
                if not told and waiting and legs[self._main].done():
                    self._complain(LATE)
        finally:
            await _cut([leg for place, leg in legs.items() if not place.is_left])

    def _is_done(self, legs: dict[_Place, asyncio.Task[None]]) -> bool:
        """Return whether the request has succeeded on every active replica.

        An error on the main replica is raised. An error on the mirror is reported, and the request
        then waits for the caller to abort or switch, because the mirror may yet become the main
        replica.
        """
        done = True
        for place, leg in legs.items():
            if place.is_left:
                continue
            if not leg.done():
                done = False
            elif error := leg.exception():
                if place is self._main:
                    raise error
                self._complain(str(error))
                done = False
        return done

    def _complain(self, reason: str) -> None:
        if self._trouble is not None:
            self._trouble(reason)

    # ---- change notification

    def _listen(self) -> asyncio.Future[None]:
        news = asyncio.get_running_loop().create_future()
        self._news.add(news)
        return news

    async def _changed(self) -> None:
        news = self._listen()
        try:
            await news
        finally:
            self._news.discard(news)

    def _tell(self) -> None:
        for news in self._news:
            if not news.done():
                news.set_result(None)
        self._news.clear()

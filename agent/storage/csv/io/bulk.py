"""Sends large reads and writes in pieces, through a `BulkWindow`."""

import asyncio
from collections.abc import Callable, Coroutine
from functools import partial
from typing import Any

from agent.storage.csv.bulk_window import BulkWindow, Piece

UNPACED_BYTES_MAX = 256 << 10
"""Guests' requests are smaller, and so is the block table of a disk of 127 GiB."""

WRITE_SLACK = 1.5
"""A copy's writes accept more latency than its reads.

On a shared connection both windows see the same queue, and only one of them may react to it. That
of the writes is the limit if the path to the destination is the slower one.
"""

Transfer = Callable[[int, memoryview], Coroutine[Any, Any, None]]
"""Reads or writes a buffer at an offset."""


class BulkQueue:
    """The bulk transfers in one direction of one volume. They take turns, piece by piece."""

    def __init__(self, window: BulkWindow | None = None) -> None:
        self._window = window or BulkWindow()
        self._turn = asyncio.Lock()
        self._piece_ended = asyncio.Event()

    async def run(
        self, transfer: Transfer, offset: int, data: memoryview, order: asyncio.Lock
    ) -> None:
        """Transfer `data`. No piece is still running when this returns or raises.

        Calls with the same `order` send one after the other, so that a copy can write its first
        chunk while it reads the second.
        """
        try:
            async with asyncio.TaskGroup() as group, order:
                await self.start(transfer, offset, data, group)
        except BaseExceptionGroup as errors:
            raise errors.exceptions[0] from None

    async def start(
        self, transfer: Transfer, offset: int, data: memoryview, group: asyncio.TaskGroup
    ) -> None:
        """Start the pieces of `data` in `group`, each once the window has room for it."""
        at = 0
        while at < len(data):
            piece = await self._next_piece(len(data) - at)
            part = data[at : at + piece.size_bytes]
            task = group.create_task(transfer(offset + at, part))
            task.add_done_callback(partial(self._on_piece_ended, piece))
            at += piece.size_bytes

    async def _next_piece(self, remaining_bytes: int) -> Piece:
        async with self._turn:
            while not self._window.has_room:
                self._piece_ended.clear()
                await self._piece_ended.wait()
            return self._window.send(remaining_bytes, asyncio.get_running_loop().time())

    def _on_piece_ended(self, piece: Piece, task: asyncio.Task[None]) -> None:
        is_delivered = not task.cancelled() and task.exception() is None
        self._window.end(piece, task.get_loop().time(), is_delivered=is_delivered)
        self._piece_ended.set()


class CopyQueue:
    """The copies from one volume to another, whose reads and writes may share a connection.

    There, read commands wait behind written data, and write completions behind read data. With
    independent windows, both come in bursts and the two directions take turns. So a piece leaves
    the window of reads only when its write starts. The next read command then follows that write
    over the link, which spaces the reads at the link's rate.
    """

    def __init__(self) -> None:
        # Larger pieces would wait in the volumes' own windows too.
        self._reads = BulkQueue(BulkWindow(piece_bytes_max=UNPACED_BYTES_MAX))
        self._writes = BulkQueue(BulkWindow(piece_bytes_max=UNPACED_BYTES_MAX, slack=WRITE_SLACK))

    async def run(
        self, read: Transfer, write: Transfer, offset: int, buffer: memoryview, order: asyncio.Lock
    ) -> None:
        """Copy through `buffer`. No piece is still running when this returns or raises."""

        async def read_and_start_write(at: int, piece: memoryview) -> None:
            await read(at, piece)
            await self._writes.start(write, at, piece, group)

        try:
            async with asyncio.TaskGroup() as group:
                await self._reads.run(read_and_start_write, offset, buffer, order)
        except BaseExceptionGroup as errors:
            raise errors.exceptions[0] from None

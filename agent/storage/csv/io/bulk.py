"""Sends large reads and writes in pieces, through a `BulkWindow`."""

import asyncio
from collections.abc import Callable, Coroutine
from functools import partial
from typing import Any

from agent.storage.csv.bulk_window import BulkWindow, Piece

UNPACED_BYTES_MAX = 256 << 10
"""Guests' requests are smaller, and so is the block table of a disk of 127 GiB."""

Transfer = Callable[[int, memoryview], Coroutine[Any, Any, None]]
"""Reads or writes a buffer at an offset."""


class BulkQueue:
    """The bulk transfers in one direction of one volume. They take turns, piece by piece."""

    def __init__(self) -> None:
        self._window = BulkWindow()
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
                at = 0
                while at < len(data):
                    piece = await self._next_piece(len(data) - at)
                    part = data[at : at + piece.size_bytes]
                    task = group.create_task(transfer(offset + at, part))
                    task.add_done_callback(partial(self._on_piece_ended, piece))
                    at += piece.size_bytes
        except BaseExceptionGroup as errors:
            raise errors.exceptions[0] from None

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

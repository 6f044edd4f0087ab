"""Turns NBD requests into the ring's requests, which are smaller, and joins their results."""

from collections import deque
from dataclasses import dataclass

from agent.guests.disk_queue import BUFFER_BYTES, DiskOp
from agent.vm.qemu.nbd import Command, NbdServer, Request


@dataclass(slots=True)
class _Progress:
    request: Request
    pieces_left: int
    read: bytearray
    covers_writes: int
    """For a flush: the number of writes that had completed when it arrived."""


@dataclass(frozen=True, slots=True)
class Piece:
    """The part of a request that fits one slot of the ring. `start` is its place in the request."""

    progress: _Progress
    operation: DiskOp
    start: int
    length_bytes: int

    @property
    def offset(self) -> int:
        return self.progress.request.offset + self.start

    @property
    def data(self) -> memoryview:
        """The bytes to write; empty for a read or a flush."""
        return memoryview(self.progress.request.data)[self.start : self.start + self.length_bytes]


class DiskRequests:
    """The requests of one connection. Execute the pieces in `waiting`, then `complete` each.

    A flush with nothing to flush is answered at once. QEMU flushes whenever it stops or saves a
    guest, so this keeps the disk out of an idle guest's switchover, and lets a target answer before
    its disk is open. `is_flushed` says that nobody has left unflushed writes on the disk, which
    holds for a migrated or restored guest but not for one that boots after a crash.
    """

    def __init__(self, server: NbdServer, *, is_flushed: bool) -> None:
        self._server = server
        self._writes = 0 if is_flushed else 1
        self._flushed_writes = 0
        self.waiting: deque[Piece] = deque()

    def add(self, request: Request) -> None:
        if request.command is Command.FLUSH and self._flushed_writes == self._writes:
            self._server.reply(request.cookie)
            return
        length = request.length_bytes
        starts = range(0, max(length, 1), BUFFER_BYTES)
        read = bytearray(length if request.command is Command.READ else 0)
        progress = _Progress(request, len(starts), read, self._writes)
        operation = _operation(request)
        self.waiting += (
            Piece(progress, operation, start, min(BUFFER_BYTES, length - start)) for start in starts
        )

    def complete(self, piece: Piece, data: memoryview | bytes) -> None:
        """Record a piece's result, and reply if it was the last. `data` is what a read returned."""
        progress = piece.progress
        if piece.operation is DiskOp.READ:
            progress.read[piece.start : piece.start + piece.length_bytes] = data
        elif piece.operation is DiskOp.WRITE:
            self._writes += 1
        elif piece.operation is DiskOp.FLUSH:
            self._flushed_writes = max(self._flushed_writes, progress.covers_writes)
        progress.pieces_left -= 1
        if not progress.pieces_left:
            self._server.reply(progress.request.cookie, progress.read)


def _operation(request: Request) -> DiskOp:
    match request.command:
        case Command.READ:
            return DiskOp.READ
        case Command.WRITE:
            return DiskOp.WRITE_THROUGH if request.is_fua else DiskOp.WRITE
        case Command.FLUSH:
            return DiskOp.FLUSH

"""Runs medium operations on a LUN file and records every write in the write log."""

import contextlib
from collections.abc import Iterator, Sequence

from protocol.iscsi.buffers import allocate_buffer
from protocol.iscsi.digests import Buffer
from san.io.lun_file import FULL_ERRORS, LunFile
from san.io.write_log import Kind, WriteLog
from san.medium import (
    CompareMedium,
    Failure,
    FillMedium,
    FlushMedium,
    MediumFailed,
    MediumOperation,
    ReadMedium,
    SaveReservations,
    UnmapMedium,
    WriteMedium,
)
from san.nexus import Nexus

CHUNK_BYTES = 1 << 20
INLINE_READ_BYTES_MAX = 64 << 10
# A removed file is detected within this many reads and writes, and by every flush.
PRESENCE_CHECK_INTERVAL = 64

ZERO_RANGE_BYTES_MIN = 4 << 20
"""Shorter runs are written, because a write to an unwritten extent also updates metadata."""


class Medium:
    """A unit's file and write log. Methods block and may be called from any thread."""

    def __init__(self, lun: int, file: LunFile, evidence: WriteLog | None = None) -> None:
        self.lun = lun
        self.file = file
        self.evidence = evidence
        self._io_count = 0
        # The entry that first logged these may be deleted before they change again.
        if evidence is not None and (saved := file.load()) is not None:
            keys = [(nexus.transport_id, key) for nexus, key in saved.registrations]
            evidence.log_keys(lun, 0, keys)

    def execute(self, operation: MediumOperation, nexus: Nexus) -> memoryview | None:
        """Run an operation and return the data if it is a read. Raises `MediumFailed`."""
        match operation:
            case ReadMedium(lba, blocks):
                self._check_present_periodically()
                buffer = allocate_buffer(blocks * self.file.block_bytes)
                self.file.read_into(lba, buffer)
                return buffer
            case WriteMedium(lba, blocks, buffers, fua, key):
                self._check_present_periodically()
                self.file.write(lba, buffers, fua)
                self._log_write(nexus, key, lba, blocks, buffers)
            case FillMedium(lba, blocks, pattern, key):
                self._fill(lba, blocks, pattern)
                self._log_write(nexus, key, lba, blocks, [pattern], Kind.FILL)
            case CompareMedium(lba, blocks, buffers):
                self._compare(lba, blocks, buffers)
            case FlushMedium():
                self.file.flush()
            case UnmapMedium(ranges, key):
                self.file.check_present()
                for lba, blocks in ranges:
                    self.file.punch(lba, blocks)
                    self._log_write(nexus, key, lba, blocks, (), Kind.UNMAP)
            case SaveReservations():
                self._save(operation)
            case _:
                raise AssertionError(f"{operation} is a task operation, not a medium operation.")
        return None

    def try_read_cached(self, operation: ReadMedium) -> memoryview | None:
        """Read from the page cache without blocking. Return None if the read needs `execute`."""
        size = operation.blocks * self.file.block_bytes
        if size > INLINE_READ_BYTES_MAX:
            return None
        try:
            self._check_present_periodically()
        except MediumFailed:
            return None
        buffer = allocate_buffer(size)
        return buffer if self.file.read_cached(operation.lba, buffer) else None

    def close(self) -> None:
        self.file.close()

    def _check_present_periodically(self) -> None:
        self._io_count += 1
        if self._io_count % PRESENCE_CHECK_INTERVAL == 1:
            self.file.check_present()

    def _save(self, operation: SaveReservations) -> None:
        if self.file.save(operation.record) and self.evidence is not None:
            keys = [(nexus.transport_id, key) for nexus, key in operation.keys]
            with _recording():
                self.evidence.log_keys(self.lun, operation.generation, keys)

    def _log_write(
        self,
        nexus: Nexus,
        key: int,
        lba: int,
        blocks: int,
        data: Sequence[Buffer],
        kind: Kind = Kind.WRITE,
    ) -> None:
        if self.evidence is not None:
            with _recording():
                self.evidence.log_write(nexus.transport_id, key, self.lun, lba, blocks, data, kind)

    def _fill(self, lba: int, blocks: int, pattern: bytes) -> None:
        self.file.check_present()
        block_bytes = self.file.block_bytes
        if not any(pattern) and blocks * block_bytes >= ZERO_RANGE_BYTES_MIN:
            self.file.zero(lba, blocks)
            return
        block = pattern or bytes(block_bytes)
        chunk_blocks = min(blocks, CHUNK_BYTES // block_bytes)
        piece = memoryview(block * chunk_blocks)
        for start in range(0, blocks, chunk_blocks):
            count = min(chunk_blocks, blocks - start)
            self.file.write(lba + start, [piece[: count * block_bytes]])

    def _compare(self, lba: int, blocks: int, buffers: Sequence[Buffer]) -> None:
        block_bytes = self.file.block_bytes
        wanted = b"".join(buffers)
        chunk_blocks = CHUNK_BYTES // block_bytes
        for start in range(0, blocks, chunk_blocks):
            count = min(chunk_blocks, blocks - start)
            stored = bytearray(count * block_bytes)
            self.file.read_into(lba + start, stored)
            if not wanted:
                continue
            for index in range(count):
                at = (start + index) * block_bytes % len(wanted)
                piece = stored[index * block_bytes : (index + 1) * block_bytes]
                if piece != wanted[at : at + block_bytes]:
                    raise MediumFailed(
                        Failure.DIFFERENT,
                        f"Block {lba + start + index} differs from the expected data.",
                        lba + start + index,
                    )


@contextlib.contextmanager
def _recording() -> Iterator[None]:
    """Fail the operation if it cannot be logged, so that it is never acknowledged."""
    try:
        yield
    except OSError as error:
        failure = Failure.FULL if error.errno in FULL_ERRORS else Failure.UNRECORDED
        raise MediumFailed(failure, f"Cannot append to the write log: {error.strerror}.") from None

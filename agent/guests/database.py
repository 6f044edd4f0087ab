"""The database guest: random reads and writes of table pages, with a write-ahead log.

A write goes through to stable storage in the log, is acknowledged, and is then written to the
table. A log slot is reused only after its content has been flushed to the table, so after a crash
the log has every page that the table may have lost or torn. Reads are checked against the
acknowledged version; a stale, torn or misplaced page stops the guest with an error.

The disk holds `LOG_BLOCKS` log blocks followed by the table. Each block is a page image. Memory
holds one word per page: the sequence number of its last acknowledged write.
"""

import enum

from agent.guests.checksummed_blocks import RECORD, is_blank, is_foreign, parse_block, write_block
from agent.guests.disk_guest import (
    ACKED,
    ASKED,
    FIRST,
    LINK,
    NEXT,
    OWNER,
    STEPS,
    TAKEN,
    DataLost,
    DiskGuest,
    Phase,
)
from agent.guests.disk_queue import SLOTS, Bytes, DiskCompletion, DiskOp
from agent.guests.pages import MASK, advance_state, splitmix64
from protocol.workload import LOG_BLOCKS, WORKLOADS

TORN = MASK
"""Sentinel version of a torn page, which must be recovered from the log."""

_TABLE_BYTES = 4 << 20
_FLUSHED, _RANDOM = FIRST, LINK


class _Stage(enum.IntEnum):
    LOGGING = 1
    PLACING = 2
    LOOKING = 3


class Database(DiskGuest):
    """The database guest.

    Its registers hold the next and last flushed sequence and the RNG state.
    """

    kind = WORKLOADS.index("database")
    name = "database"
    working_set_is_memory = False

    @property
    def table_pages(self) -> int:
        """The table size in pages: the working set, limited by disk and memory."""
        room = self._disk_bytes // self._block_bytes - LOG_BLOCKS
        wanted = max(1, (self._set_bytes or _TABLE_BYTES) // self._block_bytes)
        return min(room, len(self._private_words), wanted)

    def boot(self, seed: int) -> None:
        super().boot(seed)
        self._set_register(_RANDOM, seed & MASK)

    # ---- recovery

    def _scan(self) -> int:
        """Scan the table to learn the version of each page."""
        while True:
            page, scanned = self._get_register(ASKED), self._get_register(TAKEN)
            while page < self.table_pages and self._queue.is_free(page % SLOTS):
                self._queue.submit(
                    page % SLOTS, DiskOp.READ, self._page_offset(page), self._block_bytes
                )
                page += 1
            self._set_register(ASKED, page)
            if scanned == self.table_pages:
                self._set_register(ASKED, 0)
                self._set_register(TAKEN, 0)
                self._set_phase(Phase.REDOING)
                return 0
            if self._queue.completion(scanned % SLOTS) is None:
                return 0
            self._set_acked_version(scanned, self._version(scanned, self._data(scanned % SLOTS)))
            self._queue.release(scanned % SLOTS)
            self._set_register(TAKEN, scanned + 1)

    def _version(self, page: int, data: Bytes) -> int:
        """Return 0 for a page that this guest has never written, whoever else has."""
        owner = self._get_register(OWNER)
        if is_blank(data) or is_foreign(data, RECORD, owner):
            return 0
        block = parse_block(data, RECORD)
        return block.sequence if block is not None and block.link == page else TORN

    def _redo(self) -> int:
        """Replay the log one block at a time through slot 0, rewriting torn or outdated pages."""
        while (position := self._get_register(TAKEN)) < LOG_BLOCKS:
            if self._queue.is_free(0):
                self._queue.submit(0, DiskOp.READ, position * self._block_bytes, self._block_bytes)
            completion = self._queue.completion(0)
            if completion is None:
                return 0
            self._queue.release(0)
            if completion.op != DiskOp.READ or not self._redo_block():
                self._set_register(TAKEN, position + 1)
        self._set_register(TAKEN, 0)
        self._set_phase(Phase.SETTLING)
        return 0

    def _redo_block(self) -> bool:
        block = parse_block(self._data(0), RECORD)
        if (
            block is None
            or block.owner != self._get_register(OWNER)
            or block.link >= self.table_pages
        ):
            return False
        self._set_register(ACKED, max(self._get_register(ACKED), block.sequence))
        known = self._acked_version(block.link)
        if known != TORN and known >= block.sequence:
            return False
        self._queue.submit(0, DiskOp.WRITE, self._page_offset(block.link), self._block_bytes)
        self._set_acked_version(block.link, block.sequence)
        return True

    def _flush_recovered(self) -> int:
        if self._queue.is_free(0):
            self._queue.submit(0, DiskOp.FLUSH, 0, 0)
        elif self._queue.completion(0) is not None:
            self._queue.release(0)
            table = self._private_words[: self.table_pages]
            torn = [page for page, version in enumerate(table.tolist()) if version == TORN]
            if torn:
                raise DataLost(f"Page {torn[0]} of the database is torn and not in the log.")
            newest = max(self._get_register(ACKED), int(table.max()))
            self._set_register(ACKED, newest)
            self._set_register(NEXT, newest + 1)
            self._set_register(_FLUSHED, newest)
            self._set_phase(Phase.RUNNING)
        return 0

    # ---- normal operation

    def _run(self, budget: int) -> int:
        for slot in range(SLOTS):
            if (completion := self._queue.completion(slot)) is not None:
                self._on_completion(completion)
        started = 0
        for slot in range(SLOTS):
            if started < budget and self._queue.is_free(slot) and self._start_request(slot):
                started += 1
        return started

    def _on_completion(self, completion: DiskCompletion) -> None:
        slot, page, stage = completion.slot, completion.tag >> 2, completion.tag & 3
        if completion.op == DiskOp.FLUSH:
            self._set_register(_FLUSHED, self._get_register(NEXT) - 1)
        elif stage == _Stage.LOGGING:
            block = parse_block(self._data(slot), RECORD)
            assert block is not None, "only this guest writes its buffers"
            self._set_acked_version(page, block.sequence)
            self._set_register(ACKED, max(self._get_register(ACKED), block.sequence))
            self._set_register(STEPS, self.steps + 1)
            self._queue.release(slot)
            self._submit(slot, DiskOp.WRITE, self._page_offset(page), page, _Stage.PLACING)
            return
        elif stage == _Stage.LOOKING:
            stored_version = self._version(page, self._data(slot))
            if stored_version != self._acked_version(page):
                raise DataLost(
                    f"Page {page} of the database has version {stored_version}, but version "
                    f"{self._acked_version(page)} was acknowledged."
                )
            self._set_register(STEPS, self.steps + 1)
        self._queue.release(slot)

    def _start_request(self, slot: int) -> bool:
        """Start a random read or write, unless its page has I/O in flight.

        Return True if started.
        """
        value, tags = int(splitmix64(self._get_register(_RANDOM), 1)[0]), self._queue.tags()
        page, is_write = value % self.table_pages, value >> 63
        if any(tag and tag >> 2 == page for tag in tags):
            self._set_register(_RANDOM, advance_state(self._get_register(_RANDOM), 1))
            return False
        if is_write:
            sequence = self._get_register(NEXT)
            if sequence - self._get_register(_FLUSHED) > LOG_BLOCKS:
                return self._checkpoint(slot, tags)
            owner = self._get_register(OWNER)
            write_block(self._data(slot), RECORD, owner, sequence, self.epoch, page)
            position = (sequence - 1) % LOG_BLOCKS * self._block_bytes
            self._submit(slot, DiskOp.WRITE_THROUGH, position, page, _Stage.LOGGING)
            self._set_register(NEXT, sequence + 1)
        else:
            self._submit(slot, DiskOp.READ, self._page_offset(page), page, _Stage.LOOKING)
        self._set_register(_RANDOM, advance_state(self._get_register(_RANDOM), 1))
        return True

    def _checkpoint(self, slot: int, tags: list[int]) -> bool:
        """Checkpoint when the log is full: wait for all I/O, then flush the table."""
        if not tags:
            self._queue.submit(slot, DiskOp.FLUSH, 0, 0)
        return False

    def _submit(self, slot: int, op: DiskOp, offset: int, page: int, stage: _Stage) -> None:
        self._queue.submit(slot, op, offset, self._block_bytes, tag=page << 2 | stage)

    def _page_offset(self, page: int) -> int:
        return (LOG_BLOCKS + page) * self._block_bytes

    def _acked_version(self, page: int) -> int:
        return int(self._private_words[page])

    def _set_acked_version(self, page: int, sequence: int) -> None:
        self._private_words[page] = sequence
        self._mark_private(page, 1)

"""The database guest: random reads and writes of table pages, with a write-ahead log.

A write goes through to stable storage in the log, is acknowledged, and is then written to the
table. A log slot is reused only after its content has been flushed to the table, so after a crash
the log has every page that the table may have lost or torn. Reads are checked against the
acknowledged version; a stale, torn or misplaced page stops the guest with an error.

The disk holds `LOG_BLOCKS` log blocks followed by the table. Each block is a page image. Memory
holds one word per page: the sequence number of its last acknowledged write.
"""

import enum

from agent.guests.checksummed_blocks import RECORD, is_blank, seal, unsealed
from agent.guests.disk_guest import (
    ACKED,
    ASKED,
    FIRST,
    LINK,
    NEXT,
    OWNER,
    STEPS,
    TAKEN,
    DiskBroken,
    DiskGuest,
    Phase,
)
from agent.guests.disk_queue import SLOTS, Answer, Bytes, Deed
from agent.guests.pages import MASK, advanced, mixed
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
    set_is_memory = False

    @property
    def table_pages(self) -> int:
        """The table size in pages: the working set, limited by disk and memory."""
        room = self._disk_bytes // self._block_bytes - LOG_BLOCKS
        wanted = max(1, (self._set_bytes or _TABLE_BYTES) // self._block_bytes)
        return min(room, len(self._own), wanted)

    def boot(self, seed: int) -> None:
        super().boot(seed)
        self._set(_RANDOM, seed & MASK)

    # ---- recovery

    def _read(self) -> int:
        """Scan the table to learn the version of each page."""
        while True:
            page, taken = self._word(ASKED), self._word(TAKEN)
            while page < self.table_pages and self._queue.is_free(page % SLOTS):
                self._queue.ask(page % SLOTS, Deed.READ, self._place(page), self._block_bytes)
                page += 1
            self._set(ASKED, page)
            if taken == self.table_pages:
                self._set(ASKED, 0)
                self._set(TAKEN, 0)
                self._go_to(Phase.REDOING)
                return 0
            if self._queue.answer(taken % SLOTS) is None:
                return 0
            self._expect(taken, self._version(taken, self._data(taken % SLOTS)))
            self._queue.release(taken % SLOTS)
            self._set(TAKEN, taken + 1)

    def _version(self, page: int, data: Bytes) -> int:
        block = unsealed(data, RECORD)
        if block is None:
            return 0 if is_blank(data) else TORN
        return block.sequence if (block.owner, block.link) == (self._word(OWNER), page) else TORN

    def _redo(self) -> int:
        """Replay the log one block at a time through slot 0, rewriting torn or outdated pages."""
        while (place := self._word(TAKEN)) < LOG_BLOCKS:
            if self._queue.is_free(0):
                self._queue.ask(0, Deed.READ, place * self._block_bytes, self._block_bytes)
            answer = self._queue.answer(0)
            if answer is None:
                return 0
            self._queue.release(0)
            if answer.deed != Deed.READ or not self._redone():
                self._set(TAKEN, place + 1)
        self._set(TAKEN, 0)
        self._go_to(Phase.SETTLING)
        return 0

    def _redone(self) -> bool:
        block = unsealed(self._data(0), RECORD)
        if block is None or block.owner != self._word(OWNER) or block.link >= self.table_pages:
            return False
        self._set(ACKED, max(self._word(ACKED), block.sequence))
        known = self._expected(block.link)
        if known != TORN and known >= block.sequence:
            return False
        self._queue.ask(0, Deed.WRITE, self._place(block.link), self._block_bytes)
        self._expect(block.link, block.sequence)
        return True

    def _settle(self) -> int:
        if self._queue.is_free(0):
            self._queue.ask(0, Deed.FLUSH, 0, 0)
        elif self._queue.answer(0) is not None:
            self._queue.release(0)
            table = self._own[: self.table_pages]
            torn = [page for page, version in enumerate(table.tolist()) if version == TORN]
            if torn:
                raise DiskBroken(f"Page {torn[0]} of the database is torn and not in the log.")
            newest = max(self._word(ACKED), int(table.max()))
            self._set(ACKED, newest)
            self._set(NEXT, newest + 1)
            self._set(_FLUSHED, newest)
            self._go_to(Phase.RUNNING)
        return 0

    # ---- normal operation

    def _run(self, budget: int) -> int:
        for slot in range(SLOTS):
            if (answer := self._queue.answer(slot)) is not None:
                self._answered(answer)
        begun = 0
        for slot in range(SLOTS):
            if begun < budget and self._queue.is_free(slot) and self._begin(slot):
                begun += 1
        return begun

    def _answered(self, answer: Answer) -> None:
        slot, page, stage = answer.slot, answer.tag >> 2, answer.tag & 3
        if answer.deed == Deed.FLUSH:
            self._set(_FLUSHED, self._word(NEXT) - 1)
        elif stage == _Stage.LOGGING:
            block = unsealed(self._data(slot), RECORD)
            assert block is not None, "only this guest writes its buffers"
            self._expect(page, block.sequence)
            self._set(ACKED, max(self._word(ACKED), block.sequence))
            self._set(STEPS, self.steps + 1)
            self._queue.release(slot)
            self._ask(slot, Deed.WRITE, self._place(page), page, _Stage.PLACING)
            return
        elif stage == _Stage.LOOKING:
            found = self._version(page, self._data(slot))
            if found != self._expected(page):
                raise DiskBroken(
                    f"Page {page} of the database has version {found}, but version "
                    f"{self._expected(page)} was acknowledged."
                )
            self._set(STEPS, self.steps + 1)
        self._queue.release(slot)

    def _begin(self, slot: int) -> bool:
        """Start a random read or write, unless its page has I/O in flight.

        Return True if started.
        """
        chance, tags = int(mixed(self._word(_RANDOM), 1)[0]), self._queue.tags()
        page, writes = chance % self.table_pages, chance >> 63
        if any(tag and tag >> 2 == page for tag in tags):
            self._set(_RANDOM, advanced(self._word(_RANDOM), 1))
            return False
        if writes:
            sequence = self._word(NEXT)
            if sequence - self._word(_FLUSHED) > LOG_BLOCKS:
                return self._flush(slot, tags)
            owner = self._word(OWNER)
            seal(self._data(slot), RECORD, owner, sequence, self.epoch, page)
            place = (sequence - 1) % LOG_BLOCKS * self._block_bytes
            self._ask(slot, Deed.WRITE_THROUGH, place, page, _Stage.LOGGING)
            self._set(NEXT, sequence + 1)
        else:
            self._ask(slot, Deed.READ, self._place(page), page, _Stage.LOOKING)
        self._set(_RANDOM, advanced(self._word(_RANDOM), 1))
        return True

    def _flush(self, slot: int, tags: list[int]) -> bool:
        """Checkpoint when the log is full: wait for all I/O, then flush the table."""
        if not tags:
            self._queue.ask(slot, Deed.FLUSH, 0, 0)
        return False

    def _ask(self, slot: int, deed: Deed, offset: int, page: int, stage: _Stage) -> None:
        self._queue.ask(slot, deed, offset, self._block_bytes, tag=page << 2 | stage)

    def _place(self, page: int) -> int:
        return (LOG_BLOCKS + page) * self._block_bytes

    def _expected(self, page: int) -> int:
        return int(self._own[page])

    def _expect(self, page: int, sequence: int) -> None:
        self._own[page] = sequence
        self._mark_own(page, 1)

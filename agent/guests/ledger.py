"""The ledger guest: appends the same hash-chained entries to its disk and to its memory.

An entry is acknowledged once it and all earlier entries are on stable storage. Only then is it
counted and copied to memory. After a failover the guest boots from its disk, verifies the chain up
to its end, and continues from there. So `steps`, the last acknowledged entry, must never decrease
in any history.
"""

import numpy as np

from agent.guests.checksummed_blocks import ENTRY, BlockHeader, parse_block, write_block
from agent.guests.disk_guest import (
    ACKED,
    ASKED,
    CAPACITY,
    FIRST,
    LINK,
    NEXT,
    OWNER,
    SCAN,
    STEPS,
    DiskGuest,
    Phase,
)
from agent.guests.disk_queue import BUFFER_BYTES, SLOTS, Bytes, DiskOp
from agent.guests.ledger_log import SCAN_WORDS, WINDOW, LogScan
from protocol.workload import WORKLOADS


class Ledger(DiskGuest):
    """The ledger guest.

    Its registers hold the next entry and its link, the last acknowledged entry, and the first entry
    of this boot.
    """

    kind = WORKLOADS.index("ledger")
    name = "ledger"
    working_set_is_memory = True

    @property
    def capacity(self) -> int:
        """The number of positions in the log. It stays the same when the disk grows."""
        room = self._disk_bytes // self._block_bytes
        return min(self._get_register(CAPACITY) or room, room)

    # ---- recovery

    def _scan(self) -> int:
        """Scan the log for its end, reading chunks ahead in all slots and parsing them in order."""
        scan = LogScan(self._registers[SCAN : SCAN + SCAN_WORDS], self.capacity)
        per_chunk = BUFFER_BYTES // self._block_bytes
        while not scan.is_finished:
            self._read_ahead(per_chunk)
            slot = scan.position // per_chunk % SLOTS
            completion = self._queue.completion(slot)
            if completion is None:
                return 0
            chunk = self._queue.buffer(slot)[: completion.length_bytes]
            for entry in chunk.reshape(-1, self._block_bytes):
                scan.feed(self._parse_own_entry(entry))
            self._queue.release(slot)
        if not self._drain_read_ahead():
            return 0
        capacity = scan.written_capacity()
        is_grown = capacity < self.capacity
        self._set_register(CAPACITY, capacity)
        if is_grown:  # scan again, now that each entry's position is known
            self._registers[SCAN : SCAN + SCAN_WORDS] = 0
            self._set_register(ASKED, 0)
            return 0
        sequence, link = scan.find_end()
        for word, value in ((NEXT, sequence + 1), (ACKED, sequence), (FIRST, sequence + 1)):
            self._set_register(word, value)
        self._set_register(LINK, link)
        self._set_register(ASKED, 0)
        self._set_phase(Phase.SETTLING)
        return 0

    def _read_ahead(self, per_chunk: int) -> None:
        chunk = self._get_register(ASKED)
        while chunk * per_chunk < self.capacity and self._queue.is_free(chunk % SLOTS):
            offset = chunk * per_chunk * self._block_bytes
            end = min(offset + per_chunk * self._block_bytes, self.capacity * self._block_bytes)
            self._queue.submit(chunk % SLOTS, DiskOp.READ, offset, end - offset)
            chunk += 1
        self._set_register(ASKED, chunk)

    def _parse_own_entry(self, entry: Bytes) -> BlockHeader | None:
        """Parse an entry, ignoring any that a previous owner of the disk left behind."""
        block = parse_block(entry, ENTRY)
        return block if block is not None and block.owner == self._get_register(OWNER) else None

    def _drain_read_ahead(self) -> bool:
        """Release completed read-ahead requests, and return whether none is outstanding."""
        for slot in range(SLOTS):
            if self._queue.completion(slot) is not None:
                self._queue.release(slot)
        return self._queue.is_idle

    def _flush_recovered(self) -> int:
        """Flush the recovered entries, which may not be durable yet, before counting them."""
        if self._queue.completion(0) is not None:
            self._queue.release(0)
            self._set_register(STEPS, self._get_register(ACKED))
            self._set_phase(Phase.RUNNING)
        elif self._queue.is_free(0):
            self._queue.submit(0, DiskOp.FLUSH, 0, 0)
        return 0

    # ---- normal operation

    def _run(self, budget: int) -> int:
        self._set_register(CAPACITY, self.capacity)  # an older saved state lacks it
        self._acknowledge()
        started = 0
        while started < budget and self._queue.is_free(self._get_register(NEXT) % WINDOW):
            self._append(self._get_register(NEXT))
            started += 1
        return started

    def _append(self, sequence: int) -> None:
        slot, size = sequence % WINDOW, self._block_bytes
        previous, owner = self._get_register(LINK), self._get_register(OWNER)
        link = write_block(self._data(slot), ENTRY, owner, sequence, self.epoch, previous)
        offset = (sequence - 1) % self.capacity * size
        self._queue.submit(slot, DiskOp.WRITE_THROUGH, offset, size, tag=sequence)
        self._set_register(LINK, link)
        self._set_register(NEXT, sequence + 1)

    def _acknowledge(self) -> None:
        """Acknowledge completed entries in sequence order."""
        while True:
            sequence = self._get_register(ACKED) + 1
            slot = sequence % WINDOW
            completion = self._queue.completion(slot)
            if completion is None or completion.tag != sequence:
                return
            self._record(sequence, self._data(slot))
            self._set_register(ACKED, sequence)
            self._set_register(STEPS, sequence)
            self._queue.release(slot)

    def _record(self, sequence: int, entry: Bytes) -> None:
        words = self._block_bytes // 8
        first = (sequence - 1) % (len(self._private_words) // words) * words
        self._private_words[first : first + words] = entry.view(np.uint64)
        self._mark_private(first, words)

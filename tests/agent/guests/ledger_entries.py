"""Reads and checks the entries in a ledger guest's memory."""

import numpy as np

from agent.guests.checksummed_blocks import ENTRY, BlockHeader, parse_block
from agent.guests.disk_guest import (
    ACKED,
    FIRST,
    KIND,
    MAGIC_WORD,
)
from agent.guests.disk_queue import FIRST_PRIVATE_PAGE, Bytes
from agent.guests.ledger import Ledger
from agent.guests.pages import MAGIC, Pages
from protocol.names import PAGE_BYTES, Workload
from protocol.workload import block_bytes


def read_entries(memory: Pages, workload: Workload) -> list[BlockHeader]:
    """Return the acknowledged entries in a ledger's memory, oldest first.

    Raises AssertionError for the first one that is missing, torn or not linked to its predecessor.
    """
    registers, size = memory[0], block_bytes(workload)
    assert int(registers[MAGIC_WORD]) == MAGIC, "page 0 does not contain guest registers"
    assert int(registers[KIND]) == Ledger.kind, "page 0 does not contain ledger registers"
    private = memory[FIRST_PRIVATE_PAGE:]
    if workload.set_bytes:
        private = private[: max(1, workload.set_bytes // PAGE_BYTES)]
    flat: Bytes = private.reshape(-1).view(np.uint8)
    capacity = len(flat) // size
    acked = int(registers[ACKED])
    blocks: list[BlockHeader] = []
    for sequence in range(max(1, int(registers[FIRST]), acked - capacity + 1), acked + 1):
        position = (sequence - 1) % capacity
        block = parse_block(flat[position * size : (position + 1) * size], ENTRY)
        assert block is not None, f"entry {sequence} is torn or missing in memory"
        assert block.sequence == sequence, f"expected entry {sequence}, found {block.sequence}"
        linked = not blocks or block.link == blocks[-1].checksum
        assert linked, f"entry {sequence} is not linked to its predecessor"
        blocks.append(block)
    return blocks

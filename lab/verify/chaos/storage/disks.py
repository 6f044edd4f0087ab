"""A scan of a lab's LUN images for ledger entries."""

from collections.abc import Iterator
from pathlib import Path

import numpy as np
import xxhash

from agent.guests.checksummed_blocks import ENTRY, parse_block
from lab.verify.chaos.storage.evidence import LedgerEntry

LUN_BLOCK_BYTES = 512


def scan_entries(path: Path, lun: int, entry_bytes: int) -> Iterator[LedgerEntry]:
    """Yield every entry with a valid checksum.

    The scan reads raw blocks and bypasses the file system.
    """
    block_count = path.stat().st_size // entry_bytes
    blocks = np.memmap(path, np.uint8, "r", shape=(block_count, entry_bytes))
    magics = blocks.view(np.uint64)[:, 0]
    for index in np.flatnonzero(magics == ENTRY).tolist():
        block = np.array(blocks[index])
        found = parse_block(block, ENTRY)
        if found is not None:
            yield LedgerEntry(
                found.owner,
                found.sequence,
                found.epoch,
                found.link,
                found.checksum,
                lun,
                index * entry_bytes // LUN_BLOCK_BYTES,
                xxhash.xxh64_intdigest(block.data),
            )

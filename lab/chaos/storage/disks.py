"""A scan of a lab's LUN images for ledger entries."""

from collections.abc import Iterator
from pathlib import Path

import numpy as np
import xxhash

from agent.guests.checksummed_blocks import ENTRY, unsealed
from lab.chaos.storage.evidence import EntryFound

LUN_BLOCK_BYTES = 512


def entries_on(path: Path, lun: int, entry_bytes: int) -> Iterator[EntryFound]:
    """Yield every entry with a valid checksum.

    The scan reads raw blocks and bypasses the file system.
    """
    whole = path.stat().st_size // entry_bytes
    blocks = np.memmap(path, np.uint8, "r", shape=(whole, entry_bytes))
    firsts = blocks.view(np.uint64)[:, 0]
    for at in np.flatnonzero(firsts == ENTRY).tolist():
        block = np.array(blocks[at])
        found = unsealed(block, ENTRY)
        if found is not None:
            yield EntryFound(
                found.owner,
                found.sequence,
                found.epoch,
                found.link,
                found.sum,
                lun,
                at * entry_bytes // LUN_BLOCK_BYTES,
                xxhash.xxh64_intdigest(block.data),
            )

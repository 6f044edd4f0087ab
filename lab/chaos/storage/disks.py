"""The entries of ledgers on the LUNs of a lab, found by looking at every block of their files."""

from collections.abc import Iterator
from pathlib import Path

import numpy as np
import xxhash

from agent.guests.checksummed_blocks import ENTRY, unsealed
from lab.chaos.storage.evidence import EntryFound

LUN_BLOCK_BYTES = 512


def entries_on(path: Path, lun: int, entry_bytes: int) -> Iterator[EntryFound]:
    """Every whole entry, whatever file it is in: no file system is asked."""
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

"""A scan of a lab's LUN images for ledger entries."""

from collections.abc import Iterator
from pathlib import Path

import numpy as np
import xxhash

from agent.guests.checksummed_blocks import ENTRY, parse_block
from agent.storage.vhd.blocks import merge_ranges
from lab.verify.recording.images import disk_pieces, files_in
from tests.rigs.storage_chaos.evidence import LedgerEntry

LUN_BLOCK_BYTES = 512


def readable_entries(path: Path, lun: int, entry_bytes: int) -> list[LedgerEntry]:
    """Like `scan_entries`, but only those that a guest can read from a disk on this LUN.

    An entry whose block or bit was lost is still on the LUN, but not in its disk.
    """
    pieces = (piece for file in files_in(path).values() for piece in disk_pieces(file))
    ranges = merge_ranges(
        range(piece.at, piece.at + piece.length) for piece in pieces if piece.image == path
    )
    return list(scan_entries(path, lun, entry_bytes, ranges))


def scan_entries(
    path: Path, lun: int, entry_bytes: int, ranges: list[range] | None = None
) -> Iterator[LedgerEntry]:
    """Yield every entry with a valid checksum, or those that lie within the byte `ranges`.

    The scan reads raw blocks and bypasses the file system.
    """
    block_count = path.stat().st_size // entry_bytes
    blocks = np.memmap(path, np.uint8, "r", shape=(block_count, entry_bytes))
    magics = blocks.view(np.uint64)[:, 0]
    parts = [range(block_count * entry_bytes)] if ranges is None else ranges
    spans = ((-(-part.start // entry_bytes), part.stop // entry_bytes) for part in parts)
    hits = (first + np.flatnonzero(magics[first:end] == ENTRY) for first, end in spans)
    for index in (index for hit in hits for index in hit.tolist()):
        block = np.array(blocks[index])
        parsed = parse_block(block, ENTRY)
        if parsed is not None:
            yield LedgerEntry(
                parsed.owner,
                parsed.sequence,
                parsed.epoch,
                parsed.link,
                parsed.checksum,
                lun,
                index * entry_bytes // LUN_BLOCK_BYTES,
                xxhash.xxh64_intdigest(block.data),
            )

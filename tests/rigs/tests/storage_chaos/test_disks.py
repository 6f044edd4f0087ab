"""Scanning a LUN finds intact ledger entries at any offset and skips torn ones."""

from pathlib import Path

import numpy as np
import xxhash

from agent.guests.checksummed_blocks import ENTRY, write_block
from tests.rigs.storage_chaos.disks import LUN_BLOCK_BYTES, scan_entries

ENTRY_BYTES = 4096


def test_whole_entries_are_found_and_torn_ones_are_not(tmp_path: Path) -> None:
    disk = np.zeros((8, ENTRY_BYTES), np.uint8)
    first = write_block(disk[2], ENTRY, 77, 1, 3, 0)
    write_block(disk[5], ENTRY, 77, 2, 4, first)
    write_block(disk[6], ENTRY, 77, 3, 4, 5)
    disk[6, 2000] ^= 1
    path = tmp_path / "data1.img"
    path.write_bytes(disk.tobytes())

    first_entry, second_entry = scan_entries(path, 9, ENTRY_BYTES)

    assert (
        first_entry.owner,
        first_entry.sequence,
        first_entry.epoch,
        first_entry.link,
        first_entry.sum,
    ) == (77, 1, 3, 0, first)
    assert (second_entry.sequence, second_entry.epoch, second_entry.link) == (2, 4, first)
    assert (first_entry.lun, first_entry.lba) == (9, 2 * ENTRY_BYTES // LUN_BLOCK_BYTES)
    assert first_entry.xxh64 == xxhash.xxh64_intdigest(disk[2].tobytes())

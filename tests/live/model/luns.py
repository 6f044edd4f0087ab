"""Reads files and ledgers from a LUN's image, without asking any process of the lab."""

import functools
import os
from dataclasses import dataclass
from pathlib import Path

import numpy as np

from agent.guests.checksummed_blocks import ENTRY, BlockHeader, parse_block
from agent.guests.ledger_log import WINDOW
from agent.storage.csvfs.directory import ROOT, Metadata, Node
from agent.storage.csvfs.extents import BLOCK_BYTES, Extent
from agent.storage.csvfs.layout import HEAD_BLOCKS, read_superblock
from agent.storage.csvfs.recovery import replay_journal
from agent.storage.errors import NotMountable

DISK_BYTES = 2**19
"""The size of every virtual disk in the test."""

CHUNK_BYTES = 2**14
"""Entries are parsed and cached in chunks, because few change between two steps."""

ENTRY_BYTES = 512
RETAINED = DISK_BYTES // ENTRY_BYTES - 4 * WINDOW
"""The log is circular. A disk holds at least this many of the newest entries."""


@dataclass(frozen=True)
class Ledger:
    """An unbroken chain of entries. `checksums` maps each entry's number to its checksum."""

    seed: int
    checksums: dict[int, int]

    @property
    def end(self) -> int:
        return next(reversed(self.checksums))

    def continues(self, earlier: "Ledger") -> bool:
        """Return whether it has all entries of `earlier` that the log has not wrapped over."""
        oldest = self.end - RETAINED + WINDOW
        return self.seed == earlier.seed and all(
            self.checksums.get(number) == checksum
            for number, checksum in earlier.checksums.items()
            if number > oldest
        )

    def __repr__(self) -> str:
        return f"ledger {self.seed} up to entry {self.end}"


def read_files(image: Path) -> dict[str, Ledger | None]:
    """Return the path of each file on a LUN, with the ledger that it holds."""
    with image.open("rb") as lun:

        def read(extent: Extent) -> bytes:
            size_bytes, offset = extent.blocks * BLOCK_BYTES, extent.start * BLOCK_BYTES
            return os.pread(lun.fileno(), size_bytes, offset)

        def ledger_in(file: Node) -> Ledger | None:
            parts = (
                read(extent) if extent.written else bytes(extent.blocks * BLOCK_BYTES)
                for extent in file.extents
            )
            return parse_ledger(b"".join(parts)[:DISK_BYTES])

        try:
            blocks = image.stat().st_size // BLOCK_BYTES
            superblock = read_superblock(read(Extent(0, HEAD_BLOCKS)), blocks)
            metadata = replay_journal(superblock, read(superblock.metadata)).metadata
        except NotMountable as error:
            raise AssertionError(f"{image.name} holds no volume: {error}") from None
        files = {_path(metadata, one): one for one in metadata.nodes.values() if not one.is_folder}
        return {path: ledger_in(file) if is_disk(path) else None for path, file in files.items()}


def is_disk(path: str) -> bool:
    return path.endswith(".vhd") and "/saved/" not in path


def _path(metadata: Metadata, node: Node) -> str:
    if node.parent == ROOT:
        return node.name
    return f"{_path(metadata, metadata.nodes[node.parent])}/{node.name}"


@functools.lru_cache(maxsize=1024)
def _parse_entries(chunk: bytes) -> list[BlockHeader]:
    blocks = np.frombuffer(chunk, np.uint8).reshape(-1, ENTRY_BYTES)
    return [entry for block in blocks if (entry := parse_block(block, ENTRY))]


@functools.lru_cache(maxsize=32)
def parse_ledger(disk: bytes) -> Ledger | None:
    """Return the chain that starts at the oldest retained entry, or None if there is no entry."""
    chunks = (disk[start : start + CHUNK_BYTES] for start in range(0, len(disk), CHUNK_BYTES))
    entries = [entry for chunk in chunks for entry in _parse_entries(chunk)]
    if not entries:
        return None
    seed = entries[0].owner  # a guest that takes over a disk writes from its start
    own = {entry.sequence: entry for entry in entries if entry.owner == seed}
    oldest = max(own) - RETAINED
    number = min(number for number in own if number > oldest)
    checksums = {number: own[number].checksum}
    while (entry := own.get(number + 1)) and entry.link == checksums[number]:
        number += 1
        checksums[number] = entry.checksum
    return Ledger(seed, checksums)

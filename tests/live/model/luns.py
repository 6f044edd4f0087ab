"""Reads files and ledgers from a LUN's image, without asking any process of the lab."""

import functools
import json
import zlib
from dataclasses import dataclass, field
from pathlib import Path
from typing import Self

import numpy as np

from agent.guests.checksummed_blocks import ENTRY, BlockHeader, parse_block
from agent.guests.ledger_log import WINDOW
from agent.storage.csvfs.extents import BLOCK_BYTES
from agent.storage.errors import NotMountable
from lab.verify.recording.images import (
    DIFFERENCING,
    ImageFile,
    disk_pieces,
    files_in,
    read_pieces,
)
from tests.live.model.file_names import file_key

DISK_BYTES = 2**19
"""The size of every virtual disk in the test."""

CHECKSUM_BYTES = DISK_BYTES + 2**16
"""How much of a file is compared: all of a disk with its tables, and the start of saved memory."""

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


@dataclass(frozen=True)
class Fingerprint:
    """Tells whether a file has changed."""

    size_bytes: int
    checksum: int = 0
    has_parent: bool = False
    allocated_bytes: int = field(default=0, compare=False, repr=False)

    @classmethod
    def of(cls, file: ImageFile) -> Self:
        size, footer = file.node.size_bytes, file.footer()
        return cls(
            size_bytes=size,
            checksum=zlib.crc32(file.read(0, min(size, CHECKSUM_BYTES))),
            has_parent=footer is not None and footer[0] == DIFFERENCING,
            allocated_bytes=BLOCK_BYTES * sum(extent.blocks for extent in file.node.extents),
        )


def files_of_lun(image: Path) -> dict[str, ImageFile]:
    try:
        return files_in(image)
    except NotMountable as error:
        raise AssertionError(f"{image.name} holds no volume: {error}") from None


def content_of(path: str, file: ImageFile) -> Ledger | dict | None:
    """Return the ledger in a disk or in a checkpoint's layer, or a tree of checkpoints."""
    if file_key(path).endswith("/CHECKPOINTS/TREE.JSON"):
        return json.loads(file.read(0, file.node.size_bytes))
    return ledger_in(file) if is_disk(path) or path.endswith(".avhd") else None


def ledger_in(file: ImageFile) -> Ledger | None:
    """Return the ledger in a disk of any kind, read through its parents."""
    return parse_ledger(read_pieces(disk_pieces(file, 0, DISK_BYTES), DISK_BYTES))


def is_disk(path: str) -> bool:
    """A disk can be in any folder. No step gives one the name of the file with saved memory."""
    return path.endswith((".vhd", ".vhdx")) and not path.endswith("/memory.vhd")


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

"""The block allocation table (BAT) of a dynamic or differencing VHD, and its sector bitmaps.

A block in the file is a bitmap followed by the data. A bitmap is handled as a big-endian integer,
whose highest bit stands for the block's first sector.
"""

import re
import struct
from collections.abc import Iterable, Iterator

import numpy as np

from agent.storage.errors import Damaged
from agent.storage.vhd.footer import SECTOR_BYTES, round_up

UNUSED = 0xFFFFFFFF
ENTRIES_MAX = 4 << 20
"""Enough for the largest disk with Hyper-V's smallest blocks, of 512 KiB."""

_ENTRY = struct.Struct(">I")
_PER_SECTOR = SECTOR_BYTES // _ENTRY.size
_EMPTY_SECTOR = b"\xff" * SECTOR_BYTES


def table_bytes(entries: int) -> int:
    return round_up(entries * _ENTRY.size)


def overlaps(span: range, other: range) -> bool:
    return span.start < other.stop and other.start < span.stop


def merge_ranges(ranges: Iterable[range]) -> list[range]:
    """Return the union, sorted, with no two ranges touching."""
    merged: list[range] = []
    for span in sorted(filter(None, ranges), key=lambda candidate: candidate.start):
        if merged and span.start <= merged[-1].stop:
            merged[-1] = range(merged[-1].start, max(span.stop, merged[-1].stop))
        else:
            merged.append(span)
    return merged


def split_range(whole: range, unit: int) -> Iterator[range]:
    """Cut a range at the multiples of `unit`."""
    for at in range(whole.start - whole.start % unit, whole.stop, unit):
        yield range(max(at, whole.start), min(at + unit, whole.stop))


class BlockTable:
    """Where each block is in the file. Sectors of the table that have no block take no memory."""

    def __init__(self, entries: int, block_bytes: int, content: bytes = b"") -> None:
        self.entries = entries
        self.block_bytes = block_bytes
        self.bitmap_bytes = round_up(block_bytes // SECTOR_BYTES // 8)
        self.full_bitmap = (1 << self.bitmap_bytes * 8) - 1
        content = content[: entries * _ENTRY.size]
        used = np.flatnonzero(np.frombuffer(content, np.uint32) != UNUSED)
        self._sectors = {
            number: content[number * SECTOR_BYTES : (number + 1) * SECTOR_BYTES].ljust(
                SECTOR_BYTES, b"\xff"
            )
            for number in set((used // _PER_SECTOR).tolist())
        }

    def check(self, metadata: Iterable[range], end: int) -> None:
        """Raise `Damaged` unless the blocks and the `metadata` lie before `end`, disjoint."""
        entries = np.frombuffer(b"".join(self._sectors.values()), ">u4")
        blocks = entries[entries != UNUSED].astype(np.int64) * SECTOR_BYTES
        parts = [part for part in metadata if part]
        starts = np.sort(np.append(blocks, [part.start for part in parts]))
        stops = blocks + self.bitmap_bytes + self.block_bytes
        stops = np.sort(np.append(stops, [part.stop for part in parts]))
        if stops[-1] > end:
            raise Damaged(f"it is truncated: it ends at byte {end}, but its data at {stops[-1]}")
        if (starts[1:] < stops[:-1]).any():
            raise Damaged("its block table has blocks that overlap each other or the headers")

    def find(self, block: int) -> int | None:
        """Return the file offset of a block's bitmap, or None if it is not allocated."""
        sector = self._sectors.get(block // _PER_SECTOR, _EMPTY_SECTOR)
        (entry,) = _ENTRY.unpack_from(sector, block % _PER_SECTOR * _ENTRY.size)
        return None if entry == UNUSED else entry * SECTOR_BYTES

    def count(self) -> int:
        """Return the number of allocated blocks."""
        return int((np.frombuffer(b"".join(self._sectors.values()), np.uint32) != UNUSED).sum())

    def blocks(self) -> Iterator[int]:
        """Yield the allocated blocks in order."""
        for number in sorted(self._sectors):
            used = np.flatnonzero(np.frombuffer(self._sectors[number], np.uint32) != UNUSED)
            yield from (used + number * _PER_SECTOR).tolist()

    def sector_with(self, block: int, at: int) -> tuple[int, bytes]:
        """Return the table offset and the content of the sector that puts `block` at `at`."""
        sector = bytearray(self._sectors.get(block // _PER_SECTOR, _EMPTY_SECTOR))
        _ENTRY.pack_into(sector, block % _PER_SECTOR * _ENTRY.size, at // SECTOR_BYTES)
        return block // _PER_SECTOR * SECTOR_BYTES, bytes(sector)

    def set_sector(self, offset: int, content: bytes) -> None:
        self._sectors[offset // SECTOR_BYTES] = content

    def to_bytes(self) -> bytes:
        numbers = range(table_bytes(self.entries) // SECTOR_BYTES)
        return b"".join(self._sectors.get(number, _EMPTY_SECTOR) for number in numbers)

    # ---- bitmaps; `part` is a range of the virtual disk within one block

    def mask(self, part: range) -> int:
        return ((1 << len(part) // SECTOR_BYTES) - 1) << self._shift(part)

    def runs(self, bitmap: int, part: range) -> list[tuple[range, bool]]:
        """Divide `part` into runs of sectors, each with whether the block has it."""
        mask = self.mask(part)
        bits = bitmap & mask
        if bits in (0, mask):
            return [(part, bits != 0)]
        digits = f"{bits >> self._shift(part):0{len(part) // SECTOR_BYTES}b}"
        return [
            (part[run.start() * SECTOR_BYTES : run.end() * SECTOR_BYTES], run[0][0] == "1")
            for run in re.finditer("0+|1+", digits)
        ]

    def _shift(self, part: range) -> int:
        end = part.start % self.block_bytes + len(part)
        return self.bitmap_bytes * 8 - end // SECTOR_BYTES

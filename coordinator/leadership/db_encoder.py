"""Encodes the database copy for the disk witness, at a cost that follows the changed rows.

A copy is one zlib stream of `[FORMAT, [[key, row], ...]]` in msgpack. The rows are kept in blocks
that are compressed independently, so a changed row costs one block, and a copy is a concatenation.
"""

import zlib
from dataclasses import dataclass, field
from typing import Any

import msgpack  # type: ignore[import-untyped]

from coordinator.store import database
from coordinator.store.cache import StoreCache
from coordinator.store.changes import ChangeCursor
from protocol.names import VmName

BLOCK_ROWS = 64
LEVEL = 1
ZLIB_HEADER = b"\x78\x01"
FINAL_DEFLATE_BLOCK = b"\x03\x00"
ADLER_MODULUS = 65521


@dataclass(frozen=True, slots=True)
class _Segment:
    """A part of the deflate stream, with the length and Adler-32 checksum of its plain bytes."""

    deflated: bytes
    plain_bytes: int
    checksum: int

    @staticmethod
    def of(plain: bytes) -> "_Segment":
        compressor = zlib.compressobj(LEVEL, wbits=-zlib.MAX_WBITS)
        deflated = compressor.compress(plain) + compressor.flush(zlib.Z_FULL_FLUSH)
        return _Segment(deflated, len(plain), zlib.adler32(plain))


def _zlib_stream(segments: list[_Segment]) -> bytes:
    low, high = 1, 0  # the two sums of Adler-32 (RFC 1950)
    for segment in segments:
        high = (high + (segment.checksum >> 16) + segment.plain_bytes * (low - 1)) % ADLER_MODULUS
        low = (low + (segment.checksum & 0xFFFF) - 1) % ADLER_MODULUS
    trailer = FINAL_DEFLATE_BLOCK + (high << 16 | low).to_bytes(4, "big")
    return b"".join([ZLIB_HEADER, *(segment.deflated for segment in segments), trailer])


@dataclass(slots=True, eq=False)
class _Block:
    packed_rows: dict[str, bytes] = field(default_factory=dict)
    segment: _Segment | None = None
    """None if a row has changed since it was compressed."""


class DatabaseEncoder:
    """Encodes successive states of a cache. `database.deserialize` reads the result."""

    def __init__(self) -> None:
        self._changes: ChangeCursor[str] = ChangeCursor()
        self._blocks: list[_Block] = []
        self._block_of: dict[str, _Block] = {}
        self._cluster_keys: set[str] = set()
        self.revision = 0
        """The highest revision of any row as of the last `encode`."""

    def encode(self, cache: StoreCache) -> bytes:
        self._update(cache)
        self._blocks = [block for block in self._blocks if block.packed_rows]
        packer = msgpack.Packer()
        head = packer.pack_array_header(2) + packer.pack(database.FORMAT)
        segments = [_Segment.of(head + packer.pack_array_header(len(self._block_of)))]
        for block in self._blocks:
            block.segment = block.segment or _Segment.of(b"".join(block.packed_rows.values()))
            segments.append(block.segment)
        return _zlib_stream(segments)

    def _update(self, cache: StoreCache) -> None:
        keys = self._changes.take(cache.changes)
        if keys is None:
            self._blocks, self._block_of, self._cluster_keys, self.revision = [], {}, set(), 0
            keys = sorted(cache.revisions)
        self.revision = max([self.revision, *map(cache.revision, keys)])
        changed, cluster_rows = set(keys), database.export_cluster_rows(cache)
        for key in self._cluster_keys - cluster_rows.keys():
            self._set(key, None)
        for key, data in cluster_rows.items():
            if key in changed or key not in self._cluster_keys:
                self._set(key, data)
        self._cluster_keys = set(cluster_rows)
        tables = database.vm_tables(cache)
        for key in keys:
            kind, _, name = key.partition("/")
            if kind in tables:
                row = tables[kind].get(VmName(name))
                self._set(key, None if row is None else row.data())

    def _set(self, key: str, data: dict[str, Any] | None) -> None:
        block = self._block_of.pop(key, None)
        if block is not None:
            del block.packed_rows[key]
            block.segment = None
        if data is None:
            return
        if block is None:
            if not self._blocks or len(self._blocks[-1].packed_rows) >= BLOCK_ROWS:
                self._blocks.append(_Block())
            block = self._blocks[-1]
        block.packed_rows[key], block.segment = msgpack.packb([key, data]), None
        self._block_of[key] = block

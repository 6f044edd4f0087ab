"""Pages as one zstd frame or one block of lz4, and back: how a batch travels where the wire is
slower than packing.
"""

import functools

import lz4.block  # type: ignore[import-untyped]
import numpy as np
import zstandard
from numpy.typing import NDArray

from agent.migration.stream.batches import STAGED_BYTES_MAX
from protocol.errors import BadBatch
from protocol.migration_options import ZSTD_LEVELS
from protocol.names import PAGE_BYTES

WORTH_IT = 0.97
"""A frame that is not smaller than this share of its pages is not sent: they are."""

LZ4 = 0
"""The level below those of zstd: both ends take two thirds of the time, and half as much again is
left.
"""

_HASH_LOG_MAX, _CHAIN_LOG_MAX = 17, 16
"""The tables of level 3. Those of level 9 take 10 MiB in each thread and save 2 % of a batch."""

_WINDOW_BYTES_MAX = 16 * 1024 * 1024


class Packer:
    """Packs batches, for one thread at a time; it has the tables of one level, the last."""

    def __init__(self) -> None:
        self._compressor = functools.lru_cache(maxsize=1)(_compressor_of)

    def pack(self, content: NDArray[np.uint64], level: int) -> bytes | None:
        """All these pages in one piece, or None if it would save next to nothing."""
        raw = content.reshape(-1).data
        packed: bytes
        if level == LZ4:
            packed = lz4.block.compress(raw, store_size=False)
        else:
            packed = self._compressor(level).compress(raw)
        return packed if len(packed) < content.nbytes * WORTH_IT else None


def _compressor_of(level: int) -> zstandard.ZstdCompressor:
    assert level in ZSTD_LEVELS, "a level that nobody has"
    usual = zstandard.ZstdCompressionParameters.from_level(level, source_size=STAGED_BYTES_MAX)
    modest = zstandard.ZstdCompressionParameters.from_level(
        level,
        source_size=STAGED_BYTES_MAX,
        hash_log=min(usual.hash_log, _HASH_LOG_MAX),
        chain_log=min(usual.chain_log, _CHAIN_LOG_MAX),
        write_checksum=False,
        write_content_size=True,
    )
    return zstandard.ZstdCompressor(compression_params=modest)


class Unpacker:
    """Unpacks the batches of one stream, none of which it trusts; one thread at a time."""

    def __init__(self) -> None:
        # A frame says how much must be remembered to read it, and that much would be allocated.
        self._decompressor = zstandard.ZstdDecompressor(max_window_size=_WINDOW_BYTES_MAX)

    def unpack(self, payload: memoryview, pages: int) -> NDArray[np.uint64]:
        """So many pages, read-only, from exactly one frame of exactly their bytes; `BadBatch`."""
        try:
            told = zstandard.get_frame_parameters(payload)
            # Asked first, since so many bytes are allocated before the first one is unpacked.
            if told.content_size != pages * PAGE_BYTES:
                raise BadBatch(
                    f"a frame of {told.content_size} bytes for {pages} pages of {PAGE_BYTES}"
                )
            if told.dict_id:
                raise BadBatch(f"a frame that needs dictionary {told.dict_id}; none is known")
            content = self._decompressor.decompress(
                payload, max_output_size=pages * PAGE_BYTES, allow_extra_data=False
            )
        except zstandard.ZstdError as error:
            raise BadBatch(f"a batch that cannot be unpacked: {error}") from None
        return _as_pages(content, pages)


def unpack_block(payload: memoryview, pages: int) -> NDArray[np.uint64]:
    """So many pages, read-only, from one block of lz4 with exactly their bytes; `BadBatch`."""
    try:
        content = lz4.block.decompress(payload, uncompressed_size=pages * PAGE_BYTES)
    except lz4.block.LZ4BlockError as error:
        raise BadBatch(f"a block that cannot be unpacked: {error}") from None
    return _as_pages(content, pages)


def _as_pages(content: bytes, pages: int) -> NDArray[np.uint64]:
    if len(content) != pages * PAGE_BYTES:
        raise BadBatch(f"{len(content)} bytes were packed for {pages} pages")
    return np.frombuffer(content, dtype=np.uint64).reshape(pages, -1)

"""The stream encoders and decoders for a migration's options: cached pages, deltas, compression."""

import time
from collections.abc import Sequence

import numpy as np
from numpy.typing import NDArray

from agent.memory.image_cache import Hashes, kept_among
from agent.memory.page_runs import Content, Pages
from agent.migration.stream.adaptive_compression import Compression
from agent.migration.stream.batches import Kind
from agent.migration.stream.compression import LZ4, Unpacker, unpack_block
from agent.migration.stream.delta import apply, difference
from agent.migration.stream.delta_cache import SentPages
from agent.migration.stream.encoding import Decoder, Encoder, Packed, pages_at
from agent.migration.stream.io.compressor_pool import Packers
from protocol.errors import BadBatch
from protocol.migration_options import Compress, MigrationOptions
from protocol.names import PAGE_BYTES

TRIED_PAGES = 64
"""How many pages of a batch are used to probe a compression level."""

DELTA_PAGE_BYTES_MAX = PAGE_BYTES // 2
DELTA_PAGE_BYTES_MAX_PACKED = PAGE_BYTES // 4
"""With compression enabled, a page with a larger delta is better compressed whole."""

Positions = NDArray[np.intp]


def encoders_for(
    travel: MigrationOptions, vm_pages: int, kept: Hashes | None = None
) -> list[Encoder]:
    """Return one encoder per stream, or an empty list if pages are sent raw.

    `cached_hashes`: the page hashes of the target's cached image, if it has one.
    """
    if travel.compress is Compress.OFF and not travel.delta_bytes and kept is None:
        return []
    packers = Packers(travel.streams)
    return [StreamEncoder(travel, vm_pages, packers, kept) for _ in range(travel.streams)]


def decoder_for(image: Content | None = None) -> Decoder:
    """Return a decoder for one stream. `image` is the VM's memory if it holds a cached image."""
    return StreamDecoder(image)


class StreamEncoder:
    """The encoder of one stream, with its delta cache and compression level."""

    def __init__(
        self,
        travel: MigrationOptions,
        vm_pages: int,
        packers: Packers | None = None,
        kept: Hashes | None = None,
    ) -> None:
        self._packers = packers or Packers(travel.streams)
        self._level = travel.level if travel.compress is Compress.ZSTD else None
        self._compression: Compression | None = None
        if travel.compress is Compress.AUTO:
            self._compression = Compression(travel.rate_bytes_per_s / travel.streams)
        packs = travel.compress is not Compress.OFF
        self._delta_bytes_max = DELTA_PAGE_BYTES_MAX_PACKED if packs else DELTA_PAGE_BYTES_MAX
        self._sent_pages = SentPages(vm_pages, travel.delta_bytes // travel.streams)
        self._kept = kept
        self._round_no = 0
        self._raw_bytes = 0
        self._pack_s = 0.0

    @property
    def memory_bytes(self) -> int:
        """The maximum memory use of the delta cache."""
        return self._sent_pages.memory_bytes

    @property
    def wants(self) -> bool:
        if self._level is not None or self._sent_pages.capacity or self._kept is not None:
            return True
        compression = self._compression
        return compression is not None and (
            compression.level is not None or compression.to_try() is not None
        )

    def begin(self, round_no: int) -> None:
        self._round_no = round_no
        if round_no:
            self._kept = None  # round 0 has overwritten the target's cached image
        if self._compression is not None:
            self._compression.begin(round_no)

    def encode(self, numbers: Pages, content: Content) -> Sequence[Packed]:
        parts, rest = self._known(numbers, content)
        self._sent_pages.remember(numbers, content, self._round_no)
        # Deltas are not compressed, so level selection counts them at their encoded size.
        self._raw_bytes = len(rest) * PAGE_BYTES + sum(len(part.payload) for part in parts)
        self._pack_s = 0.0
        return parts + self._pack(rest, content)

    def zeroed(self, numbers: Pages) -> None:
        self._sent_pages.forget(numbers)

    def passed(self, numbers: Pages) -> None:
        self._sent_pages.forget(numbers)
        self._raw_bytes, self._pack_s = len(numbers) * PAGE_BYTES, 0.0

    def sent(self, wire_bytes: int, seconds: float) -> None:
        if self._compression is not None and self._raw_bytes:
            self._compression.sent(self._raw_bytes, wire_bytes, self._pack_s, seconds)
        self._raw_bytes, self._pack_s = 0, 0.0

    def _known(self, numbers: Pages, content: Content) -> tuple[list[Packed], Positions]:
        """Encode cached pages and deltas. Return those parts and the indexes of the other pages."""
        everything = np.arange(len(numbers))
        if self._kept is not None:
            return _parted(Packed(Kind.KEPT, kept_among(numbers, content, self._kept)), everything)
        if self._round_no == 0:
            return [], everything
        known = self._sent_pages.find(numbers)
        if not len(known):
            return [], everything
        old = self._sent_pages.copies(numbers[known])
        delta = difference(old, pages_at(content, known), self._delta_bytes_max)
        return _parted(Packed(Kind.DELTA, known[delta.which], delta.payload), everything)

    def _pack(self, rest: Positions, content: Content) -> list[Packed]:
        """Compress the remaining pages where that pays, and send the others raw."""
        level, parts = self._level, []
        if self._compression is not None:
            level = self._compression.level
            if (tried := self._compression.to_try()) is not None:
                parts = self._packed(tried, rest[:TRIED_PAGES], content)
                rest = rest[TRIED_PAGES:]
        parts += [Packed(Kind.PAGES, rest)] if level is None else self._packed(level, rest, content)
        plain = [part.which for part in parts if part.kind is Kind.PAGES and len(part.which)]
        packed = [part for part in parts if part.kind is not Kind.PAGES]
        return [*packed, Packed(Kind.PAGES, np.concatenate(plain))] if plain else packed

    def _packed(self, level: int, which: Positions, content: Content) -> list[Packed]:
        """Compress in parallel pieces. Pieces that do not shrink become PAGES."""
        if not len(which):
            return []
        pages = pages_at(content, which)
        piece_pages = -(-len(which) // self._packers.threads)
        starts = range(0, len(which), piece_pages)
        pieces = [pages[start : start + piece_pages] for start in starts]
        began = time.monotonic()
        frames = self._packers.pack(pieces, level)
        took_s = time.monotonic() - began
        self._pack_s += took_s
        if self._compression is not None:
            sizes = (
                piece.nbytes if frame is None else len(frame)
                for piece, frame in zip(pieces, frames, strict=True)
            )
            self._compression.packed(level, pages.nbytes, sum(sizes), took_s)
        kind = Kind.LZ4 if level == LZ4 else Kind.ZSTD
        return [
            Packed(Kind.PAGES, which[start : start + piece_pages])
            if frame is None
            else Packed(kind, which[start : start + piece_pages], frame)
            for start, frame in zip(starts, frames, strict=True)
        ]


def _parted(part: Packed, everything: Positions) -> tuple[list[Packed], Positions]:
    if not len(part.which):
        return [], everything
    rest = np.ones(len(everything), np.bool_)
    rest[part.which] = False
    return [part], np.flatnonzero(rest)


class StreamDecoder:
    """The decoder of one stream. It treats all input as untrusted.

    `image`: the VM's memory, if it holds a cached image.
    """

    def __init__(self, image: Content | None = None) -> None:
        self._image = image
        self._unpacker = Unpacker()

    def decode(self, kind: Kind, numbers: Pages, payload: memoryview, room: Content) -> Content:
        match kind:
            case Kind.ZSTD:
                return self._unpacker.unpack(payload, len(numbers))
            case Kind.LZ4:
                return unpack_block(payload, len(numbers))
            case Kind.DELTA:
                apply(payload, room)
                return room
            case Kind.KEPT if self._image is not None:
                return self._image[numbers]
            case _:
                raise BadBatch(f"this target cannot decode a batch of kind {kind.name}")

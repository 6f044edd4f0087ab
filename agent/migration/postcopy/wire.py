"""Post-copy wire format: bitmaps of missing pages, and the batches that deliver them.

    magic  version  kind  attempt  pages  payload    checksum   numbers        pages
    4s     u16      u16   u64      u32    u32        u64        pages x u32    payload bytes

All numbers are little-endian. The checksum (xxh3, 64 bits) covers the page numbers and the
contents. A batch lists up to `PAGES_MAX` pages in ascending order, and its kind determines whether
their contents follow. The decoder treats its input as untrusted.
"""

import enum
import struct
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass

import numpy as np
import numpy.typing as npt
import xxhash

from agent.guests.disk_queue import FIRST_PRIVATE_PAGE
from agent.memory.page_cells import clip
from agent.memory.page_runs import (
    PageMap,
    Pages,
    Runs,
    fill_gaps,
    minus,
    no_runs,
    round_out,
    spans,
    union,
)
from protocol.errors import BadBatch
from protocol.messages import MissingPages, OutstandingPages
from protocol.names import PAGE_BYTES, AttemptId, VmSpec
from protocol.schema import BYTES_MAX
from protocol.units import plural
from protocol.workload import disk_bytes

MAGIC = b"HVPP"
VERSION = 2
PAGES_MAX = 256
PART_BYTES = BYTES_MAX
"""Maximum bitmap bytes per message."""


class Kind(enum.IntEnum):
    """The meaning of a batch's pages."""

    PAGES = 0
    ZEROS = 1
    """The pages are all zeros."""

    LATE = 2
    """The pages were dirtied after the discard bitmap and replace the target's copies."""

    ABSENT = 3
    """The pages were dirtied after the discard bitmap and must be discarded too."""

    LATE_ENDED = 4
    """No more LATE or ABSENT batches follow. This batch has no pages."""


PAYLOAD_KINDS = (Kind.PAGES, Kind.LATE)

_HEADER = struct.Struct("<4sHHQIIQ")
_NUMBER = np.dtype("<u4")
HEADER_BYTES = _HEADER.size
NUMBER_BYTES = _NUMBER.itemsize

Content = npt.NDArray[np.uint64]
NO_PAYLOAD: Content = np.empty((0, PAGE_BYTES // 8), np.uint64)


@dataclass(frozen=True, slots=True)
class Header:
    """The fixed part of a batch, validated but not yet checked against a VM's size."""

    kind: Kind
    attempt: AttemptId
    pages: int
    payload_bytes: int
    checksum: int

    @property
    def numbers_bytes(self) -> int:
        return self.pages * NUMBER_BYTES


def encode(attempt: AttemptId, kind: Kind, numbers: Pages, payload: Content = NO_PAYLOAD) -> bytes:
    """Encode a batch's header and page numbers. The caller sends `payload` after them."""
    assert len(numbers) <= PAGES_MAX, "the batch has too many pages"
    assert bool(len(numbers)) == (kind is not Kind.LATE_ENDED)
    assert len(payload) == (len(numbers) if kind in PAYLOAD_KINDS else 0)
    listed = numbers.astype(_NUMBER).tobytes()
    checksum = batch_checksum(listed, payload)
    payload_bytes = len(payload) * PAGE_BYTES
    head = _HEADER.pack(MAGIC, VERSION, kind, attempt, len(numbers), payload_bytes, checksum)
    return head + listed


def batch_checksum(numbers: bytes | memoryview, content: Content) -> int:
    hashed = xxhash.xxh3_64(numbers)
    hashed.update(np.ascontiguousarray(content).data)
    return hashed.intdigest()


def decode_header(data: bytes | bytearray | memoryview) -> Header:
    """Decode and validate a header. Raises `BadBatch` before anything is allocated for the body."""
    if len(data) != HEADER_BYTES:
        raise BadBatch(f"invalid post-copy header: expected {HEADER_BYTES} bytes, got {len(data)}")
    magic, version, number, attempt, pages, payload_bytes, checksum = _HEADER.unpack(data)
    if magic != MAGIC or version != VERSION:
        raise BadBatch(
            f"invalid post-copy magic {magic!r} or version {version}: expected {MAGIC!r} and "
            f"{VERSION}"
        )
    if number not in set(Kind):
        raise BadBatch(f"unknown post-copy batch kind {number}")
    kind = Kind(number)
    if pages > PAGES_MAX or bool(pages) != (kind is not Kind.LATE_ENDED):
        raise BadBatch(f"invalid page count {pages} in a post-copy batch of kind {kind.name}")
    if payload_bytes != (pages * PAGE_BYTES if kind in PAYLOAD_KINDS else 0):
        raise BadBatch(f"payload size {payload_bytes} does not match {plural(pages, 'page')}")
    return Header(kind, AttemptId(attempt), pages, payload_bytes, checksum)


def decode_numbers(header: Header, data: bytes | bytearray | memoryview, vm_pages: int) -> Pages:
    """Decode a batch's page numbers. Raises `BadBatch` unless they ascend and lie inside the VM."""
    numbers = np.frombuffer(data, dtype=_NUMBER).astype(np.int64)
    if len(numbers) != header.pages or bool((numbers[1:] <= numbers[:-1]).any()):
        raise BadBatch("page numbers are not in ascending order")
    if len(numbers) and int(numbers[-1]) >= vm_pages:
        raise BadBatch(
            f"a batch contains page {int(numbers[-1])}, but the VM has {plural(vm_pages, 'page')}"
        )
    return numbers


# ---- Choosing the missing pages


def pages_to_discard(dirty: Runs, spec: VmSpec, gap_pages: int = 0) -> Runs:
    """Return the dirty pages that the target discards, with the gaps of up to `gap_pages`.

    This excludes the pages that a worker reads before the guest runs: the registers and the disk
    queue, or the device state.
    """
    return clip(fill_gaps(dirty, gap_pages), *_discardable(spec))


def essential_pages(dirty: Runs, spec: VmSpec) -> Runs:
    """Return the dirty pages that the target needs before the guest can resume."""
    first, end = _discardable(spec)
    return clip(dirty, 0, first) if first else clip(dirty, end, spec.pages)


def new_pages_to_discard(listed: Runs, late: Runs, spec: VmSpec) -> Runs:
    """Return the discardable pages of `late` that are not yet `listed` for discarding."""
    late = clip(late, *_discardable(spec))
    if len(listed) == 0:
        return late
    nearest = np.searchsorted(listed.starts, late.starts, side="right") - 1
    is_new = (nearest < 0) | (late.ends > listed.ends[nearest])
    return minus(Runs(late.starts[is_new], late.counts[is_new]), listed)


@dataclass(frozen=True, slots=True)
class LatePages:
    """The late pages: `to_send` go before the guest resumes, and `absent` are discarded."""

    to_send: Runs
    absent: Runs


def split_late_pages(unsent: Runs, listed: Runs, spec: VmSpec, pages_max: int) -> LatePages:
    """Split the unsent pages that are not yet `listed` for discarding.

    Essential pages are always sent. The others are sent too, unless there are more than
    `pages_max`.
    """
    essential, more = essential_pages(unsent, spec), new_pages_to_discard(listed, unsent, spec)
    if more.pages > pages_max:
        return LatePages(essential, more)
    return LatePages(union(essential, more), no_runs())


def _discardable(spec: VmSpec) -> tuple[int, int]:
    """Return the first page that may be missing when the guest resumes, and the end of them."""
    if spec.has_device_state:
        return 0, spec.ram_pages
    return min(spec.pages, FIRST_PRIVATE_PAGE if disk_bytes(spec) else 1), spec.pages


# ---- Bitmaps


def split_bitmap(missing: Runs) -> Iterator[tuple[int, bytes]]:
    """Yield the bitmap in parts as (first page, bits), omitting empty parts."""
    part_pages = PART_BYTES * 8
    for start, end in spans(round_out(missing, part_pages), 1):
        for at in range(start, end, part_pages):
            numbers = clip(missing, at, at + part_pages).numbers()
            first = int(numbers[0]) // 8 * 8
            bits = np.zeros(int(numbers[-1]) + 1 - first, np.bool_)
            bits[numbers - first] = True
            yield first, np.packbits(bits).tobytes()


def discard_messages(attempt: AttemptId, missing: Runs) -> tuple[MissingPages, ...]:
    return tuple(MissingPages(attempt, first, bits) for first, bits in split_bitmap(missing))


def request_messages(attempt: AttemptId, missing: Runs) -> list[OutstandingPages]:
    parts = list(split_bitmap(missing)) or [(0, b"")]
    last = len(parts) - 1
    return [
        OutstandingPages(attempt, first, bits, index == last)
        for index, (first, bits) in enumerate(parts)
    ]


def apply_bitmap(missing: PageMap, first: int, bitmap: bytes) -> Pages:
    """Set the pages of one bitmap part in `missing` and return those that were not set before.

    Raises `BadBatch` for pages outside the VM.
    """
    if first < 0 or first % 8 or first + len(bitmap) * 8 > -(-len(missing) // 8) * 8:
        raise BadBatch(
            f"invalid bitmap of {plural(len(bitmap), 'byte')} at page {first} for a VM of "
            f"{plural(len(missing), 'page')}"
        )
    listed = np.flatnonzero(np.unpackbits(np.frombuffer(bitmap, np.uint8))) + first
    if len(listed) and listed[-1] >= len(missing):
        raise BadBatch(f"the bitmap has pages beyond the VM's last page, {len(missing) - 1}")
    new: Pages = listed[~missing[listed]]
    missing[new] = True
    return new


def check_page_numbers(requested: Iterable[int], vm_pages: int) -> Sequence[int]:
    """Return the requested pages as a list. Raises `BadBatch` for pages outside the VM."""
    requested_pages = list(requested)
    if any(not 0 <= page < vm_pages for page in requested_pages):
        raise BadBatch(f"a requested page is outside the VM's {plural(vm_pages, 'page')}")
    return requested_pages

"""Post-copy, the words and the bytes: maps of missing pages, and the batches that bring them.

    magic  version  kind  attempt  pages  payload    checksum   numbers        pages
    4s     u16      u16   u64      u32    u32        u64        pages x u32    payload bytes

All numbers are little-endian. The checksum (xxh3, 64 bits) covers the numbers and the pages. A
batch names up to `PAGES_MAX` pages, ascending; its kind says whether their bytes follow. Whoever
reads one treats every byte as hostile.
"""

import enum
import struct
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass

import numpy as np
import numpy.typing as npt
import xxhash

from agent.guests.disk_queue import OWN_PAGE
from agent.memory.page_runs import PageMap, Pages, Runs, joined, minus, no_runs, union
from protocol.errors import BadBatch
from protocol.messages import MissingPages, PagesLacking
from protocol.names import PAGE_BYTES, AttemptId, VmSpec
from protocol.schema import BYTES_MAX
from protocol.workload import disk_bytes

MAGIC = b"HVPP"
VERSION = 2
PAGES_MAX = 256
PART_BYTES = BYTES_MAX
"""How many bytes of a map travel in one message."""

GAP_PAGES = 2
"""Up to so many pages between two that are missing are sent again: to take another run out of the
target's memory and to bring it back costs as much as that.
"""


class Kind(enum.IntEnum):
    """What a batch says of its pages."""

    PAGES = 0
    ZEROS = 1
    """They hold nothing but zeros."""

    LATE = 2
    """The guest wrote them after it was named what the target lacks: they take the place of what
    came before.
    """

    ABSENT = 3
    """The same, but they are missing from now on."""

    LATE_ENDED = 4
    """No more of these two come: it names no page."""


WITH_BYTES = (Kind.PAGES, Kind.LATE)

_HEADER = struct.Struct("<4sHHQIIQ")
_NUMBER = np.dtype("<u4")
HEADER_BYTES = _HEADER.size
NUMBER_BYTES = _NUMBER.itemsize

Content = npt.NDArray[np.uint64]
NOTHING: Content = np.empty((0, PAGE_BYTES // 8), np.uint64)


@dataclass(frozen=True, slots=True)
class Header:
    """The fixed part of a batch, checked in itself but not yet against any VM."""

    kind: Kind
    attempt: AttemptId
    pages: int
    payload_bytes: int
    checksum: int

    @property
    def numbers_bytes(self) -> int:
        return self.pages * NUMBER_BYTES


def encode(attempt: AttemptId, kind: Kind, numbers: Pages, payload: Content = NOTHING) -> bytes:
    """The bytes before the pages of one batch; `payload` is what follows them, if it is of a kind
    with bytes.
    """
    assert len(numbers) <= PAGES_MAX, "the sender must split what it sends"
    assert bool(len(numbers)) == (kind is not Kind.LATE_ENDED)
    assert len(payload) == (len(numbers) if kind in WITH_BYTES else 0)
    named = numbers.astype(_NUMBER).tobytes()
    checksum = checksum_of(named, payload)
    payload_bytes = len(payload) * PAGE_BYTES
    head = _HEADER.pack(MAGIC, VERSION, kind, attempt, len(numbers), payload_bytes, checksum)
    return head + named


def checksum_of(numbers: bytes | memoryview, content: Content) -> int:
    hashed = xxhash.xxh3_64(numbers)
    hashed.update(np.ascontiguousarray(content).data)
    return hashed.intdigest()


def decode_header(data: bytes | bytearray | memoryview) -> Header:
    """Read the fixed part, or raise BadBatch before anything is allocated for the rest."""
    if len(data) != HEADER_BYTES:
        raise BadBatch(f"a pull's header has {HEADER_BYTES} bytes, this one {len(data)}")
    magic, version, number, attempt, pages, payload_bytes, checksum = _HEADER.unpack(data)
    if magic != MAGIC or version != VERSION:
        raise BadBatch(f"a pull's batch begins with {MAGIC!r} and {VERSION}, not {magic!r}")
    if number not in set(Kind):
        raise BadBatch(f"a pull's batch is of kind {number}, which nobody here knows")
    kind = Kind(number)
    if pages > PAGES_MAX or bool(pages) != (kind is not Kind.LATE_ENDED):
        raise BadBatch(f"{pages} pages in a pull's batch of kind {kind.name}")
    if payload_bytes != (pages * PAGE_BYTES if kind in WITH_BYTES else 0):
        raise BadBatch(f"{pages} pages do not take {payload_bytes} bytes")
    return Header(kind, AttemptId(attempt), pages, payload_bytes, checksum)


def decode_numbers(header: Header, data: bytes | bytearray | memoryview, vm_pages: int) -> Pages:
    """The batch's pages, every one of them inside a VM of `vm_pages` pages, or BadBatch."""
    numbers = np.frombuffer(data, dtype=_NUMBER).astype(np.int64)
    if len(numbers) != header.pages or bool((numbers[1:] <= numbers[:-1]).any()):
        raise BadBatch("pages that do not ascend")
    if len(numbers) and int(numbers[-1]) >= vm_pages:
        raise BadBatch(f"a batch names page {int(numbers[-1])}, the VM has {vm_pages}")
    return numbers


# ---- which pages are missing


def missing_of(dirty: Runs, spec: VmSpec) -> Runs:
    """What the target will lack of pages that it has not as they are now: not those that a worker
    looks at before its guest runs, its registers and the disk's queue.
    """
    return _from_page(joined(dirty, GAP_PAGES), _at_once_pages(spec))


def travelling_of(dirty: Runs, spec: VmSpec) -> Runs:
    """The others: those that no target can be without."""
    return _before_page(dirty, _at_once_pages(spec))


def missing_besides(named: Runs, late: Runs, spec: VmSpec) -> Runs:
    """What the target will lack of `late`, and has not been named for it yet."""
    late = _from_page(late, _at_once_pages(spec))
    if len(named) == 0:
        return late
    nearest = np.searchsorted(named.starts, late.starts, side="right") - 1
    is_new = (nearest < 0) | (late.ends > named.ends[nearest])
    return minus(Runs(late.starts[is_new], late.counts[is_new]), named)


@dataclass(frozen=True, slots=True)
class LatePages:
    """These travel before the guest runs on; those that are `absent` the target will lack, too."""

    travel: Runs
    absent: Runs


def late_of(unsent: Runs, named: Runs, spec: VmSpec, most_pages: int) -> LatePages:
    """Of what the target has not as it is now, and beside what it was `named`: what no target can
    be without travels, and all of it unless the rest has more than `most_pages`.
    """
    always, more = travelling_of(unsent, spec), missing_besides(named, unsent, spec)
    if more.pages > most_pages:
        return LatePages(always, more)
    return LatePages(union(always, more), no_runs())


def _at_once_pages(spec: VmSpec) -> int:
    return min(spec.pages, OWN_PAGE if disk_bytes(spec) else 1)


def _before_page(runs: Runs, page: int) -> Runs:
    inside = runs.starts < page
    starts = runs.starts[inside]
    return Runs(starts, np.minimum(runs.ends[inside], page) - starts)


def _from_page(runs: Runs, page: int) -> Runs:
    inside = runs.ends > page
    starts = np.maximum(runs.starts[inside], page)
    return Runs(starts, runs.ends[inside] - starts)


# ---- maps


def bitmaps(missing: PageMap) -> Iterator[tuple[int, bytes]]:
    """The map in parts: the first page of each, and its bits. What has no page is left out."""
    packed = np.packbits(missing)
    for start in range(0, len(packed), PART_BYTES):
        named = np.flatnonzero(packed[start : start + PART_BYTES])
        if len(named):
            low, high = start + int(named[0]), start + int(named[-1])
            yield low * 8, packed[low : high + 1].tobytes()


def missing_parts(attempt: AttemptId, missing: PageMap) -> tuple[MissingPages, ...]:
    return tuple(MissingPages(attempt, first, bits) for first, bits in bitmaps(missing))


def lacking_parts(attempt: AttemptId, missing: PageMap) -> list[PagesLacking]:
    parts = list(bitmaps(missing)) or [(0, b"")]
    last = len(parts) - 1
    return [
        PagesLacking(attempt, first, bits, index == last)
        for index, (first, bits) in enumerate(parts)
    ]


def mark(missing: PageMap, first: int, bitmap: bytes) -> Pages:
    """Mark in `missing` what a part of a map names. Returns those that were not marked before;
    BadBatch if it names what the VM does not have.
    """
    if first < 0 or first % 8 or first + len(bitmap) * 8 > -(-len(missing) // 8) * 8:
        raise BadBatch(f"a map of {len(bitmap)} bytes from page {first} on, of {len(missing)}")
    named = np.flatnonzero(np.unpackbits(np.frombuffer(bitmap, np.uint8))) + first
    if len(named) and named[-1] >= len(missing):
        raise BadBatch(f"a map names pages behind the last one, {len(missing) - 1}")
    new: Pages = named[~missing[named]]
    missing[new] = True
    return new


def within(wanted: Iterable[int], vm_pages: int) -> Sequence[int]:
    """The pages that were asked for; BadBatch if one is not the VM's."""
    asked = list(wanted)
    if any(not 0 <= page < vm_pages for page in asked):
        raise BadBatch(f"a page was asked for that a VM of {vm_pages} pages has not")
    return asked

"""What both ends of a stream of pages share: a VM's memory, gathered and checked."""

from collections.abc import Callable
from typing import Protocol

import numpy as np
import xxhash
from numpy.typing import NDArray

from agent.memory.page_runs import Content, PageMap, Pages, Runs, batches
from agent.migration.stream.batches import PIECE_PAGES, checksum_of
from agent.migration.stream.encoding import pages_at
from agent.migration.stream.io.connection import IOVEC, Vectors
from protocol.names import PAGE_BYTES


class PageStore(Protocol):
    """A VM's memory, mapped into this process.

    Sender and receiver keep their own hold on the mapping, so that memory which is closed under
    them is only useless to them, never somebody else's.
    """

    @property
    def pages(self) -> int: ...
    @property
    def array(self) -> NDArray[np.uint64]: ...
    @property
    def fd(self) -> int: ...


def vectors_of(runs: Runs, array: NDArray[np.uint64]) -> Vectors:
    """Where the runs lie in this process, for the kernel. `array` must outlive them."""
    vectors = np.empty(len(runs), dtype=IOVEC)
    vectors["base"] = array.ctypes.data + runs.starts * PAGE_BYTES
    vectors["bytes"] = runs.counts * PAGE_BYTES
    return vectors


def sums_in(array: NDArray[np.uint64], runs: Runs) -> list[int]:
    """A checksum of each piece of a batch, where it lies."""
    if len(runs) > 1:
        return [checksum_in(array, piece) for piece in batches(runs, PIECE_PAGES)]
    first, behind = int(runs.starts[0]), int(runs.ends[0])
    places = range(first, behind, PIECE_PAGES)
    return [checksum_of(array[at : min(at + PIECE_PAGES, behind)]) for at in places]


def checksum_in(array: NDArray[np.uint64], runs: Runs) -> int:
    """Of pages where they lie; the same as of a copy of them in one piece."""
    stretches = zip(runs.starts.tolist(), runs.ends.tolist(), strict=True)
    if len(runs) == 1:
        ((first, behind),) = stretches
        return checksum_of(array[first:behind])
    hashed = xxhash.xxh3_64()
    for first, behind in stretches:
        hashed.update(array[first:behind].data)
    return hashed.intdigest() or 1


def room_for(pages: int) -> Content:
    """Memory that the kernel has handed out already: a paused guest may wait for its first use."""
    return np.ones((pages, PAGE_BYTES // 8), np.uint64)


def gather(array: NDArray[np.uint64], numbers: Pages, room: Content) -> Content:
    """Copy these pages, which lie inside the VM, into the beginning of `room`."""
    content = room[: len(numbers)]
    if len(numbers) and numbers[-1] - numbers[0] == len(numbers) - 1:
        content[:] = array[numbers[0] : numbers[-1] + 1]
        return content
    # Without `clip` numpy would check, and for that copy once more.
    np.take(array, numbers, axis=0, out=content, mode="clip")
    return content


def zeros_of(content: Content) -> PageMap | None:
    """Which of these pages hold only zeros; None if none does, as is usual."""
    return _zeros(content[:, 0], lambda which: pages_at(content, which))


def zeros_in(array: NDArray[np.uint64], runs: Runs) -> PageMap | None:
    """As `zeros_of`, of pages where they lie: only the few that may be zero are read."""
    if len(runs) == 1:
        return zeros_of(array[int(runs.starts[0]) : int(runs.ends[0])])
    numbers = runs.numbers()
    return _zeros(array[numbers, 0], lambda which: pages_at(array, numbers[which]))


def _zeros(firsts: NDArray[np.uint64], whole: Callable[[Pages], Content]) -> PageMap | None:
    """The first word decides for nearly every page in use, so that few pages are read whole."""
    if firsts.all():
        return None
    zero: PageMap = firsts == 0
    maybe = np.flatnonzero(zero)
    for first in range(0, len(maybe), PIECE_PAGES):  # those that lie apart are copied to be read
        which = maybe[first : first + PIECE_PAGES]
        zero[which] = np.bitwise_or.reduce(whole(which), axis=1) == 0
    return zero if zero.any() else None

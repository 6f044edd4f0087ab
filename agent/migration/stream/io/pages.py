"""Memory access for both ends of a page stream: gathering and checksums."""

from typing import Protocol

import numpy as np
import xxhash
from numpy.typing import NDArray

from agent.memory.page_runs import Content, Pages, Runs
from agent.migration.stream.batches import PIECE_PAGES, page_checksum
from agent.migration.stream.io.connection import IOVEC, Vectors
from protocol.names import PAGE_BYTES


class PageStore(Protocol):
    """A VM's memory, mapped into this process.

    Sender and receiver hold their own reference to the mapping. If the memory is closed while they
    run, its addresses therefore cannot be reused for something else.
    """

    @property
    def pages(self) -> int: ...
    @property
    def array(self) -> NDArray[np.uint64]: ...
    @property
    def fd(self) -> int: ...


def build_iovecs(runs: Runs, array: NDArray[np.uint64]) -> Vectors:
    """Return the iovec array for these runs. `array` must outlive it."""
    vectors = np.empty(len(runs), dtype=IOVEC)
    vectors["base"] = array.ctypes.data + runs.starts * PAGE_BYTES
    vectors["bytes"] = runs.counts * PAGE_BYTES
    return vectors


def pieces_of_run(array: NDArray[np.uint64], run: Runs) -> list[tuple[int, memoryview]]:
    """Return the byte offset and the memory of each piece of a single run.

    A first round is mostly long runs. Each piece evicts the interpreter from the processor's
    cache, so that a page set for each would take a noticeable share of the round.
    """
    memory = array.data.cast("B")
    start = int(run.starts[0]) * PAGE_BYTES
    end = start + run.pages * PAGE_BYTES
    step = PIECE_PAGES * PAGE_BYTES
    return [(at, memory[at : min(at + step, end)]) for at in range(start, end, step)]


def checksum_in_place(array: NDArray[np.uint64], runs: Runs) -> int:
    """Return the checksum of these pages, computed in place.

    It equals that of a contiguous copy.
    """
    ranges = zip(runs.starts.tolist(), runs.ends.tolist(), strict=True)
    if len(runs) == 1:
        ((first, end),) = ranges
        return page_checksum(array[first:end])
    hashed = xxhash.xxh3_64()
    for first, end in ranges:
        hashed.update(array[first:end].data)
    return hashed.intdigest() or 1


def allocate_buffer(pages: int) -> Content:
    """Allocate a pre-faulted buffer, so that its first use does not prolong a guest's pause."""
    return np.ones((pages, PAGE_BYTES // 8), np.uint64)


def gather(array: NDArray[np.uint64], numbers: Pages, buffer: Content) -> Content:
    """Copy these pages, which must lie inside the VM, to the start of `buffer`."""
    content = buffer[: len(numbers)]
    if len(numbers) and numbers[-1] - numbers[0] == len(numbers) - 1:
        content[:] = array[numbers[0] : numbers[-1] + 1]
        return content
    # Without `clip`, numpy checks the bounds and makes an extra copy.
    np.take(array, numbers, axis=0, out=content, mode="clip")
    return content

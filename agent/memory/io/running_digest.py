"""A digest of a VM's memory that is kept up to date page by page.

A migration's target cannot hash its memory after the switchover, because the guest is writing to it
by then, and hashing it before would lengthen the pause. So it hashes each page on arrival. The
source's memory no longer changes, and is hashed when the guest has left.
"""

import threading

import numpy as np

from agent.memory.contents import pages_at
from agent.memory.image_cache import empty_table, hash_pages
from agent.memory.page_runs import Content, Pages, Runs
from protocol.names import PAGE_BYTES

_CHUNK_PAGES = 256
_ZERO_HASH = hash_pages(np.zeros((1, PAGE_BYTES // 8), np.uint64))


class RunningDigest:
    """The sum of the pages' hashes, each weighted by its position. Any thread may update it.

    A zero page adds nothing, so equal memories have equal digests whichever pages are in use.
    """

    def __init__(self, pages: int) -> None:
        self._terms = empty_table(pages)
        self._sum = np.zeros(2, np.uint64)
        self._lock = threading.Lock()

    @property
    def value(self) -> bytes:
        with self._lock:
            return self._sum.astype("<u8").tobytes()

    def update(self, numbers: Pages, content: Content) -> None:
        """Note that these distinct pages now hold `content`, which has one row for each."""
        if not len(numbers):
            return
        weights = 2 * numbers.astype(np.uint64) + np.uint64(1)  # odd, so that no bit is lost
        terms = (hash_pages(content) ^ _ZERO_HASH) * weights[:, np.newaxis]
        with self._lock:
            self._sum += (terms - self._terms[numbers]).sum(axis=0)
            self._terms[numbers] = terms

    def read(self, array: Content, numbers: Pages) -> None:
        """Note what these ascending pages of the memory `array` hold now."""
        for first in range(0, len(numbers), _CHUNK_PAGES):
            chunk = numbers[first : first + _CHUNK_PAGES]
            self.update(chunk, pages_at(array, chunk))


def digest_at_once(array: Content, in_use: Runs) -> bytes:
    """Return the value that a `RunningDigest` has for this memory. Only `in_use` is read."""
    digest = RunningDigest(len(array))
    digest.read(array, in_use.numbers())
    return digest.value

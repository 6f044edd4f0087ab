"""A VM's memory: real pages in a memfd that the agent and the VM's worker both map."""

import concurrent.futures
import ctypes
import mmap
import os
from collections.abc import Callable
from pathlib import Path

import numpy as np
import xxhash

from agent.guests import Pages
from agent.memory.io.mapping import HUGE_BYTES, mapped
from agent.memory.page_runs import PageMap, all_pages, runs_from_map
from protocol.errors import NoMemory, Refused
from protocol.io.kernel import memfd_create
from protocol.names import PAGE_BYTES

CHUNK_BYTES = 64 << 20
SAMPLE_EVERY_PAGES = 64
"""One page in this many is looked at by a sampled digest; page 0, the registers, is one of them."""

POPULATED_AT_ONCE = 2
"""Chunks that are populated side by side: the kernel spends its time on clearing pages."""

_HASHED_AT_ONCE_PAGES = 1024
_MADV_COLD, _MADV_POPULATE_WRITE, _MADV_COLLAPSE = 20, 23, 25
_EINVAL = 22

# Functions called through ctypes release the interpreter lock, so a thread that populates or
# frees gigabytes does not delay the event loop. The methods of `mmap.mmap` would.
_libc = ctypes.CDLL(None, use_errno=True)
_libc.madvise.argtypes = (ctypes.c_void_p, ctypes.c_size_t, ctypes.c_int)


def available_bytes() -> int:
    """How much memory this machine can still give, as the kernel estimates it."""
    for line in Path("/proc/meminfo").read_text().splitlines():
        if line.startswith("MemAvailable:"):
            return int(line.split()[1]) * 1024
    return os.sysconf("SC_AVPHYS_PAGES") * os.sysconf("SC_PAGE_SIZE")


def refuse_size(memory_bytes: int, available: int) -> None:
    """Refuse a size of memory that no VM on this machine can have, naming what would be right."""
    if memory_bytes <= 0:
        raise Refused(
            f"A VM cannot have {memory_bytes} bytes of memory; "
            f"give it a multiple of {PAGE_BYTES} bytes greater than 0."
        )
    if memory_bytes % PAGE_BYTES:
        near = memory_bytes + PAGE_BYTES - memory_bytes % PAGE_BYTES
        raise Refused(
            f"A VM's memory is whole pages of {PAGE_BYTES} bytes, and {memory_bytes} bytes are "
            f"not; {near} would be."
        )
    if memory_bytes > available:
        raise NoMemory(
            f"A VM of {memory_bytes} bytes needs more memory than this machine has free "
            f"({available} bytes)."
        )


class VmMemory:
    """The pages of one VM, shared with its worker by `fd`.

    `populate`, `digest` and `close` may be called from threads and take long for large VMs; a
    closed memory must not be used any more, by whoever still has a view of it. Only a memory that
    is mapped `by_page` can have its writes tracked, and only another can be given huge pages.
    """

    def __init__(self, fd: int, memory_bytes: int, *, by_page: bool = True) -> None:
        self.fd = fd
        self.memory_bytes = memory_bytes
        self.pages = memory_bytes // PAGE_BYTES
        self.view = mapped(fd, memory_bytes, by_page=by_page)
        self.array: Pages = np.frombuffer(self.view, np.uint64).reshape(self.pages, -1)
        self.address = self.array.ctypes.data
        self._closed = False

    @classmethod
    def create(cls, name: str, memory_bytes: int) -> "VmMemory":
        """New memory of zero pages, none of them populated yet."""
        refuse_size(memory_bytes, available_bytes())
        fd = memfd_create(f"vm-{name}"[:200])
        try:
            os.ftruncate(fd, memory_bytes)
            return cls(fd, memory_bytes, by_page=False)
        except OSError as error:
            os.close(fd)
            raise NoMemory(
                f"The machine could not give {memory_bytes} bytes of memory for {name} "
                f"({error.strerror}); free some, or make the VM smaller."
            ) from error
        except BaseException:
            os.close(fd)
            raise

    def populate(self, progress: Callable[[int], bool] | None = None) -> bool:
        """Take all pages from the machine now, so that no copy waits for them later; as huge ones
        where it has them.

        After each chunk `progress` hears how many bytes there are; it says False to stop there,
        and then so does `populate`. The contents of pages stay what they are.
        """
        with concurrent.futures.ThreadPoolExecutor(POPULATED_AT_ONCE, "populate") as pool:
            chunks = [
                (end, pool.submit(self._populate_chunk, start, end))
                for start, end in self._chunks()
            ]
            for end, chunk in chunks:
                chunk.result()
                if progress is not None and not progress(end):
                    pool.shutdown(cancel_futures=True)
                    return False
        return True

    def map_populated(self, progress: Callable[[int], bool]) -> bool:
        """The same where another process has populated the memory: all that is left to do is to
        map its pages here, many at a time, which reading them does at a quarter of the cost.
        """
        for start, end in self._chunks():
            self.array[start // PAGE_BYTES : end // PAGE_BYTES, 0].max()
            if not progress(end):
                return False
        return True

    def _chunks(self) -> list[tuple[int, int]]:
        """Where each begins and ends, in bytes."""
        starts = range(0, self.memory_bytes, CHUNK_BYTES)
        return [(start, min(start + CHUNK_BYTES, self.memory_bytes)) for start in starts]

    def _populate_chunk(self, start: int, end: int) -> None:
        length = end - start
        self._collapse(start, end)
        if _libc.madvise(self.address + start, length, _MADV_POPULATE_WRITE) == 0:
            # Populating counts as a use of each page. At the next, which is when the VM leaves, the
            # kernel would move the page to its active ones: a third of what `sendfile` costs.
            _libc.madvise(self.address + start, length, _MADV_COLD)
            return
        error = ctypes.get_errno()
        if error != _EINVAL:
            raise NoMemory(
                f"The machine could not give {length} bytes of a VM's memory "
                f"({os.strerror(error)}); free some, or make the VM smaller."
            )
        os.posix_fallocate(self.fd, start, length)  # kernels before 5.14 do not know the advice

    def _collapse(self, start: int, end: int) -> None:
        """The kernel sends and frees a huge page as one. It makes them where a page is there
        already, since 6.1, unless it has no room or may not: then pages stay small, and are slower.
        """
        self.array[start // PAGE_BYTES : end // PAGE_BYTES : HUGE_BYTES // PAGE_BYTES, 0].max()
        _libc.madvise(self.address + start, end - start, _MADV_COLLAPSE)

    def digest(self, sampled: bool, missing: PageMap | None = None) -> bytes:
        """A hash of all pages, or of a sample; only of a paused VM does it say anything. Of those
        that are `missing` only the places count: to read one would make it, of zeros.
        """
        runs = all_pages(self.pages) if missing is None else runs_from_map(~missing)
        hashed = xxhash.xxh3_128(np.array([runs.starts, runs.ends], "<i8").tobytes())
        stride = SAMPLE_EVERY_PAGES if sampled else 1
        at_once = _HASHED_AT_ONCE_PAGES * stride
        for first, behind in zip(runs.starts, runs.ends, strict=True):
            for start in range(first + -first % stride, behind, at_once):
                pages = self.array[start : min(start + at_once, behind) : stride]
                hashed.update(np.ascontiguousarray(pages).data)
        return hashed.digest()

    def close(self) -> None:
        """Give the pages back to the machine at once, even if somebody still has a view of them."""
        if self._closed:
            return
        self._closed = True
        for start, end in self._chunks():
            _libc.madvise(self.address + start, end - start, mmap.MADV_REMOVE)
        # The empty mapping goes with the last view of it.
        self.view, self.array = memoryview(b""), np.empty((0, 512), np.uint64)
        os.close(self.fd)

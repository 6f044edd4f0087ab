"""A VM's memory: a memfd that both the agent and the VM's worker map."""

import concurrent.futures
import ctypes
import mmap
import os
from collections.abc import Callable
from pathlib import Path

import numpy as np
import xxhash

from agent.guests import Pages
from agent.memory.io.mapping import HUGE_BYTES, map_file
from agent.memory.page_runs import PageMap, all_pages, runs_from_map
from protocol.errors import NoMemory, Refused
from protocol.io.kernel import memfd_create
from protocol.names import PAGE_BYTES

CHUNK_BYTES = 64 << 20
SAMPLE_EVERY_PAGES = 64
"""A sampled digest covers one page in this many, including page 0, which holds the registers."""

POPULATE_THREADS = 2
"""Chunks populated in parallel. The time goes into the kernel zeroing pages."""

_HASH_CHUNK_PAGES = 1024
_MADV_COLD, _MADV_POPULATE_WRITE, _MADV_COLLAPSE = 20, 23, 25
_EINVAL = 22

# Calls through ctypes release the GIL, so populating or freeing gigabytes in a thread does not
# stall the event loop. The methods of `mmap.mmap` would hold it.
_libc = ctypes.CDLL(None, use_errno=True)
_libc.madvise.argtypes = (ctypes.c_void_p, ctypes.c_size_t, ctypes.c_int)


def available_bytes() -> int:
    """Return the kernel's estimate of the available memory."""
    for line in Path("/proc/meminfo").read_text().splitlines():
        if line.startswith("MemAvailable:"):
            return int(line.split()[1]) * 1024
    return os.sysconf("SC_AVPHYS_PAGES") * os.sysconf("SC_PAGE_SIZE")


def check_memory_size(memory_bytes: int, available: int) -> None:
    """Raise `Refused` for an invalid memory size, or `NoMemory` if it exceeds `available`."""
    if memory_bytes <= 0:
        raise Refused(
            f"Invalid VM memory size {memory_bytes}: expected a positive multiple of {PAGE_BYTES} "
            "bytes."
        )
    if memory_bytes % PAGE_BYTES:
        rounded = memory_bytes + PAGE_BYTES - memory_bytes % PAGE_BYTES
        raise Refused(
            f"Invalid VM memory size {memory_bytes}: expected a multiple of {PAGE_BYTES} bytes, "
            f"such as {rounded}."
        )
    if memory_bytes > available:
        raise NoMemory(
            f"A VM of {memory_bytes} bytes needs more memory than this machine has free "
            f"({available} bytes)."
        )


class VmMemory:
    """The pages of one VM, shared with its worker through `fd`.

    `populate`, `digest` and `close` are slow for large VMs and may be called from threads. Existing
    views must not be used after `close`. Write tracking requires a `by_page` mapping; huge pages
    require the other kind.
    """

    def __init__(self, fd: int, memory_bytes: int, *, by_page: bool = True) -> None:
        self.fd = fd
        self.memory_bytes = memory_bytes
        self.pages = memory_bytes // PAGE_BYTES
        self.view = map_file(fd, memory_bytes, by_page=by_page)
        self.array: Pages = np.frombuffer(self.view, np.uint64).reshape(self.pages, -1)
        self.address = self.array.ctypes.data
        self._closed = False

    @classmethod
    def create(cls, name: str, memory_bytes: int) -> "VmMemory":
        """Create zeroed memory with no pages populated yet."""
        check_memory_size(memory_bytes, available_bytes())
        fd = memfd_create(f"vm-{name}"[:200])
        try:
            os.ftruncate(fd, memory_bytes)
            return cls(fd, memory_bytes, by_page=False)
        except OSError as error:
            os.close(fd)
            raise NoMemory(
                f"Could not allocate {memory_bytes} bytes of memory for {name} "
                f"({error.strerror}); free some memory or make the VM smaller."
            ) from error
        except BaseException:
            os.close(fd)
            raise

    def populate(self, progress: Callable[[int], bool] | None = None) -> bool:
        """Allocate all pages now, as huge pages if possible, so that later copies do not fault.

        `progress` is called after each chunk with the bytes done. If it returns False, this stops
        and returns False. Page contents are preserved.
        """
        with concurrent.futures.ThreadPoolExecutor(POPULATE_THREADS, "populate") as pool:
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
        """Like `populate`, for memory that another process has already populated.

        The pages only need to be mapped. Reading them maps many per fault, at a quarter of the
        cost.
        """
        for start, end in self._chunks():
            self.array[start // PAGE_BYTES : end // PAGE_BYTES, 0].max()
            if not progress(end):
                return False
        return True

    def _chunks(self) -> list[tuple[int, int]]:
        """Return the (start, end) byte offsets of each chunk."""
        starts = range(0, self.memory_bytes, CHUNK_BYTES)
        return [(start, min(start + CHUNK_BYTES, self.memory_bytes)) for start in starts]

    def _populate_chunk(self, start: int, end: int) -> None:
        length = end - start
        self._collapse(start, end)
        if _libc.madvise(self.address + start, length, _MADV_POPULATE_WRITE) == 0:
            # Populating counts as one access. On the next, when the VM migrates away, the kernel
            # would move each page to the active list, which is a third of the cost of `sendfile`.
            _libc.madvise(self.address + start, length, _MADV_COLD)
            return
        error = ctypes.get_errno()
        if error != _EINVAL:
            raise NoMemory(
                f"Could not allocate {length} bytes of VM memory ({os.strerror(error)}); free "
                "some memory or make the VM smaller."
            )
        os.posix_fallocate(self.fd, start, length)  # MADV_POPULATE_WRITE needs Linux 5.14

    def _collapse(self, start: int, end: int) -> None:
        """Try to back the range with huge pages, which the kernel sends and frees faster.

        MADV_COLLAPSE needs Linux 6.1 and one existing page in each huge page. If it fails or is not
        permitted, the pages stay small.
        """
        self.array[start // PAGE_BYTES : end // PAGE_BYTES : HUGE_BYTES // PAGE_BYTES, 0].max()
        _libc.madvise(self.address + start, end - start, _MADV_COLLAPSE)

    def digest(self, sampled: bool, missing: PageMap | None = None) -> bytes:
        """Return a hash of all pages or of a sample. It is meaningful only while the VM is paused.

        Of `missing` pages only the positions are hashed, because reading one would fill it with
        zeros.
        """
        runs = all_pages(self.pages) if missing is None else runs_from_map(~missing)
        hashed = xxhash.xxh3_128(np.array([runs.starts, runs.ends], "<i8").tobytes())
        stride = SAMPLE_EVERY_PAGES if sampled else 1
        chunk_pages = _HASH_CHUNK_PAGES * stride
        for first, end in zip(runs.starts, runs.ends, strict=True):
            for start in range(first + -first % stride, end, chunk_pages):
                pages = self.array[start : min(start + chunk_pages, end) : stride]
                hashed.update(np.ascontiguousarray(pages).data)
        return hashed.digest()

    def close(self) -> None:
        """Free the pages immediately, even if views of them still exist."""
        if self._closed:
            return
        self._closed = True
        for start, end in self._chunks():
            _libc.madvise(self.address + start, end - start, mmap.MADV_REMOVE)
        # The empty mapping is removed when its last view is released.
        self.view, self.array = memoryview(b""), np.empty((0, 512), np.uint64)
        os.close(self.fd)

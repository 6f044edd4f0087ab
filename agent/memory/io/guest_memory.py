"""A VM's memory: a memfd that both the agent and the VM's worker map."""

import concurrent.futures
import ctypes
import mmap
import os
from collections.abc import Callable

import numpy as np

from agent.guests import Pages
from agent.memory.contents import dense_digest, sparse_digest
from agent.memory.io.mapping import HUGE_BYTES, map_file
from agent.memory.io.pages_in_use import allocated_bytes, find_allocated
from agent.memory.io.running_digest import digest_at_once
from agent.memory.io.uffd_missing import punch_holes
from agent.memory.page_runs import Runs, all_pages, batches, intersect, minus, no_runs
from protocol.errors import NoMemory, Refused
from protocol.io.kernel import memfd_create
from protocol.io.machine_memory import machine_memory
from protocol.names import PAGE_BYTES
from protocol.units import exact_size

MEMORY_BYTES_MAX = 12 << 40
"""As on Windows Server 2016. Page numbers have room for 16 TiB."""

CHUNK_BYTES = 32 << 20

POPULATE_THREADS = 2
"""Chunks populated in parallel. The time goes into the kernel zeroing pages."""

_HUGE_PAGES = HUGE_BYTES // PAGE_BYTES
_MADV_COLD, _MADV_POPULATE_WRITE, _MADV_COLLAPSE = 20, 23, 25
_EINVAL = 22

# Calls through ctypes release the GIL, so populating or freeing gigabytes in a thread does not
# stall the event loop. The methods of `mmap.mmap` would hold it.
_libc = ctypes.CDLL(None, use_errno=True)
_libc.madvise.argtypes = (ctypes.c_void_p, ctypes.c_size_t, ctypes.c_int)


def available_bytes() -> int:
    """Return how much more of this machine's memory VMs may take."""
    return machine_memory().free_bytes


def check_memory_size(memory_bytes: int) -> None:
    """Raise `Refused` for an invalid memory size."""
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
    if memory_bytes > MEMORY_BYTES_MAX:
        raise Refused(
            f"Invalid VM memory size {memory_bytes}: expected at most "
            f"{exact_size(MEMORY_BYTES_MAX)}."
        )


class VmMemory:
    """The pages of one VM, shared with its worker through `fd`.

    A page takes host memory from its first access on, even a read, so read only those `in_use`.
    `populate`, `digest` and `close` are slow for large VMs and may be called from threads. Existing
    views must not be used after `close`. Write tracking requires a `by_page` mapping; huge pages
    require the other kind.
    """

    def __init__(self, fd: int, memory_bytes: int, *, by_page: bool = True) -> None:
        self.fd = fd
        self._closed = False
        self._adopt(map_file(fd, memory_bytes, by_page=by_page))

    def _adopt(self, view: memoryview) -> None:
        self.view = view
        self.memory_bytes = len(view)
        self.pages = len(view) // PAGE_BYTES
        self.array: Pages = np.frombuffer(self.view, np.uint64).reshape(self.pages, -1)
        self.address = self.array.ctypes.data

    def resize(self, memory_bytes: int) -> None:
        """Add zero pages at the end, or drop the last ones. An error has changed nothing.

        Other mappings keep their size, and must never touch a dropped page.
        """
        check_memory_size(memory_bytes)
        view = map_file(self.fd, memory_bytes, by_page=False)
        os.ftruncate(self.fd, memory_bytes)
        self._adopt(view)

    @classmethod
    def create(cls, name: str, memory_bytes: int) -> "VmMemory":
        """Create zeroed memory with no pages populated yet."""
        check_memory_size(memory_bytes)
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

    @property
    def in_use_bytes(self) -> int:
        return allocated_bytes(self.fd)

    def in_use(self) -> Runs:
        """Return the pages that take host memory. All others are zero."""
        everything = all_pages(self.pages)
        if self.in_use_bytes >= self.memory_bytes:
            return everything
        return find_allocated(self.fd, everything)

    def populate(
        self, progress: Callable[[int], bool] | None = None, runs: Runs | None = None
    ) -> bool:
        """Allocate `runs` or all pages, as huge pages if possible, so that copies do not fault.

        `progress` is called after each chunk with the bytes done. If it returns False, this stops
        and returns False. Page contents are preserved. Raises `NoMemory` if they do not fit.
        """
        runs = all_pages(self.pages) if runs is None else runs
        if not len(new := minus(runs, self.in_use())):
            return True
        machine_memory().check_room(new.pages * PAGE_BYTES)
        pool = concurrent.futures.ThreadPoolExecutor(POPULATE_THREADS, "populate")
        try:
            done_bytes, chunks = 0, batches(runs, CHUNK_BYTES // PAGE_BYTES)
            for pages in pool.map(lambda chunk: self._populate_chunk(chunk, new), chunks):
                done_bytes += pages * PAGE_BYTES
                if progress is not None and not progress(done_bytes):
                    return False
            return True
        finally:
            pool.shutdown(cancel_futures=True)

    def map_populated(self, progress: Callable[[int], bool]) -> bool:
        """Like `populate`, for the pages that another process has already populated.

        The pages only need to be mapped. Reading them maps many per fault, at a quarter of the
        cost.
        """
        done_bytes = 0
        for chunk in batches(self.in_use(), CHUNK_BYTES // PAGE_BYTES):
            self.array[chunk.numbers(), 0].max()
            done_bytes += chunk.pages * PAGE_BYTES
            if not progress(done_bytes):
                return False
        return True

    def _populate_chunk(self, chunk: Runs, new: Runs) -> int:
        # Checked again, because other nodes on this machine take memory meanwhile.
        machine_memory().check_room(intersect(chunk, new).pages * PAGE_BYTES)
        for first, end in zip(chunk.starts.tolist(), chunk.ends.tolist(), strict=True):
            self._collapse(first, end)
            self._populate_range(first * PAGE_BYTES, (end - first) * PAGE_BYTES)
        return chunk.pages

    def _populate_range(self, start: int, length: int) -> None:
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
        # MADV_POPULATE_WRITE needs Linux 5.14. A page counts as in use only once it was accessed.
        os.posix_fallocate(self.fd, start, length)
        self.array[start // PAGE_BYTES : (start + length) // PAGE_BYTES, 0].max()

    def _collapse(self, first: int, end: int) -> None:
        """Try to back these pages with huge pages, which the kernel sends and frees faster.

        MADV_COLLAPSE needs Linux 6.1 and one existing page in each huge page. If it fails or is not
        permitted, the pages stay small.
        """
        first, end = first + -first % _HUGE_PAGES, end - end % _HUGE_PAGES
        if first < end:
            self.array[first:end:_HUGE_PAGES, 0].max()
            address = self.address + first * PAGE_BYTES
            _libc.madvise(address, (end - first) * PAGE_BYTES, _MADV_COLLAPSE)

    def release(self, runs: Runs) -> None:
        """Give these pages back to the host. They then read as zeros. Raises `OSError`.

        A worker may call it during a migration: the pages are zeroed first, which dirty tracking
        sees as a write. With a dirty map, mark them afterwards.
        """
        runs = intersect(runs, self.in_use())
        for first, end in zip(runs.starts.tolist(), runs.ends.tolist(), strict=True):
            self.array[first:end] = 0
        punch_holes(self.fd, runs)

    def digest(self, sampled: bool, missing: Runs | None = None, *, dense: bool = False) -> bytes:
        """Return a hash of all pages or of a sample. It is meaningful only while the VM is paused.

        Of `missing` pages only the positions are hashed, because reading one would fill it with
        zeros. The `dense` digest is that of saved state 1, and takes time for unused pages too.
        """
        digest = dense_digest if dense else sparse_digest
        return digest(self.array, self.in_use(), no_runs() if missing is None else missing, sampled)

    def final_digest(self) -> bytes:
        """Return the digest to compare with a target's `RunningDigest`."""
        return digest_at_once(self.array, self.in_use())

    def close(self) -> None:
        """Free the pages immediately, even if views of them still exist."""
        if self._closed:
            return
        self._closed = True
        _libc.madvise(self.address, self.memory_bytes, mmap.MADV_REMOVE)
        # The empty mapping is removed when its last view is released.
        self.view, self.array = memoryview(b""), np.empty((0, 512), np.uint64)
        os.close(self.fd)

"""Dirty page tracking: one interface with a kernel and a software implementation.

Callers scan first and read the pages afterwards. A write in between shows up in the next scan, so
none is lost.
"""

import mmap
import os
from collections.abc import Callable
from typing import Protocol

import numpy as np

from agent.guests import DirtyFlags
from agent.memory.io.guest_memory import VmMemory
from agent.memory.io.pages_in_use import PagesInUse
from agent.memory.io.shared_file import create_shared, map_shared
from agent.memory.io.uffd_write_protect import PagemapScan, track_writes
from agent.memory.page_cells import clip
from agent.memory.page_runs import Runs, all_pages, marked_among, no_runs, spans, union
from protocol.names import MAP_TRACKER, PAGE_BYTES

KERNEL = "kernel"
MAP = MAP_TRACKER
PREFERENCES = ("auto", KERNEL, MAP)
_GAP_PAGES = 512
"""For a gap of this many pages, two scans are cheaper than one that includes the gap."""

_PROBE_PAGES = 16
_PROBE_PAGE = 11


class DirtyTracker(Protocol):
    """Finds the pages that a guest has written. Call `begin` to reset, then `collect` repeatedly.

    Senders use `peek` and `take` on the pages that they are about to read. Several threads may call
    at once.
    """

    name: str
    marks_before_write: bool
    """A page's dirty bit is set before the written data becomes visible."""

    def begin(self) -> None: ...

    def collect(self) -> Runs:
        """Return the dirty pages and clear their dirty bits."""

    def scan(self) -> Runs:
        """Return the dirty pages without clearing their dirty bits."""

    def peek(self, among: Runs) -> Runs:
        """Like `scan`, but limited to `among` and possibly the gaps within it."""

    def take(self, among: Runs) -> Runs:
        """Like `collect`, but limited to `among` and possibly the gaps within it."""

    def close(self) -> None: ...


class KernelTracker:
    """Tracks writes in the worker's page table, using userfaultfd and PAGEMAP_SCAN."""

    name = KERNEL
    marks_before_write = True

    def __init__(self, pid: int, address: int, pages: int) -> None:
        self._scan = PagemapScan(pid, address, pages)

    def begin(self) -> None:
        self._scan.scan(protect=True)

    def collect(self) -> Runs:
        return self._scan.scan(protect=True)

    def scan(self) -> Runs:
        return self._scan.scan(protect=False)

    def peek(self, among: Runs) -> Runs:
        return self._scan.scan(protect=False, spans=spans(among, _GAP_PAGES))

    def take(self, among: Runs) -> Runs:
        return self._scan.scan(protect=True, spans=spans(among, _GAP_PAGES))

    def close(self) -> None:
        self._scan.close()


class DirtyMap:
    """A shared dirty map in a memfd. The guest sets a page's byte after writing the page.

    It uses bytes instead of bits, because two processes that update bits of one word would lose
    updates.
    """

    def __init__(self, fd: int, pages: int) -> None:
        self.fd = fd
        self._map = map_shared(fd, max(pages, PAGE_BYTES))
        self.marks: DirtyFlags = np.frombuffer(self._map, np.uint8, pages)

    @classmethod
    def create(cls, name: str, pages: int) -> "DirtyMap":
        return cls(create_shared(f"marks-{name}", max(pages, PAGE_BYTES)), pages)

    def close(self) -> None:
        self.marks = np.empty(0, np.uint8)
        self._map.close()
        os.close(self.fd)


class MapTracker:
    """Software tracking through a `DirtyMap`.

    It works on any kernel, but needs a cooperating guest.
    """

    name = MAP
    marks_before_write = False

    def __init__(self, dirty_map: DirtyMap) -> None:
        self._dirty_map = dirty_map

    def begin(self) -> None:
        self.collect()

    def collect(self) -> Runs:
        return self.take(all_pages(len(self._dirty_map.marks)))

    def scan(self) -> Runs:
        return self.peek(all_pages(len(self._dirty_map.marks)))

    def peek(self, among: Runs) -> Runs:
        return marked_among(self._dirty_map.marks, among)

    def take(self, among: Runs) -> Runs:
        changed = self.peek(among)
        # Clear only the marks that were found. One set since stays for the next scan, and one set
        # again belongs to a page that has yet to be read.
        self._dirty_map.marks[changed.numbers()] = 0
        return changed

    def close(self) -> None:
        pass


class JoinedTracker:
    """Tracks the pages before `boundary` with one tracker, and the rest with another."""

    def __init__(self, lower: DirtyTracker, upper: DirtyTracker, boundary: int, pages: int) -> None:
        """The writer of the upper pages must mark them as early as `lower` does."""
        self.name, self.marks_before_write = lower.name, lower.marks_before_write
        self._lower, self._upper = lower, upper
        self._boundary, self._pages = boundary, pages

    def begin(self) -> None:
        self._lower.begin()
        self._upper.begin()

    def collect(self) -> Runs:
        return union(self._lower.collect(), self._upper.collect())

    def scan(self) -> Runs:
        return union(self._lower.scan(), self._upper.scan())

    def peek(self, among: Runs) -> Runs:
        return self._split(among, self._lower.peek, self._upper.peek)

    def take(self, among: Runs) -> Runs:
        return self._split(among, self._lower.take, self._upper.take)

    def _split(
        self, among: Runs, lower: Callable[[Runs], Runs], upper: Callable[[Runs], Runs]
    ) -> Runs:
        if len(among) == 0 or among.ends[-1] <= self._boundary:
            return lower(among)
        below, above = clip(among, 0, self._boundary), clip(among, self._boundary, self._pages)
        return union(lower(below), upper(above))

    def close(self) -> None:
        self._lower.close()
        self._upper.close()


class InUseTracker:
    """Limits a tracker to the pages in use, so that unused memory costs no scan or page table.

    A region without any page in use cannot have been written. It is not protected, so the kernel
    reports its first write in any later scan. The kernel also reports unprotected holes, which are
    left out. That check follows the scan, so it sees every write that the scan has consumed.
    """

    def __init__(self, tracker: DirtyTracker, memory: VmMemory) -> None:
        self.name, self.marks_before_write = tracker.name, tracker.marks_before_write
        self._tracker = tracker
        self._in_use = PagesInUse(memory.fd, memory.pages)
        self._everything = all_pages(memory.pages)

    def begin(self) -> None:
        self.collect()

    def collect(self) -> Runs:
        return self.take(self._everything)

    def scan(self) -> Runs:
        return self.peek(self._everything)

    def peek(self, among: Runs) -> Runs:
        return self._in_use.among(self._tracker.peek(self._in_use.in_used_regions(among)))

    def take(self, among: Runs) -> Runs:
        return self._in_use.among(self._tracker.take(self._in_use.in_used_regions(among)))

    def close(self) -> None:
        self._tracker.close()
        self._in_use.close()


class IdleTracker:
    """The tracker for a VM without a worker, whose pages never change."""

    name = "idle"
    marks_before_write = True

    def begin(self) -> None:
        pass

    def collect(self) -> Runs:
        return no_runs()

    def scan(self) -> Runs:
        return no_runs()

    def peek(self, among: Runs) -> Runs:
        return no_runs()

    def take(self, among: Runs) -> Runs:
        return no_runs()

    def close(self) -> None:
        pass


def describe_tracking_error(error: OSError) -> str:
    """Describe a failed scan, which happens when the worker and its page table are gone."""
    return f"dirty page tracking failed: {error.strerror}."


def choose_tracker(
    preference: str = "auto", probe: Callable[[], str | None] | None = None
) -> tuple[str, str]:
    """Return the tracker for this machine, and a sentence that explains the choice.

    Raises `ValueError` if the kernel's tracker is asked for by name, and does not work.
    """
    assert preference in PREFERENCES, f"{preference!r} is not one of {PREFERENCES}"
    if preference == MAP:
        return MAP, "Guests mark the pages they write, as configured."
    failure = (probe or probe_kernel)()
    if failure is None:
        return (
            KERNEL,
            "The kernel tracks writes (userfaultfd and PAGEMAP_SCAN); the self-test passed.",
        )
    if preference == KERNEL:
        raise ValueError(
            f"--tracker is {KERNEL}, but kernel tracking is unavailable ({failure}): use Linux 6.7 "
            "or later and permit userfaultfd, or omit the option."
        )
    return (
        MAP,
        f"Guests mark the pages they write, because kernel tracking is unavailable: {failure}.",
    )


def probe_kernel(host_page_bytes: int = mmap.PAGESIZE) -> str | None:
    """Test kernel tracking on a child process. Return the failure, or None if it works.

    A real test is needed because some kernels accept the calls and then report nothing. It waits
    for the child, so call it before the event loop starts or from a thread.
    """
    if host_page_bytes != PAGE_BYTES:
        return f"the host has {host_page_bytes}-byte pages, but guests have {PAGE_BYTES}-byte pages"
    memory = VmMemory.create("probe", _PROBE_PAGES * PAGE_BYTES)
    request_pipe, reply_pipe = os.pipe(), os.pipe()
    pid = os.fork()
    if pid == 0:
        os.close(request_pipe[1])  # otherwise the child would never see EOF
        os.close(reply_pipe[0])
        _run_probe_child(memory, request_pipe[0], reply_pipe[1])
    try:
        os.close(request_pipe[0])
        os.close(reply_pipe[1])
        return _run_probe_parent(pid, request_pipe[1], reply_pipe[0])
    except OSError as error:
        return f"{error.strerror or error}"
    finally:
        os.close(request_pipe[1])
        os.close(reply_pipe[0])
        os.waitpid(pid, 0)
        memory.close()


def _run_probe_parent(pid: int, to_child: int, from_child: int) -> str | None:
    answer = os.read(from_child, 400).decode()
    if not answer.isdecimal():
        return answer or "the probe exited without a result"
    scan = PagemapScan(pid, int(answer), _PROBE_PAGES)
    try:
        scan.scan(protect=True)
        os.write(to_child, b"w")
        os.read(from_child, 1)
        dirty_pages = scan.scan(protect=True).numbers().tolist()
    finally:
        scan.close()
    return (
        None
        if dirty_pages == [_PROBE_PAGE]
        else f"page {_PROBE_PAGE} was written, but the scan found {dirty_pages}"
    )


def _run_probe_child(memory: VmMemory, request_fd: int, reply_fd: int) -> None:
    """Run the probe's child: write one page on request. Never returns."""
    try:
        mapping = VmMemory(os.dup(memory.fd), memory.memory_bytes)
        mapping.populate()
        track_writes(mapping.address, mapping.memory_bytes)
        os.write(reply_fd, str(mapping.address).encode())
        if os.read(request_fd, 1):
            mapping.array[_PROBE_PAGE, 3] = 1
        os.write(reply_fd, b"w")
        os.read(request_fd, 1)  # stay alive until the parent has read the page table
    except BaseException as error:
        os.write(reply_fd, str(getattr(error, "strerror", None) or error).encode()[:400])
    finally:
        os._exit(0)

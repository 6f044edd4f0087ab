"""Missing-page handling with userfaultfd: the guest blocks on a missing page until it is installed.

The worker registers its own mapping and keeps the userfaultfd open until it exits. A missing page
that is never served therefore blocks the guest instead of reading as zeros. The agent serves the
faults through a descriptor that the worker passes to it. A page that was never used is a hole too,
so the agent blocks the guest only for the time of a post-copy.
"""

import ctypes
import errno
import fcntl
import os
import select
import socket
import struct
import time

import numpy as np
import numpy.typing as npt

from agent.memory.io.mapping import is_hole
from agent.memory.io.uffd_write_protect import set_blocking
from agent.memory.page_runs import Runs
from protocol.names import PAGE_BYTES

_UFFDIO_WAKE = 0x8010AA02
_UFFDIO_COPY = 0xC028AA03
_PAGEFAULT = 0x12
_MESSAGE = struct.Struct("<B7xQQI4x")
_MESSAGES_PER_READ = 64
_KEEP_SIZE_AND_PUNCH_HOLE = 3

PUNCH_TIMEOUT_S, PUNCH_RETRY_S = 1.0, 0.001

_libc = ctypes.CDLL(None, use_errno=True)
_libc.fallocate.argtypes = (ctypes.c_int, ctypes.c_int, ctypes.c_long, ctypes.c_long)

Content = npt.NDArray[np.uint64]


def send_uffd(sock_fd: int, fd: int) -> None:
    """In the worker: pass a duplicate of the userfaultfd to the agent."""
    with socket.socket(fileno=sock_fd) as sock:
        socket.send_fds(sock, [b"f"], [fd])


def receive_uffd(sock: socket.socket) -> int | None:
    """In the agent: return the descriptor from the worker, or None if it has not sent one."""
    sock.setblocking(False)
    try:
        _, fds, _, _ = socket.recv_fds(sock, 1, 1)
    except (BlockingIOError, ConnectionError):
        return None
    return fds[0] if fds else None


def punch_holes(memory_fd: int, runs: Runs, timeout_s: float = PUNCH_TIMEOUT_S) -> None:
    """Punch holes for these pages, in every process that maps the memory. Raises `OSError`.

    If a huge page is pinned, the kernel only zeroes the range and still reports success. The guest
    would read zeros there, so each hole is verified and retried for up to `timeout_s`.
    """
    for start, count in zip(runs.starts.tolist(), runs.counts.tolist(), strict=True):
        deadline_s = time.monotonic() + timeout_s
        while not _try_punch(memory_fd, start * PAGE_BYTES, count * PAGE_BYTES):
            if time.monotonic() >= deadline_s:
                message = f"cannot discard page {start}: its huge page is pinned"
                raise OSError(errno.EBUSY, message)
            time.sleep(PUNCH_RETRY_S)


def _try_punch(memory_fd: int, offset: int, length: int) -> bool:
    if _libc.fallocate(memory_fd, _KEEP_SIZE_AND_PUNCH_HOLE, offset, length) != 0:
        error = ctypes.get_errno()
        raise OSError(error, f"cannot discard pages: {os.strerror(error)}")
    return is_hole(memory_fd, offset, length)


class FaultHandler:
    """The agent's side of a userfaultfd.

    One thread waits for faults; any thread may install pages.
    """

    def __init__(self, fd: int, address: int, pages: int) -> None:
        self._fd = fd
        self._address = address
        self._pages = pages
        self._stop_fd = os.eventfd(0, os.EFD_NONBLOCK | os.EFD_CLOEXEC)
        self._poll = select.poll()
        self._poll.register(fd, select.POLLIN)
        self._poll.register(self._stop_fd, select.POLLIN)

    def set_blocking(self, is_blocking: bool) -> None:
        """Block the guest on holes, or let it read them as zeros. Raises `OSError`."""
        set_blocking(self._fd, self._address, self._pages * PAGE_BYTES, is_blocking)

    def wait_for_faults(self) -> list[int] | None:
        """Wait for faults and return their page numbers. Return None after `stop`."""
        while True:
            ready = dict(self._poll.poll())
            if self._stop_fd in ready:
                return None
            if ready.get(self._fd, 0) & ~select.POLLIN:
                return None  # the worker's mapping is gone
            try:
                data = os.read(self._fd, _MESSAGE.size * _MESSAGES_PER_READ)
            except BlockingIOError:
                continue  # the page was installed before the fault was read
            faulted = [
                (address - self._address) // PAGE_BYTES
                for event, _, address, _ in _MESSAGE.iter_unpack(data)
                if event == _PAGEFAULT
            ]
            if faulted:
                return faulted

    def install_runs(self, runs: Runs, content: Content) -> list[int]:
        """Like `install`, for a page set whose pages are consecutive in `content`.

        Return the pages that were left alone because they existed.
        """
        existing = []
        requests = np.empty((len(runs), 5), np.uint64)
        before = np.cumsum(runs.counts) - runs.counts
        requests[:, 0] = self._address + runs.starts * PAGE_BYTES
        requests[:, 1] = content.ctypes.data + before * PAGE_BYTES
        requests[:, 2] = runs.counts * PAGE_BYTES
        requests[:, 3:] = 0
        raw, request_bytes = requests.view(np.uint8).reshape(-1).data, requests.shape[1] * 8
        for at in range(len(runs)):
            try:
                fcntl.ioctl(
                    self._fd, _UFFDIO_COPY, raw[at * request_bytes : (at + 1) * request_bytes]
                )
            except OSError:  # some pages already exist, or EAGAIN
                first, count, start = int(runs.starts[at]), int(runs.counts[at]), int(before[at])
                copied_bytes = int(requests.view(np.int64)[at, 4])  # or a negative errno
                for offset in range(max(0, copied_bytes) // PAGE_BYTES, count):
                    if not self.install(first + offset, content[start + offset :][:1]):
                        existing.append(first + offset)
        return existing

    def install(self, first: int, content: Content) -> int:
        """Install pages starting at `first`, wake the waiting guest and return how many were
        missing.

        The kernel installs each page atomically. A page that already exists is left alone, since
        the guest may have written it.
        """
        installed = done = 0
        while done < len(content):
            copied, skipped = self._copy(first + done, content[done:])
            installed += copied
            done += copied + skipped
        return installed

    def _copy(self, first: int, content: Content) -> tuple[int, int]:
        destination = self._address + first * PAGE_BYTES
        size = len(content) * PAGE_BYTES
        argument = bytearray(struct.pack("<QQQQq", destination, content.ctypes.data, size, 0, 0))
        try:
            fcntl.ioctl(self._fd, _UFFDIO_COPY, argument)
        except OSError as error:
            (copied,) = struct.unpack_from("<q", argument, 32)
            if copied > 0:
                return copied // PAGE_BYTES, 0
            if error.errno == errno.EAGAIN:
                return 0, 0
            if error.errno != errno.EEXIST:
                raise
            fcntl.ioctl(
                self._fd, _UFFDIO_WAKE, bytearray(struct.pack("<QQ", destination, PAGE_BYTES))
            )
            return 0, 1
        return len(content), 0

    def stop(self) -> None:
        """Make `wait_for_faults` return None."""
        os.eventfd_write(self._stop_fd, 1)

    def close(self) -> None:
        """Close the descriptors. No thread may be waiting or installing pages."""
        os.close(self._fd)
        os.close(self._stop_fd)

"""Creation and mapping of the small memfds that an agent shares with its workers."""

import contextlib
import mmap
import os
from collections.abc import Iterator

from protocol.io.kernel import memfd_create


def create_shared(name: str, length_bytes: int) -> int:
    """Create a zeroed memfd. Other processes can see it in /proc before it has its size."""
    fd = memfd_create(name[:200])
    with _closed_on_error(fd):
        os.ftruncate(fd, length_bytes)
    return fd


def map_shared(fd: int, length_bytes: int, *, writable: bool = True) -> mmap.mmap:
    """Map the start of a file, and close `fd` if that fails.

    Raises `ValueError` if the file is too short, and `OSError` for other failures.
    """
    access = mmap.PROT_READ | (mmap.PROT_WRITE if writable else 0)
    with _closed_on_error(fd):
        return mmap.mmap(fd, length_bytes, mmap.MAP_SHARED, access)


@contextlib.contextmanager
def _closed_on_error(fd: int) -> Iterator[None]:
    try:
        yield
    except BaseException:
        os.close(fd)
        raise

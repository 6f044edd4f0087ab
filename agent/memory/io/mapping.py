"""The file that is a VM's memory: where it lies in a process, and where it has no pages.

The kernel maps a huge page by one entry only at an address that is a multiple of its size
(Documentation/admin-guide/mm/transhuge.rst). One page further on it maps each page by itself, and
so finds writes page by page, whatever its version and settings.
"""

import ctypes
import errno
import mmap
import os

from protocol.names import PAGE_BYTES

HUGE_BYTES = 2 << 20

_MAP_FIXED = 0x10
_READ_WRITE = mmap.PROT_READ | mmap.PROT_WRITE

_libc = ctypes.CDLL(None, use_errno=True)
_libc.mmap.argtypes = (ctypes.c_void_p, ctypes.c_size_t, *[ctypes.c_int] * 3, ctypes.c_long)
_libc.mmap.restype = ctypes.c_void_p


def mapped(fd: int, length_bytes: int, *, by_page: bool) -> memoryview:
    """The file's first bytes, shared with all who map it, until the last view of them goes.

    `by_page`: each page has an entry of its own. OSError if the process has no room for it.
    """
    # Python cannot choose an address. So it takes more than is needed, and owns what is laid there.
    room = mmap.mmap(-1, length_bytes + HUGE_BYTES, mmap.MAP_PRIVATE)
    address = ctypes.addressof(ctypes.c_char.from_buffer(room))
    skipped = (PAGE_BYTES * by_page - address) % HUGE_BYTES
    place, flags = address + skipped, mmap.MAP_SHARED | _MAP_FIXED
    if _libc.mmap(place, length_bytes, _READ_WRITE, flags, fd, 0) != place:
        error = ctypes.get_errno()
        raise OSError(error, os.strerror(error))
    return memoryview(room)[skipped : skipped + length_bytes]


def is_hole(fd: int, offset: int, length_bytes: int) -> bool:
    """Whether the file has no page in that part. Reading it would find zeros, and make pages."""
    try:
        return os.lseek(fd, offset, os.SEEK_DATA) >= offset + length_bytes
    except OSError as error:
        if error.errno == errno.ENXIO:  # nor anywhere behind it
            return True
        raise

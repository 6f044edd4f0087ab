"""Keeps an agent from growing by what its migrations have freed (mallopt(3), malloc_trim(3)).

Both calls are glibc's; with another C library nothing is done.
"""

import ctypes

_M_ARENA_MAX = -8

_libc = ctypes.CDLL(None)


def share_among_threads() -> None:
    """What one thread frees the next can use; to be called before there is a second.

    Else each has a heap of its own. Passes go to whichever thread is free, so in time every one of
    them would keep the buffers of a pass.
    """
    if hasattr(_libc, "mallopt"):
        _libc.mallopt(_M_ARENA_MAX, 1)


def trim() -> None:
    """Give the kernel what is free; by itself the heap only shrinks from its end."""
    if hasattr(_libc, "malloc_trim"):
        _libc.malloc_trim(ctypes.c_size_t(0))

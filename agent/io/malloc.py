"""Allocator tuning that returns the buffers of finished migrations (mallopt(3), malloc_trim(3)).

Both calls are specific to glibc; with another C library these functions do nothing.
"""

import ctypes

_M_ARENA_MAX = -8

_libc = ctypes.CDLL(None)


def use_single_arena() -> None:
    """Make all threads share one malloc arena. Call this before starting a second thread.

    Rounds run on whichever thread is free, so with per-thread arenas every thread would eventually
    retain a round's buffers.
    """
    if hasattr(_libc, "mallopt"):
        _libc.mallopt(_M_ARENA_MAX, 1)


def trim() -> None:
    """Return free heap memory to the kernel. Without this the heap shrinks only from its end."""
    if hasattr(_libc, "malloc_trim"):
        _libc.malloc_trim(ctypes.c_size_t(0))

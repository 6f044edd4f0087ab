"""Allocation of data buffers that skips zeroing the large ones."""

import numpy

ZEROED_BYTES_MAX = 32 << 10


def allocate_buffer(size_bytes: int) -> memoryview:
    """Return a writable buffer with undefined content.

    The caller must fill it before reading it.
    """
    if size_bytes <= ZEROED_BYTES_MAX:
        return memoryview(bytearray(size_bytes))
    return numpy.empty(size_bytes, numpy.uint8).data

"""Guest memory as an array of 64-bit words, and a seeded random number generator."""

import numpy as np
import numpy.typing as npt

from protocol.names import PAGE_BYTES

Pages = npt.NDArray[np.uint64]
"""A VM's memory, with shape (pages, 512)."""

DirtyFlags = npt.NDArray[np.uint8]
"""One dirty flag per page, which the guest sets after a write if the kernel does not track
writes.
"""

PAGE_WORDS = PAGE_BYTES // 8
MAGIC = 0x6876_6C61_6267_7374
"""The first word of every guest's registers."""

MASK = 2**64 - 1
_GAMMA = 0x9E37_79B9_7F4A_7C15


def splitmix64(state: int, count: int) -> Pages:
    """Return the next `count` values of splitmix64 after `state`."""
    z = np.arange(1, count + 1, dtype=np.uint64)
    z *= np.uint64(_GAMMA)
    z += np.uint64(state)
    z ^= z >> np.uint64(30)
    z *= np.uint64(0xBF58_476D_1CE4_E5B9)
    z ^= z >> np.uint64(27)
    z *= np.uint64(0x94D0_49BB_1331_11EB)
    z ^= z >> np.uint64(31)
    return z


def advance_state(state: int, count: int) -> int:
    """Return the splitmix64 state after `count` more values."""
    return (state + count * _GAMMA) & MASK

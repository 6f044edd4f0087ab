"""Shared set-up for tests of `agent/migration/io/dirty_pages.py`."""

import os
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager

import numpy as np
import pytest

from agent.memory.io.dirty_tracker import (
    KERNEL,
    MAP,
    DirtyMap,
    DirtyTracker,
    KernelTracker,
    MapTracker,
)
from agent.memory.io.guest_memory import VmMemory
from agent.memory.io.uffd_write_protect import track_writes
from protocol.migration_options import DirtyClearing
from tests.support.needs import needs_kernel_tracking

PAGES = 96
trackers = pytest.mark.parametrize("kind", [pytest.param(KERNEL, marks=needs_kernel_tracking), MAP])
markings = pytest.mark.parametrize("clear_dirty", list(DirtyClearing))
Write = Callable[[list[int]], None]


@contextmanager
def tracked(kind: str, memory: VmMemory) -> Iterator[tuple[DirtyTracker, Write]]:
    """Yield a tracker and a function that writes pages so that it sees them."""
    marked = DirtyMap.create("test", memory.pages)

    def write(pages: list[int]) -> None:
        memory.array[pages, 5] += np.uint64(1)
        marked.marks[pages] = 1

    if kind == MAP:
        yield MapTracker(marked), write
    else:
        uffd = track_writes(memory.address, memory.memory_bytes)
        with closing(KernelTracker(os.getpid(), memory.address, memory.pages)) as tracker:
            yield tracker, write
        os.close(uffd)
    marked.close()

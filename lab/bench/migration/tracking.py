"""Measure the cost of kernel write tracking for a guest that writes at full speed."""

import multiprocessing
import multiprocessing.connection
import os
import time
from collections.abc import Callable
from contextlib import closing

from agent.guests import Writer
from agent.memory.io.dirty_tracker import KernelTracker, probe_kernel
from agent.memory.io.guest_memory import VmMemory
from agent.memory.io.hot_page_tracker import with_hot_page_tracking
from agent.memory.io.uffd_write_protect import track_writes
from lab.bench.experiment.conditions import Unsupported
from lab.bench.experiment.stats import interleaved, ratios
from lab.process.interrupts import shielding_children
from protocol.names import PAGE_BYTES, Workload

SET_BYTES = 64 << 20
SCAN_INTERVAL_S = 0.1
SECONDS = 2.0
STEP_PAGES = 256

End = multiprocessing.connection.Connection


def require_kernel_tracking() -> None:
    if problem := probe_kernel():
        raise Unsupported(f"it needs kernel dirty page tracking ({problem}): see hvlab doctor")


def tracked_to_untracked(rounds: int, note: Callable[[str], None]) -> list[float]:
    """Return, per round, the step rate with a dirty scan every 100 ms relative to that without."""
    require_kernel_tracking()
    steps: dict[bool, list[float]] = {False: [], True: []}
    for _, tracked in interleaved(list(steps), rounds, note, "tracking"):
        steps[tracked].append(_steps(tracked))
    return ratios(steps[True], steps[False])


def _steps(tracked: bool) -> float:
    """Return the steps per second of a guest with a 64 MiB working set."""
    fork = multiprocessing.get_context("fork")
    parent_end, child_end = fork.Pipe()
    with closing(VmMemory.create("bench-tracked", SET_BYTES + PAGE_BYTES)) as memory:
        memory.populate()
        child = fork.Process(target=_guest, args=(memory, tracked, child_end), daemon=True)
        with shielding_children():
            child.start()
        try:
            address: int = parent_end.recv()
            assert child.pid is not None
            tracker = None
            if tracked:
                kernel = KernelTracker(child.pid, address, memory.pages)
                tracker = with_hot_page_tracking(kernel, memory.pages)
                tracker.begin()
            parent_end.send("go")
            while not parent_end.poll(SCAN_INTERVAL_S):
                if tracker is not None:
                    tracker.collect()
            steps, seconds = parent_end.recv()
            if tracker is not None:
                tracker.close()
            return float(steps / seconds)
        finally:
            child.kill()
            child.join()


def _guest(vm_memory: VmMemory, tracked: bool, end: End) -> None:
    memory = VmMemory(vm_memory.fd, vm_memory.memory_bytes)
    guest = Writer(Workload("wave", 0, SET_BYTES, 0), memory.array)
    guest.boot(1)
    memory.map_populated(lambda _: True)
    uffd = track_writes(memory.address, memory.memory_bytes) if tracked else -1
    end.send(memory.address)
    end.recv()
    began = time.monotonic()
    while time.monotonic() - began < SECONDS:
        guest.step(STEP_PAGES)
    end.send((guest.steps, time.monotonic() - began))
    end.recv()  # stay alive until killed, so that scans still find the process
    os.close(uffd)

"""Reads a guest's memory back from its worker, after a migration, a save or a checkpoint."""

import asyncio
import contextlib
import itertools
import os
from collections.abc import Callable, Collection
from dataclasses import replace

from lab.deploy.worker_probe import open_control_block, open_shared
from lab.process.clock import steady_time
from lab.process.procfs import Process, is_running
from lab.verify.checker.record import Guest, Line, Memory
from lab.verify.recording.expected_memory import NotPredictable, compare_memory
from protocol.errors import ClusterError

COPYING_HOLDS = frozenset(("attempt", "operator"))


class MemoryReader:
    """Learns from the guests' lines which copies are due. It pauses no guest."""

    def __init__(self, write: Callable[[Line], None]) -> None:
        self._write = write
        self._began_s = steady_time()
        self._due: dict[str, Guest] = {}
        self._resumed_s: dict[str, float] = {}
        self._lock = asyncio.Lock()

    @property
    def has_due(self) -> bool:
        return bool(self._due)

    def on_guest(self, line: Guest) -> None:
        spans = line.spans or ()
        resumed = [
            after
            for before, after in itertools.pairwise(spans)
            if COPYING_HOLDS.intersection(before.holds)
        ]
        resumed += [span for span in spans if span.number == 0 and not line.booted]
        resumed_s = max((span.began_s for span in resumed), default=0.0)
        if line.does == "gone":
            self._due.pop(line.copy, None)
            self._resumed_s.pop(line.copy, None)
        elif resumed_s > self._resumed_s.get(line.copy, self._began_s):
            self._resumed_s[line.copy] = line.at
            self._due[line.copy] = line

    async def read_back(self, polled_s: float, arriving: Collection[str]) -> None:
        """Read the copies that are due. The VMs that were `arriving` may still lack pages."""
        async with self._lock:
            for guest in list(self._due.values()):
                if guest.at < polled_s and guest.vm not in arriving:
                    self._due.pop(guest.copy, None)
                    if line := await asyncio.to_thread(_read_copy, guest):
                        self._write(replace(line, at=steady_time()))


def _read_copy(guest: Guest) -> Memory | None:
    """Return None if the copy has ended meanwhile, because its agent then frees the pages."""
    process = Process(*map(int, guest.copy.split(".")))
    line = Memory(at=guest.at, vm=guest.vm, copy=guest.copy, node=guest.node)
    with contextlib.ExitStack() as stack:
        control = open_control_block(process)
        if control is None:
            return None
        stack.callback(control.close)
        fd = open_shared(process, "vm-", int, os.O_RDONLY)
        if fd is None:
            return None
        stack.callback(os.close, fd)
        try:
            spec = control.read_spec()
        except (ValueError, ClusterError):  # it is being replaced, or the agent is older
            return replace(line, doubt="its worker did not show its workload")
        try:
            result = compare_memory(fd, spec)
        except NotPredictable as error:
            return replace(line, doubt=str(error))
        if result.wrong and (control.is_dismissed or not is_running(process)):
            return None
        return replace(
            line,
            pages=result.examined,
            wrong=len(result.wrong),
            first_wrong=min(result.wrong, default=None),
            last_wrong=max(result.wrong, default=None),
        )

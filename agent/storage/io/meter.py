"""Counts and times disk requests."""

import threading
import time
from collections import Counter
from collections.abc import Callable
from contextvars import ContextVar
from typing import Literal

from protocol.messages.disk_io import DiskIo
from protocol.names import NetworkName

Operation = Literal["read", "write", "flush"]


class IoMeter:
    """The requests of one VM, or of one node to one volume.

    The disk loop counts, and the agent's loop samples. So a stall shows even if the disk loop is
    stuck, and an idle disk loop is not woken.
    """

    def __init__(self, clock: Callable[[], float] = time.monotonic) -> None:
        self._clock = clock
        self._lock = threading.Lock()
        self._unfinished: list[float] = []
        """When each unfinished request began, oldest first."""

        self._operations: dict[Operation, int] = {"read": 0, "write": 0, "flush": 0}
        self._bytes = self._operations.copy()
        self._redirected_bytes = Counter[NetworkName]()
        self._total_latency_s = 0.0
        self._recent_stall_s = 0.0
        self._last_sample = DiskIo()
        self._sampled_at = clock()
        self._is_idle = True
        """Whether the last sample is still true, unless a request is unfinished."""

    def begin(self) -> float:
        """Start timing a request. Pass the result to `end`."""
        began_at = self._clock()
        self._unfinished.append(began_at)  # atomic, so it needs no lock
        return began_at

    def end(self, began_at: float, completed: Operation | None, size_bytes: int) -> None:
        """Stop timing a request. One that has not `completed` counts only towards the stalls."""
        latency_s = self._clock() - began_at
        with self._lock:
            self._unfinished.remove(began_at)
            self._is_idle = False
            self._recent_stall_s = max(self._recent_stall_s, latency_s)
            if completed is not None:
                self._operations[completed] += 1
                self._bytes[completed] += size_bytes
                self._total_latency_s += latency_s

    def add_redirected(self, network: NetworkName, size_bytes: int) -> None:
        with self._lock:
            self._redirected_bytes[network] += size_bytes
            self._is_idle = False

    def sample(self) -> DiskIo:
        """Return the figures, with rates since the last call. An idle meter returns one object."""
        now = self._clock()
        if (self._unfinished or not self._is_idle) and now > self._sampled_at:
            with self._lock:
                self._last_sample = self._figures(now)
                self._is_idle = not self._last_sample.recent_stall_s
                self._recent_stall_s = 0.0
        self._sampled_at = now
        return self._last_sample

    def _figures(self, now: float) -> DiskIo:
        last = self._last_sample
        interval_s = now - self._sampled_at
        new_operations = sum(self._operations.values()) - last.reads - last.writes - last.flushes
        new_bytes = sum(self._bytes.values()) - last.read_bytes - last.written_bytes
        new_latency_s = self._total_latency_s - last.total_latency_s
        stall_s = max(0.0, now - self._unfinished[0]) if self._unfinished else 0.0
        recent_stall_s = max(self._recent_stall_s, stall_s)
        return DiskIo(
            reads=self._operations["read"],
            writes=self._operations["write"],
            flushes=self._operations["flush"],
            read_bytes=self._bytes["read"],
            written_bytes=self._bytes["write"],
            total_latency_s=self._total_latency_s,
            operations_per_s=new_operations / interval_s,
            bytes_per_s=new_bytes / interval_s,
            latency_s=new_latency_s / new_operations if new_operations else None,
            stall_s=stall_s,
            recent_stall_s=recent_stall_s,
            longest_stall_s=max(last.longest_stall_s, recent_stall_s),
            redirected_bytes=tuple(sorted(self._redirected_bytes.items())),
        )


GUEST_METER: ContextVar[IoMeter | None] = ContextVar("guest_meter", default=None)
"""The meter of the VM whose request this task serves.

Only the volume's client knows what is redirected, and the layers of a virtual disk lie in between.
"""

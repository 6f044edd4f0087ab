"""Runs a guest, or one part of a combined guest, at its workload's rate."""

from agent.guests.replay import Replay
from agent.guests.workloads import Guest, unit_bytes
from protocol.names import PAGE_BYTES, Workload
from protocol.traces.trace import MICROSECONDS
from protocol.workload import DISK_WORKLOADS, rate_bytes_per_s

SLEEP_MIN_S = 0.001
SLEEP_MAX_S = 0.01
"""Maximum sleep between progress updates when no event will wake the worker."""

DEBT_MAX_S = 0.02
"""A guest that was starved of CPU catches up on at most this much work."""


class PacedGuest:
    """A token bucket for the units of work of `guest`."""

    def __init__(self, workload: Workload, guest: Guest) -> None:
        self.guest = guest
        self.budget = 1.0
        self.written_bytes = 0
        self._unit_bytes = unit_bytes(workload)
        self._waits_for_io = workload.name in ("service", *DISK_WORKLOADS)
        if workload.trace:
            self._units_per_s = MICROSECONDS * workload.speed
        else:
            self._units_per_s = rate_bytes_per_s(workload) / self._unit_bytes

    def accrue(self, running_s: float) -> None:
        budget_max = 1 + DEBT_MAX_S * self._units_per_s
        self.budget = min(self.budget + running_s * self._units_per_s, budget_max)

    def step(self, epoch: int) -> float:
        """Do the work that is due, and return how long the worker may sleep afterwards."""
        self.guest.epoch = epoch
        done = self.guest.step(int(self.budget))
        self.budget -= done
        if isinstance(self.guest, Replay):
            self.written_bytes = self.guest.written_pages * PAGE_BYTES
        else:
            self.written_bytes += done * self._unit_bytes
        if self.budget >= 1:
            return SLEEP_MAX_S if self._waits_for_io and not done else 0.0
        due_s = (1 - self.budget) / self._units_per_s
        return min(max(due_s, SLEEP_MIN_S), SLEEP_MAX_S)

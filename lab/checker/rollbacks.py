"""The requests after which a VM's disk need not hold what its guest wrote before."""

from bisect import bisect_left
from collections import defaultdict

from lab.checker.record import Event, Record

DELETED = (9031, 9111)
"""The event ids for a deleted VM. A new or imported one with its name has a different disk."""

CREATED = (9030, 9110)
"""The event ids for a new VM, which may have the former name of one that was renamed."""

REVERTED = 9192
"""The event id for disks that were reverted to a checkpoint."""


class Rollbacks:
    """Divides the life of each VM's name into histories, which are checked separately."""

    def __init__(self, record: Record) -> None:
        self._times_s: defaultdict[str | None, list[float]] = defaultdict(list)
        for event in sorted(record.lines_of(Event), key=lambda event: event.at):
            if event.id in (*DELETED, *CREATED, REVERTED):
                self._times_s[event.vm].append(event.at)

    def history_at(self, vm: str, when_s: float) -> int:
        return bisect_left(self._times_s[vm], when_s)

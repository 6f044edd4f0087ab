"""The migration attempts that a coordinator keeps in memory. The others are only in the store."""

from bisect import bisect_left, insort
from collections.abc import Container, Iterator, Mapping

from coordinator.store.rows import AttemptRow
from protocol.names import AttemptId, Outcome, VmName

RECENT_MAX = 1000
"""Number of closed attempts in memory, besides each VM's latest failure."""


class RecentAttempts(Mapping[AttemptId, AttemptRow]):
    """Every unclosed attempt, the closed ones written last, and each VM's latest if it failed.

    A group's status shows that failure however old it is. Closed attempts leave in the order of
    their last write, so one that has just closed is present whatever its number.
    """

    def __init__(self) -> None:
        self._rows: dict[AttemptId, AttemptRow] = {}
        self._numbers: list[AttemptId] = []
        self._by_vm: dict[VmName, list[AttemptId]] = {}
        self._closed: dict[AttemptId, None] = {}
        self._old_failures: dict[VmName, AttemptId] = {}
        self.highest_dropped = 0
        """The highest number that was here and is not any more."""

    def __getitem__(self, number: AttemptId) -> AttemptRow:
        return self._rows[number]

    def __contains__(self, number: object) -> bool:
        return number in self._rows

    def __iter__(self) -> Iterator[AttemptId]:
        return iter(self._numbers)

    def __len__(self) -> int:
        return len(self._rows)

    def newest_first(self) -> Iterator[AttemptRow]:
        return (self._rows[number] for number in reversed(self._numbers))

    def of_vm(self, vm: VmName) -> Iterator[AttemptRow]:
        """Yield the VM's attempts, newest first."""
        return (self._rows[number] for number in reversed(self._by_vm.get(vm, ())))

    def latest(self, vm: VmName) -> AttemptRow | None:
        return next(self.of_vm(vm), None)

    def latest_failures(self) -> tuple[AttemptId, ...]:
        """Return the numbers of the failed attempts that are the latest of their VMs."""
        latest = (self._rows[numbers[-1]] for numbers in self._by_vm.values())
        return tuple(sorted(row.id for row in latest if is_failure(row)))

    def put(self, row: AttemptRow, deleted_vms: Container[VmName]) -> list[AttemptId]:
        """Add or replace an attempt, and return the numbers of those that left to make room."""
        self._unlink(row.id)
        self._rows[row.id] = row
        insort(self._numbers, row.id)
        insort(self._by_vm.setdefault(row.vm, []), row.id)
        if row.closed:
            self._closed[row.id] = None
        dropped = self.drop_old_failure(row.vm) if self._is_latest(row) else []
        if len(self._closed) > RECENT_MAX:
            oldest = self._rows[next(iter(self._closed))]
            del self._closed[oldest.id]
            if self._is_latest(oldest) and is_failure(oldest) and oldest.vm not in deleted_vms:
                self._old_failures[oldest.vm] = oldest.id
            else:
                self.drop(oldest.id)
                dropped.append(oldest.id)
        return dropped

    def drop(self, number: AttemptId) -> None:
        self._unlink(number)
        self.highest_dropped = max(self.highest_dropped, number)

    def drop_old_failure(self, vm: VmName) -> list[AttemptId]:
        """Drop the attempt that is kept only as the VM's latest failure, and return its number."""
        number = self._old_failures.get(vm)
        if number is None:
            return []
        self.drop(number)
        return [number]

    def _is_latest(self, row: AttemptRow) -> bool:
        return self._by_vm[row.vm][-1] == row.id

    def _unlink(self, number: AttemptId) -> None:
        row = self._rows.pop(number, None)
        if row is None:
            return
        for numbers in (self._numbers, self._by_vm[row.vm]):
            del numbers[bisect_left(numbers, number)]
        if not self._by_vm[row.vm]:
            del self._by_vm[row.vm]
        self._closed.pop(number, None)
        if self._old_failures.get(row.vm) == number:
            del self._old_failures[row.vm]


def is_failure(row: AttemptRow) -> bool:
    """Return whether an existing VM was not migrated. An unknown VM's attempt has no source."""
    return row.outcome is not Outcome.COMPLETED and bool(row.source)

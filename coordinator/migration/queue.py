"""The migration queue: the order in which attempts start, and the slots that they reserve."""

from collections import Counter
from collections.abc import Iterable, Iterator
from dataclasses import replace

from coordinator.migration import with_storage
from coordinator.migration.records import new_attempt_row
from coordinator.requests import Declined
from coordinator.store.cache import StoreCache
from coordinator.store.queue_rows import QueuedRow
from coordinator.store.rows import AttemptRow, VmRow
from coordinator.txn.state import CoreState
from protocol.error_codes import ErrorCode
from protocol.names import NodeName, Priority, VmName

Start = tuple[VmRow, NodeName]

BUSY_REFUSALS = frozenset({ErrorCode.NODE_BUSY, ErrorCode.VM_BUSY})
"""Refusals that clear when a migration ends.

An attempt queued for one reserves its nodes' slots.
"""

BEHIND_OTHERS = "Other migrations are ahead of it in the queue."


def in_order(cache: StoreCache) -> list[QueuedRow]:
    """Return the queue by priority, then by order of request."""
    return sorted(cache.queued.values(), key=lambda row: (row.priority.rank, row.id))


def ahead_of(cache: StoreCache, priority: Priority) -> list[QueuedRow]:
    """Return the queued attempts that would go before a new one of this priority."""
    return [row for row in in_order(cache) if row.priority.rank <= priority.rank]


def evaluate(
    state: CoreState, rows: Iterable[QueuedRow], reserved: Counter[NodeName]
) -> Iterator[tuple[QueuedRow, Start | Declined]]:
    """Yield each queued attempt with its VM and target, or the reason why it cannot start.

    Updates `reserved` with the slots claimed so far, so that later attempts cannot starve earlier
    ones.
    """
    for row in rows:
        checked = with_storage.admit(state, row, reserved)
        if not isinstance(checked, Declined):
            vm, node = checked
            reserved.update((vm.owner, node))
        elif checked.code in BUSY_REFUSALS:
            owner = state.cache.vms[row.vm].owner
            reserved.update({owner} if row.target is None else {owner, row.target})
        yield row, checked


def reserved_slots(state: CoreState, rows: Iterable[QueuedRow]) -> Counter[NodeName]:
    """Count the slots that these queued attempts reserve on each node."""
    reserved: Counter[NodeName] = Counter()
    for _ in evaluate(state, rows, reserved):
        pass
    return reserved


def find_queued(cache: StoreCache, vm: VmName) -> QueuedRow | None:
    return next((row for row in cache.queued.values() if row.vm == vm), None)


def as_attempt(state: CoreState, row: QueuedRow, reason: str) -> AttemptRow:
    """Return the record of an attempt that has not started."""
    attempt = new_attempt_row(state, row.id, row.vm, row.target, row.policy, row.verify)
    return replace(
        attempt,
        asked_at=row.asked_at,
        asked_clock_step_s=row.asked_clock_step_s,
        reason=reason,
        transfer_options=row.transfer_options,
        priority=row.priority,
        queued_s=max(0.0, state.steady - row.asked_at),
    )

"""Status data of live migrations."""

from collections.abc import Mapping

from coordinator.migration import machine, queue, with_storage
from coordinator.migration.orchestrator import ActiveAttempt
from coordinator.migration.records import attempt_record
from coordinator.requests import Declined
from coordinator.store.queue_rows import QueuedRow
from coordinator.store.rows import AttemptRow
from coordinator.txn.state import CoreState
from protocol.api.attempts import Attempt
from protocol.names import AttemptId

Active = Mapping[AttemptId, ActiveAttempt]

MIGRATION_STATES: Mapping[type[machine.State], str] = {
    machine.Reserving: "Reserving",
    machine.Transferring: "Transferring",
    machine.Deciding: "Deciding",
    machine.Settled: "Settled",
    machine.Reconciling: "Reconciling",
    machine.Closed: "Closed",
}
"""The API's `state` of a migration in progress. Clients depend on these strings."""


def attempts_data(state: CoreState, active: Active) -> tuple[Attempt, ...]:
    """Return all attempts in the cache by number, including queued ones."""
    return _by_number(state, active, {*state.cache.attempts, *state.cache.queued})


def open_attempts_data(state: CoreState, active: Active) -> tuple[Attempt, ...]:
    """Return the attempts that are queued, undecided or still being cleaned up, by number."""
    return _by_number(state, active, {*state.cache.unclosed, *state.cache.queued, *active})


def attempt_data(state: CoreState, active: Active, number: AttemptId) -> Attempt | None:
    if (queued := state.cache.queued.get(number)) is not None:
        return _queued(state, queued)
    row = state.cache.attempts.get(number)
    return None if row is None else _attempt(state, row, active.get(number))


def stored_attempt_data(row: AttemptRow) -> Attempt:
    """Return the record of an attempt that this coordinator is not running."""
    return {**attempt_record(row), "state": "Closed" if row.closed else "Open", "live": None}


def _by_number(state: CoreState, active: Active, numbers: set[AttemptId]) -> tuple[Attempt, ...]:
    attempts = (attempt_data(state, active, number) for number in sorted(numbers))
    return tuple(data for data in attempts if data is not None)


def _queued(state: CoreState, queued: QueuedRow) -> Attempt:
    checked = with_storage.admit(state, queued)
    reason = checked.message if isinstance(checked, Declined) else queue.BEHIND_OTHERS
    record = attempt_record(queue.as_attempt(state, queued, reason))
    return {**record, "state": "Queued", "live": None}


def _attempt(state: CoreState, row: AttemptRow, active: ActiveAttempt | None) -> Attempt:
    """Return an attempt's record, with its progress if it is active."""
    if active is None:
        return stored_attempt_data(row)
    record = attempt_record(active.measurements.merge_into(row))
    return {
        **record,
        "state": MIGRATION_STATES[type(active.state)],
        "live": {
            "step": active.step.value,
            "round": max((r["round"] for r in record["rounds"]), default=None),
            "pages_sent": active.pages_sent,
            "pages_total": active.pages_total,
            "fraction": active.fraction,
            "seconds": max(0.0, state.now - active.began_at),
        },
    }

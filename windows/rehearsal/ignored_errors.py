"""Finds the error that a script should have stopped at."""

from collections.abc import Iterator
from math import inf

from protocol.client.calls import Call
from protocol.event_ids import EventId
from windows.rehearsal.faults.case import Case
from windows.rehearsal.findings import IgnoredError
from windows.rehearsal.run import Place, Run

OUTCOMES = {
    EventId.DRAIN_FAILED: EventId.DRAIN_COMPLETED,
    EventId.MIGRATION_FAILED: EventId.MIGRATION_COMMITTED,
    EventId.TRANSFER_FAILED: EventId.TRANSFER_PROGRESSED,
    EventId.STORAGE_MOVE_FAILED: EventId.STORAGE_MOVED,
    EventId.CHECKPOINT_JOB_FAILED: None,
}
"""The events with which work fails after its call has returned, and those of a later success."""


def find_ignored_error(
    clean: Run, case: Case | None, run: Run, *, before: float = inf
) -> IgnoredError | None:
    """Return the first error before that time. Later ones often only follow from it."""
    errors = [*_failed_calls(clean, case, run, before), *_failed_work(run, before)]
    return min(errors, key=lambda error: error.call.at, default=None)


def _failed_calls(clean: Run, case: Case | None, run: Run, before: float) -> Iterator[IgnoredError]:
    calls = [call for call in run.calls if call.at < before]
    # `if (Get-VM $name -ErrorAction Ignore)` fails on purpose, on a healthy cluster too. So may an
    # idempotent `Resume-ClusterNode`, but in the clean run itself nothing shows that.
    expected = {
        _signature(call)
        for call in clean.calls
        if call.result == "failed" and (case is not None or not call.changes)
    }
    # A read of something that hvlab lacks may succeed on Windows, so the script is not to blame.
    gap_places = {Place(gap.script, gap.line) for gap in run.gaps if gap.kind == "missing"}
    succeeded_at = {_signature(call): call.at for call in calls if call.result == "ok"}
    for call in calls:
        if call.result != "failed" or (case is not None and case.took_effect(call)):
            continue
        if Place.of(call) in gap_places and not call.changes and not call.fault:
            continue
        was_retried = succeeded_at.get(_signature(call), -inf) > call.at
        if not was_retried and _signature(call) not in expected:
            yield IgnoredError(
                call=call,
                place=run.place_of(call),
                message=call.error,
                is_in_own_process=call.pid in run.pids,
            )


def _failed_work(run: Run, before: float) -> Iterator[IgnoredError]:
    """A drain without -Wait, or `Export-VM -AsJob`, returns before it fails."""
    for event in run.events_of(*OUTCOMES):
        call = run.cause_of(event)
        if event["at"] >= before or call is None or call.result == "failed":
            continue
        was_retried = any(
            later["id"] == OUTCOMES[event["id"]] and event["at"] < later["at"] < before
            for later in run.events
            if later["vm"] == event["vm"]
        )
        if not was_retried:
            place = run.place_of(call)
            yield IgnoredError(
                call=call,
                place=place,
                message=event["text"],
                came_later=True,
                is_in_own_process=call.pid in run.pids,
            )


def _signature(call: Call) -> tuple[Place, str, str]:
    return Place.of(call), call.cmdlet, str(call.arguments)

"""The record of a migration attempt, with the field names of the public API."""

from collections.abc import Iterable

from coordinator.migration import options
from coordinator.migration.downtime import missed_downtime
from coordinator.migration.machine_limit import machine_limit_data
from coordinator.migration.predictions import explained_data, predicted_data
from coordinator.store.rows import AttemptRow
from coordinator.txn.state import CoreState
from protocol.api.attempts import AttemptRecord, Round, RoundPhase, TransferOptions
from protocol.error_codes import find_code
from protocol.failure_causes import CONNECTION_RESET, NO_MIGRATION_NETWORK
from protocol.messages import BlackoutPart, RoundRecord
from protocol.names import (
    PAGE_BYTES,
    AttemptId,
    Decision,
    Epoch,
    NodeName,
    Outcome,
    Step,
    Verify,
    VmName,
)
from protocol.windows.errors import E_FAIL, Win32, format_hresult, to_hresult

PART_ORDER = ("pause", "last pages", "verify", "storage", "commit", "resume", "announce")


def merge_parts(
    known: tuple[tuple[str, float], ...], more: Iterable[BlackoutPart]
) -> tuple[tuple[str, float], ...]:
    """Merge blackout parts into their standard order. A repeated part replaces the earlier one."""
    parts = {**dict(known), **{part.name: part.seconds for part in more}}
    rank = {name: index for index, name in enumerate(PART_ORDER)}
    return tuple(sorted(parts.items(), key=lambda part: rank.get(part[0], len(rank))))


def bound_commit(
    parts: tuple[BlackoutPart, ...], prepared_s: float | None
) -> tuple[BlackoutPart, ...]:
    """Correct the part `commit` if one node has heard the decision much later than the other.

    The source measures it until it hears the decision, but the guest waits until the target does.
    The target's `prepared_s` ends then. It begins too early by the way of its confirmation to the
    source, which is at most the source's wait for that. So no two clocks are compared.
    """
    if prepared_s is None:
        return parts
    confirmation_s = sum(
        max((part.seconds for part in parts if part.name == name), default=0.0)
        for name in ("last pages", "storage")
    )
    least_s = prepared_s - confirmation_s
    return tuple(
        BlackoutPart(part.name, min(max(part.seconds, least_s), prepared_s))
        if part.name == "commit"
        else part
        for part in parts
    )


def merge_rounds(
    rounds: tuple[RoundRecord, ...], more: Iterable[RoundRecord]
) -> tuple[RoundRecord, ...]:
    """Merge `more` into `rounds`. A repeated round number replaces the earlier record.

    Done in one pass, because there may be hundreds of rounds and a paused guest may be waiting.
    """
    by_number = {record.round: record for record in (*rounds, *more)}
    return tuple(by_number[number] for number in sorted(by_number))


def new_attempt_row(
    state: CoreState,
    attempt: AttemptId,
    vm: VmName,
    target: NodeName | None,
    policy: str,
    verify: Verify,
) -> AttemptRow:
    """Return the row of a newly requested attempt, not yet bound to any node incarnation."""
    vm_row = state.cache.vms.get(vm)
    return AttemptRow(
        id=attempt,
        vm=vm,
        source=NodeName("") if vm_row is None else vm_row.owner,
        source_incarnation=None,
        target=target,
        target_incarnation=None,
        epoch=Epoch(0) if vm_row is None else vm_row.epoch,
        policy=policy,
        verify=verify,
        asked_at=state.steady,
        asked_clock_step_s=state.clock_step_s,
    )


def goodput_bytes_per_s(rounds: tuple[RoundRecord, ...]) -> float:
    """Return the guest memory transferred per second of copying, regardless of the bytes on the
    wire.
    """
    seconds = sum(record.seconds for record in rounds)
    pages = sum(record.pages for record in rounds)
    return pages * PAGE_BYTES / seconds if seconds > 0 else 0.0


def rate_bytes_per_s(row: AttemptRow) -> int:
    """Return the lowest limit that applies to the attempt, including its network's; 0 for none."""
    on_network = 0 if row.network is None else dict(row.rates).get(row.network, 0)
    return options.lowest_limit(row.transfer_options.rate_bytes_per_s, on_network)


def failure_hresult(row: AttemptRow) -> int | None:
    """Return the HRESULT that Windows reports for an attempt that did not complete."""
    if row.final_outcome in (None, Outcome.COMPLETED):
        return None
    refusal = find_code(row.refusal)
    win32 = None if refusal is None else refusal.win32
    if row.outcome is Outcome.CANCELLED:
        win32 = Win32.CANCELLED
    elif row.outcome is Outcome.FAILED and row.cause == NO_MIGRATION_NETWORK:
        win32 = Win32.NETWORK_NOT_AVAILABLE
    elif row.outcome is Outcome.FAILED and row.cause == CONNECTION_RESET:
        win32 = Win32.WSAECONNRESET
    return E_FAIL if win32 is None else to_hresult(win32)


def attempt_record(row: AttemptRow) -> AttemptRecord:
    """Return the attempt's record.

    None means unknown so far; `blackout_s` is the sum of the parts.
    """
    hresult = failure_hresult(row)
    outcome = row.final_outcome
    return {
        "attempt": row.id,
        "vm": row.vm,
        "source": row.source,
        "target": row.target,
        "network": row.network,
        "outcome": None if outcome is None else outcome.value,
        "reason": row.reason,
        "total_s": row.total_s,
        "blackout_s": row.blackout_s,
        "blackout": dict(row.parts),
        "rounds": [_round_data(row, record) for record in row.rounds],
        "wire_bytes": sum(record.wire_bytes for record in row.rounds),
        "goodput_bytes_per_s": goodput_bytes_per_s(row.rounds),
        "verified": row.verified,
        "predicted": predicted_data(row),
        "explained": explained_data(row),
        "waited_s": row.waited_s,
        "policy": row.policy,
        "verify": row.verify.value,
        "transfer_options": _options_data(row),
        "priority": None if row.priority is None else row.priority.value,
        "queued_s": row.queued_s,
        "decision": row.decision.value,
        "asked_at": row.asked_at + row.asked_clock_step_s,
        "ended_at": None if row.ended_at is None else row.ended_at + row.ended_clock_step_s,
        "asked_clock_step_s": row.asked_clock_step_s,
        "ended_clock_step_s": row.ended_clock_step_s,
        "because": row.because,
        "steps": dict(row.steps),
        "hresult": None if hresult is None else format_hresult(hresult),
        "stopped_at_limit": row.stopped_at_limit,
        "memory_lost": row.memory_lost,
        "fallback": row.fallback,
        "preferred_network": row.preferred_network,
        "missed_downtime": missed_downtime(row),
        "machine_limit": machine_limit_data(row),
    }


def _phase(row: AttemptRow, record: RoundRecord) -> RoundPhase:
    if record is not row.rounds[-1]:
        return "pre-copy"
    if row.is_postcopy:
        return "pre-copy" if record.dirty_pages_at_end or record.round == 0 else "post-copy"
    if "last pages" in dict(row.parts):
        return "paused"
    if row.decision is not Decision.ABORTED or row.parts or record.dirty_pages_at_end:
        return "pre-copy"
    # A finished round that leaves no dirty page is followed by the stop decision.
    return "pre-copy" if Step.STOP_DECISION.value in dict(row.steps) else "cut-short"


def _round_data(row: AttemptRow, record: RoundRecord) -> Round:
    phase = _phase(row, record)
    # The first round of a pure post-copy sends nothing, and leaves pages that nobody has written.
    is_empty_start = record.round == 0 and not record.pages
    has_dirty_rate = phase == "pre-copy" and record.seconds > 0 and not is_empty_start
    dirty_bytes = record.dirty_pages_at_end * PAGE_BYTES
    return {
        "round": record.round,
        "phase": phase,
        "dirty_bytes_per_s": dirty_bytes / record.seconds if has_dirty_rate else None,
        "pages": record.pages,
        "zero_pages": record.zero_pages,
        "wire_bytes": record.wire_bytes,
        "seconds": record.seconds,
        "dirty_pages_at_end": record.dirty_pages_at_end,
        "compressed_pages": record.compressed_pages,
        "delta_pages": record.delta_pages,
        "cached_pages": record.cached_pages,
        "deferred_pages": record.deferred_pages,
        "cpu_s": record.cpu_s,
        "throttle": record.throttle,
        "resumed": record.resumed,
        "stalled_s": record.stalled_s,
        "resumed_over": record.resumed_over,
        "faulted_pages": record.faulted_pages,
        "median_wait_s": record.median_wait_s,
        "p99_wait_s": record.p99_wait_s,
        "nic_bytes": record.nic_bytes,
        "compared_pages": record.compared_pages,
        "compare_s": record.compare_s,
        "resent_bytes": record.resent_bytes,
        "round_trip_s": record.round_trip_s,
        "guest_wait_s": record.guest_wait_s,
        "overlap_s": record.overlap_s,
    }


def _options_data(row: AttemptRow) -> TransferOptions:
    return {
        "streams": row.transfer_options.streams,
        "compress": row.transfer_options.compress.value,
        "level": row.transfer_options.level,
        "delta_bytes": row.transfer_options.delta_bytes,
        "reuse": row.transfer_options.reuse,
        "checked": row.transfer_options.checked,
        "stripe": row.transfer_options.stripe,
        "clear_dirty": row.transfer_options.clear_dirty.value,
        "rate_bytes_per_s": rate_bytes_per_s(row),
        "downtime_s": row.transfer_options.downtime_s,
        "encrypted": row.transfer_options.encrypted,
    }

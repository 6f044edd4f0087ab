"""The rounds and the blackout in the source's final report, however the attempt has ended."""

from dataclasses import replace

from agent.migration.precopy import with_reconnect_stats
from agent.migration.source_states import (
    BeforeCommitRequest,
    Connecting,
    Draining,
    OpeningStorage,
    Pausing,
    PrecopyProgress,
    PreparingPostcopy,
    ReadyToCommit,
    ReadyToPause,
    SendingLastPages,
    Switchover,
    SwitchoverState,
)
from protocol.messages import BlackoutPart, Ended, RoundRecord


def with_statistics(ended: Ended, switchover: Switchover, now: float) -> Ended:
    """Add the statistics to the final report.

    They are not sent earlier, to keep the pause short.
    """
    precopy, waited = switchover.precopy, BlackoutPart("commit", max(0.0, now - switchover.part_s))
    return replace(
        ended,
        parts=(*switchover.parts, waited),
        verified=True if switchover.digest and not precopy.post_copy else None,
        rounds=_confirmed_rounds(switchover),
        stop_reason=precopy.stop_reason,
        stopped_at_limit=precopy.stopped_at_limit,
        waited_s=precopy.waited_s,
    )


def _confirmed_rounds(switchover: Switchover) -> tuple[RoundRecord, ...]:
    """Return the rounds, with the paused one lasting until the target confirmed it.

    That round has no acknowledgement of its own, which would add a round trip to the blackout.
    """
    rounds = switchover.precopy.rounds
    if switchover.precopy.post_copy or not rounds:
        return rounds
    last = rounds[-1]
    # With a comparing tracker the driver does not begin early.
    names = (
        ("pause", "last pages")
        if switchover.begins_early and not last.compare_s
        else ("last pages",)
    )
    seconds = sum(part.seconds for part in switchover.parts if part.name in names) - last.compare_s
    return (*rounds[:-1], replace(last, seconds=max(last.seconds, seconds)))


def with_abort_statistics(ended: Ended, state: BeforeCommitRequest, now: float) -> Ended:
    """Add what was sent, and for how long the guest was paused, until an abort in `state`."""
    if isinstance(state, Connecting):
        return ended
    if isinstance(state, SwitchoverState):
        return _with_interrupted_switchover(ended, state, now)
    precopy = state.precopy
    waited_s = precopy.waited_s
    match state:
        case ReadyToPause(since_s=since_s) | PreparingPostcopy(since_s=since_s, ready=True):
            waited_s += now - since_s
    unfinished = _unfinished_round(precopy)
    rounds = precopy.rounds if unfinished is None else (*precopy.rounds, unfinished)
    return replace(ended, rounds=rounds, waited_s=waited_s)


def _with_interrupted_switchover(ended: Ended, state: SwitchoverState, now: float) -> Ended:
    switchover = state.switchover
    precopy = switchover.precopy
    has_compared = any(part.name == "verify" for part in switchover.parts)
    if isinstance(state, SendingLastPages):
        # Readers take the final round for the paused one, so it is there even if it is empty.
        last = _unfinished_round(precopy) or RoundRecord(
            round=len(precopy.rounds),
            pages=0,
            zero_pages=0,
            wire_bytes=0,
            seconds=0.0,
            dirty_pages_at_end=0,
        )
        switchover = replace(switchover, precopy=replace(precopy, rounds=(*precopy.rounds, last)))
    switchover = switchover.with_parts(now, (_current_part(state), now - switchover.part_s))
    has_last_round = not isinstance(state, Pausing | Draining)
    return replace(
        ended,
        parts=switchover.parts,
        verified=True if has_compared and not precopy.post_copy else None,
        rounds=_confirmed_rounds(switchover) if has_last_round else precopy.rounds,
        waited_s=precopy.waited_s,
    )


def _unfinished_round(precopy: PrecopyProgress) -> RoundRecord | None:
    record = precopy.latest_progress
    if record is None or record.round != len(precopy.rounds):
        return None
    return with_reconnect_stats(record, precopy)


def _current_part(state: SwitchoverState) -> str:
    """Return the name of the part of the blackout that `state` belongs to."""
    match state:
        case Pausing() | Draining():
            return "pause"
        case ReadyToCommit() | SendingLastPages(storage_opened=True):
            return "commit"
        case OpeningStorage(Switchover(pipelined=False)):
            return "storage"
    return "verify" if state.switchover.precopy.post_copy else "last pages"

"""The parts of a node's witness state, and the summary of them that it reports."""

from dataclasses import dataclass, replace

from agent.witness.record import NO_HOLDER, WitnessRecord, usable_s
from protocol.names import Incarnation, WitnessState


@dataclass(frozen=True, slots=True)
class Observation:
    """The newest version that this incarnation has seen, and when it first saw it."""

    version: int
    record: WitnessRecord | None
    since_s: float


@dataclass(frozen=True, slots=True)
class Hold:
    """The last successful renewal, and when its write started."""

    started_at: float
    record: WitnessRecord


@dataclass(frozen=True, slots=True)
class Contention:
    """This node has wanted the witness since `since_s`. Nodes of lower rank go first."""

    since_s: float
    rank: int


def hold_end_s(held: Hold, drift_rate: float) -> float:
    """Return the time at which the holder must stop using the vote."""
    return held.started_at + usable_s(held.record.hold_s, drift_rate)


def hold_during_renewal(held: Hold | None, renewal: Hold, drift_rate: float) -> Hold | None:
    """Return the hold that remains usable while `renewal` is being written.

    If the renewal has a shorter hold time, other nodes may read it and wait it out before the write
    is acknowledged.
    """
    if held is None or hold_end_s(held, drift_rate) <= hold_end_s(renewal, drift_rate):
        return held
    record = replace(held.record, hold_s=renewal.record.hold_s)
    return Hold(renewal.started_at, record)


def known_holder(seen: Observation | None) -> Incarnation:
    """Return the last known holder."""
    return NO_HOLDER if seen is None or seen.record is None else seen.record.holder


def summarize_state(
    seen: Observation | None, is_held: bool, is_newer: bool, is_wanted: bool, failed: bool
) -> WitnessState:
    """Summarise the state for reports.

    A holder keeps the vote through a failed read while its hold lasts. It cannot use it if the
    witness has acknowledged something newer than its view (`is_newer`).
    """
    if failed and not is_held:
        return WitnessState.UNREACHABLE
    if seen is None:
        return WitnessState.UNKNOWN
    if is_held:
        return WitnessState.NEWER if is_newer else WitnessState.HELD
    if is_wanted:
        return WitnessState.CONTENDING
    return WitnessState.FREE if known_holder(seen) == NO_HOLDER else WitnessState.OTHER

"""An attempt's rounds by phase, and the throughput and dirty rates derived from them."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from coordinator.migration.history import MIN_SAMPLE_BYTES, NO_HISTORY_PREFIXES, RATE_LIMITED_SHARE
from coordinator.migration.predictions import CPU_BOUND_SHARE, TOLERANCE
from protocol.api.attempts import Attempt
from protocol.messages import RoundRecord
from protocol.names import PAGE_BYTES


@dataclass(frozen=True, slots=True)
class Rounds:
    """Rounds by phase: `live` in pre-copy, `last` with the guest paused, `postcopy_round` in
    post-copy.
    """

    live: tuple[RoundRecord, ...]
    last: RoundRecord | None = None
    postcopy_round: RoundRecord | None = None


def split_rounds(record: Attempt) -> Rounds:
    rounds = tuple(_to_record(round_) for round_ in record["rounds"])
    match record["rounds"][-1]["phase"] if rounds else "pre-copy":
        case "cut-short":
            return Rounds(rounds[:-1])  # its time is a cause of its own
        case "post-copy":
            return Rounds(rounds[:-1], postcopy_round=rounds[-1])
        case "paused":
            return Rounds(rounds[:-1], last=rounds[-1])
    return Rounds(rounds)


def _to_record(round_: Mapping[str, Any]) -> RoundRecord:
    derived = ("phase", "dirty_bytes_per_s")
    return RoundRecord(**{name: value for name, value in round_.items() if name not in derived})


def wire_rate(rounds: Sequence[RoundRecord]) -> float:
    """Return the throughput in bytes per second, or 0 if the rounds took no time."""
    seconds = sum(round_.seconds for round_ in rounds)
    return sum(round_.wire_bytes for round_ in rounds) / seconds if seconds > 0 else 0.0


def dirty_rate(round_: RoundRecord) -> float:
    """Return the bytes dirtied per second during a round, counting each page once."""
    return round_.dirty_pages_at_end * PAGE_BYTES / round_.seconds if round_.seconds > 0 else 0.0


def first_nonconverging_round(rounds: Sequence[RoundRecord]) -> RoundRecord | None:
    """Return the first of the final consecutive rounds in which the guest dirtied at least 90% of
    what was sent.
    """
    earliest = None
    for round_ in reversed(rounds):
        if round_.dirty_pages_at_end < 0.9 * round_.pages:
            break
        earliest = round_
    return earliest


def predicted_rate(record: Attempt) -> float:
    """Return the throughput expected from earlier migrations or a limit, or 0 if it was only
    assumed.
    """
    predicted = record["predicted"]
    if predicted is None or predicted["basis"].startswith(NO_HISTORY_PREFIXES):
        return 0.0
    return float(predicted["wire_bytes_per_s"])


def lost_s(rounds: Sequence[RoundRecord], expected_bytes_per_s: float) -> float:
    """Return the time that the rounds would have saved at the expected throughput."""
    if not expected_bytes_per_s:
        return 0.0
    lost = (
        (
            round_,
            round_.seconds
            - max(0.0, (round_.round_trip_s or 0.0) - round_.overlap_s)
            - round_.wire_bytes / expected_bytes_per_s,
        )
        for round_ in rounds
    )
    return sum(
        seconds
        for round_, seconds in lost
        if _measures_throughput(round_) and seconds > TOLERANCE * round_.seconds
    )


def _measures_throughput(round_: RoundRecord) -> bool:
    """Return whether the round measures throughput, which it does not if most pages were
    skipped.
    """
    skipped = round_.zero_pages + round_.cached_pages + round_.delta_pages
    return round_.wire_bytes >= MIN_SAMPLE_BYTES and 2 * skipped < round_.pages


def other_traffic_share(rounds: Sequence[RoundRecord]) -> float | None:
    """Return the fraction of the NIC's outgoing traffic that was not these rounds, or None if
    unknown.
    """
    counted = [
        round_
        for round_ in rounds
        if round_.nic_bytes and _measures_throughput(round_) and not round_.resumed
    ]
    if not counted:
        return None
    left = sum(round_.nic_bytes or 0 for round_ in counted)
    return max(0.0, 1 - sum(round_.wire_bytes for round_ in counted) / left)


def is_rate_limited(record: Attempt, rounds: Sequence[RoundRecord]) -> bool:
    limit: int = record["transfer_options"]["rate_bytes_per_s"]
    return limit > 0 and wire_rate(rounds) >= RATE_LIMITED_SHARE * limit


def is_cpu_bound(record: Attempt, rounds: Sequence[RoundRecord]) -> bool:
    """Return whether the sender threads were CPU-bound."""
    streams: int = record["transfer_options"]["streams"]
    seconds = sum(round_.seconds for round_ in rounds) * streams
    return sum(round_.cpu_s for round_ in rounds) > CPU_BOUND_SHARE * seconds > 0

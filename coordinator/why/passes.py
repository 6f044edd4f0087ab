"""An attempt's rounds by phase, and the throughput and dirty rates derived from them."""

from collections.abc import Sequence
from dataclasses import dataclass

from coordinator.migration.history import HELD_DOWN, NO_HISTORY_PREFIXES, TELLING_BYTES
from coordinator.migration.predictions import BUSY_CPU, NEAR
from coordinator.why.causes import Record
from protocol.messages import RoundRecord
from protocol.names import PAGE_BYTES, Step


@dataclass(frozen=True, slots=True)
class Passes:
    """Rounds by phase: `live` in pre-copy, `last` with the guest paused, `pulled` in post-copy."""

    live: tuple[RoundRecord, ...]
    last: RoundRecord | None = None
    pulled: RoundRecord | None = None


def passes_of(record: Record) -> Passes:
    rounds = tuple(RoundRecord(**one) for one in record["rounds"])
    if rounds and Step.PULL.value in record["steps"] and not rounds[-1].dirty_pages_at_end:
        return Passes(rounds[:-1], pulled=rounds[-1])
    if not rounds or "last pages" not in record["blackout"]:
        return Passes(rounds)
    return Passes(rounds[:-1], last=rounds[-1])


def wire_rate(rounds: Sequence[RoundRecord]) -> float:
    """Return the throughput in bytes per second, or 0 if the rounds took no time."""
    seconds = sum(one.seconds for one in rounds)
    return sum(one.wire_bytes for one in rounds) / seconds if seconds > 0 else 0.0


def written_rate(one: RoundRecord) -> float:
    """Return the bytes dirtied per second during a round, counting each page once."""
    return one.dirty_pages_at_end * PAGE_BYTES / one.seconds if one.seconds > 0 else 0.0


def outpaced_from(rounds: Sequence[RoundRecord]) -> RoundRecord | None:
    """Return the first of the final consecutive rounds in which the guest dirtied at least 90% of
    what was sent.
    """
    found = None
    for one in reversed(rounds):
        if one.dirty_pages_at_end < 0.9 * one.pages:
            break
        found = one
    return found


def usual_rate(record: Record) -> float:
    """Return the throughput expected from earlier migrations or a limit, or 0 if it was only
    assumed.
    """
    told = record["predicted"]
    if told is None or told["basis"].startswith(NO_HISTORY_PREFIXES):
        return 0.0
    return float(told["wire_bytes_per_s"])


def lost_s(rounds: Sequence[RoundRecord], usual_bytes_per_s: float) -> float:
    """Return the time that the rounds would have saved at the expected throughput."""
    if not usual_bytes_per_s:
        return 0.0
    lost = ((one, one.seconds - one.wire_bytes / usual_bytes_per_s) for one in rounds)
    return sum(seconds for one, seconds in lost if _tells(one) and seconds > NEAR * one.seconds)


def _tells(one: RoundRecord) -> bool:
    """Return whether the round measures throughput, which it does not if most pages were
    skipped.
    """
    spared = one.zero_pages + one.kept_pages + one.delta_pages
    return one.wire_bytes >= TELLING_BYTES and 2 * spared < one.pages


def others_share(rounds: Sequence[RoundRecord]) -> float | None:
    """Return the fraction of the NIC's outgoing traffic that was not these rounds, or None if
    unknown.
    """
    counted = [one for one in rounds if one.nic_bytes and _tells(one) and not one.resumed]
    if not counted:
        return None
    left = sum(one.nic_bytes or 0 for one in counted)
    return max(0.0, 1 - sum(one.wire_bytes for one in counted) / left)


def is_limited(record: Record, rounds: Sequence[RoundRecord]) -> bool:
    limit: int = record["travel"]["rate_bytes_per_s"]
    return limit > 0 and wire_rate(rounds) >= HELD_DOWN * limit


def is_busy(record: Record, rounds: Sequence[RoundRecord]) -> bool:
    """Return whether the sender threads were CPU-bound."""
    streams: int = record["travel"]["streams"]
    seconds = sum(one.seconds for one in rounds) * streams
    return sum(one.cpu_s for one in rounds) > BUSY_CPU * seconds > 0

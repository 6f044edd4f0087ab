"""Breakdown of a migration's blackout."""

from collections.abc import Sequence

from coordinator.migration.downtime import PART_NAMES
from coordinator.why.causes import (
    Answer,
    Cause,
    Evidence,
    Record,
    as_sentence,
    rank_causes,
    to_evidence,
)
from coordinator.why.rounds import Rounds, split_rounds, wire_rate
from protocol.api.attempts import Attempt
from protocol.event_ids import EventId
from protocol.migration_notes import downtime_note
from protocol.names import PAGE_BYTES
from protocol.units import format_duration, format_rate, format_size

NOTABLE_ROUND_TRIP_S = 0.002
"""A shorter round trip is mostly the time that the two agents need to answer."""

PART_DESCRIPTIONS = {
    "pause": "The guest was paused and its pending disk I/O completed.",
    "verify": "Source and target memory were compared (--verify).",
    "storage": "The target prepared its storage.",
    "commit": "The coordinator stored the decision and notified both nodes.",
    "resume": "The guest was resumed on the target.",
    "announce": "The VM's new location was announced to clients.",
}
"""Descriptions of the blackout parts. "last pages" is described by `_last_pages`."""


def explain_blackout(record: Attempt, log: Sequence[Record]) -> Answer | None:
    """Explain each part of the blackout.

    Returns None if the guest was never paused, or if the source was lost before it reported the
    parts.
    """
    total_s = record["blackout_s"]
    if total_s is None:
        return None
    rounds, causes = split_rounds(record), []
    for part, seconds in record["blackout"].items():
        if record["decision"] == "aborted" and part == list(record["blackout"])[-1]:
            message = f"The migration was aborted during this part: {PART_NAMES.get(part, part)}."
            evidence = (Evidence(as_sentence(record["reason"])),)
            causes.append(Cause(part.replace(" ", "-"), message, seconds, evidence))
            continue
        if part == "last pages":
            causes.append(_last_pages(record, rounds, seconds))
            continue
        elections = (
            tuple(to_evidence(event) for event in log if event["id"] == EventId.LEADER_ELECTED)
            if part == "commit"
            else ()
        )
        causes.append(
            Cause(part, PART_DESCRIPTIONS.get(part, f"Time spent in {part}."), seconds, elections)
        )
    summary = f"The guest was paused for {format_duration(total_s)}. {downtime_note(record)}"
    return rank_causes("blackout", summary.rstrip(), total_s, causes)


def _last_pages(record: Attempt, rounds: Rounds, seconds: float) -> Cause:
    if rounds.last is None or not rounds.last.pages:
        return Cause("last-pages", "The target confirmed that it had all pages.", seconds)
    left, speed = format_size(rounds.last.pages * PAGE_BYTES), format_rate(wire_rate([rounds.last]))
    evidence = []
    if record["decision"] == "committed" and record["reason"]:
        evidence.append(as_sentence(record["reason"]))
    if rounds.live:
        before = rounds.live[-1]
        dirtied = format_size(before.dirty_pages_at_end * PAGE_BYTES)
        evidence.append(f"The guest dirtied {dirtied} during round {before.round}.")
    # The round trip was measured earlier, perhaps behind other traffic.
    if NOTABLE_ROUND_TRIP_S <= (round_trip_s := rounds.last.round_trip_s or 0.0) <= seconds:
        evidence.append(f"This includes a round trip of {format_duration(round_trip_s)}.")
    message = f"The remaining {left} were sent at {speed}."
    return Cause("last-pages", message, seconds, tuple(map(Evidence, evidence)))

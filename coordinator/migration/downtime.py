"""Compares a migration's blackout with its downtime target, and names the cause of a miss."""

from coordinator.store.rows import AttemptRow
from protocol.api.attempts import MissedDowntime
from protocol.migration_options import DEFAULT_DOWNTIME_S
from protocol.names import Decision
from protocol.units import format_duration, format_size

POLICIES_WITH_TARGET = ("2008r2", "downtime", "auto-converge", "ramp", "post-copy")
"""Other policies stop by rules of their own, and are judged only if a target was requested."""

PART_NAMES = {
    "pause": "pausing the guest",
    "last pages": "sending the last pages",
    "verify": "verifying the memory",
    "storage": "opening the disks on the target",
    "commit": "the coordinator's commit",
    "resume": "resuming the guest",
    "announce": "announcing the new location",
}


def missed_downtime(row: AttemptRow) -> MissedDowntime | None:
    """Return the miss of a committed attempt, or None if it had no target or has not missed it."""
    target_s = row.transfer_options.downtime_s
    if not target_s and row.policy.partition(":")[0] in POLICIES_WITH_TARGET:
        target_s = DEFAULT_DOWNTIME_S
    if not target_s or row.decision is not Decision.COMMITTED:
        return None
    if row.blackout_s is None or row.blackout_s <= target_s:
        return None
    cause, details = _largest_cause(row)
    sentence = f"The downtime target of {format_duration(target_s)} was missed: {details}."
    return {"target_s": target_s, "cause": cause, "message": sentence}


def round_trip_s(row: AttemptRow) -> float:
    """Return the latest measured round trip between source and target, or 0."""
    return next((each.round_trip_s for each in reversed(row.rounds) if each.round_trip_s), 0.0)


def _largest_cause(row: AttemptRow) -> tuple[str, str]:
    """Return a code and a description for the longest part of the blackout."""
    part, seconds = max(row.parts, key=lambda each: each[1])
    code = part.replace(" ", "-")
    took = format_duration(seconds)
    # Both parts wait for an answer of the target.
    if part in ("last pages", "storage") and round_trip_s(row) > seconds / 2:
        round_trip = format_duration(round_trip_s(row))
        return "round-trip", f"a round trip on network {row.network} takes {round_trip}"
    if part != "last pages" or not row.rounds or row.is_postcopy:
        return code, f"{PART_NAMES.get(part, part)} took {took}"
    last = row.rounds[-1]
    if last.compare_s > seconds / 2:
        return "scan", f"finding the dirty pages took {format_duration(last.compare_s)}"
    return code, f"pre-copy left {format_size(last.wire_bytes)}, which took {took} to send"

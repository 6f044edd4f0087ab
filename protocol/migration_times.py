"""The parts of a completed migration's time, as `migrate` and `experiment` report them."""

from typing import TYPE_CHECKING

from protocol.names import Step

if TYPE_CHECKING:
    from protocol.api.attempts import AttemptRecord


def preparation_s(record: "AttemptRecord") -> float | None:
    """Return the time from the request until the target was ready for the first round."""
    return record["steps"].get(Step.FIRST_ROUND.value)


def copy_s(record: "AttemptRecord") -> float:
    """Return the time of the rounds and the switchover, without verification."""
    # The last round of a pre-copy is a part of the blackout.
    rounds = record["rounds"] if _is_post_copy(record) else record["rounds"][:-1]
    switchover_s = sum(seconds for part, seconds in record["blackout"].items() if part != "verify")
    return sum(row["seconds"] for row in rounds) + switchover_s


def lost_work_s(record: "AttemptRecord") -> float | None:
    """Return for how long the guest was paused, throttled or waiting for pages; None if unknown."""
    rounds = record["rounds"]
    waited_s = rounds[-1].get("guest_wait_s") if rounds and _is_post_copy(record) else 0.0
    if waited_s is None or record["blackout_s"] is None:
        return None
    throttled_s = sum(row.get("throttle", 0.0) * row["seconds"] for row in rounds[:-1])
    return record["blackout_s"] + throttled_s + waited_s


def _is_post_copy(record: "AttemptRecord") -> bool:
    return Step.PULL.value in record["steps"]

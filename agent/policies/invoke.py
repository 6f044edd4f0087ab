"""Guarded policy calls.

A policy may be third-party code, so its decisions are validated: it must not crash the node, keep a
guest throttled or run forever.
"""

import math
from dataclasses import dataclass
from typing import Any

from agent.policies.interface import (
    THROTTLE_MAX,
    Another,
    Decision,
    Policy,
    PostCopy,
    Seen,
    Stop,
)
from protocol.migration_options import RATE_BYTES_PER_S_MIN
from protocol.units import plural

REASON_MAX = 400
"""A policy's reason is truncated to this many characters."""


@dataclass(frozen=True, slots=True)
class Failed:
    """The policy raised or returned an invalid decision.

    The attempt is aborted and the guest stays.
    """

    reason: str


def ask(policy: Policy, seen: Seen) -> Decision | Failed:
    """Return the validated result of `policy.first` before any round, or of `policy.decide` after
    one.
    """
    try:
        decision = policy.decide(seen) if seen.rounds else policy.first(seen)
        reason = _validate(decision, seen)
    except (Exception, SystemExit) as error:  # plug-ins can raise anything
        after = (
            f"after {plural(len(seen.rounds), 'round')}"
            if seen.rounds
            else "before the first round"
        )
        detail = f"{type(error).__name__}: {error}".rstrip(": .")
        return Failed(
            _to_single_line(f"The migration policy {policy.name!r} failed {after}: {detail}.")
        )
    if reason:
        return Failed(_to_single_line(f"The migration policy {policy.name!r} returned {reason}."))
    return _apply_hard_limits(decision, seen)


def _validate(decision: Any, seen: Seen) -> str:
    """Return what is wrong with the decision, or an empty string if it is valid."""
    if not isinstance(decision, Another | Stop | PostCopy):
        return f"{type(decision).__name__} instead of Another, Stop or PostCopy"
    reason: Any = decision.reason
    if not (reason and isinstance(reason, str)):
        return f"{type(decision).__name__} without a reason"
    if isinstance(decision, Stop) and not seen.rounds:
        return "Stop before any page was sent"
    if not isinstance(decision, Another):
        return ""
    rate, throttle = decision.rate_bytes_per_s, decision.throttle
    if not (math.isfinite(rate) and (rate == 0 or rate >= RATE_BYTES_PER_S_MIN)):
        return (
            f"a rate of {rate:g} bytes per second, which must be 0 or at least"
            f" {RATE_BYTES_PER_S_MIN}"
        )
    if not 0 <= throttle <= THROTTLE_MAX:
        return f"a throttle of {throttle:g}, which must be 0 to {THROTTLE_MAX:g}"
    return ""


def _apply_hard_limits(decision: Decision, seen: Seen) -> Decision:
    """Normalise the decision's types, and turn it into `Stop` if a hard limit has been reached."""
    reason = _to_single_line(decision.reason)
    match decision:
        case Stop():
            return Stop(reason, at_limit=bool(decision.at_limit))
        case PostCopy():
            return PostCopy(reason)
    left = f"with {plural(seen.left_pages, 'page')} left." if seen.rounds else ""
    if len(seen.rounds) >= seen.bound_rounds:
        rounds = plural(seen.bound_rounds, "round")
        return Stop(f"Reached the hard limit of {rounds} {left}", at_limit=True)
    if seen.copied_s >= seen.bound_s:
        return Stop(
            f"Reached the hard limit of {seen.bound_s:g} s of copying {left}", at_limit=True
        )
    return Another(reason, float(decision.rate_bytes_per_s), float(decision.throttle))


def _to_single_line(text: str) -> str:
    """Collapse the text to one line that fits in any message."""
    line = " ".join(text.split())
    return line if len(line) <= REASON_MAX else f"{line[: REASON_MAX - 1]}…"

"""Policies that only decide when to stop: after a number of rounds, or at the downtime target."""

import math
from collections.abc import Sequence
from dataclasses import dataclass
from typing import ClassVar

from agent.policies.interface import (
    Another,
    Decision,
    Policy,
    PostCopy,
    Seen,
    Stop,
    is_shortest_round,
)
from protocol.messages import RoundRecord
from protocol.names import PAGE_BYTES
from protocol.units import format_ms, plural

STALLED_ROUNDS_MAX = 5
PROGRESS_RATIO = 0.97
"""It is progress when the remaining pages fall to this fraction of their earlier number."""


def short_enough(seen: Seen, downtime_s: float) -> Stop | None:
    """Return `Stop` if the remaining pages can be sent within the downtime target, otherwise
    None.
    """
    if not seen.fits(downtime_s):
        return None
    left = seen.left_pages
    if left == 0:
        return Stop("No pages remain to be sent.")
    copying_s = seen.copying_s(downtime_s)
    reason = f"The remaining {plural(left, 'page')} can be sent within {format_ms(copying_s)}"
    if copying_s < downtime_s:
        reason += f" of the {format_ms(downtime_s)} downtime target"
    return Stop(f"{reason}.")


def too_long(seen: Seen, downtime_s: float) -> str:
    """Describe how many pages remain and how many fit in the downtime target."""
    copying_s = seen.copying_s(downtime_s)
    fit = seen.pages_in(copying_s)
    return f"{plural(seen.left_pages, 'page')} left; {fit} can be sent in {format_ms(copying_s)}."


def held_by_round_trip(seen: Seen, downtime_s: float) -> Stop | None:
    """Return `Stop` if rounds cannot get shorter, and the shortest leaves too many pages."""
    if not is_shortest_round(seen.last):
        return None
    least_pages = seen.dirty_bytes_per_s * seen.round_trip_s / PAGE_BYTES
    if least_pages <= seen.pages_in(seen.copying_s(downtime_s)):
        return None
    return Stop(
        f"Further rounds gain nothing at a round trip of {format_ms(seen.round_trip_s)}, with "
        f"{too_long(seen, downtime_s)}",
        at_limit=True,
    )


def stalled(
    seen: Seen, rounds: Sequence[RoundRecord], downtime_s: float, patience: int = STALLED_ROUNDS_MAX
) -> Stop | None:
    """Return `Stop` if the last `patience` of `rounds` made no progress, otherwise None.

    The guest then writes as fast as the link sends, or the round trip sets the length of a round.
    More rounds would only cost bytes.
    """
    if rounds and (stop := held_by_round_trip(seen, downtime_s)):
        return stop
    stalled_rounds = 0
    baseline_pages = math.inf
    for record in rounds:
        stalled_rounds += 1
        if record.dirty_pages_at_end <= PROGRESS_RATIO * baseline_pages:
            stalled_rounds = 0
            baseline_pages = record.dirty_pages_at_end
    if stalled_rounds < patience:
        return None
    return Stop(
        f"Pre-copy made no progress for {plural(patience, 'round')}, with "
        f"{too_long(seen, downtime_s)}",
        at_limit=True,
    )


@dataclass(frozen=True)
class Windows2008R2(Policy):
    """Copies until the downtime target or the round limit is reached, without checking
    convergence.

    `rounds` replaces the node's round limit, unless it is 0.
    """

    name: ClassVar[str] = "2008r2"
    rounds: int = 0

    def __post_init__(self) -> None:
        if self.rounds < 0:
            raise ValueError(
                f"rounds is {self.rounds}; it must be at least 1, or 0 for the default"
            )

    def decide(self, seen: Seen) -> Decision:
        target_s = seen.downtime_s
        if stop := short_enough(seen, target_s) or held_by_round_trip(seen, target_s):
            return stop
        rounds_max = self.rounds or seen.rounds_max
        if len(seen.rounds) >= rounds_max:
            return Stop(
                f"Reached the limit of {plural(rounds_max, 'round')} with "
                f"{too_long(seen, target_s)}",
                at_limit=True,
            )
        return Another(too_long(seen, target_s))


@dataclass(frozen=True)
class Downtime(Policy):
    """Copies until the remaining pages fit in the downtime target at the measured bandwidth.

    It gives the target up after `patience` rounds without progress.
    """

    name: ClassVar[str] = "downtime"
    patience: int = STALLED_ROUNDS_MAX

    def __post_init__(self) -> None:
        if self.patience < 1:
            raise ValueError(f"patience is {self.patience}; it must be at least 1")

    def decide(self, seen: Seen) -> Decision:
        target_s = seen.downtime_s
        return (
            short_enough(seen, target_s)
            or stalled(seen, seen.rounds, target_s, self.patience)
            or Another(too_long(seen, target_s))
        )


@dataclass(frozen=True)
class PostCopyAfter(Policy):
    """Switches to post-copy after `rounds` rounds, also if the rest would fit into the pause.

    With 0 rounds it is pure post-copy (Hines and Gopalan, VEE 2009).
    """

    name: ClassVar[str] = "post-copy"
    rounds: int = 1

    def __post_init__(self) -> None:
        if self.rounds < 0:
            raise ValueError(f"rounds is {self.rounds}; it must be at least 0")

    def first(self, seen: Seen) -> Another | PostCopy:
        if self.rounds:
            return super().first(seen)
        return PostCopy("Pure post-copy: all pages follow after the switchover.")

    def decide(self, seen: Seen) -> Decision:
        if len(seen.rounds) >= self.rounds:
            rounds = "1 round" if self.rounds == 1 else f"{self.rounds} rounds"
            return PostCopy(
                f"Switching to post-copy after {rounds} with {too_long(seen, seen.downtime_s)}"
            )
        return Another(too_long(seen, seen.downtime_s))

"""Policies that only decide when to stop: after a number of rounds, or at the downtime target."""

from dataclasses import dataclass
from typing import ClassVar

from agent.policies.interface import Another, Decision, Policy, PostCopy, Seen, Stop
from protocol.units import format_ms, plural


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
    return Stop(f"The remaining {plural(left, 'page')} can be sent within {format_ms(copying_s)}.")


def too_long(seen: Seen, downtime_s: float) -> str:
    """Describe how many pages remain and how many fit in the downtime target."""
    copying_s = seen.copying_s(downtime_s)
    fit = seen.pages_in(copying_s)
    return f"{plural(seen.left_pages, 'page')} left; {fit} can be sent in {format_ms(copying_s)}."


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
        if stop := short_enough(seen, target_s):
            return stop
        rounds_max = self.rounds or seen.rounds_max
        if len(seen.rounds) >= rounds_max:
            return Stop(
                f"Reached the limit of {plural(rounds_max, 'round')} with "
                f"{too_long(seen, target_s)}"
            )
        return Another(too_long(seen, target_s))


@dataclass(frozen=True)
class Downtime(Policy):
    """Copies until the remaining pages fit in the downtime target at the measured bandwidth."""

    name: ClassVar[str] = "downtime"

    def decide(self, seen: Seen) -> Decision:
        target_s = seen.downtime_s
        return short_enough(seen, target_s) or Another(too_long(seen, target_s))


@dataclass(frozen=True)
class PostCopyAfter(Policy):
    """Switches to post-copy after `rounds` rounds, unless the downtime target is met first.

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
        if stop := short_enough(seen, seen.downtime_s):
            return Stop(f"Pre-copy was enough, so post-copy was not used. {stop.reason}")
        if len(seen.rounds) >= self.rounds:
            rounds = "1 round" if self.rounds == 1 else f"{self.rounds} rounds"
            return PostCopy(
                f"Switching to post-copy after {rounds} with {too_long(seen, seen.downtime_s)}"
            )
        return Another(too_long(seen, seen.downtime_s))

"""Rate adaptation from Clark et al. (NSDI 2005).

Each round is sent slightly faster than the guest dirtied memory in the previous one, so migrating a
quiet guest leaves bandwidth for other traffic.
"""

import math
from dataclasses import dataclass
from typing import ClassVar

from agent.policies.interface import Another, Decision, Policy, Seen, Stop
from protocol.names import PAGE_BYTES
from protocol.units import format_rate, plural

_BYTES_PER_S_IN_MBIT = 125_000.0
_SHRINKS = 0.9
"""The remainder has shrunk once it is down to this fraction."""


@dataclass(frozen=True)
class Clark(Policy):
    """Sends each round at the last dirty rate plus `delta`, and at least at `low`.

    Stops when that rate would exceed `high`, or at most `enough_bytes` remain. The defaults are the
    paper's: 100 (low), 50 (delta) and 500 Mbit/s (high). The migration's own rate limit replaces
    `high`.

    On a link slower than `high` neither may ever happen, so unlike the paper's algorithm it also
    stops after `patience` rounds without progress.
    """

    name: ClassVar[str] = "clark"
    low_bytes_per_s: float = 100 * _BYTES_PER_S_IN_MBIT
    delta_bytes_per_s: float = 50 * _BYTES_PER_S_IN_MBIT
    high_bytes_per_s: float = 500 * _BYTES_PER_S_IN_MBIT
    enough_bytes: float = 256 * 1024.0
    patience: int = 5

    def __post_init__(self) -> None:
        if not 0 < self.low_bytes_per_s <= self.high_bytes_per_s:
            raise ValueError(
                f"low_bytes_per_s is {self.low_bytes_per_s:g}; it must be greater than 0 and at "
                f"most high_bytes_per_s ({self.high_bytes_per_s:g})"
            )
        if self.delta_bytes_per_s <= 0:
            raise ValueError(
                f"delta_bytes_per_s is {self.delta_bytes_per_s:g}; it must be greater than 0 for "
                "the rounds to converge"
            )
        if self.patience < 1:
            raise ValueError(f"patience is {self.patience}; it must be at least 1")

    def _high(self, seen: Seen) -> float:
        return seen.transfer_options.rate_bytes_per_s or self.high_bytes_per_s

    def first(self, seen: Seen) -> Another:
        rate = min(self.low_bytes_per_s, self._high(seen))
        return Another(f"Copying all pages at {format_rate(rate)}.", rate)

    def _stalled_rounds(self, seen: Seen) -> int:
        """Return the number of rounds since the remainder last shrank or the dirty rate last rose.

        A rising dirty rate is progress, because it takes the rate towards `high`.
        """
        stalled, least_pages, most_bytes_per_s = 0, math.inf, 0.0
        for record in seen.rounds:
            stalled += 1
            pages = record.dirty_pages_at_end
            bytes_per_s = pages * PAGE_BYTES / max(record.seconds, 1e-6)
            if pages <= _SHRINKS * least_pages:
                stalled, least_pages = 0, pages
            if bytes_per_s >= most_bytes_per_s + self.delta_bytes_per_s / 2:
                stalled, most_bytes_per_s = 0, bytes_per_s
        return stalled

    def decide(self, seen: Seen) -> Decision:
        if seen.left_bytes <= self.enough_bytes:
            return Stop(
                f"Only {seen.left_bytes} bytes remain, within the threshold of "
                f"{self.enough_bytes:g}."
            )
        needed, high = seen.dirty_bytes_per_s + self.delta_bytes_per_s, self._high(seen)
        if needed > high:
            return Stop(
                f"The guest wrote {format_rate(seen.dirty_bytes_per_s)}, and the next round would "
                f"need more than {format_rate(high)}.",
                at_limit=True,
            )
        if self._stalled_rounds(seen) >= self.patience:
            return Stop(
                f"Stalled at {plural(seen.left_pages, 'page')}: the remainder did not shrink and "
                f"the rate did not rise for {plural(self.patience, 'round')}.",
                at_limit=True,
            )
        rate = min(max(needed, self.low_bytes_per_s), high)
        return Another(f"The guest wrote {format_rate(seen.dirty_bytes_per_s)}.", rate)

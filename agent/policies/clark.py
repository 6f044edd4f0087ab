"""Rate adaptation from Clark et al. (NSDI 2005).

Each round is sent slightly faster than the guest dirtied memory in the previous one, so migrating a
quiet guest leaves bandwidth for other traffic.
"""

from dataclasses import dataclass
from typing import ClassVar

from agent.policies.interface import Another, Decision, Policy, Seen, Stop
from protocol.units import format_rate

_BYTES_PER_S_IN_MBIT = 125_000.0


@dataclass(frozen=True)
class Clark(Policy):
    """Sends each round at the last dirty rate plus `delta`, and at least at `low`.

    Stops when that rate would exceed `high`, or at most `enough_bytes` remain. The defaults are the
    paper's: 100 (low), 50 (delta) and 500 Mbit/s (high). The migration's own rate limit replaces
    `high`.
    """

    name: ClassVar[str] = "clark"
    low_bytes_per_s: float = 100 * _BYTES_PER_S_IN_MBIT
    delta_bytes_per_s: float = 50 * _BYTES_PER_S_IN_MBIT
    high_bytes_per_s: float = 500 * _BYTES_PER_S_IN_MBIT
    enough_bytes: float = 256 * 1024.0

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

    def _high(self, seen: Seen) -> float:
        return seen.travel.rate_bytes_per_s or self.high_bytes_per_s

    def first(self, seen: Seen) -> Another:
        rate = min(self.low_bytes_per_s, self._high(seen))
        return Another(f"Copying all pages at {format_rate(rate)}.", rate)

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
                f"need more than {format_rate(high)}."
            )
        rate = min(max(needed, self.low_bytes_per_s), high)
        return Another(f"The guest wrote {format_rate(seen.dirty_bytes_per_s)}.", rate)

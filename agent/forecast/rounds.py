"""A numerical simulation of pre-copy rounds, run until the policy stops.

With u(t) as the working set curve, a round that follows T' seconds of writes sends u(T') pages.
What is dirty after a round of T seconds depends on when dirty bits are cleared:

* At the start of the round: u(T) pages, regardless of what was sent.
* The same, but deferring pages that are rewritten before they are sent: at time s these are the
  u(T') + u(s) - u(T' + s) pages written in both adjacent windows.
* When each page is sent: the pages written after that, computed per class of pages.
"""

from collections.abc import Sequence
from dataclasses import dataclass, replace

import numpy as np

from agent.forecast.mixture import FloatArray
from agent.forecast.working_set import WorkingSetCurve
from agent.policies import Another, Failed, Policy, PostCopy, Seen, ask
from protocol.errors import Refused
from protocol.messages import RoundRecord
from protocol.migration_options import DirtyClearing
from protocol.names import PAGE_BYTES

STEADY_ROUNDS = 4
"""This many similar rounds count as a steady state."""

GAP_S = 0.001
"""The time between rounds, during which the guest keeps writing."""

UNIFORM_POSITIONS = tuple((place + 0.5) / 12 for place in range(12))
_SAMPLE_POINTS = np.array(UNIFORM_POSITIONS)
_BISECTION_STEPS = 24


@dataclass(frozen=True, slots=True)
class Load:
    """The memory to transfer: `pages`, including `zero_pages`.

    Non-zero pages shrink to `share` of their size in the first round and to `later_share`
    afterwards. Each takes at least `page_s`. `write_positions` gives the positions of the guest's
    writes in memory from 0 to 1, and thus when the first round reaches them.
    """

    pages: int
    zero_pages: int
    share: float
    clear_dirty: DirtyClearing
    write_positions: tuple[float, ...] = UNIFORM_POSITIONS
    later_share: float = 1.0
    page_s: float = 0.0


@dataclass(frozen=True, slots=True)
class Speed:
    """The wire throughput, the fixed overhead per round, and the scan if pages are compared.

    `is_long`: the overhead is a round trip, during which the next round is sent.
    """

    wire_bytes_per_s: float
    round_overhead_s: float
    compare_s: float = 0.0
    is_long: bool = False


@dataclass(frozen=True, slots=True)
class SimulatedMigration:
    """The simulated rounds. The last is the stop-and-copy round, or the post-copy phase."""

    rounds: tuple[RoundRecord, ...]
    reason: str
    is_postcopy: bool = False
    bounded: bool = False

    @property
    def wire_bytes(self) -> int:
        return sum(record.wire_bytes for record in self.rounds)

    @property
    def copying_s(self) -> float:
        live_s = sum(record.seconds + record.compare_s for record in self.rounds[:-1])
        return live_s + GAP_S * len(self.rounds)

    @property
    def last_s(self) -> float:
        return self.rounds[-1].seconds


def simulate(
    load: Load, speed: Speed, curve: WorkingSetCurve, policy: Policy, seen: Seen
) -> SimulatedMigration:
    """Simulate rounds until the policy stops, then the final one. Raises `Refused` if it fails."""
    model = DirtyModel(load, curve)
    decision, previous = ask(policy, seen), None
    if isinstance(decision, PostCopy):
        # Post-copy sends pages as they are: not compressed, and whatever the target has cached.
        model = DirtyModel(replace(load, share=1.0, page_s=0.0), curve)
        seen = replace(seen, rounds=(model.run_empty_round(speed),))
    while isinstance(decision, Another):
        if (
            previous is not None
            and _has_same_limits(previous, decision)
            and _is_steady(seen.rounds)
        ):
            record = replace(seen.rounds[-1], round=len(seen.rounds))
        else:
            record = model.run_round(len(seen.rounds), speed, decision)
        previous = decision
        seen = replace(seen, rounds=(*seen.rounds, record))
        decision = ask(policy, seen)
        is_first_stop = record.round == 0 and not isinstance(decision, Another)
        if record.overlap_s and (is_first_stop or isinstance(decision, PostCopy)):
            # The source waits for this acknowledgement, and asks again.
            model.wait(record.overlap_s, record.throttle)
            waited = replace(record, seconds=record.seconds + record.overlap_s, overlap_s=0.0)
            seen = replace(seen, rounds=(*seen.rounds[:-1], waited))
            decision = ask(policy, replace(seen, lag_s=record.overlap_s))
        model.wait(GAP_S, record.throttle)
    if isinstance(decision, Failed):
        raise Refused(decision.reason)
    bounded = len(seen.rounds) >= seen.bound_rounds or seen.copied_s >= seen.bound_s
    last = replace(model.run_final_round(len(seen.rounds), speed), compare_s=speed.compare_s)
    is_postcopy = isinstance(decision, PostCopy)
    return SimulatedMigration((*seen.rounds, last), decision.reason, is_postcopy, bounded)


def _has_same_limits(decision: Another, other: Another) -> bool:
    return (decision.rate_bytes_per_s, decision.throttle) == (
        other.rate_bytes_per_s,
        other.throttle,
    )


def _is_steady(rounds: Sequence[RoundRecord]) -> bool:
    """Return whether recent rounds are so alike that the last one can be reused."""
    if len(rounds) < STEADY_ROUNDS:
        return False
    pages = [record.dirty_pages_at_end for record in rounds[-STEADY_ROUNDS:]]
    return max(pages) - min(pages) <= 0.002 * max(pages)


class DirtyModel:
    """The expected set of dirty pages. Times are guest time, which slows down under throttling."""

    def __init__(self, load: Load, curve: WorkingSetCurve) -> None:
        self._load = load
        self._curve = curve
        self._window_s: float | None = None  # in guest time; None before the first round
        self._shares: FloatArray = np.ones(len(curve.rates))
        """The dirty fraction of each class. Used only if dirty bits are cleared on send."""

    @property
    def pages(self) -> float:
        if self._window_s is None:
            return float(self._load.pages)
        if self._load.clear_dirty is DirtyClearing.SENT:
            return float(self._curve.sizes @ self._shares)
        return self._curve.pages_in(self._window_s)

    def wait(self, seconds: float, throttle: float) -> None:
        """Advance the time between two rounds."""
        if self._window_s is not None:
            self._window_s += seconds * (1 - throttle)
        clean = np.exp(-self._curve.rates * seconds * (1 - throttle))
        self._shares = 1 - (1 - self._shares) * clean

    def run_round(self, number: int, speed: Speed, decision: Another) -> RoundRecord:
        """Simulate one round with the guest running."""
        speed = _apply_rate_limit(speed, decision)
        pace = 1 - decision.throttle
        first = self._window_s is None
        zeros = self._load.zero_pages if first else 0
        pages = self.pages
        page_s = self._page_s(speed)
        overlap_s = speed.round_overhead_s if speed.is_long else 0.0
        overhead_s = speed.round_overhead_s - overlap_s
        seconds = overhead_s + max(0.0, pages - zeros) * page_s
        deferred = 0.0
        if self._load.clear_dirty is DirtyClearing.PEEK:
            seconds, deferred = self._solve_deferral(pages - zeros, overhead_s, page_s, pace)
        if not first:  # a round ends only after the previous one is acknowledged
            seconds = max(seconds, overlap_s - speed.compare_s)
        sent = max(0.0, pages - deferred)
        wire_bytes = self._wire_bytes(sent - zeros)
        self._end_round(seconds * pace)
        if speed.compare_s:
            self.wait(speed.compare_s, decision.throttle)
        record = self._record(
            number=number,
            pages=sent,
            zeros=zeros,
            wire_bytes=wire_bytes,
            seconds=seconds,
            dirty=self.pages,
            deferred=deferred,
            throttle=decision.throttle,
        )
        # Where a round's overhead is long enough to matter to a policy, it is the round trip.
        return replace(
            record,
            compare_s=speed.compare_s,
            round_trip_s=speed.round_overhead_s,
            overlap_s=overlap_s,
        )

    def run_empty_round(self, speed: Speed) -> RoundRecord:
        """Simulate the first round of a pure post-copy, which defers every page."""
        return self._record(0, 0.0, 0, 0.0, speed.round_overhead_s, self.pages, self.pages, 0.0)

    def run_final_round(self, number: int, speed: Speed) -> RoundRecord:
        """Simulate the final round, during which no pages are dirtied."""
        pages, zeros = self.pages, self._load.zero_pages if self._window_s is None else 0
        seconds = speed.round_overhead_s + (pages - zeros) * self._page_s(speed)
        wire_bytes = self._wire_bytes(pages - zeros)
        return self._record(number, pages, zeros, wire_bytes, seconds, 0.0, 0.0, 0.0)

    @property
    def _share(self) -> float:
        """The fraction of each page that is sent. Re-sent pages may need less."""
        return self._load.share if self._window_s is None else self._load.later_share

    def _page_s(self, speed: Speed) -> float:
        return max(PAGE_BYTES * self._share / speed.wire_bytes_per_s, self._load.page_s)

    def _wire_bytes(self, pages: float) -> float:
        return max(0.0, pages) * PAGE_BYTES * self._share

    def _record(
        self,
        number: int,
        pages: float,
        zeros: int,
        wire_bytes: float,
        seconds: float,
        dirty: float,
        deferred: float,
        throttle: float,
    ) -> RoundRecord:
        return RoundRecord(
            number,
            round(pages),
            zeros,
            round(wire_bytes),
            seconds,
            round(dirty),
            deferred_pages=round(deferred),
            throttle=throttle,
        )

    def _solve_deferral(
        self, pages: float, round_overhead_s: float, page_s: float, pace: float
    ) -> tuple[float, float]:
        """Return the round's duration and the number of deferred pages.

        A longer round defers more pages, so there is a single fixed point, found by bisection.
        """
        low, high = round_overhead_s, round_overhead_s + max(0.0, pages) * page_s
        seconds, deferred = high, 0.0
        for _ in range(_BISECTION_STEPS):
            seconds = (low + high) / 2
            deferred = min(self._written_before_sent(seconds * pace), max(0.0, pages))
            if round_overhead_s + (pages - deferred) * page_s > seconds:
                low = seconds
            else:
                high = seconds
            if high - low < 1e-3 * high + 1e-6:
                break
        return seconds, deferred

    def _written_before_sent(self, seconds: float) -> float:
        """Return how many of the pages to send are rewritten before the round reaches them."""
        u, moments = self._curve.unique, seconds * _SAMPLE_POINTS
        if self._window_s is None:
            return float(u(seconds * np.array(self._load.write_positions)).mean())
        both = u(self._window_s) + u(moments) - u(self._window_s + moments)
        return float(np.maximum(both, 0.0).mean())

    def _end_round(self, seconds: float) -> None:
        """Update the dirty set after a round that took `seconds` of guest time."""
        if self._window_s is None:
            after = np.outer(self._curve.rates * seconds, 1 - np.array(self._load.write_positions))
            self._window_s, self._shares = seconds, -np.expm1(-after).mean(axis=1)
            return
        self._window_s = seconds
        writes = np.maximum(self._curve.rates * seconds, 1e-12)
        written = -np.expm1(-writes)
        rewritten = 1 - written / writes
        self._shares = self._shares * rewritten + (1 - self._shares) * written


def _apply_rate_limit(speed: Speed, decision: Another) -> Speed:
    if not decision.rate_bytes_per_s:
        return speed
    return replace(speed, wire_bytes_per_s=min(speed.wire_bytes_per_s, decision.rate_bytes_per_s))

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

from agent.forecast.mixture import Numbers
from agent.forecast.working_set import Curve
from agent.policies import Another, Failed, Policy, PostCopy, Seen, ask
from protocol.errors import Refused
from protocol.messages import RoundRecord
from protocol.migration_options import Marking
from protocol.names import PAGE_BYTES

STEADY = 4
"""This many similar rounds count as a steady state."""

GAP_S = 0.001
"""The time between rounds, during which the guest keeps writing."""

EVERYWHERE = tuple((place + 0.5) / 12 for place in range(12))
_MOMENTS = np.array(EVERYWHERE)
_TURNS = 24


@dataclass(frozen=True, slots=True)
class Load:
    """The memory to transfer: `pages`, including `zero_pages`.

    Non-zero pages shrink to `share` of their size in the first round and to `later_share`
    afterwards. Each takes at least `page_s`. `places` gives the positions of the guest's writes in
    memory from 0 to 1, and thus when the first round reaches them.
    """

    pages: int
    zero_pages: int
    share: float
    marking: Marking
    places: tuple[float, ...] = EVERYWHERE
    later_share: float = 1.0
    page_s: float = 0.0


@dataclass(frozen=True, slots=True)
class Speed:
    """The wire throughput, and the fixed overhead per round."""

    wire_bytes_per_s: float
    pass_s: float


@dataclass(frozen=True, slots=True)
class Played:
    """The simulated rounds. The last is the stop-and-copy round, or the post-copy phase."""

    rounds: tuple[RoundRecord, ...]
    reason: str
    pulls: bool = False
    bounded: bool = False

    @property
    def wire_bytes(self) -> int:
        return sum(record.wire_bytes for record in self.rounds)

    @property
    def copying_s(self) -> float:
        return sum(record.seconds for record in self.rounds[:-1]) + GAP_S * len(self.rounds)

    @property
    def last_s(self) -> float:
        return self.rounds[-1].seconds


def play(load: Load, speed: Speed, curve: Curve, policy: Policy, seen: Seen) -> Played:
    """Simulate rounds until the policy stops, then the final one. Raises `Refused` if it fails."""
    dirt = Dirt(load, curve)
    decision, before = ask(policy, seen), None
    while isinstance(decision, Another):
        if before is not None and _is_like(before, decision) and _is_steady(seen.rounds):
            record = replace(seen.rounds[-1], round=len(seen.rounds))
        else:
            record = dirt.travel(len(seen.rounds), speed, decision)
        before = decision
        seen = replace(seen, rounds=(*seen.rounds, record))
        decision = ask(policy, seen)
        dirt.wait(GAP_S, record.throttle)
    if isinstance(decision, Failed):
        raise Refused(decision.reason)
    bounded = len(seen.rounds) >= seen.bound_rounds or seen.copied_s >= seen.bound_s
    last = dirt.rest(len(seen.rounds), speed)
    pulls = isinstance(decision, PostCopy)
    return Played((*seen.rounds, last), decision.reason, pulls, bounded)


def _is_like(one: Another, other: Another) -> bool:
    return (one.rate_bytes_per_s, one.throttle) == (other.rate_bytes_per_s, other.throttle)


def _is_steady(rounds: Sequence[RoundRecord]) -> bool:
    """Return whether recent rounds are so alike that the last one can be reused."""
    if len(rounds) < STEADY:
        return False
    pages = [record.dirty_pages_at_end for record in rounds[-STEADY:]]
    return max(pages) - min(pages) <= 0.002 * max(pages)


class Dirt:
    """The expected set of dirty pages. Times are guest time, which slows down under throttling."""

    def __init__(self, load: Load, curve: Curve) -> None:
        self._load = load
        self._curve = curve
        self._window_s: float | None = None  # in guest time; None before the first round
        self._shares: Numbers = np.ones(len(curve.rates))
        """The dirty fraction of each class. Used only if dirty bits are cleared on send."""

    @property
    def pages(self) -> float:
        if self._window_s is None:
            return float(self._load.pages)
        if self._load.marking is Marking.SENT:
            return float(self._curve.sizes @ self._shares)
        return self._curve.pages_in(self._window_s)

    def wait(self, seconds: float, throttle: float) -> None:
        """Advance the time between two rounds."""
        if self._window_s is not None:
            self._window_s += seconds * (1 - throttle)
        clean = np.exp(-self._curve.rates * seconds * (1 - throttle))
        self._shares = 1 - (1 - self._shares) * clean

    def travel(self, number: int, speed: Speed, asked: Another) -> RoundRecord:
        """Simulate one round with the guest running."""
        speed = _limited(speed, asked)
        pace = 1 - asked.throttle
        first = self._window_s is None
        zeros = self._load.zero_pages if first else 0
        pages = self.pages
        page_s = self._page_s(speed)
        seconds = speed.pass_s + max(0.0, pages - zeros) * page_s
        left = 0.0
        if self._load.marking is Marking.PEEK:
            seconds, left = self._without_left(pages - zeros, speed.pass_s, page_s, pace)
        sent = max(0.0, pages - left)
        wire_bytes = self._wire_bytes(sent - zeros)
        self._after(seconds * pace)
        told = (number, sent, zeros, wire_bytes, seconds)
        return self._record(*told, self.pages, left, asked.throttle)

    def rest(self, number: int, speed: Speed) -> RoundRecord:
        """Simulate the final round, during which no pages are dirtied."""
        pages = self.pages
        seconds = speed.pass_s + pages * self._page_s(speed)
        return self._record(number, pages, 0, self._wire_bytes(pages), seconds, 0.0, 0.0, 0.0)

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
        left: float,
        throttle: float,
    ) -> RoundRecord:
        return RoundRecord(
            number,
            round(pages),
            zeros,
            round(wire_bytes),
            seconds,
            round(dirty),
            left_pages=round(left),
            throttle=throttle,
        )

    def _without_left(
        self, pages: float, pass_s: float, page_s: float, pace: float
    ) -> tuple[float, float]:
        """Return the round's duration and the number of deferred pages.

        A longer round defers more pages, so there is a single fixed point, found by bisection.
        """
        least, most = pass_s, pass_s + max(0.0, pages) * page_s
        seconds, left = most, 0.0
        for _ in range(_TURNS):
            seconds = (least + most) / 2
            left = min(self._written_before_sent(seconds * pace), max(0.0, pages))
            if pass_s + (pages - left) * page_s > seconds:
                least = seconds
            else:
                most = seconds
            if most - least < 1e-3 * most + 1e-6:
                break
        return seconds, left

    def _written_before_sent(self, seconds: float) -> float:
        """Return how many of the pages to send are rewritten before the round reaches them."""
        u, moments = self._curve.unique, seconds * _MOMENTS
        if self._window_s is None:
            return float(u(seconds * np.array(self._load.places)).mean())
        both = u(self._window_s) + u(moments) - u(self._window_s + moments)
        return float(np.maximum(both, 0.0).mean())

    def _after(self, seconds: float) -> None:
        """Update the dirty set after a round that took `seconds` of guest time."""
        if self._window_s is None:
            after = np.outer(self._curve.rates * seconds, 1 - np.array(self._load.places))
            self._window_s, self._shares = seconds, -np.expm1(-after).mean(axis=1)
            return
        self._window_s = seconds
        turns = np.maximum(self._curve.rates * seconds, 1e-12)
        written = -np.expm1(-turns)
        rewritten = 1 - written / turns
        self._shares = self._shares * rewritten + (1 - self._shares) * written


def _limited(speed: Speed, asked: Another) -> Speed:
    if not asked.rate_bytes_per_s:
        return speed
    return Speed(min(speed.wire_bytes_per_s, asked.rate_bytes_per_s), speed.pass_s)

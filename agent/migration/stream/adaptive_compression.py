"""Choice of the compression level from the measured network and CPU speed.

A page costs the longer of its compression time and its send time, plus the part of the shorter one
that does not overlap. Network speed is measured from regular traffic. Compression speed is measured
by occasionally probing a level on a few pages, within a small time budget.

All measurements use wall-clock time, so a contended CPU counts as a slow one.
"""

import math
from collections.abc import Sequence
from dataclasses import dataclass

from agent.migration.stream.compression import LZ4

LEVELS = (LZ4, 1, 3, 6, 9)
OFF = 0
"""The choice of no compression. Choice n > 0 is the n-th entry of the levels."""

FIRST_TRY = 2
TRYING_SHARE = 0.01
"""Fraction of the time that probes may take. An initial credit pays for the first."""

CREDIT_S = 0.005
LEFT_ALONE_BATCHES = 8
SLOW_WIRE_S = 5e-9
HIDDEN = 0.25
"""Discount on a probe's cost if a byte takes longer than SLOW_WIRE_S: the network stays busy
meanwhile.
"""

NO_USE = 0.99
HOPELESS = 4
"""Incompressible pages are probed this many times less often."""

MEMORY_S = 0.1
"""Decay time of network measurements.

It must outlast filling the socket buffer, which takes no time.
"""

MEMORY_BATCHES = 12
SETTLE_S = 0.02
SETTLE_BATCHES = 4
APART = 0.1
"""Initial estimate of the part of the shorter phase (compress or send) that does not overlap the
other.
"""

GAIN = 0.95
"""Hysteresis against noise: switch only if the new cost is below this fraction of the current
one.
"""

GAIN_AGAIN = 0.99
GAIN_MIN = 0.85
"""Each switch tightens the threshold, down to this limit, so that the choice settles."""

PACE_WEIGHT = 0.2
REST_S = 0.25
REST_S_MAX = 16.0
"""Initial and maximum backoff after compression was slower than predicted. It doubles each time."""

ALIKE = 1.03
"""Costs within this ratio count as equal, and the lower level wins."""

LOOK_AGAIN_S = 5.0
LOOK_AGAIN_S_MAX = 60.0
STARVED_SHARE = 0.2
"""If sending takes less than this share of the time, the stream is CPU-bound and the network speed
cannot be measured.
"""


@dataclass(slots=True)
class _Pace:
    """A level's measured performance: compression time per byte, and compressed size as a
    fraction.
    """

    s_per_byte: float
    share: float
    known: int = 0

    def learn(self, s_per_byte: float, share: float) -> None:
        """Update the moving average.

        The second sample replaces the first, which ran with cold caches.
        """
        self.known += 1
        weight = max(1 / self.known, PACE_WEIGHT)
        self.s_per_byte += weight * (s_per_byte - self.s_per_byte)
        self.share += weight * (share - self.share)


@dataclass(slots=True)
class _Window:
    """Exponentially decaying totals of the batches sent under the current choice."""

    raw_bytes: float = 0.0
    wire_bytes: float = 0.0
    pack_s: float = 0.0
    send_s: float = 0.0
    total_s: float = 0.0
    batches: int = 0

    def add(self, raw_bytes: int, wire_bytes: int, pack_s: float, send_s: float) -> None:
        took_s = pack_s + send_s
        # Average over several batches, however slow the network is.
        left = max(math.exp(-took_s / MEMORY_S), 1 - 1 / MEMORY_BATCHES)
        self.raw_bytes = self.raw_bytes * left + raw_bytes
        self.wire_bytes = self.wire_bytes * left + wire_bytes
        self.pack_s = self.pack_s * left + pack_s
        self.send_s = self.send_s * left + send_s
        self.total_s += took_s
        self.batches += 1

    def is_settled(self, least_s: float) -> bool:
        return self.batches >= SETTLE_BATCHES and self.total_s >= least_s

    @property
    def is_starved(self) -> bool:
        return self.send_s < STARVED_SHARE * (self.send_s + self.pack_s)


class Compression:
    """The level selector for one stream. `rate_bytes_per_s` is its rate limit; 0 means none."""

    def __init__(self, rate_bytes_per_s: float = 0.0, levels: Sequence[int] = LEVELS) -> None:
        self._levels = tuple(levels)
        self._paces: dict[int, _Pace] = {}
        self._choice = OFF
        self._has_switched = False
        self._window = _Window()
        self._wire_s_least = 1 / rate_bytes_per_s if rate_bytes_per_s else 0.0
        self._wire_s: float | None = self._wire_s_least or None
        self._busy_wire_s = self._wire_s_least
        self._apart = APART
        self._gain = GAIN
        self._credit_s = CREDIT_S
        self._left_alone = 0
        self._rest_s = 0.0
        self._next_rest_s = REST_S
        self._unsure_s = 0.0
        self._look_again_s = LOOK_AGAIN_S

    def begin(self, round_no: int) -> None:
        """Start a round. Later rounds delay probing, so that the short last round has no probes."""
        self._left_alone = LEFT_ALONE_BATCHES if round_no else 0

    @property
    def level(self) -> int | None:
        """The level for the next batch, or None for no compression."""
        return self._levels[self._choice - 1] if self._choice else None

    def to_try(self) -> int | None:
        """Return a level to probe on a few pages of the next batch, or None."""
        if self._credit_s <= 0 or self._left_alone > 0:
            return None
        place = self._next_try()
        return self._levels[place - 1] if place else None

    def packed(self, level: int, raw_bytes: int, packed_bytes: int, seconds: float) -> None:
        """Record a compression at `level`.

        `packed_bytes` equals `raw_bytes` if it saved nothing.
        """
        place = self._levels.index(level) + 1
        s_per_byte, share = seconds / raw_bytes, packed_bytes / raw_bytes
        if (pace := self._paces.get(place)) is None:
            self._paces[place] = _Pace(s_per_byte, share)
        else:
            pace.learn(s_per_byte, share)
        if place != self._choice:
            price = HOPELESS if share > NO_USE else 1.0
            if self._wire_s is not None and self._wire_s > SLOW_WIRE_S:
                price *= HIDDEN
            self._credit_s -= seconds * price

    def sent(self, raw_bytes: int, wire_bytes: int, pack_s: float, send_s: float) -> None:
        """Record a sent batch and reconsider the level."""
        self._left_alone -= 1
        if self._has_switched:
            # Skip this sample: it mostly waited for the previous batch, which used another level.
            self._has_switched = False
            return
        self._window.add(raw_bytes, wire_bytes, pack_s, send_s)
        self._credit_s = min(CREDIT_S, self._credit_s + (pack_s + send_s) * TRYING_SHARE)
        self._measure_wire()
        if self._window.is_settled(0.0 if self._wire_s_least else SETTLE_S):
            self._choose(pack_s + send_s)

    # ---- Measurement

    def _measure_wire(self) -> None:
        """Update the network estimate, which lies between the send time and send plus compression
        time.
        """
        window = self._window
        least_s = window.send_s / window.wire_bytes
        most_s = (window.send_s + window.pack_s) / window.wire_bytes
        if self._wire_s is None or self._choice == OFF:
            self._wire_s = least_s
        self._wire_s = max(min(max(self._wire_s, least_s), most_s), self._wire_s_least)
        self._busy_wire_s = self._wire_s
        if self._choice != OFF and not window.is_starved:
            self._busy_wire_s = max(most_s - self._apart * (most_s - least_s), self._wire_s_least)

    def _cost_now(self) -> float:
        return (self._window.pack_s + self._window.send_s) / self._window.raw_bytes

    def _parts(self, place: int, wire_s: float) -> tuple[float, float]:
        """Return the compression and send time per byte, the shorter one first."""
        pace = self._paces[place]
        packing_s, sending_s = pace.s_per_byte, pace.share * wire_s
        return min(packing_s, sending_s), max(packing_s, sending_s)

    def _cost(self, place: int) -> float:
        """Return the estimated seconds per uncompressed byte for a choice."""
        assert self._wire_s is not None
        if place == OFF:
            return self._wire_s
        less_s, more_s = self._parts(place, self._busy_wire_s)
        return more_s + self._apart * less_s

    def _be_disappointed(self) -> None:
        """Compression was slower than predicted: raise the estimate of non-overlap and back off."""
        assert self._wire_s is not None
        less_s, more_s = self._parts(self._choice, self._wire_s)
        if less_s > 0:
            self._apart = min(max((self._cost_now() - more_s) / less_s, self._apart), 1.0)
        self._rest_s = self._next_rest_s
        self._next_rest_s = min(self._next_rest_s * 2, REST_S_MAX)

    # ---- Selection

    def _choose(self, took_s: float) -> None:
        if self._look_again(took_s):
            self._switch(OFF)
            return
        self._rest_s -= took_s
        if self._rest_s > 0:
            return
        costs = {place: self._cost(place) for place in (OFF, *self._paces)}
        if self._choice != OFF and (expected_s := costs[self._choice]) > 0:
            # Assume that the current level's slowdown would affect every other level too.
            worse = max(1.0, self._cost_now() / expected_s)
            costs = {place: cost_s * (worse if place else 1) for place, cost_s in costs.items()}
        best_s = min(costs.values())
        best = min(place for place, cost_s in costs.items() if cost_s <= best_s * ALIKE)
        now_s = self._cost_now() if self._choice else costs[OFF]
        if best != self._choice and (costs[best] <= now_s * self._gain or self._is_no_use()):
            if best == OFF and not self._is_no_use():
                self._be_disappointed()
            self._switch(best)

    def _is_no_use(self) -> bool:
        """Return whether compression saves nothing on these pages, so that any cost is too high."""
        pace = self._paces.get(self._choice)
        return pace is not None and pace.share > NO_USE

    def _switch(self, choice: int) -> None:
        self._choice = choice
        self._has_switched = True
        self._gain = max(self._gain * GAIN_AGAIN, GAIN_MIN)
        self._window = _Window()
        self._unsure_s = 0.0

    def _look_again(self, took_s: float) -> bool:
        """Return whether it is time to send uncompressed pages to measure the network again."""
        if self._choice == OFF:
            return False
        self._unsure_s = self._unsure_s + took_s if self._window.is_starved else 0.0
        limited = self._wire_s_least and self._cost(self._choice) < self._wire_s_least
        if limited or self._unsure_s < self._look_again_s:
            return False
        self._look_again_s = min(self._look_again_s * 2, LOOK_AGAIN_S_MAX)
        return True

    def _next_try(self) -> int:
        """Return the choice that is most useful to probe next, or OFF if there is none."""
        if not self._paces:
            return min(FIRST_TRY, len(self._levels))
        at = self._choice or min(self._paces, key=self._cost_or_share)
        near = at - 1 if self._waits_for_packing(at) else at + 1
        if not 0 < near <= len(self._levels):
            near = OFF
        if (
            self._choice == OFF
        ):  # probe an unknown neighbour once, else refresh the best known level
            return at if near == OFF or near in self._paces else near
        return near

    def _waits_for_packing(self, place: int) -> bool:
        """Return whether the stream would be CPU-bound at this choice, so that a lower level is
        faster.
        """
        pace = self._paces[place]
        return self._wire_s is not None and pace.s_per_byte > pace.share * self._busy_wire_s

    def _cost_or_share(self, place: int) -> float:
        return self._paces[place].share if self._wire_s is None else self._cost(place)

"""A single-threaded discrete-event loop in virtual time.

The same seed always gives the same run.
"""

import heapq
import itertools
from collections.abc import Callable
from random import Random
from typing import Any

Call = Callable[..., object]


class World:
    """The event queue, the virtual time and the seeded random streams.

    Each component draws from its own stream, so an extra draw in one does not affect the others.
    """

    __slots__ = ("_count", "_queue", "after_event", "events", "log", "now", "seed")

    def __init__(self, seed: int) -> None:
        self.seed = seed
        self.now = 0.0
        self.events = 0
        self.log: list[str] = []
        self.after_event: Call = _ignore
        """Called after every event; the checker hooks in here."""

        self._queue: list[tuple[float, int, Call, tuple[Any, ...]]] = []
        self._count = itertools.count()

    def stream(self, name: str) -> Random:
        """Return the random stream called `name`. Renaming a stream changes every seed's run."""
        return Random(f"{self.seed}/{name}")

    def after(self, delay_s: float, call: Call, *args: Any) -> None:
        heapq.heappush(self._queue, (self.now + delay_s, next(self._count), call, args))

    def at(self, when_s: float, call: Call, *args: Any) -> None:
        """Schedule `call` at `when_s`, or now if that time has passed."""
        heapq.heappush(self._queue, (max(when_s, self.now), next(self._count), call, args))

    def write_log(self, text: str) -> None:
        self.log.append(f"{self.now:9.3f} {text}")

    def run(self, until_s: float) -> None:
        """Process all events up to `until_s`."""
        queue, pop, check = self._queue, heapq.heappop, self.after_event
        while queue and queue[0][0] <= until_s:
            self.now, _, call, args = pop(queue)
            call(*args)
            self.events += 1
            check()
        self.now = max(self.now, until_s)

    def run_while(self, condition: Callable[[], bool], until_s: float, step_s: float = 1.0) -> bool:
        """Run in steps of `step_s` while `condition` holds.

        Return False if it still holds at `until_s`.
        """
        while condition():
            if self.now >= until_s:
                return False
            self.run(min(until_s, self.now + step_s))
        return True


def _ignore() -> None:
    pass


class Clock:
    """One machine's CLOCK_BOOTTIME, with its own offset and drift."""

    __slots__ = ("_before", "_offset_s", "_rate", "_world", "base_rate", "wall_offset_s")

    def __init__(self, world: World, rate: float = 1.0, offset_s: float = 0.0) -> None:
        self._world = world
        self.base_rate = self._rate = rate
        self._offset_s = offset_s
        self._before: tuple[float, float, float] | None = None
        """Local time of the last rate change, and the offset and rate before it."""

        self.wall_offset_s = -offset_s
        """Added to this clock, gives the wall-clock time that the coordinators' hosts agree on."""

    @property
    def now(self) -> float:
        return self._offset_s + self._rate * self._world.now

    @property
    def rate(self) -> float:
        return self._rate

    def set_rate(self, rate: float) -> None:
        """Change the clock's rate from now on, without a jump."""
        now = self.now
        self._before = (now, self._offset_s, self._rate)
        self._offset_s, self._rate = now - rate * self._world.now, rate

    def to_world_time(self, local_s: float) -> float:
        """Convert a reading of this clock to simulation time."""
        if self._before is not None and local_s < self._before[0]:
            return (local_s - self._before[1]) / self._before[2]
        return (local_s - self._offset_s) / self._rate

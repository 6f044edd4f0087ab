"""A cache of the running guests: the list is needed after every event and rarely changes."""

from collections.abc import Callable, Iterable

from lab.simulation.guest import SimWorker
from lab.simulation.world import World


class Steppers:
    """Recomputes the list only after a guest has started or stopped, and before a lease can
    expire.
    """

    def __init__(self, world: World, running: Callable[[], Iterable[SimWorker]]) -> None:
        self._world = world
        self._running = running
        self._known: list[SimWorker] = []
        self._again_s = 0.0

    def turned(self, _: SimWorker) -> None:
        """Invalidate the cache because a guest has started or stopped."""
        self._again_s = 0.0

    def now(self) -> list[SimWorker]:
        """Return the running guests; the same list object as before if the cache is still valid."""
        if self._world.now >= self._again_s:
            self._known = list(self._running())
            # Half of the remaining lease is safe, because no simulated clock runs twice as fast.
            left_s = [one.lease.end_s - one.clock.now for one in self._known]
            self._again_s = self._world.now + min(left_s, default=float("inf")) / 2
        return self._known

"""A cache of the running guests: the list is needed after every event and rarely changes."""

from collections.abc import Callable, Iterable

from lab.verify.simulation.guest import SimWorker
from lab.verify.simulation.world import World


class RunningGuests:
    """Recomputes the list only after a guest has started or stopped, and before a lease can
    expire.
    """

    def __init__(self, world: World, running: Callable[[], Iterable[SimWorker]]) -> None:
        self._world = world
        self._running = running
        self._cached: list[SimWorker] = []
        self._expires_s = 0.0

    def invalidate(self, _: SimWorker) -> None:
        """Invalidate the cache because a guest has started or stopped."""
        self._expires_s = 0.0

    def get(self) -> list[SimWorker]:
        """Return the running guests; the same list object as before if the cache is still valid."""
        if self._world.now >= self._expires_s:
            self._cached = list(self._running())
            # Half of the remaining lease is safe, because no simulated clock runs twice as fast.
            left_s = [guest.lease.end_s - guest.clock.now for guest in self._cached]
            self._expires_s = self._world.now + min(left_s, default=float("inf")) / 2
        return self._cached

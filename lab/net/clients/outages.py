"""The times in which the clients of one VM got no reply."""

from collections import deque
from dataclasses import dataclass, replace

OUTAGE_MIN_S = 0.1
OUTAGES_MAX = 1000
"""Beyond this many, the shortest one is forgotten."""

TICK_MAX_S = 0.05
"""The clients' loop reads the clock every 10 ms. After this long, it was held up itself."""


@dataclass(frozen=True, slots=True)
class Outage:
    """The longest wait of any client in one incident. `at_s` is steady time."""

    at_s: float
    length_s: float
    has_ended: bool = True


class OutageLog:
    """Collects long waits."""

    def __init__(self) -> None:
        self.outages: list[Outage] = []
        self.resets: deque[tuple[Outage, str]] = deque(maxlen=OUTAGES_MAX)
        """The waits that ended with the loss of a connection, each with the error."""

        self._ticked_s: float | None = None
        self._absences: deque[tuple[float, float]] = deque(maxlen=OUTAGES_MAX)

    def tick(self, now: float) -> None:
        """Note that the clients are running, so that their own delays do not count as outages."""
        if self._ticked_s is not None and now - self._ticked_s > TICK_MAX_S:
            self._absences.append((self._ticked_s, now))
        self._ticked_s = now

    def add_reset(self, since: float, now: float, error: str) -> None:
        wait = Outage(since, now - since)
        is_retry = bool(self.resets) and self.resets[-1][0].at_s == wait.at_s
        if not is_retry:
            self.resets.append((wait, error))

    def add(self, since: float, now: float, *, has_ended: bool = True) -> None:
        """Note a wait that has lasted until now."""
        if now - since <= OUTAGE_MIN_S:
            return
        absent_s = sum(end - max(start, since) for start, end in self._absences if end > since)
        if now - since - absent_s <= OUTAGE_MIN_S:
            return
        outage = Outage(since, now - since, has_ended)
        if self.outages and _is_same_incident(self.outages[-1], outage):
            other = self.outages.pop()
            longest = max(outage, other, key=lambda each: each.length_s)
            outage = replace(longest, has_ended=has_ended and other.has_ended)
        self.outages.append(outage)
        if len(self.outages) > OUTAGES_MAX:
            self.outages.remove(min(self.outages, key=lambda each: each.length_s))


def _is_same_incident(earlier: Outage, later: Outage) -> bool:
    overlap_s = earlier.at_s + earlier.length_s - max(earlier.at_s, later.at_s)
    return overlap_s > min(earlier.length_s, later.length_s) / 2

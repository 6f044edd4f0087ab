"""Response times of requests that are due at a fixed rate.

Each counts from when its request was due. A client that waited for each reply before its next
request would see a pause as one slow request, however long it is (coordinated omission).
"""

import math
from collections import Counter, deque
from dataclasses import dataclass

TIMER_RESOLUTION_S = 0.001
"""epoll rounds its timeout up to this. A request that is sent no later than that is on time."""

SLOTS_MAX = 1000
SAMPLES_MAX = 1000
"""More requests than this in one outage are sampled evenly, as after a night's suspend."""


class ResponseTimes:
    """A histogram with three significant digits, and a time series. Both have a bounded size."""

    def __init__(self) -> None:
        self.period = (-math.inf, math.inf)
        """The histogram has only the requests that were due within it."""

        self._counts: Counter[float] = Counter()
        self._slot_s = 0.005
        self._slowest: dict[int, tuple[float, float]] = {}

    @property
    def count(self) -> int:
        return self._counts.total()

    def add(self, due_at: float, wait_s: float, count: int = 1) -> None:
        if self.period[0] <= due_at <= self.period[1]:
            self._counts[float(f"{wait_s:.3g}")] += count
        self._add_to_series(due_at, wait_s)

    def merge(self, other: "ResponseTimes") -> None:
        self._counts += other._counts
        for due_at, wait_s in other.series():
            self._add_to_series(due_at, wait_s)

    def quantile_s(self, share: float) -> float | None:
        """Return the time within which `share` of the requests were answered, if there were any."""
        rank = share * self.count
        for wait_s, count in sorted(self._counts.items()):
            rank -= count
            if rank <= 0:
                return wait_s
        return None

    def series(self) -> list[tuple[float, float]]:
        """Return when the slowest request of each time slot was due, and its response time."""
        return sorted(self._slowest.values())

    def _add_to_series(self, due_at: float, wait_s: float) -> None:
        slot = int(due_at // self._slot_s)
        if slot not in self._slowest or wait_s > self._slowest[slot][1]:
            self._slowest[slot] = (due_at, wait_s)
        if len(self._slowest) > SLOTS_MAX:
            points = self.series()
            self._slowest = {}
            self._slot_s *= 2
            for point in points:
                self._add_to_series(*point)


@dataclass(frozen=True, slots=True)
class _Sent:
    """`number` counts what the client has sent, and `index` what has been due."""

    number: int
    index: int
    at: float


class Schedule:
    """The requests of one client. One that is lost or cannot be sent waits for a later reply."""

    def __init__(self, first_at: float, interval_s: float, times: ResponseTimes) -> None:
        self._first_at = first_at
        self._interval_s = interval_s
        self._times = times
        self._due_count = 0
        self._answered_count = 0
        self._in_flight: deque[_Sent] = deque(maxlen=SAMPLES_MAX)

    def advance(self, now: float) -> float:
        """Make the requests up to `now` due, at least one. Return when the next one is."""
        passed = math.floor((now - self._first_at) / self._interval_s)
        self._due_count = max(self._due_count, passed) + 1
        return self._due_at(self._due_count)

    def on_sent(self, number: int, now: float) -> None:
        """The newest due request has been sent."""
        self._in_flight.append(_Sent(number, self._due_count - 1, now))

    def on_answered(self, number: int, now: float) -> None:
        """The reply to `number` has arrived, which ends the waits of all earlier requests too."""
        while self._in_flight and self._in_flight[0].number <= number:
            sent = self._in_flight.popleft()
            self._end_waits(sent.index, now)
            if sent.index == self._answered_count:
                since = min(sent.at, self._due_at(sent.index) + TIMER_RESOLUTION_S)
                self._times.add(since, now - since)
                self._answered_count += 1

    def finish(self, now: float) -> None:
        """Count the requests that never got a reply with their waits so far."""
        self._end_waits(self._due_count, now)

    def _end_waits(self, end: int, now: float) -> None:
        stride = max(1, (end - self._answered_count) // SAMPLES_MAX)
        for index in range(self._answered_count, end, stride):
            due_at = self._due_at(index)
            self._times.add(due_at, now - due_at, min(stride, end - index))
        self._answered_count = max(self._answered_count, end)

    def _due_at(self, index: int) -> float:
        return self._first_at + index * self._interval_s

"""What a post-copy source derives from the target's receipts: its window.

A faulted page queues behind every page in flight, whether in a socket, a proxy or a switch. So the
source keeps only a little more in flight than the bandwidth-delay product, much as BBR does, and
shortens that queue for as long as the link stays full.

A receipt is a `PageRequest` without pages. On each connection the
target sends one for the late pages, and then one for each batch.
"""

import math
from collections import deque
from dataclasses import dataclass

from protocol.errors import BadBatch
from protocol.names import PAGE_BYTES

ROUND_TRIPS = 1.5
"""The window in round trips while the rate grows. The excess lets it grow, and absorbs jitter."""

STEADY_EXCESS_MAX_S = 0.0035
"""The most of that excess that is kept at a steady rate, since a faulted page waits behind it."""

GROWTH_GAIN = 1.25
GROWTH_ROUND_TRIPS = 4
"""The rate counts as growing for this many round trips after it has risen by `GROWTH_GAIN`."""

QUEUE_S = 0.003
"""Added to the window, so that a short link stays busy while either end waits for a CPU."""

HOST_DELAY_MAX_S = 0.003
"""This much of a measured round trip may be due to the source's own batches.

A probe waits for the hosts' CPUs, and a relay forwards it together with the batch behind it. So
this part of the window counts as queue, and stays only if the link needs it.
"""

QUEUE_SHARE_MIN = 0.15
FULL_SHARE = 0.95
"""The link counts as full at this share of its best rate."""

TRIAL_MIN_S = 0.01
TRIAL_ROUND_TRIPS = 8
"""For how long the rate is measured before the queue changes again."""

BEST_RATE_TRIALS = 5
"""The best rate is a median of this many, so that neither the start nor a burst decides it.

The first ones have the longest queue. A rate taken with a short one would hide an idle link.
"""

BATCHES_PER_WINDOW = 3
BATCH_PAGES_MIN = 2
WINDOW_PAGES_MIN = BATCHES_PER_WINDOW * BATCH_PAGES_MIN
MIN_WINDOW_DELAY_MAX_S = 0.1
"""If a link takes longer for even that window, it gets a smaller one, down to two single pages."""

BATCHED_DELAY_MAX_S = 0.006
"""A longer link gets more batches instead of larger ones, behind which a faulted page waits."""

SAMPLES = 32
SAMPLE_AGE_MAX_S = 0.5
SAMPLE_AGE_MAX_ROUND_TRIPS = 4
"""Receipts count for the sum of these. On a link that has slowed, 32 of them can take minutes."""

BURST_GAIN = 4
"""The window also has this many times the mean burst of receipts.

Receipts come in bursts if a busy host, not the link, holds them up. The window must then grow,
although their latency is long.
"""

INITIAL_PAGES_PER_S = 125_000_000 / PAGE_BYTES
INITIAL_ROUND_TRIPS = 16
"""The rate that is assumed, and for how long: at first, receipts show only TCP's slow start."""

INITIAL_WINDOW_PAGES = 256
INITIAL_GAIN = 3
"""Beyond that many pages, the first window is at most this many times what the link has shown."""

INITIAL_DELAY_MAX_S = 1.0
"""On a link that is known to be slow, the first window has no more than arrives in this time."""

INITIAL_BATCH_PAGES_MAX = 32
"""That first window has small batches, so that even a very slow link soon returns a receipt."""

PROBE_INTERVAL_MIN_S = 0.1
PROBE_INTERVAL_ROUND_TRIPS = 100
"""How often the window is drained to measure the round trip, which other traffic may change."""


@dataclass(frozen=True, slots=True)
class _Batch:
    pages: int
    sent_at: float
    in_flight_pages: int
    """The pages that were in flight when it was sent, including its own."""

    is_probe: bool


@dataclass(frozen=True, slots=True)
class _Sample:
    received_at: float
    pages_per_s: float
    burst_pages: int
    """The pages of the receipts that have come in one burst, up to this one."""


def first_window_max(late_pages: int, transmit_s: float) -> float:
    """Return the limit of the first window, if the late pages took `transmit_s` on the wire."""
    if not late_pages or transmit_s <= 0:
        return math.inf
    return late_pages / transmit_s * INITIAL_DELAY_MAX_S


class QueueShare:
    """The part of the longest queue that it takes to keep the link full, found by trial."""

    def __init__(self, now: float) -> None:
        self.share = 1.0
        self._since_s = now
        self._pages = 0
        self._rates: deque[float] = deque(maxlen=BEST_RATE_TRIALS)
        self._best_pages_per_s = 0.0

    def on_receipt(self, pages: int, round_trip_s: float, now: float) -> None:
        self._pages += pages
        trial_s = now - self._since_s
        if trial_s < max(TRIAL_MIN_S, TRIAL_ROUND_TRIPS * round_trip_s):
            return
        pages_per_s = self._pages / trial_s
        self._since_s = now
        self._pages = 0
        self._rates.append(pages_per_s)
        if len(self._rates) < BEST_RATE_TRIALS:
            return
        if self.share == 1:  # a lower rate is not the fault of this queue
            self._best_pages_per_s *= 0.999
        median_pages_per_s = sorted(self._rates)[BEST_RATE_TRIALS // 2]
        self._best_pages_per_s = max(self._best_pages_per_s, median_pages_per_s)
        is_full = pages_per_s >= FULL_SHARE * self._best_pages_per_s
        self.share = min(max(self.share * (0.8 if is_full else 1.4), QUEUE_SHARE_MIN), 1.0)


class SendWindow:
    """Limits the background pages in flight on one connection, once `start` has been called."""

    def __init__(self) -> None:
        self.is_started = False
        self._batches: deque[_Batch] = deque()
        self._in_flight_pages = 0
        self._least_latencies_s: deque[float] = deque(maxlen=2)
        """One for each of the latest probe intervals, so that one late probe changes nothing."""

        self._samples: deque[_Sample] = deque(maxlen=SAMPLES)
        self._first_pages_max = math.inf
        self._pages_per_s = 0.0
        self._plateau_pages_per_s = 0.0
        self._grew_at = -math.inf
        self._burst_pages = 0
        self._mean_burst_pages = 0.0
        self._first_sent_at = math.inf
        self._is_initial = True
        self._probed_at = -math.inf
        self._received_at = 0.0
        self._queue: QueueShare | None = None

    def start(self, round_trip_s: float, now: float, first_pages_max: float = math.inf) -> None:
        """Start limiting, with an upper bound of the round trip."""
        self._first_pages_max = first_pages_max
        self.is_started = True
        self._least_latencies_s.append(round_trip_s)
        self._received_at = now

    def allowed_pages(self, pages_max: int) -> int:
        """Return the size of the next background batch, or 0 if it must wait for a receipt."""
        if not self.is_started:
            return pages_max
        if self._is_probe_due:
            return BATCH_PAGES_MIN if self._is_drained else 0
        host_delay_s = min(self._round_trip_s, HOST_DELAY_MAX_S)
        queue_pages = self._pages_per_s * (QUEUE_S + ROUND_TRIPS * host_delay_s)
        queue_pages += BURST_GAIN * self._mean_burst_pages
        link_delay_s = self._round_trip_s - host_delay_s
        excess_s = (ROUND_TRIPS - 1) * link_delay_s
        if self._received_at - self._grew_at > GROWTH_ROUND_TRIPS * self._round_trip_s:
            excess_s = min(excess_s, STEADY_EXCESS_MAX_S)
        queue_pages *= 1.0 if self._queue is None else self._queue.share
        link_s = link_delay_s + excess_s
        least_pages = self._least_window_pages
        window_pages = max(self._pages_per_s * link_s + queue_pages, least_pages)
        batched_pages = self._pages_per_s * min(link_s, BATCHED_DELAY_MAX_S) + queue_pages
        batch_pages = max(max(batched_pages, least_pages) / BATCHES_PER_WINDOW, 1)
        if self._is_initial:
            window_pages = max(window_pages, self._initial_window_pages)
            batch_pages = max(batch_pages, min(INITIAL_BATCH_PAGES_MAX, window_pages / SAMPLES))
        return min(pages_max, int(batch_pages)) if self._in_flight_pages < window_pages else 0

    @property
    def _least_window_pages(self) -> float:
        slow_pages = self._pages_per_s * MIN_WINDOW_DELAY_MAX_S if self._samples else math.inf
        return max(BATCH_PAGES_MIN, min(WINDOW_PAGES_MIN, slow_pages))

    @property
    def _initial_window_pages(self) -> float:
        assumed_pages = INITIAL_PAGES_PER_S * ROUND_TRIPS * self._round_trip_s
        shown_pages = self._samples[-1].pages_per_s * self._round_trip_s if self._samples else 0.0
        first_pages = min(INITIAL_WINDOW_PAGES, self._first_pages_max)
        return min(assumed_pages, max(first_pages, INITIAL_GAIN * shown_pages))

    def on_sent(self, pages: int, now: float) -> None:
        self._first_sent_at = min(self._first_sent_at, now)
        is_probe = self.is_started and self._is_probe_due and self._is_drained
        if is_probe:
            self._probed_at = now
        self._in_flight_pages += pages
        self._batches.append(_Batch(pages, now, self._in_flight_pages, is_probe))

    def on_receipt(self, now: float) -> int:
        """Return how many pages have arrived. Raises `BadBatch` if none were in flight."""
        if not self._batches:
            raise BadBatch("received a receipt for a batch that was not sent")
        batch = self._batches.popleft()
        pages = batch.pages
        self._in_flight_pages -= pages
        is_burst = (now - self._received_at) * self._pages_per_s < pages / 2
        self._burst_pages = self._burst_pages + pages if is_burst else 0
        self._received_at = now
        latency_s = now - batch.sent_at
        if batch.is_probe:
            self._least_latencies_s.append(latency_s)
        elif latency_s < self._least_latencies_s[-1]:
            self._least_latencies_s[-1] = latency_s
        if now - self._first_sent_at >= INITIAL_ROUND_TRIPS * self._round_trip_s:
            self._is_initial = False  # for good, although a slowed link has longer round trips
        if latency_s > 0:
            self._add_sample(_Sample(now, batch.in_flight_pages / latency_s, self._burst_pages))
            self._note_growth(now)
        if self._queue is None:
            self._queue = QueueShare(now)
        else:
            self._queue.on_receipt(pages, self._round_trip_s, now)
        return pages

    def _add_sample(self, sample: _Sample) -> None:
        samples = self._samples
        samples.append(sample)
        age_max_s = SAMPLE_AGE_MAX_S + SAMPLE_AGE_MAX_ROUND_TRIPS * self._round_trip_s
        while sample.received_at - samples[0].received_at > age_max_s:
            samples.popleft()
        # Not the maximum: after a pause, a shaper lets a burst pass at any speed.
        self._pages_per_s = sorted([each.pages_per_s for each in samples])[len(samples) * 3 // 4]
        self._mean_burst_pages = sum([each.burst_pages for each in samples]) / SAMPLES

    def _note_growth(self, now: float) -> None:
        if self._pages_per_s > GROWTH_GAIN * self._plateau_pages_per_s:
            self._plateau_pages_per_s = self._pages_per_s
            self._grew_at = now
        else:
            self._plateau_pages_per_s = min(self._plateau_pages_per_s, self._pages_per_s)

    @property
    def awaits_receipt(self) -> bool:
        return self.is_started and bool(self._batches)

    def silent_s(self, now: float) -> float:
        """Return for how long a receipt has been due."""
        if not self.awaits_receipt:
            return 0.0
        return now - max(self._received_at, self._batches[0].sent_at)

    @property
    def _round_trip_s(self) -> float:
        return min(self._least_latencies_s)

    @property
    def _is_probe_due(self) -> bool:
        interval_s = max(PROBE_INTERVAL_MIN_S, PROBE_INTERVAL_ROUND_TRIPS * self._round_trip_s)
        return self._received_at - self._probed_at > interval_s

    @property
    def _is_drained(self) -> bool:
        """A guest that keeps faulting always has a page in flight, so that does not count."""
        return self._in_flight_pages <= BATCH_PAGES_MIN

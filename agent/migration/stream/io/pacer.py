"""Rate limiting across the threads of one sender."""

import threading
import time

from agent.migration.stream.token_bucket import TokenBucket

POLL_INTERVAL_S = 0.05
"""The longest that a waiting thread takes to notice `release`."""


class Pacer:
    """A thread-safe token bucket."""

    def __init__(self, rate_bytes_per_s: int) -> None:
        self.rate_bytes_per_s = rate_bytes_per_s
        self._bucket = TokenBucket(rate_bytes_per_s, time.monotonic())
        self._lock = threading.Lock()
        self._released = False

    def wait(self, stop: threading.Event) -> None:
        """Block until more may be sent, `stop` is set or `release` is called."""
        if not self.rate_bytes_per_s:
            return
        while not self._released:
            with self._lock:
                left_s = self._bucket.wait_s(time.monotonic())
            if left_s <= 0 or stop.wait(min(left_s, POLL_INTERVAL_S)):
                return

    def spend(self, sent_bytes: int) -> None:
        if self.rate_bytes_per_s:
            with self._lock:
                self._bucket.spend(time.monotonic(), sent_bytes)

    def release(self) -> None:
        """End all current and future waits."""
        self._released = True

"""Waiting for a lab in a test that is not async."""

import time

from lab.common.polling import backoff_s

PAUSE_MAX_S = 1.0


def attempts(within_s):
    """Yield at once, and then at growing intervals. The code after the loop handles the timeout.

    A costly attempt, such as a new interpreter, is followed by a pause of its own length, so that
    the waiting does not take a whole processor from the labs.
    """
    began_at = time.monotonic()
    while True:
        attempt_at = time.monotonic()
        yield
        now = time.monotonic()
        if now - began_at >= within_s:
            return
        time.sleep(max(backoff_s(now - began_at), min(now - attempt_at, PAUSE_MAX_S)))


def wait_for(read, holds, within_s=120.0):
    """Return the first result of `read` for which the condition holds."""
    for _ in attempts(within_s):
        if holds(result := read()):
            return result
    raise AssertionError(f"after {within_s:g} s, the result is still {result}")

"""Decides when a connection to a volume's owner returns from a fallback network."""

import math

PROBE_INTERVAL_S = 1.0
ANSWERS_MIN = 3
ANSWERS_MAX = 48

STABLE_S = 10.0
"""A network that fails sooner after a return must answer twice as many probes.

Each failure stalls the requests for seconds, and a network may pass probes but not data.
"""


class Failback:
    """Counts the probes that a better network has answered in a row."""

    def __init__(self) -> None:
        self._network: int | None = None
        self._answers = 0
        self._answers_needed = ANSWERS_MIN
        self._returned_at = -math.inf

    def on_probe(self, network: int | None) -> bool:
        """Record the best network that answered, if any. Return whether to move to it."""
        self._answers = self._answers + 1 if network == self._network else 1
        self._network = network
        return network is not None and self._answers >= self._answers_needed

    def on_returned(self, now: float) -> None:
        self._returned_at = now
        self._answers = 0

    def on_failed(self, now: float) -> None:
        is_flapping = now - self._returned_at < STABLE_S
        doubled = min(2 * self._answers_needed, ANSWERS_MAX)
        self._answers_needed = doubled if is_flapping else ANSWERS_MIN
        self._answers = 0

"""Detection of a connection to a volume's owner that has gone silent.

TCP cannot detect a dead path behind a proxy, which acknowledges both data and keepalive probes. So
an owner that is busy with a client's requests reports progress, and the client gives up a
connection on which it waits and receives nothing.
"""

from dataclasses import dataclass

PROGRESS_INTERVAL_S = 0.5
"""How often a busy owner reports progress, and how often a client checks for it."""

SILENCE_TIMEOUT_S = 3.0


@dataclass(slots=True)
class SilenceDetector:
    """Counts silent intervals, not time, so a pause of this process is not blamed on the path."""

    silent_s: float = 0.0

    def is_dead_after(self, was_waiting: bool, has_received: bool) -> bool:
        """Record one `PROGRESS_INTERVAL_S`, and return whether to try the next network."""
        is_silent = was_waiting and not has_received
        self.silent_s = self.silent_s + PROGRESS_INTERVAL_S if is_silent else 0.0
        return self.silent_s >= SILENCE_TIMEOUT_S

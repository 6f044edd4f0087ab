"""Estimates when a round has left the link, so that the next one need not wait for its round trip.

Buffers accept a short round at once, so the end of the last write says little about the link. But
an acknowledgement shows that the link finished its round one round trip earlier. That gives the
link's rate, and how long the buffers take to drain, for the rounds that follow.
"""

import math
from dataclasses import dataclass

from protocol.messages.reports import LONG_ROUND_TRIP_S

QUEUED_SHARE_MAX = 0.08
"""A busy node acknowledges late, which looks like a queue and would overstate the next rate."""


def given_up_s(queued_s: float, duration_s: float) -> float:
    """Return what `RoundClock.duration_s` has left out of a round that queued for `queued_s`."""
    return min(queued_s, duration_s * QUEUED_SHARE_MAX / (1 - QUEUED_SHARE_MAX))


@dataclass(frozen=True, slots=True)
class WrittenRound:
    """When the sender began a round, and when the sockets had accepted all of it."""

    began_s: float
    written_s: float
    wire_bytes: int


class RoundClock:
    """Times the rounds of one connection. Report each acknowledgement before the next round's."""

    def __init__(self, round_trip_s: float) -> None:
        self.round_trip_s = round_trip_s
        self._link_free_s = -math.inf
        self._seconds_per_byte = 0.0
        self._drain_max_s = 0.0

    @property
    def is_long(self) -> bool:
        """Whether rounds overlap. On a short link, each waits for its acknowledgement."""
        return self.round_trip_s >= LONG_ROUND_TRIP_S

    def duration_s(self, written: WrittenRound, ended_s: float) -> float:
        """Return the round's time, without its wait behind the previous round."""
        elapsed_s = ended_s - written.began_s
        queued_s = self._start_s(written) - written.began_s
        return elapsed_s - min(queued_s, QUEUED_SHARE_MAX * elapsed_s)

    def _start_s(self, written: WrittenRound) -> float:
        """Return when the link began the round, which may have queued behind the previous one."""
        return max(written.began_s, self._link_free_s)

    def end_s(self, written: WrittenRound) -> float:
        """Return when the link will have sent the round. For the first one, that is too early."""
        by_rate_s = self._start_s(written) + written.wire_bytes * self._seconds_per_byte
        return max(written.written_s, min(by_rate_s, written.written_s + self._drain_max_s))

    def on_acknowledged(self, written: WrittenRound, now: float) -> None:
        start_s = self._start_s(written)
        # A busy node answers the handshake late, and no round is shorter than the real round trip.
        self.round_trip_s = min(self.round_trip_s, now - written.began_s)
        self._link_free_s = now - self.round_trip_s
        self._drain_max_s = max(self._drain_max_s, self._link_free_s - written.written_s)
        sending_s = self._link_free_s - start_s
        # A short round may have waited for the previous acknowledgement, instead of for the link.
        if written.wire_bytes and (sending_s > 2 * self.round_trip_s or not self._seconds_per_byte):
            self._seconds_per_byte = max(sending_s, 0.0) / written.wire_bytes

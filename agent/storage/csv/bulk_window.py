"""Delay-based congestion control for saves, copies and merges.

They share their connections with the guests, whose requests wait behind all that has been sent. The
window is as large as the link needs to stay busy, and little more.
"""

import math
from dataclasses import dataclass

from protocol.messages.volumes import PAYLOAD_BYTES_MAX

PIECE_BYTES_MIN = 32 << 10
PIECES_PER_WINDOW = 4
WINDOW_BYTES_MAX = 16 << 20

LATENCY_GAIN = 1.5
QUEUE_S = 0.03
TARGET_LATENCY_MAX_S = 1.0

IDLE_RESTART_S = 0.5
"""After a pause this long the window starts small again, as the link may have become slower."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Piece:
    size_bytes: int
    sent_at: float
    delivered_bytes: int
    """The window's total when the piece was sent."""


class BulkWindow:
    """One direction of one volume. Call `send` only while it `has_room`."""

    def __init__(self, *, piece_bytes_max: int = PAYLOAD_BYTES_MAX, slack: float = 1.0) -> None:
        """`slack` multiplies the latency that the window aims at."""
        self._slack = slack
        self._piece_bytes_max = piece_bytes_max
        self._window_bytes: float = PIECE_BYTES_MIN
        self._in_flight_bytes = 0
        self._delivered_bytes = 0
        self._lowest_latency_s = math.inf
        self._ended_at = -math.inf

    @property
    def has_room(self) -> bool:
        return self._in_flight_bytes < self._window_bytes

    def send(self, remaining_bytes: int, now: float) -> Piece:
        """Return the next piece of a transfer. Pass it to `end`, even if it fails."""
        if not self._in_flight_bytes and now - self._ended_at > IDLE_RESTART_S:
            self._window_bytes = PIECE_BYTES_MIN
        if self._window_bytes == PIECE_BYTES_MIN:
            # This piece waits behind no other, so it shows whether the path's delay has grown.
            self._lowest_latency_s = math.inf
        units = max(1, int(self._window_bytes) // PIECES_PER_WINDOW // PIECE_BYTES_MIN)
        size_bytes = min(units * PIECE_BYTES_MIN, self._piece_bytes_max, remaining_bytes)
        self._in_flight_bytes += size_bytes
        return Piece(size_bytes=size_bytes, sent_at=now, delivered_bytes=self._delivered_bytes)

    def end(self, piece: Piece, now: float, *, is_delivered: bool) -> None:
        self._in_flight_bytes -= piece.size_bytes
        if not is_delivered:
            return
        self._ended_at = now
        self._delivered_bytes += piece.size_bytes
        latency_s = max(now - piece.sent_at, 1e-4)  # an event loop's clock counts milliseconds
        self._lowest_latency_s = min(self._lowest_latency_s, latency_s)
        target_s = self._slack * (LATENCY_GAIN * self._lowest_latency_s + QUEUE_S)
        target_s = min(target_s, TARGET_LATENCY_MAX_S)
        rate_bytes_per_s = (self._delivered_bytes - piece.delivered_bytes) / latency_s
        wanted_bytes = rate_bytes_per_s * target_s
        if latency_s > target_s:
            self._window_bytes = max(min(self._window_bytes, wanted_bytes), PIECE_BYTES_MIN)
        elif wanted_bytes > self._window_bytes:
            self._window_bytes = min(wanted_bytes, 2 * self._window_bytes, WINDOW_BYTES_MAX)

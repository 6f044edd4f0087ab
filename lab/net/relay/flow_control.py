"""The window and the pace of a relayed stream.

The relay terminates TCP, so the sender's kernel sees neither the link's queue nor its loss. These
limits stand in for its congestion control.
"""

import math
from dataclasses import dataclass

from lab.net.links.impairment import Impairment
from lab.net.links.link import retransmit_delay_s
from lab.net.links.randomness import SEGMENT_BYTES

CHUNK_S = 0.001
"""The transmission time of one chunk, and thus the wait of a higher-priority packet behind it."""

CHUNK_BYTES_MIN = 2 * SEGMENT_BYTES
CHUNK_BYTES_MAX = 864 * SEGMENT_BYTES
"""That of 10 Gbit/s. The model's cost is per chunk, so only the copying grows with the rate."""

JOINED_CHUNKS_MAX = 3

QUEUE_S = 0.01
"""What one stream may have queued, as transmission time. Linux keeps about as much on a NIC.

The link runs dry if the relay gets no CPU for longer than this.
"""

WINDOW_CHUNKS_MIN = 5
"""One for each link of the longest path, since a link forwards only whole chunks."""

WINDOW_BYTES_MAX = 32 << 20

UNLIMITED_BYTES_PER_S = 312_500_000
"""A path without a rate has the chunks and the window of 2.5 Gbit/s."""

RECEIVE_BUFFER_BYTES_MIN = 64 << 10
"""One loopback segment. With less, the sender stalls until its next window probe."""

MATHIS_CONSTANT = math.sqrt(3 / 2)
ROUND_TRIP_MIN_S = 0.0002
"""The round trip of a LAN, for paths without a delay."""

TIMEOUT_MIN_S = 0.2
"""What Linux adds to the round trip for its retransmission timeout."""

TIMEOUT_MAX_S = 3.2
"""The limit of the backoff. It is below the kernel's, so that a healed link soon works again."""

TIMEOUT_FACTOR = 2.5
"""Fitted to Linux's Reno on the netns fabric, at 5 to 20 % loss in one direction and in both."""

STALL_MAX_S = 0.5
INITIAL_WINDOW_BYTES = 10 * SEGMENT_BYTES
"""A message up to this size leaves at once, so the pace of a bulk transfer does not apply to it."""


@dataclass(frozen=True, slots=True, kw_only=True)
class FlowLimits:
    """The limits of one direction of a connection."""

    chunk_bytes: int
    window_bytes: int
    """The bytes that may be in the links at once."""

    receive_buffer_bytes: int | None
    """SO_RCVBUF of the socket that the relay reads; None leaves it to the kernel."""

    pace_bytes_per_s: float
    """The payload rate that the path's loss allows; infinite without loss."""

    loss: float
    timeout_s: float
    """The first retransmission timeout."""

    def resent_bytes(self, size_bytes: int) -> int:
        """Return the mean size of a chunk's first and second retransmissions."""
        return round(size_bytes * (self.loss + self.loss**2))

    def chunks_per_read(self, in_flight_bytes: int) -> int:
        """Return how many chunks to join, for a stream that has waited for its window.

        Much room means that the relay is late. Its cost is per packet, so larger ones catch up.
        """
        free_chunks = (self.window_bytes - in_flight_bytes) // self.chunk_bytes
        return min(max(free_chunks // 2, 1), JOINED_CHUNKS_MAX)


def flow_limits(path: Impairment, return_delay_s: float, return_loss: float = 0.0) -> FlowLimits:
    """Return the limits of a stream on `path`, given the delay and loss of its return path."""
    pace = math.inf
    in_flight_s = QUEUE_S + path.delay_s + path.jitter_s
    round_trip_s = max(path.delay_s + return_delay_s, ROUND_TRIP_MIN_S)
    timeout_s = TIMEOUT_MIN_S + round_trip_s
    if path.loss:
        # Reno's time for a segment under random loss: Mathis's formula, plus timeouts.
        segment_s = round_trip_s * math.sqrt(path.loss) / MATHIS_CONSTANT
        pace = SEGMENT_BYTES / (segment_s + _stall_s(path.loss, return_loss, timeout_s))
        in_flight_s += retransmit_delay_s(path)
    rate = min(path.rate_bytes_per_s or UNLIMITED_BYTES_PER_S, pace)
    chunk_segments = int(rate * CHUNK_S) // SEGMENT_BYTES
    chunk_bytes = min(max(chunk_segments * SEGMENT_BYTES, CHUNK_BYTES_MIN), CHUNK_BYTES_MAX)
    window_bytes = max(int(rate * in_flight_s), WINDOW_CHUNKS_MIN * chunk_bytes)
    receive_buffer_bytes = None
    if path.rate_bytes_per_s or path.loss:
        receive_buffer_bytes = max(2 * chunk_bytes, RECEIVE_BUFFER_BYTES_MIN)
    return FlowLimits(
        chunk_bytes=chunk_bytes,
        window_bytes=min(window_bytes, WINDOW_BYTES_MAX),
        receive_buffer_bytes=receive_buffer_bytes,
        pace_bytes_per_s=pace,
        loss=path.loss,
        timeout_s=timeout_s,
    )


def _stall_s(loss: float, return_loss: float, timeout_s: float) -> float:
    """Return the mean time that a bulk transfer spends in timeouts, for each segment.

    This is the timeout term of Padhye et al., but fewer losses end in a timeout than they assume.
    With SACK and loss probes, that takes about two more failed round trips.
    """
    round_trip_loss = 1 - (1 - loss) * (1 - return_loss)
    timeout_share = min(1.0, TIMEOUT_FACTOR * round_trip_loss**2)
    backoff = 1 + 32 * round_trip_loss**2
    return min(loss * timeout_share * timeout_s * backoff, STALL_MAX_S)

"""A reliable byte stream for one proxied client connection, which survives tunnel reconnects.

The two ends are symmetric. Each buffers its outgoing bytes until the peer acknowledges them.
Received bytes that were not read yet are discarded when the tunnel breaks, because the peer
retransmits them. As in TCP, the end of the stream counts as one byte and is retransmitted too.
"""

from protocol.errors import BadFrame
from protocol.messages.tunnel import TunnelData

WINDOW_BYTES = 64 * 1024
"""Maximum unacknowledged bytes per connection and direction."""

SEGMENT_BYTES = 16 * 1024
DELAYED_ACK_BYTES_MAX = 1024
"""Acknowledgements ride on the next data, unless more than this many bytes are unacknowledged."""

CLIENTS_MAX = 2048
"""Maximum clients that the relay accepts per VM. The guest closes those that it has no slot for."""

_PORT_BITS = 16


def make_client_id(nth: int, port: int) -> int:
    """Return the id of the `nth` client. It encodes the VM port that the client connected to."""
    return nth << _PORT_BITS | port


def client_port(client: int) -> int:
    return client & (1 << _PORT_BITS) - 1


class ProxyStream:
    """The state of one client connection at one end of the tunnel."""

    def __init__(
        self,
        read_offset: int = 0,
        acked_offset: int = 0,
        unacked: bytes = b"",
        *,
        is_write_closed: bool = False,
        has_read_eof: bool = False,
        is_discarding: bool = False,
    ) -> None:
        self.read_offset = read_offset
        """Number of bytes from the peer that were read here."""

        self.acked_offset = acked_offset
        """Stream offset of the first unacknowledged outgoing byte."""

        self.is_write_closed, self.has_read_eof, self.is_discarding = (
            is_write_closed,
            has_read_eof,
            is_discarding,
        )
        self._unacked = bytearray(unacked)
        self._sent_offset = acked_offset
        self._reported_offset = read_offset
        self._unread = bytearray()
        self._eof_received = False

    # ---- application side

    @property
    def unacked(self) -> bytes:
        return bytes(self._unacked)

    @property
    def room_bytes(self) -> int:
        """Free space in the send window."""
        return WINDOW_BYTES - len(self._unacked)

    @property
    def is_readable(self) -> bool:
        return bool(self._unread) or (self._eof_received and not self.has_read_eof)

    @property
    def is_new(self) -> bool:
        """Whether no byte has been read here or acknowledged by the peer."""
        return not (self.read_offset or self.acked_offset)

    @property
    def is_finished(self) -> bool:
        """Whether both directions have ended and are acknowledged."""
        return (
            self.is_write_closed
            and self.has_read_eof
            and not self._unacked
            and self._reported_offset == self.read_offset
        )

    def write(self, data: bytes) -> None:
        if not self.is_write_closed:
            self._unacked += data

    def write_eof(self) -> None:
        """Close the outgoing direction."""
        if not self.is_write_closed:
            self._unacked += b"\0"
            self.is_write_closed = True

    def close(self) -> None:
        """Close the outgoing direction, and discard all further incoming data."""
        self.write_eof()
        self.is_discarding = True
        self._discard_input()

    def read(self, max_bytes: int) -> bytes | None:
        """Read up to `max_bytes`. Return None if no data is available, and b"" at end of stream."""
        if self._unread:
            data = bytes(self._unread[:max_bytes])
            del self._unread[:max_bytes]
            self.read_offset += len(data)
            return data
        if not self._eof_received:
            return None
        if not self.has_read_eof:
            self.read_offset += 1
            self.has_read_eof = True
        return b""

    def _discard_input(self) -> None:
        while self.read(WINDOW_BYTES):
            pass

    # ---- tunnel side

    def on_disconnect(self) -> None:
        """Discard unread data. The peer retransmits it over the next tunnel."""
        self._unread.clear()
        self._eof_received = self.has_read_eof

    def resume(self, read_offset: int) -> bool:
        """Resume on a new tunnel from the peer's acknowledged offset.

        Return False if it is invalid.
        """
        if not 0 <= read_offset - self.acked_offset <= len(self._unacked):
            return False
        self.on_disconnect()
        self._trim(read_offset)
        self._sent_offset, self._reported_offset = read_offset, self.read_offset
        return True

    def next_segment(self, client: int) -> TunnelData | None:
        """Return the next segment or acknowledgement to send, or None if nothing is due."""
        start = self._sent_offset - self.acked_offset
        max_bytes = min(SEGMENT_BYTES, WINDOW_BYTES - start)
        data = bytes(self._unacked[start : start + max_bytes])
        unreported = self.read_offset - self._reported_offset
        if not (data or unreported > DELAYED_ACK_BYTES_MAX or (unreported and self.has_read_eof)):
            return None
        at, self._sent_offset, self._reported_offset = (
            self._sent_offset,
            self._sent_offset + len(data),
            self.read_offset,
        )
        is_last = bool(data) and self.is_write_closed and start + len(data) == len(self._unacked)
        return TunnelData(client, at, self.read_offset, data[:-1] if is_last else data, is_last)

    def on_segment(self, segment: TunnelData) -> None:
        """Process a segment. Raises BadFrame if it violates the offsets or the window."""
        if not self.acked_offset <= segment.ack <= self._sent_offset:
            raise BadFrame(
                f"client {segment.client}: acknowledgement is outside the range of sent bytes"
            )
        self._trim(segment.ack)
        expected = (
            self.read_offset + len(self._unread) + (self._eof_received and not self.has_read_eof)
        )
        has_payload = bool(segment.data) or segment.is_last
        if segment.offset != expected or (has_payload and self._eof_received):
            raise BadFrame(
                f"client {segment.client}: expected byte {expected}, got {segment.offset}"
            )
        if len(self._unread) + len(segment.data) > WINDOW_BYTES:
            raise BadFrame(f"client {segment.client}: receive window exceeded")
        self._unread += segment.data
        self._eof_received = self._eof_received or segment.is_last
        if self.is_discarding:
            self._discard_input()

    def _trim(self, read_offset: int) -> None:
        del self._unacked[: read_offset - self.acked_offset]
        self.acked_offset = read_offset

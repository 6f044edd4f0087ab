"""A reliable byte stream for one proxied client connection, which survives tunnel reconnects.

The two ends are symmetric. Each buffers its outgoing bytes until the peer acknowledges them.
Received bytes that were not read yet are discarded when the tunnel breaks, because the peer
retransmits them. As in TCP, the end of the stream counts as one byte and is retransmitted too.
"""

from protocol.errors import BadFrame
from protocol.messages.cables import Carried

WINDOW_BYTES = 64 * 1024
"""Maximum unacknowledged bytes per connection and direction."""

PIECE_BYTES = 16 * 1024
UNTOLD_BYTES_MAX = 1024
"""Acknowledgements ride on the next data, unless more than this many bytes are unacknowledged."""

CLIENTS_MAX = 2048
"""Maximum clients that the relay accepts per VM. The guest closes those that it has no slot for."""

_PORT_BITS = 16


def numbered(nth: int, port: int) -> int:
    """Return the id of the `nth` client. It encodes the VM port that the client connected to."""
    return nth << _PORT_BITS | port


def port_of(client: int) -> int:
    return client & (1 << _PORT_BITS) - 1


class End:
    """The state of one client connection at one end of the tunnel."""

    def __init__(
        self,
        heard: int = 0,
        first: int = 0,
        unheard: bytes = b"",
        *,
        has_ended: bool = False,
        has_heard_all: bool = False,
        is_deaf: bool = False,
    ) -> None:
        self.heard = heard
        """Number of bytes from the peer that were read here."""

        self.first = first
        """Stream offset of the first unacknowledged outgoing byte."""

        self.has_ended, self.has_heard_all, self.is_deaf = has_ended, has_heard_all, is_deaf
        self._unheard = bytearray(unheard)
        self._sent = first
        self._told = heard
        self._unread = bytearray()
        self._ends = False

    # ---- application side

    @property
    def unheard(self) -> bytes:
        return bytes(self._unheard)

    @property
    def room_bytes(self) -> int:
        """Free space in the send window."""
        return WINDOW_BYTES - len(self._unheard)

    @property
    def has_news(self) -> bool:
        return bool(self._unread) or (self._ends and not self.has_heard_all)

    @property
    def is_new(self) -> bool:
        """Whether no byte has been read here or acknowledged by the peer."""
        return not (self.heard or self.first)

    @property
    def is_over(self) -> bool:
        """Whether both directions have ended and are acknowledged."""
        return (
            self.has_ended and self.has_heard_all and not self._unheard and self._told == self.heard
        )

    def say(self, data: bytes) -> None:
        if not self.has_ended:
            self._unheard += data

    def end(self) -> None:
        """Close the outgoing direction."""
        if not self.has_ended:
            self._unheard += b"\0"
            self.has_ended = True

    def leave(self) -> None:
        """Close the outgoing direction, and discard all further incoming data."""
        self.end()
        self.is_deaf = True
        self._hear_out()

    def hear(self, most: int) -> bytes | None:
        """Read up to `max_bytes`. Return None if no data is available, and b"" at end of stream."""
        if self._unread:
            data = bytes(self._unread[:most])
            del self._unread[:most]
            self.heard += len(data)
            return data
        if not self._ends:
            return None
        if not self.has_heard_all:
            self.heard += 1
            self.has_heard_all = True
        return b""

    def _hear_out(self) -> None:
        while self.hear(WINDOW_BYTES):
            pass

    # ---- tunnel side

    def cut(self) -> None:
        """Discard unread data. The peer retransmits it over the next tunnel."""
        self._unread.clear()
        self._ends = self.has_heard_all

    def resume(self, heard: int) -> bool:
        """Resume on a new tunnel from the peer's acknowledged offset.

        Return False if it is invalid.
        """
        if not 0 <= heard - self.first <= len(self._unheard):
            return False
        self.cut()
        self._trim(heard)
        self._sent, self._told = heard, self.heard
        return True

    def next(self, client: int) -> Carried | None:
        """Return the next segment or acknowledgement to send, or None if nothing is due."""
        start = self._sent - self.first
        most = min(PIECE_BYTES, WINDOW_BYTES - start)
        data = bytes(self._unheard[start : start + most])
        untold = self.heard - self._told
        if not (data or untold > UNTOLD_BYTES_MAX or (untold and self.has_heard_all)):
            return None
        at, self._sent, self._told = self._sent, self._sent + len(data), self.heard
        is_last = bool(data) and self.has_ended and start + len(data) == len(self._unheard)
        return Carried(client, at, self.heard, data[:-1] if is_last else data, is_last)

    def arrived(self, said: Carried) -> None:
        """Process a segment. Raises BadFrame if it violates the offsets or the window."""
        if not self.first <= said.heard <= self._sent:
            raise BadFrame(
                f"client {said.client}: acknowledgement is outside the range of sent bytes"
            )
        self._trim(said.heard)
        came = self.heard + len(self._unread) + (self._ends and not self.has_heard_all)
        is_more = bool(said.data) or said.is_last
        if said.at != came or (is_more and self._ends):
            raise BadFrame(f"client {said.client}: expected byte {came}, got {said.at}")
        if len(self._unread) + len(said.data) > WINDOW_BYTES:
            raise BadFrame(f"client {said.client}: receive window exceeded")
        self._unread += said.data
        self._ends = self._ends or said.is_last
        if self.is_deaf:
            self._hear_out()

    def _trim(self, heard: int) -> None:
        del self._unheard[: heard - self.first]
        self.first = heard

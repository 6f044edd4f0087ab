"""One end of a client's connection that is carried over cables, of which each may break.

Both ends are alike. What an end says it keeps until the other has heard it; what has come and
nobody here has taken is forgotten with the cable, since it comes again. The end of what is said
counts as a byte, so it is kept and said again as well.
"""

from protocol.errors import BadFrame
from protocol.messages.cables import Carried

WINDOW_BYTES = 64 * 1024
"""So much may be under way each way of one connection."""

PIECE_BYTES = 16 * 1024
UNTOLD_BYTES_MAX = 1024
"""What has been heard is told along with the next answer, or when it is more than this."""

CLIENTS_MAX = 2048
"""So many the relay lets in for one VM. The guest sends away those for whom it has no place."""

_PORT_BITS = 16


def numbered(nth: int, port: int) -> int:
    """The number of the `nth` client, which came to `port`: so both ends know that."""
    return nth << _PORT_BITS | port


def port_of(client: int) -> int:
    return client & (1 << _PORT_BITS) - 1


class End:
    """What one side of the cable knows of one client's connection."""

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
        """How many bytes of the other end have been taken here."""

        self.first = first
        """How many of ours the other end has heard; `unheard` are those behind them."""

        self.has_ended, self.has_heard_all, self.is_deaf = has_ended, has_heard_all, is_deaf
        self._unheard = bytearray(unheard)
        self._sent = first
        self._told = heard
        self._unread = bytearray()
        self._ends = False

    # ---- for who is here

    @property
    def unheard(self) -> bytes:
        return bytes(self._unheard)

    @property
    def room_bytes(self) -> int:
        """How much may be said before the other end has heard more."""
        return WINDOW_BYTES - len(self._unheard)

    @property
    def has_news(self) -> bool:
        return bool(self._unread) or (self._ends and not self.has_heard_all)

    @property
    def is_new(self) -> bool:
        """Nothing of it was heard at either end."""
        return not (self.heard or self.first)

    @property
    def is_over(self) -> bool:
        """Both ends have heard all, and know it."""
        return (
            self.has_ended and self.has_heard_all and not self._unheard and self._told == self.heard
        )

    def say(self, data: bytes) -> None:
        if not self.has_ended:
            self._unheard += data

    def end(self) -> None:
        """Nothing more will be said here."""
        if not self.has_ended:
            self._unheard += b"\0"
            self.has_ended = True

    def leave(self) -> None:
        """Nobody is here any more: whatever still comes is heard by nobody."""
        self.end()
        self.is_deaf = True
        self._hear_out()

    def hear(self, most: int) -> bytes | None:
        """What came, None if nothing did, nothing at the end."""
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

    # ---- for the cable

    def cut(self) -> None:
        """What came and was not heard comes again over the next cable."""
        self._unread.clear()
        self._ends = self.has_heard_all

    def resume(self, heard: int) -> bool:
        """Go on over a new cable behind what the other end has heard; False if it cannot be."""
        if not 0 <= heard - self.first <= len(self._unheard):
            return False
        self.cut()
        self._trim(heard)
        self._sent, self._told = heard, self.heard
        return True

    def next(self, client: int) -> Carried | None:
        """What is to be said over the cable now, until there is nothing."""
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
        """BadFrame if the other end does not keep to what both have counted."""
        if not self.first <= said.heard <= self._sent:
            raise BadFrame(f"client {said.client}: so much was not said that was heard")
        self._trim(said.heard)
        came = self.heard + len(self._unread) + (self._ends and not self.has_heard_all)
        is_more = bool(said.data) or said.is_last
        if said.at != came or (is_more and self._ends):
            raise BadFrame(f"client {said.client}: byte {came} is next, not {said.at}")
        if len(self._unread) + len(said.data) > WINDOW_BYTES:
            raise BadFrame(f"client {said.client}: more is under way than there is room for")
        self._unread += said.data
        self._ends = self._ends or said.is_last
        if self.is_deaf:
            self._hear_out()

    def _trim(self, heard: int) -> None:
        del self._unheard[: heard - self.first]
        self.first = heard

"""Encrypted connections: TLS between memory and a socket that is like any other.

Python's own sockets with TLS read and write the network in pieces of 16 KiB, and know nothing of
SO_RCVTIMEO. Here whole pieces of memory are encrypted at once, and what lies below stays a blocking
socket with all that is promised of it.
"""

import contextlib
import itertools
import socket
import ssl
import struct
import threading
from collections.abc import Callable, Iterator

PIECE_BYTES = 256 * 1024
"""So much is encrypted or received at once: more than that leaves the processor's cache."""

PIECES = 64
"""Pages that lie apart, at once."""

RECORD_HEAD = struct.Struct(">BHH")
"""Kind, version, and how much follows."""

RECORD_BYTES_MAX = 16 * 1024 + 256 + RECORD_HEAD.size
Buffer = bytes | bytearray | memoryview


class Session:
    """The keys of one connection, and what they make of bytes. One thread reads, one writes."""

    def __init__(self, context: ssl.SSLContext, *, is_server: bool) -> None:
        self._incoming, self._outgoing = ssl.MemoryBIO(), ssl.MemoryBIO()
        self._tls = context.wrap_bio(self._incoming, self._outgoing, server_side=is_server)
        self._ahead = b""
        # OpenSSL wants one thread at a time; none of this waits for the network.
        self._lock = threading.Lock()

    @property
    def peer(self) -> bytes:
        """The certificate that the other end has shown, in DER."""
        return self._tls.getpeercert(binary_form=True) or b""

    def shake_hands(self) -> tuple[bool, bytes]:
        """Whether that is done, and what is to be sent for it."""
        try:
            self._tls.do_handshake()
        except ssl.SSLWantReadError:
            return False, self._outgoing.read()
        return True, self._outgoing.read()

    def farewell(self) -> bytes:
        """After an error: what tells the other end of it."""
        return self._outgoing.read()

    def encrypt(self, *pieces: Buffer) -> bytes:
        with self._lock:
            for piece in pieces:
                self._tls.write(piece)
            return self._outgoing.read()

    def feed(self, data: Buffer) -> None:
        with self._lock:
            self._incoming.write(data)

    def read_into(self, target: memoryview) -> int:
        """As much as there is of what was fed; 0 if more must come first."""
        got = 0
        with self._lock:
            if self._ahead:
                got = min(len(self._ahead), len(target))
                target[:got], self._ahead = self._ahead[:got], self._ahead[got:]
            with contextlib.suppress(ssl.SSLWantReadError):
                while got < len(target):
                    got += self._tls.read(len(target) - got, target[got:])  # type: ignore[operator]
        return got

    def has_some(self) -> bool:
        """Whether there is anything to read without more from the network."""
        with self._lock, contextlib.suppress(ssl.SSLWantReadError):
            self._ahead = self._ahead or self._tls.read(1)
        return bool(self._ahead)


class EncryptedSocket(socket.socket):
    """A connected TCP socket: what is sent here leaves encrypted, what is received was so."""

    def __init__(self, sock: socket.socket, session: Session) -> None:
        """It owns what `sock` was from now on."""
        super().__init__(fileno=sock.detach())
        self.session = session
        self._room = memoryview(b"")

    def sendall(self, data: Buffer, flags: int = 0, /) -> None:  # type: ignore[override]
        # Let go also where this fails: what it lies in is closed while the error is still about.
        with memoryview(data) as given, given.cast("B") as whole:
            for first in range(0, len(whole), PIECE_BYTES):
                super().sendall(self.session.encrypt(whole[first : first + PIECE_BYTES]), flags)

    def sendall_of(self, pieces: Iterator[memoryview]) -> None:
        """Small ones, many in a call."""
        while some := tuple(itertools.islice(pieces, PIECES)):
            super().sendall(self.session.encrypt(*some))

    def recv(self, count: int, flags: int = 0, /) -> bytes:
        """So little comes from the network that no whole record stays behind: who calls this waits
        for the socket to become readable.
        """
        assert count >= 2 * RECORD_BYTES_MAX, "a record, and what there was of the one before"
        target = memoryview(bytearray(count))
        while not (got := self.session.read_into(target)):
            data = super().recv(count - RECORD_BYTES_MAX, flags)
            if not data:
                return b""
            self.session.feed(data)
        return bytes(target[:got])

    def recv_into(self, target: memoryview, count: int = 0, flags: int = 0, /) -> int:  # type: ignore[override]
        while not (got := self.session.read_into(target)):
            if not self._fill(len(target), flags):
                return 0
        return got

    def await_some(self, wait: Callable[[], object]) -> None:
        """Until there is something to read, or the end; `wait` for the socket in between."""
        while not self.session.has_some():
            wait()
            if not self._fill(0, 0):
                return

    def _fill(self, wanted: int, flags: int) -> int:
        """From the network. Who waits for all that is `wanted` may wait for as much of what carries
        it, but for a record that has come in part.
        """
        if not self._room:
            self._room = memoryview(bytearray(PIECE_BYTES))
        if (sure := min(wanted - RECORD_BYTES_MAX, PIECE_BYTES)) > 0:
            count = super().recv_into(self._room, sure, flags)
        else:
            count = super().recv_into(self._room)
        self.session.feed(self._room[:count])
        return count

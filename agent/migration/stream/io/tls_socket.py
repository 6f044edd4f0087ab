"""TLS over memory BIOs, on top of an ordinary blocking socket.

Python's `SSLSocket` reads and writes in 16 KiB pieces and ignores SO_RCVTIMEO. This module encrypts
large buffers at once and keeps the blocking and timeout behaviour of the underlying socket.
"""

import contextlib
import itertools
import socket
import ssl
import struct
import threading
from collections.abc import Callable, Iterator

CHUNK_BYTES = 256 * 1024
"""Bytes encrypted or received at once. More would not fit in the CPU cache."""

BUFFERS_PER_SEND = 64
"""Scattered buffers encrypted at once."""

RECORD_HEADER = struct.Struct(">BHH")
"""TLS record header: type, version and length."""

RECORD_BYTES_MAX = 16 * 1024 + 256 + RECORD_HEADER.size
Buffer = bytes | bytearray | memoryview


class TlsSession:
    """The TLS state of one connection. One thread may read while another writes."""

    def __init__(self, context: ssl.SSLContext, *, is_server: bool) -> None:
        self._incoming, self._outgoing = ssl.MemoryBIO(), ssl.MemoryBIO()
        self._tls = context.wrap_bio(self._incoming, self._outgoing, server_side=is_server)
        self._lookahead = b""
        # OpenSSL allows one thread at a time. The lock is never held while waiting for the network.
        self._lock = threading.Lock()

    @property
    def peer_certificate(self) -> bytes:
        """The peer's certificate in DER format."""
        return self._tls.getpeercert(binary_form=True) or b""

    def do_handshake(self) -> tuple[bool, bytes]:
        """Advance the handshake. Return whether it is complete, and the bytes to send."""
        try:
            self._tls.do_handshake()
        except ssl.SSLWantReadError:
            return False, self._outgoing.read()
        return True, self._outgoing.read()

    def pending_alert(self) -> bytes:
        """Return the alert to send to the peer after an error."""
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
        """Decrypt buffered input into `target` and return the length; 0 if more input is needed."""
        got = 0
        with self._lock:
            if self._lookahead:
                got = min(len(self._lookahead), len(target))
                target[:got], self._lookahead = self._lookahead[:got], self._lookahead[got:]
            with contextlib.suppress(ssl.SSLWantReadError):
                while got < len(target):
                    got += self._tls.read(len(target) - got, target[got:])  # type: ignore[operator]
        return got

    def has_plaintext(self) -> bool:
        """Return whether plaintext is available without reading from the network."""
        with self._lock, contextlib.suppress(ssl.SSLWantReadError):
            self._lookahead = self._lookahead or self._tls.read(1)
        return bool(self._lookahead)


class EncryptedSocket(socket.socket):
    """A connected TCP socket that encrypts and decrypts transparently."""

    def __init__(self, sock: socket.socket, session: TlsSession) -> None:
        """Take over the descriptor of `sock`."""
        super().__init__(fileno=sock.detach())
        self.session = session
        self._buffer = memoryview(b"")

    def sendall(self, data: Buffer, flags: int = 0, /) -> None:  # type: ignore[override]
        # Release the views on failure too: the mapping is closed while the traceback still refers
        # to them.
        with memoryview(data) as given, given.cast("B") as whole:
            for first in range(0, len(whole), CHUNK_BYTES):
                super().sendall(self.session.encrypt(whole[first : first + CHUNK_BYTES]), flags)

    def sendall_buffers(self, pieces: Iterator[memoryview]) -> None:
        """Send many small buffers, several per system call."""
        while group := tuple(itertools.islice(pieces, BUFFERS_PER_SEND)):
            super().sendall(self.session.encrypt(*group))

    def recv(self, count: int, flags: int = 0, /) -> bytes:
        """Receive up to `count` bytes without leaving a complete record buffered.

        Callers poll the socket for readability and would miss such a record.
        """
        assert count >= 2 * RECORD_BYTES_MAX, (
            "count must cover one record and the rest of the previous one"
        )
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

    def wait_for_plaintext(self, wait: Callable[[], object]) -> None:
        """Block until plaintext is available or the stream ends. `wait` waits for the socket."""
        while not self.session.has_plaintext():
            wait()
            if not self._fill(0, 0):
                return

    def _fill(self, wanted: int, flags: int) -> int:
        """Read ciphertext from the network.

        It is safe to block for `wanted` bytes less one record, since part of a record may already
        be buffered.
        """
        if not self._buffer:
            self._buffer = memoryview(bytearray(CHUNK_BYTES))
        if (safe_bytes := min(wanted - RECORD_BYTES_MAX, CHUNK_BYTES)) > 0:
            count = super().recv_into(self._buffer, safe_bytes, flags)
        else:
            count = super().recv_into(self._buffer)
        self.session.feed(self._buffer[:count])
        return count

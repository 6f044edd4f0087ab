"""TLS on the event loop: the handshake, raw reads and writes, and asyncio streams.

Records are read exactly, so that no data is left buffered when a thread takes over the socket.
"""

import asyncio
import contextlib
import socket
import ssl
from collections.abc import Iterable, Iterator
from typing import SupportsIndex

from agent.migration.stream.io.tls_socket import (
    PIECE_BYTES,
    RECORD_BYTES_MAX,
    RECORD_HEAD,
    Buffer,
    EncryptedSocket,
    Session,
)
from protocol.errors import FrameTruncated, PeerUnreachable, ProtocolError
from protocol.units import plural

HANDSHAKE = b"\x16\x03"
"""The first bytes of a TLS connection. Read as a frame length they would mean 369 MB."""

_KINDS = range(20, 25)


class NotTrusted(PeerUnreachable):
    """The peer failed to authenticate."""


async def encrypted(
    sock: socket.socket, context: ssl.SSLContext, *, is_server: bool, begun: bytes = b""
) -> EncryptedSocket:
    """Run the mutual TLS handshake and return the wrapped socket. `prefix` was already read.

    Raises `NotTrusted` on failure, in which case the caller still owns `sock`.
    """
    loop = asyncio.get_running_loop()
    session = Session(context, is_server=is_server)
    try:
        while True:
            is_done, words = session.shake_hands()
            if words:
                await loop.sock_sendall(sock, words)
            if is_done:
                break
            session.feed(await _record(sock, begun))
            begun = b""
    except ssl.SSLError as error:
        with contextlib.suppress(OSError):  # the peer may have disconnected
            await loop.sock_sendall(sock, session.farewell())
        raise NotTrusted(_why(error)) from error
    wrapped = EncryptedSocket(sock, session)
    wrapped.setblocking(False)
    return wrapped


async def send_all(sock: socket.socket, data: Buffer) -> None:
    """Send all of `data`, encrypted if the socket is."""
    loop = asyncio.get_running_loop()
    if not isinstance(sock, EncryptedSocket):
        await loop.sock_sendall(sock, data)
        return
    whole = memoryview(data).cast("B")
    with _carrier(sock) as carrier:
        for first in range(0, len(whole), PIECE_BYTES):
            piece = sock.session.encrypt(whole[first : first + PIECE_BYTES])
            await loop.sock_sendall(carrier, piece)


async def receive_into(sock: socket.socket, target: memoryview) -> int:
    """Read the available data into `target` and return its length; 0 at end of stream."""
    if not isinstance(sock, EncryptedSocket):
        return await asyncio.get_running_loop().sock_recv_into(sock, target)
    with _carrier(sock) as carrier:
        while not (got := sock.session.read_into(target)):
            try:
                sock.session.feed(await _record(carrier))
            except FrameTruncated:
                return 0
    return got


async def exactly(sock: socket.socket, size: int) -> bytes:
    data = bytearray(size)
    view, got = memoryview(data), 0
    while got < size:
        count = await receive_into(sock, view[got:])
        if not count:
            raise FrameTruncated(f"the connection ended {plural(size - got, 'byte')} too early")
        got += count
    return bytes(data)


async def streams_of(
    sock: socket.socket,
) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
    """Wrap the socket in an asyncio reader and writer, which take ownership of it."""
    if not isinstance(sock, EncryptedSocket):
        return await asyncio.open_connection(sock=sock)
    loop = asyncio.get_running_loop()
    reader = _Reader(sock.session)
    protocol = asyncio.StreamReaderProtocol(reader, loop=loop)
    carrier = socket.socket(fileno=sock.detach())
    carrier.setblocking(False)
    transport, _ = await loop.create_connection(lambda: protocol, sock=carrier)
    return reader, _Writer(sock.session, transport, protocol, reader, loop)


class _Reader(asyncio.StreamReader):
    """A stream reader that decrypts the data fed to it."""

    def __init__(self, session: Session) -> None:
        super().__init__()
        self._session = session
        self._said = memoryview(bytearray(RECORD_BYTES_MAX))

    def feed_data(self, data: Iterable[SupportsIndex]) -> None:
        try:
            self._session.feed(bytes(data))
            while count := self._session.read_into(self._said):
                super().feed_data(bytes(self._said[:count]))
        except ssl.SSLError as error:
            self.set_exception(ConnectionResetError(_why(error)))


class _Writer(asyncio.StreamWriter):
    def __init__(self, session: Session, *stream: object) -> None:
        super().__init__(*stream)  # type: ignore[arg-type]
        self._session = session

    def write(self, data: Buffer) -> None:
        super().write(self._session.encrypt(data))


@contextlib.contextmanager
def _carrier(sock: EncryptedSocket) -> Iterator[socket.socket]:
    """Yield a plain socket for the descriptor, so that the loop bypasses the encrypting methods."""
    carrier = socket.socket(fileno=sock.fileno())
    try:
        carrier.setblocking(False)
        yield carrier
    finally:
        carrier.detach()


async def _record(sock: socket.socket, begun: bytes = b"") -> bytes:
    """Read exactly one TLS record. Raises `ProtocolError` for anything else."""
    head = begun + await exactly(sock, RECORD_HEAD.size - len(begun))
    kind, _, size = RECORD_HEAD.unpack(head)
    if kind not in _KINDS or size > RECORD_BYTES_MAX:
        raise ProtocolError("expected a TLS record, but received unencrypted data")
    return head + await exactly(sock, size)


def _why(error: ssl.SSLError) -> str:
    if isinstance(error, ssl.SSLCertVerificationError):
        return "its certificate is not the one that the coordinator has on record"
    words = (error.reason or "unknown reason").replace("_", " ").lower()
    return f"TLS error: {words}"

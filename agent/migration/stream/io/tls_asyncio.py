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
    CHUNK_BYTES,
    RECORD_BYTES_MAX,
    RECORD_HEADER,
    Buffer,
    EncryptedSocket,
    TlsSession,
)
from protocol.errors import FrameTruncated, PeerUnreachable, ProtocolError
from protocol.units import plural

TLS_PREFIX = b"\x16\x03"
"""The first bytes of a TLS connection. Read as a frame length they would mean 369 MB."""

_RECORD_TYPES = range(20, 25)


class NotTrusted(PeerUnreachable):
    """The peer failed to authenticate."""


async def start_tls(
    sock: socket.socket, context: ssl.SSLContext, *, is_server: bool, prefix: bytes = b""
) -> EncryptedSocket:
    """Run the mutual TLS handshake and return the wrapped socket. `prefix` was already read.

    Raises `NotTrusted` on failure, in which case the caller still owns `sock`.
    """
    loop = asyncio.get_running_loop()
    session = TlsSession(context, is_server=is_server)
    try:
        while True:
            is_done, output = session.do_handshake()
            if output:
                await loop.sock_sendall(sock, output)
            if is_done:
                break
            session.feed(await _read_record(sock, prefix))
            prefix = b""
    except ssl.SSLError as error:
        with contextlib.suppress(OSError):  # the peer may have disconnected
            await loop.sock_sendall(sock, session.pending_alert())
        raise NotTrusted(_describe_error(error)) from error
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
    with _raw_socket(sock) as raw:
        for first in range(0, len(whole), CHUNK_BYTES):
            piece = sock.session.encrypt(whole[first : first + CHUNK_BYTES])
            await loop.sock_sendall(raw, piece)


async def receive_into(sock: socket.socket, target: memoryview) -> int:
    """Read the available data into `target` and return its length; 0 at end of stream."""
    if not isinstance(sock, EncryptedSocket):
        return await asyncio.get_running_loop().sock_recv_into(sock, target)
    with _raw_socket(sock) as raw:
        while not (got := sock.session.read_into(target)):
            try:
                sock.session.feed(await _read_record(raw))
            except FrameTruncated:
                return 0
    return got


async def read_exactly(sock: socket.socket, size: int) -> bytes:
    data = bytearray(size)
    view, got = memoryview(data), 0
    while got < size:
        count = await receive_into(sock, view[got:])
        if not count:
            raise FrameTruncated(f"the connection ended {plural(size - got, 'byte')} too early")
        got += count
    return bytes(data)


async def open_asyncio_streams(
    sock: socket.socket,
) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
    """Wrap the socket in an asyncio reader and writer, which take ownership of it."""
    if not isinstance(sock, EncryptedSocket):
        return await asyncio.open_connection(sock=sock)
    loop = asyncio.get_running_loop()
    reader = _Reader(sock.session)
    protocol = asyncio.StreamReaderProtocol(reader, loop=loop)
    raw = socket.socket(fileno=sock.detach())
    raw.setblocking(False)
    transport, _ = await loop.create_connection(lambda: protocol, sock=raw)
    return reader, _Writer(sock.session, transport, protocol, reader, loop)


class _Reader(asyncio.StreamReader):
    """A stream reader that decrypts the data fed to it."""

    def __init__(self, session: TlsSession) -> None:
        super().__init__()
        self._session = session
        self._plaintext = memoryview(bytearray(RECORD_BYTES_MAX))

    def feed_data(self, data: Iterable[SupportsIndex]) -> None:
        try:
            self._session.feed(bytes(data))
            while count := self._session.read_into(self._plaintext):
                super().feed_data(bytes(self._plaintext[:count]))
        except ssl.SSLError as error:
            self.set_exception(ConnectionResetError(_describe_error(error)))


class _Writer(asyncio.StreamWriter):
    def __init__(self, session: TlsSession, *stream: object) -> None:
        super().__init__(*stream)  # type: ignore[arg-type]
        self._session = session

    def write(self, data: Buffer) -> None:
        super().write(self._session.encrypt(data))


@contextlib.contextmanager
def _raw_socket(sock: EncryptedSocket) -> Iterator[socket.socket]:
    """Yield a plain socket for the descriptor, so that the loop bypasses the encrypting methods."""
    raw = socket.socket(fileno=sock.fileno())
    try:
        raw.setblocking(False)
        yield raw
    finally:
        raw.detach()


async def _read_record(sock: socket.socket, prefix: bytes = b"") -> bytes:
    """Read exactly one TLS record. Raises `ProtocolError` for anything else."""
    head = prefix + await read_exactly(sock, RECORD_HEADER.size - len(prefix))
    kind, _, size = RECORD_HEADER.unpack(head)
    if kind not in _RECORD_TYPES or size > RECORD_BYTES_MAX:
        raise ProtocolError("expected a TLS record, but received unencrypted data")
    return head + await read_exactly(sock, size)


def _describe_error(error: ssl.SSLError) -> str:
    if isinstance(error, ssl.SSLCertVerificationError):
        return "its certificate is not the one that the coordinator has on record"
    output = (error.reason or "unknown reason").replace("_", " ").lower()
    return f"TLS error: {output}"

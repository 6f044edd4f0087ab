"""Encrypted connections as the event loop has them: the handshake, first words, conversations.

Records are read to the byte, so that nothing is left behind when a thread takes the socket over.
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

HANDSHAKE = b"\x16\x03"
"""How a TLS connection begins. As the length of a frame it would be one of 369 MB."""

_KINDS = range(20, 25)


class NotTrusted(PeerUnreachable):
    """The other end did not show that it is the one that was expected."""


async def encrypted(
    sock: socket.socket, context: ssl.SSLContext, *, is_server: bool, begun: bytes = b""
) -> EncryptedSocket:
    """What `sock` becomes once both ends have shown their certificates; `begun` was read of it
    already. It stays as it was where that fails, with `NotTrusted`.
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
        with contextlib.suppress(OSError):  # it may be gone
            await loop.sock_sendall(sock, session.farewell())
        raise NotTrusted(_why(error)) from error
    wrapped = EncryptedSocket(sock, session)
    wrapped.setblocking(False)
    return wrapped


async def send_all(sock: socket.socket, data: Buffer) -> None:
    """Encrypted, if the socket is."""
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
    """Some of what comes, as much as fits; 0 at the end."""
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
            raise FrameTruncated(f"the connection ended {size - got} bytes too early")
        got += count
    return bytes(data)


async def streams_of(
    sock: socket.socket,
) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
    """The socket as a conversation has it, which owns it from now on."""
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
    """Is fed what comes from the network, and gives what it says."""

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
    """The socket below, for the loop, which would call the methods of the one above."""
    carrier = socket.socket(fileno=sock.fileno())
    try:
        carrier.setblocking(False)
        yield carrier
    finally:
        carrier.detach()


async def _record(sock: socket.socket, begun: bytes = b"") -> bytes:
    """One record of TLS and nothing behind it. `ProtocolError` for all that is not one."""
    head = begun + await exactly(sock, RECORD_HEAD.size - len(begun))
    kind, _, size = RECORD_HEAD.unpack(head)
    if kind not in _KINDS or size > RECORD_BYTES_MAX:
        raise ProtocolError("what came is not encrypted, and it has to be")
    return head + await exactly(sock, size)


def _why(error: ssl.SSLError) -> str:
    if isinstance(error, ssl.SSLCertVerificationError):
        return "it shows another certificate than the one that the coordinator knows"
    words = (error.reason or "no reason").replace("_", " ").lower()
    return f"there is no encrypted connection with it: {words}"

"""The handshake on a migration connection: single frames on a raw socket.

The connection then becomes the control stream (stream 0) or a page stream, so the handshake must
not read a byte beyond its frame. With a cluster secret, both sides first prove it, and the greeting
and its reply carry tags. What follows them is protected only by TLS, if that was requested.
"""

import asyncio
import contextlib
import socket
import ssl
import time
from collections.abc import Awaitable, Callable
from functools import partial
from typing import TypeVar, get_args

from agent.migration.stream.io.tls_asyncio import (
    open_asyncio_streams,
    read_exactly,
    send_all,
    start_tls,
)
from protocol.auth.handshake import Service
from protocol.auth.io.authenticator import NO_SECRET, Authenticator, Channel
from protocol.auth.secret import TAG_BYTES
from protocol.auth.session import Session
from protocol.codec import FRAME_BYTES_MAX, LENGTH, decode, encode_frame
from protocol.errors import BadFrame, FrameTooBig, PeerUnreachable
from protocol.io.link import TCP_USER_TIMEOUT_S, Link, translate_link_errors
from protocol.messages import Abandoned, AuthRefused, Message, StreamAccepted, StreamHello
from protocol.messages.migration import UNKNOWN_ATTEMPT

HELLO_BYTES_MAX = min(16 * 1024, FRAME_BYTES_MAX)

Expected = TypeVar("Expected")
HandshakeResult = tuple[socket.socket, StreamAccepted]


class ConnectionRejected(PeerUnreachable):
    """The peer is reachable but refused the connection."""


class UnknownAttempt(ConnectionRejected):
    """The target has dropped the attempt, or never had it."""


def channel(sock: socket.socket, address: str) -> Channel:
    """Return the socket to the host `address` as the authenticator needs it."""
    # The proof and the greeting are consecutive small writes, which must not wait for an ACK.
    sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    return Channel(address, partial(read_exactly, sock), partial(send_all, sock))


async def send_message(
    sock: socket.socket, message: Message, session: Session | None = None
) -> None:
    frame = encode_frame(message)
    await send_all(sock, frame if session is None else session.seal(frame))


async def receive_message(
    sock: socket.socket, prefix: bytes = b"", session: Session | None = None
) -> Message:
    """Read exactly one frame, whose length prefix may be given as `prefix`.

    Raises `ProtocolError` for an invalid frame.
    """
    prefix = prefix or await read_exactly(sock, LENGTH.size)
    (size,) = LENGTH.unpack(prefix)
    if size > HELLO_BYTES_MAX:
        raise FrameTooBig(f"handshake frame of {size} bytes exceeds the limit of {HELLO_BYTES_MAX}")
    body = await read_exactly(sock, size if session is None else size + TAG_BYTES)
    if session is not None:
        session.verify(prefix + body)
    return decode(body[:size])


async def receive_expected(
    sock: socket.socket,
    expected: type[Expected],
    prefix: bytes = b"",
    session: Session | None = None,
) -> Expected:
    message = await receive_message(sock, prefix, session)
    if not isinstance(message, expected):
        names = " or ".join(kind.__name__ for kind in get_args(expected) or (expected,))
        raise BadFrame(f"expected {names} as the first message, got {type(message).__name__}")
    return message


async def connect(
    local: str,
    node: str,
    remote: tuple[str, int],
    greeting: Message,
    tune: Callable[[socket.socket], None] = lambda _: None,
    tls: ssl.SSLContext | None = None,
    auth: Authenticator = NO_SECRET,
    *,
    on_round_trip: Callable[[float], None] = lambda _: None,
    before_greeting: Callable[[], Awaitable[object]] | None = None,
) -> HandshakeResult:
    """Connect from the address `local` to `node`, send `greeting` and return the socket and the
    reply.

    `tune` is applied to the socket before it connects. With `tls`, nothing is sent until the peer
    has presented the expected certificate. Raises `PeerUnreachable` if the node is unreachable or
    refuses; the socket is closed in that case. `on_round_trip` gets the seconds that the reply
    took. TCP's own figure would be that to the nearest proxy.
    """
    with contextlib.ExitStack() as opened:
        sock = opened.enter_context(socket.socket(socket.AF_INET, socket.SOCK_STREAM))
        sock.setblocking(False)
        with translate_link_errors(node):
            sock.bind((local, 0))
            tune(sock)
            await asyncio.get_running_loop().sock_connect(sock, remote)
            session = await auth.initiate(Service.MIGRATION, channel(sock, remote[0]), node)
            if tls is not None:
                sock = opened.enter_context(await start_tls(sock, tls, is_server=False))
            if before_greeting is not None:
                await before_greeting()
            greeted_s = time.monotonic()
            await send_message(sock, greeting, session)
            answer = await receive_expected(
                sock,
                StreamAccepted | Abandoned | AuthRefused,  # type: ignore[arg-type]
                session=session,
            )
        on_round_trip(time.monotonic() - greeted_s)
        auth.check_reply(answer, node, remote[0])
        if isinstance(answer, Abandoned):
            kind = UnknownAttempt if answer.reason == UNKNOWN_ATTEMPT else ConnectionRejected
            raise kind(f"{node} refused: {answer.reason}")
        opened.pop_all()
        return sock, answer


async def open_link(sock: socket.socket, peer: str) -> Link:
    """Wrap the socket in a message link."""
    reader, writer = await open_asyncio_streams(sock)
    return Link(reader, writer, peer)


def enable_keepalive(sock: socket.socket) -> None:
    """Enable TCP keepalive, so that a dead peer is detected on a mostly idle connection."""
    sock.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
    for option, value in (
        (socket.TCP_KEEPIDLE, 2),
        (socket.TCP_KEEPINTVL, 2),
        (socket.TCP_KEEPCNT, 4),
        (socket.TCP_USER_TIMEOUT, int(TCP_USER_TIMEOUT_S * 1000)),
    ):
        sock.setsockopt(socket.IPPROTO_TCP, option, value)


def exchanges_used_pages(hello: StreamHello) -> bool:
    """Return whether the record of pages in use follows the handshake."""
    return (hello.stream, hello.generation) == (1, 0)

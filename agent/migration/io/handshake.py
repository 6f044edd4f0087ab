"""The handshake on a migration connection: single frames on a raw socket.

The connection then becomes the control stream (stream 0) or a page stream, so the handshake must
not read a byte beyond its frame.
"""

import asyncio
import contextlib
import socket
import ssl
from collections.abc import Callable
from typing import TypeVar

from agent.migration.stream.io.tls_asyncio import encrypted, exactly, send_all, streams_of
from protocol.codec import FRAME_BYTES_MAX, LENGTH, decode, encode_frame
from protocol.errors import BadFrame, FrameTooBig, PeerUnreachable
from protocol.io.link import SILENCE_S, Link, link_to
from protocol.messages import Abandoned, Greeted, Message

GREETING_BYTES_MAX = min(16 * 1024, FRAME_BYTES_MAX)
CAPABILITIES = ("zero-pages",)

Wanted = TypeVar("Wanted")
Knocked = tuple[socket.socket, Greeted]


class TurnedAway(PeerUnreachable):
    """The peer is reachable but refused the connection."""


async def say(sock: socket.socket, message: Message) -> None:
    await send_all(sock, encode_frame(message))


async def hear(sock: socket.socket, begun: bytes = b"") -> Message:
    """Read exactly one frame, whose length prefix may be given as `prefix`.

    Raises `ProtocolError` for an invalid frame.
    """
    (size,) = LENGTH.unpack(begun or await exactly(sock, LENGTH.size))
    if size > GREETING_BYTES_MAX:
        raise FrameTooBig(
            f"handshake frame of {size} bytes exceeds the limit of {GREETING_BYTES_MAX}"
        )
    return decode(await exactly(sock, size))


async def hear_one(sock: socket.socket, wanted: type[Wanted], begun: bytes = b"") -> Wanted:
    message = await hear(sock, begun)
    if not isinstance(message, wanted):
        raise BadFrame(
            f"expected {wanted.__name__} as the first message, got {type(message).__name__}"
        )
    return message


async def knock(
    here: str,
    node: str,
    there: tuple[str, int],
    words: Message,
    tune: Callable[[socket.socket], None] = lambda _: None,
    trust: ssl.SSLContext | None = None,
) -> Knocked:
    """Connect from the address `local` to `node`, send `greeting` and return the socket and the
    reply.

    `tune` is applied to the socket before it connects. With `tls`, nothing is sent until the peer
    has presented the expected certificate. Raises `PeerUnreachable` if the node is unreachable or
    refuses; the socket is closed in that case.
    """
    with contextlib.ExitStack() as opened:
        sock = opened.enter_context(socket.socket(socket.AF_INET, socket.SOCK_STREAM))
        sock.setblocking(False)
        with link_to(node):
            sock.bind((here, 0))
            tune(sock)
            await asyncio.get_running_loop().sock_connect(sock, there)
            if trust is not None:
                sock = opened.enter_context(await encrypted(sock, trust, is_server=False))
            await say(sock, words)
            answer = await hear_one(sock, Greeted | Abandoned)  # type: ignore[arg-type]
        if isinstance(answer, Abandoned):
            raise TurnedAway(f"{node} refused: {answer.reason}")
        opened.pop_all()
        return sock, answer


async def conversation(sock: socket.socket, peer: str) -> Link:
    """Wrap the socket in a message link."""
    reader, writer = await streams_of(sock)
    return Link(reader, writer, peer)


def watch(sock: socket.socket) -> None:
    """Enable TCP keepalive, so that a dead peer is detected on a mostly idle connection."""
    sock.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
    for option, value in (
        (socket.TCP_KEEPIDLE, 2),
        (socket.TCP_KEEPINTVL, 2),
        (socket.TCP_KEEPCNT, 4),
        (socket.TCP_USER_TIMEOUT, int(SILENCE_S * 1000)),
    ):
        sock.setsockopt(socket.IPPROTO_TCP, option, value)


def common(capabilities: tuple[str, ...]) -> tuple[str, ...]:
    return tuple(name for name in CAPABILITIES if name in capabilities)

"""First words on a connection of a migration: single frames, read to the byte from a raw socket.

Behind them a connection becomes a conversation (stream 0) or a stream of pages, and not one byte of
what follows may have been read with them.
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
    """The node is there and does not want this connection."""


async def say(sock: socket.socket, message: Message) -> None:
    await send_all(sock, encode_frame(message))


async def hear(sock: socket.socket, begun: bytes = b"") -> Message:
    """One frame, of which `begun` was read already, and nothing behind it. `ProtocolError` for all
    that is not one.
    """
    (size,) = LENGTH.unpack(begun or await exactly(sock, LENGTH.size))
    if size > GREETING_BYTES_MAX:
        raise FrameTooBig(f"a greeting of {size} bytes; {GREETING_BYTES_MAX} are the most")
    return decode(await exactly(sock, size))


async def hear_one(sock: socket.socket, wanted: type[Wanted], begun: bytes = b"") -> Wanted:
    message = await hear(sock, begun)
    if not isinstance(message, wanted):
        raise BadFrame(f"{wanted.__name__} is due first, not {type(message).__name__}")
    return message


async def knock(
    here: str,
    node: str,
    there: tuple[str, int],
    words: Message,
    tune: Callable[[socket.socket], None] = lambda _: None,
    trust: ssl.SSLContext | None = None,
) -> Knocked:
    """Connect from the address `here` to that of `node`, say `words`, and be let in. `tune` has the
    socket before it connects. With `trust` nothing is said but to who has its certificate.

    Raises `PeerUnreachable`, also where the node refuses; nothing is left open then.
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
    """From here on the connection carries messages."""
    reader, writer = await streams_of(sock)
    return Link(reader, writer, peer)


def watch(sock: socket.socket) -> None:
    """Of a connection on which little is said: let the kernel notice that its other end is gone."""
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

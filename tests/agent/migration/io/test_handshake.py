import asyncio
import socket
from collections.abc import Iterator

import pytest

from agent.migration.io import handshake
from protocol.codec import LENGTH, encode_frame
from protocol.errors import BadFrame, FrameTooBig, FrameTruncated, ProtocolError
from protocol.messages import Abandoned, StreamAccepted
from protocol.names import AttemptId

WAIT_TIMEOUT_S = 10.0
GREETED = StreamAccepted(AttemptId(1), 2)
Pair = tuple[socket.socket, socket.socket]


@pytest.fixture
def pair() -> Iterator[Pair]:
    here, there = socket.socketpair()
    with here, there:
        here.setblocking(False)
        there.setblocking(False)
        yield here, there


async def test_handshake_does_not_consume_following_bytes(pair: Pair) -> None:
    here, there = pair
    await handshake.send_message(here, GREETED)
    here.send(b"pages")

    assert await handshake.receive_expected(there, StreamAccepted) == GREETED
    assert there.recv(100) == b"pages"


async def test_handshake_accepts_bytewise_delivery(pair: Pair) -> None:
    here, there = pair
    hearing = asyncio.create_task(handshake.receive_expected(there, StreamAccepted))
    for number in encode_frame(GREETED):
        here.send(bytes([number]))
        await asyncio.sleep(0)
    assert await asyncio.wait_for(hearing, WAIT_TIMEOUT_S) == GREETED


@pytest.mark.parametrize(
    ("data", "error"),
    [
        (b"", FrameTruncated),
        (encode_frame(GREETED)[:-1], FrameTruncated),
        (LENGTH.pack(2**32 - 1), FrameTooBig),
        (LENGTH.pack(handshake.HELLO_BYTES_MAX + 1), FrameTooBig),
        (LENGTH.pack(4) + b"\xc1\xc1\xc1\xc1", ProtocolError),
        (LENGTH.pack(0), ProtocolError),
        (encode_frame(Abandoned(AttemptId(1), "no")), BadFrame),
    ],
)
async def test_invalid_handshake_frame_raises_protocol_error(
    pair: Pair, data: bytes, error: type[ProtocolError]
) -> None:
    here, there = pair
    here.sendall(data)
    here.shutdown(socket.SHUT_WR)
    with pytest.raises(error):
        await asyncio.wait_for(handshake.receive_expected(there, StreamAccepted), WAIT_TIMEOUT_S)

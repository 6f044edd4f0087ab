import asyncio
import contextlib
import socket
from collections.abc import AsyncIterator

from agent.events import Event, PeerLost, PeerMessageReceived
from agent.migration.io import handshake
from agent.migration.io.control_stream import ControlStream
from agent.migration.reconnect_events import ConnectionBroken
from protocol.io.link import Link
from protocol.messages import Abandoned, Ping, RoundEnded
from protocol.names import AttemptId, ClusterId, Term

WAIT_TIMEOUT_S = 10.0
CLOSE_WITHIN_S = 0.1
A = AttemptId(1)
SAID = RoundEnded(A, 0, 5)


@contextlib.asynccontextmanager
async def talking(
    received: list[Event],
) -> AsyncIterator[tuple[ControlStream, Link, "asyncio.Task[None]"]]:
    """Yield a control stream, the link at its other end, and its task."""
    with socket.create_server(("127.88.5.1", 0)) as server:
        here = socket.create_connection(server.getsockname())
        there, _ = server.accept()
    for sock in (here, there):
        sock.setblocking(False)
    own = await handshake.open_link(here, "node2")
    own.send_timeout_s = CLOSE_WITHIN_S
    talk = ControlStream(A, own, received.append, CLOSE_WITHIN_S)
    link = await handshake.open_link(there, "node1")
    running = asyncio.create_task(talk.run())
    try:
        yield talk, link, running
    finally:
        talk.close()
        await asyncio.wait_for(running, WAIT_TIMEOUT_S)
        await link.close()


async def test_messages_go_both_ways_in_order() -> None:
    received: list[Event] = []
    async with talking(received) as (talk, link, _):
        talk.send(SAID)
        talk.send(Abandoned(A, "enough"))
        assert [await link.receive(), await link.receive()] == [SAID, Abandoned(A, "enough")]

        await link.send(SAID)
        await link.close()
    assert received[0] == PeerMessageReceived(A, SAID)


async def test_queued_messages_are_flushed_before_close() -> None:
    received: list[Event] = []
    async with talking(received) as (talk, link, running):
        talk.send(Abandoned(A, "enough"))
        talk.close()
        await asyncio.wait_for(running, WAIT_TIMEOUT_S)
        assert await link.receive() == Abandoned(A, "enough")
    assert received == []


async def test_peer_disconnect_is_reported_once() -> None:
    received: list[Event] = []
    async with talking(received) as (_, link, running):
        await link.close()
        await asyncio.wait_for(running, WAIT_TIMEOUT_S)
    assert received == [ConnectionBroken(A, "it closed the connection")]


async def test_non_migration_message_ends_stream() -> None:
    received: list[Event] = []
    async with talking(received) as (_, link, running):
        await link.send(Ping(ClusterId("c"), Term(1), 1))
        await asyncio.wait_for(running, WAIT_TIMEOUT_S)
    assert received == [PeerLost(A, "it sent Ping, which is not a migration message")]


async def test_close_completes_when_peer_does_not_read() -> None:
    received: list[Event] = []
    async with talking(received) as (talk, _, running):
        for _ in range(3000):
            talk.send(Abandoned(A, "x" * 4000))
        await asyncio.sleep(0)
        talk.close()
        await asyncio.wait_for(running, WAIT_TIMEOUT_S)
    assert received == []

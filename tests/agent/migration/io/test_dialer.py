"""Which networks an attempt's streams use, against a target that only handshakes."""

import asyncio
import socket
from collections.abc import AsyncIterator, Sequence
from contextlib import ExitStack, asynccontextmanager

import pytest

from agent.actions import Connect
from agent.migration.io import handshake
from agent.migration.io.dialer import Streams, open_streams
from protocol.errors import PeerUnreachable
from protocol.messages import Abandoned, StreamAccepted, StreamHello
from protocol.migration_options import MigrationOptions
from protocol.names import Endpoint, Member, NetworkName, NodeName
from tests.agent.io.machine import CLUSTER, HERE, THERE, TOKEN, VM, A, E

NETWORKS = tuple(map(NetworkName, ("fast", "spare", "slow")))
OURS = dict(zip(NETWORKS, ("127.89.1.1", "127.89.2.1", "127.89.3.1"), strict=True))
THEIRS = dict(zip(NETWORKS, ("127.89.1.2", "127.89.2.2", "127.89.3.2"), strict=True))


@asynccontextmanager
async def greeter(networks: Sequence[str], refused: str = "") -> AsyncIterator[int]:
    """Accept handshakes on one port of each network; reject those on `refused`."""
    loop = asyncio.get_running_loop()
    port, listeners, jobs, received = 0, [], [], []
    for name in networks:
        listener = socket.create_server((THEIRS[NetworkName(name)], port))
        listener.setblocking(False)
        port = listener.getsockname()[1]
        listeners.append(listener)

    async def greet(sock: socket.socket, turns_away: bool) -> None:
        reply = await handshake.receive_expected(sock, StreamHello)
        away = Abandoned(reply.attempt, "no room") if turns_away else None
        await handshake.send_message(sock, away or StreamAccepted(reply.attempt, reply.stream))

    async def accept(listener: socket.socket, turns_away: bool) -> None:
        while True:
            sock, _ = await loop.sock_accept(listener)
            received.append(sock)
            jobs.append(asyncio.create_task(greet(sock, turns_away)))

    for name, listener in zip(networks, listeners, strict=True):
        jobs.append(asyncio.create_task(accept(listener, name == refused)))
    try:
        yield port
    finally:
        for job in jobs:
            job.cancel()
        await asyncio.gather(*jobs, return_exceptions=True)
        for sock in (*listeners, *received):
            sock.close()


def order_of(port: int, transfer_options: MigrationOptions) -> Connect:
    endpoint = Endpoint(tuple(THEIRS.items()), 1, port)
    target = Member(NodeName("node2"), THERE, endpoint)
    return Connect(CLUSTER, A, VM, E, HERE, target, NETWORKS, TOKEN, transfer_options)


def networks_of(streams: Streams) -> list[str]:
    """Return each stream's network, control stream first, and close the sockets."""
    names = {address: name for name, address in THEIRS.items()}
    networks = [str(names[sock.getpeername()[0]]) for sock in streams.socks]
    for sock in streams.socks:
        sock.close()
    return networks


async def test_streams_stay_on_the_first_network_unless_they_are_to_be_striped() -> None:
    async with greeter(NETWORKS) as port:
        streams = await open_streams(order_of(port, MigrationOptions(streams=3)), OURS)

        assert streams.network == "fast"
        assert networks_of(streams) == ["fast"] * 4


async def test_striped_streams_are_assigned_round_robin_in_preference_order() -> None:
    async with greeter(NETWORKS) as port:
        streams = await open_streams(order_of(port, MigrationOptions(streams=5, stripe=True)), OURS)

        assert streams.skipped_networks == ()
        assert networks_of(streams) == ["fast", "fast", "spare", "slow", "fast", "spare"]


async def test_unreachable_network_is_skipped_with_reason() -> None:
    async with greeter(("fast", "slow")) as port:
        streams = await open_streams(order_of(port, MigrationOptions(streams=4, stripe=True)), OURS)

        assert len(streams.skipped_networks) == 1
        assert streams.skipped_networks[0].startswith("spare: ")
        assert networks_of(streams) == ["fast", "fast", "slow", "slow", "fast"]


async def test_network_that_rejects_streams_is_skipped() -> None:
    async with greeter(NETWORKS, refused="slow") as port:
        streams = await open_streams(order_of(port, MigrationOptions(streams=3, stripe=True)), OURS)

        assert streams.skipped_networks == ("slow: node2 refused: no room",)
        assert networks_of(streams) == ["fast", "fast", "spare", "fast"]


async def test_remaining_networks_are_used_when_first_is_unreachable() -> None:
    async with greeter(("spare", "slow")) as port:
        streams = await open_streams(order_of(port, MigrationOptions(streams=2, stripe=True)), OURS)

        assert streams.network == "spare"
        assert streams.skipped_networks[0].startswith("fast: ")
        assert networks_of(streams) == ["spare", "spare", "slow"]


async def test_connect_failure_names_every_network() -> None:
    async with greeter(("fast",), refused="fast") as port:
        with pytest.raises(PeerUnreachable) as error:
            await open_streams(order_of(port, MigrationOptions(streams=2, stripe=True)), OURS)

    for part in ("fast: node2 refused: no room", "spare: ", "slow: "):
        assert part in str(error.value)


async def test_page_streams_connect_without_waiting_for_each_other():
    loop = asyncio.get_running_loop()
    with ExitStack() as opened:
        listener = opened.enter_context(socket.create_server((THEIRS["fast"], 0)))
        listener.setblocking(False)

        all_page_streams = asyncio.Barrier(8)

        async def answer(sock):
            hello = await handshake.receive_expected(sock, StreamHello)
            if hello.stream:
                await all_page_streams.wait()
            await handshake.send_message(sock, StreamAccepted(A, hello.stream))

        order = order_of(listener.getsockname()[1], MigrationOptions(streams=8))
        async with asyncio.TaskGroup() as group:
            dialing = group.create_task(open_streams(order, OURS))
            for _ in range(9):  # the control stream need not be the first to connect
                sock, _ = await loop.sock_accept(listener)
                group.create_task(answer(opened.enter_context(sock)))

        assert networks_of(dialing.result()) == ["fast"] * 9

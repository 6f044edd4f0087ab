"""Control links with a cluster secret, over real sockets."""

import asyncio
import contextlib

import pytest

from protocol.auth.io.authenticator import HANDSHAKES_MAX, NotAuthenticated
from protocol.errors import PeerUnreachable
from protocol.io.link import open_link, serve_links
from protocol.messages import Echo
from tests.agent.migration.io.relay import Relay
from tests.support.auth import LoggingAuth, each_mismatch

WITHIN_S = 30.0


@contextlib.asynccontextmanager
async def echo_server(auth, **limits):
    received = []

    async def echo(link):
        async for message in link:
            received.append(message)
            await link.send(message)

    async with await serve_links("127.0.0.1", 0, echo, auth=auth, **limits) as server:
        yield (server.host, server.port), received


async def round_trip(address, auth):
    async with await open_link(*address) as link:
        await link.authenticate(auth, WITHIN_S)
        assert link.try_send(Echo(1))
        reply = await link.receive()
        auth.check_reply(reply, "server", address[0])
        return reply


async def read_to_end(reader):
    with contextlib.suppress(ConnectionError):
        await asyncio.wait_for(reader.read(), WITHIN_S)


@each_mismatch
async def test_a_mismatch_is_logged_once_on_both_sides_and_delivers_nothing(
    client_secret, server_secret, client_logs, server_logs
):
    client, server = LoggingAuth("client", client_secret), LoggingAuth("server", server_secret)
    async with echo_server(server) as (address, received):
        for _ in range(3):
            with pytest.raises(NotAuthenticated, match=client_logs):
                await round_trip(address, client)

        assert client_logs in await client.only_reason()
        assert server_logs in await server.only_reason()
        assert received == []


async def test_a_recorded_connection_cannot_be_replayed():
    server = LoggingAuth("server")
    async with echo_server(server) as (address, received), Relay("127.88.31.3", address) as relay:
        relay.received = bytearray()
        assert await round_trip((relay.address, address[1]), LoggingAuth("client")) == Echo(1)
        # The recording has both directions: leave out the challenge.
        hello_end = 4 + int.from_bytes(relay.received[:4], "big")
        challenge_end = hello_end + 4 + int.from_bytes(relay.received[hello_end:][:4], "big")

        reader, writer = await asyncio.open_connection(*address)
        with contextlib.closing(writer):
            writer.write(relay.received[:hello_end] + relay.received[challenge_end:])
            await read_to_end(reader)

        assert "replayed" in await server.only_reason()
        assert received == [Echo(1)]


async def test_idle_handshakes_are_evicted_so_members_can_connect():
    async with echo_server(LoggingAuth("server"), links_max=8) as (address, _):
        with contextlib.ExitStack() as opened:
            readers = []
            for _ in range(HANDSHAKES_MAX + 8):
                reader, writer = await asyncio.open_connection(*address)
                opened.callback(writer.close)
                readers.append(reader)

            await read_to_end(readers[7])
            assert await round_trip(address, LoggingAuth("client")) == Echo(1)


async def test_a_server_that_never_answers_times_out():
    async with await serve_links("127.0.0.1", 0, lambda _: asyncio.Event().wait()) as server:
        link = await open_link(server.host, server.port)
        with pytest.raises(PeerUnreachable, match="in time"):
            await link.authenticate(LoggingAuth("client"), 0.01)

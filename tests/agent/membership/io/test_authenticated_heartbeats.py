"""Heartbeat sockets with a cluster secret."""

import asyncio
import contextlib

import pytest

from agent.membership.io.heartbeat_socket import HeartbeatSockets
from protocol.messages import Heartbeat
from tests.support.auth import RIGHT, WRONG, LoggingAuth

HERE, THERE = {"lan": "127.88.31.1", "csv": "127.88.32.1"}, {"lan": "127.88.31.2"}
BEAT = Heartbeat("c", "a", "a-1", "b", 1, True, 1)
WITHIN_S = 30.0


@contextlib.asynccontextmanager
async def node(addresses, auth, port=0):
    batches = asyncio.Queue()
    with contextlib.closing(HeartbeatSockets(batches.put_nowait, auth=auth)) as sockets:
        await sockets.listen(addresses, port)
        yield sockets, batches


async def test_a_single_heartbeat_arrives_at_first_contact_and_after_a_restart():
    port = 0
    async with node(HERE, LoggingAuth("a")) as (here, _):
        for _ in range(2):
            async with node(THERE, LoggingAuth("b"), port) as (there, batches):
                port = there.port
                here.send("lan", "no address", port, BEAT)
                here.send("lan", THERE["lan"], 70_000, BEAT)
                here.send("lan", THERE["lan"], port, BEAT)

                (event,) = await asyncio.wait_for(batches.get(), WITHIN_S)

                assert (event.network, event.message) == ("lan", BEAT)


async def test_an_echo_is_answered_within_and_across_networks():
    async with node(HERE, LoggingAuth("a")) as (here, _), node(THERE, LoggingAuth("b")) as (to, _):
        for network in HERE:
            assert await here.echo(network, THERE["lan"], to.port, WITHIN_S) is not None


@pytest.mark.parametrize(
    ("secret", "a_logs", "b_logs"),
    [(WRONG, "differs", "differs"), (None, "a has none", "it has no cluster secret")],
)
async def test_a_mismatch_is_logged_once_on_both_sides(secret, a_logs, b_logs):
    a, b = LoggingAuth("a", secret), LoggingAuth("b", RIGHT)
    async with node(HERE, a) as (here, at_a), node(THERE, b) as (there, at_b):
        for _ in range(5):
            here.send("lan", THERE["lan"], there.port, BEAT)
            there.send("lan", HERE["lan"], here.port, BEAT)

        assert a_logs in await a.only_reason()
        assert b_logs in await b.only_reason()
        assert at_a.empty()
        assert at_b.empty()

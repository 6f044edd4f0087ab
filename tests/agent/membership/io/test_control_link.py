import asyncio
import contextlib
from collections.abc import AsyncIterator
from dataclasses import replace

import pytest

from agent.events import Event, LinkDown, LinkUp, MessageReceived
from agent.membership.io.control_link import CLOSED_UNANSWERED, ControlLink
from agent.membership.leader_discovery import WELCOME_TIMEOUT_S
from protocol.io.link import Link, serve_links
from protocol.messages import (
    Heartbeat,
    Hello,
    HelloRejected,
    Message,
    Ping,
    Welcome,
)
from protocol.names import (
    ClusterId,
    Endpoint,
    Incarnation,
    NetworkName,
    NodeName,
    Term,
    Timing,
    ViewNumber,
)
from protocol.version import UNSTATED_RELEASE, VERSION

WAIT_TIMEOUT_S = 20.0
HERE, THERE = "127.88.6.1", "127.88.6.250"
ENDPOINT = Endpoint(((NetworkName("lan"), HERE),), 1, 2)
HELLO = Hello(
    NodeName("node1"),
    Incarnation("a"),
    None,
    Term(0),
    ViewNumber(0),
    None,
    ENDPOINT,
    4096,
    tracker="map",
)


class Coordinator:
    """A fake coordinator that accepts links and hands them to the test."""

    def __init__(self) -> None:
        self.links: asyncio.Queue[Link] = asyncio.Queue()

    async def serve(self, link: Link) -> None:
        self.links.put_nowait(link)
        await asyncio.Event().wait()

    async def link(self) -> Link:
        return await asyncio.wait_for(self.links.get(), WAIT_TIMEOUT_S)


class Agent:
    def __init__(self, *addresses: tuple[str, str, int]) -> None:
        self.received: asyncio.Queue[Event] = asyncio.Queue()
        self.link = ControlLink(addresses, self._heard)
        self.running = asyncio.create_task(self.link.run())

    def _heard(self, event: Event) -> None:
        self.received.put_nowait(event)
        if isinstance(event, LinkUp):
            self.link.send(HELLO)

    async def next(self) -> Event:
        return await asyncio.wait_for(self.received.get(), WAIT_TIMEOUT_S)


@contextlib.asynccontextmanager
async def both(*before: tuple[str, str, int]) -> AsyncIterator[tuple[Agent, Coordinator]]:
    """An agent that tries the addresses `before`, then its coordinator's."""
    coordinator = Coordinator()
    async with await serve_links(THERE, 0, coordinator.serve) as server:
        agent = Agent(*before, (HERE, THERE, server.port))
        try:
            yield agent, coordinator
        finally:
            agent.running.cancel()
            await asyncio.gather(agent.running, return_exceptions=True)


async def next_message(link: Link) -> Message:
    return await asyncio.wait_for(link.receive(), WAIT_TIMEOUT_S)


async def test_link_binds_own_address_and_carries_messages_both_ways() -> None:
    async with both() as (agent, coordinator):
        link = await coordinator.link()
        assert await agent.next() == LinkUp()
        assert link.peer.startswith(HERE)
        assert await next_message(link) == HELLO

        ping = Ping(ClusterId("c"), Term(1), 1)
        await link.send(ping)
        assert await agent.next() == MessageReceived(ping)


async def test_closed_link_is_reported_and_reconnected() -> None:
    async with both() as (agent, coordinator):
        first = await coordinator.link()
        assert await agent.next() == LinkUp()

        await first.close()

        assert await agent.next() == LinkDown(CLOSED_UNANSWERED)
        assert await agent.next() == LinkUp()
        assert await next_message(await coordinator.link()) == HELLO


async def test_unreachable_coordinator_address_is_skipped() -> None:
    async with both((HERE, "127.88.6.249", 9)) as (agent, coordinator):
        await coordinator.link()
        assert await agent.next() == LinkUp()


async def test_unexpected_message_type_closes_link() -> None:
    async with both() as (agent, coordinator):
        link = await coordinator.link()
        await agent.next()
        beat = Heartbeat(
            ClusterId("c"),
            NodeName("node2"),
            Incarnation("b"),
            NodeName("node1"),
            1,
            hears_peer=True,
            view=ViewNumber(1),
        )
        await link.send(beat)
        down = await agent.next()
        assert isinstance(down, LinkDown)
        assert "Heartbeat" in down.reason


async def test_disconnect_closes_link_and_reconnects() -> None:
    async with both() as (agent, coordinator):
        await coordinator.link()
        await agent.next()

        agent.link.disconnect()

        assert await agent.next() == LinkDown("this node closed the link")
        assert await agent.next() == LinkUp()
        link = await coordinator.link()
        await link.send(HelloRejected("go"))
        assert await agent.next() == MessageReceived(HelloRejected("go"))


async def test_send_queue_overflow_closes_link() -> None:
    async with both() as (agent, coordinator):
        await coordinator.link()
        await agent.next()

        long = replace(HELLO, node=NodeName("n" * 4000))
        while not agent.link._disconnect_requested.is_set():
            agent.link.send(long)

        assert await agent.next() == LinkDown("this node closed the link")
        assert await agent.next() == LinkUp()


async def test_message_sent_without_link_is_dropped() -> None:
    async with both() as (agent, coordinator):
        agent.link.send(HELLO)
        agent.link.disconnect()
        link = await coordinator.link()
        assert await agent.next() == LinkUp()
        assert await next_message(link) == HELLO
        assert agent.received.empty()


class Turning(Coordinator):
    """A follower coordinator that rejects every Hello."""

    async def serve(self, link: Link) -> None:
        await link.receive()
        await link.send(HelloRejected("c2 leads."))


async def test_rejection_by_follower_moves_on_to_next_coordinator() -> None:
    async with await serve_links("127.88.6.249", 0, Turning().serve) as follower:
        async with both((HERE, "127.88.6.249", follower.port)) as (agent, coordinator):
            assert await agent.next() == LinkUp()
            assert await agent.next() == MessageReceived(HelloRejected("c2 leads."))
            assert isinstance(await agent.next(), LinkDown)
            await coordinator.link()
            assert await agent.next() == LinkUp()


MEMBER = replace(HELLO, cluster=ClusterId("c"))


async def test_leader_idle_timeout_moves_on_to_next_coordinator() -> None:
    frozen = Coordinator()
    async with await serve_links("127.88.6.249", 0, frozen.serve) as server:
        async with both((HERE, "127.88.6.249", server.port)) as (agent, coordinator):
            link = await frozen.link()
            assert await agent.next() == LinkUp()
            agent.link.send(MEMBER)
            timing = Timing(delay_s=0.1)
            welcome = Welcome(ClusterId("c"), Term(1), Incarnation("a"), timing)
            await link.send(welcome)
            assert await agent.next() == MessageReceived(welcome)
            down = await agent.next()
            assert isinstance(down, LinkDown)
            assert "no message from the coordinator" in down.reason
            await coordinator.link()


async def test_unclustered_node_has_no_welcome_timeout() -> None:
    silent = Coordinator()
    async with await serve_links("127.88.6.249", 0, silent.serve) as server:
        async with both((HERE, "127.88.6.249", server.port)) as (agent, coordinator):
            link = await silent.link()
            assert await agent.next() == LinkUp()
            assert await next_message(link) == HELLO
            with pytest.raises(TimeoutError):
                await asyncio.wait_for(agent.received.get(), 2 * WELCOME_TIMEOUT_S)
            assert coordinator.links.empty()


async def test_welcome_holds_only_for_its_link():
    async with both() as (agent, coordinator):
        link = await coordinator.link()
        await agent.next()
        await link.send(Welcome(ClusterId("c"), Term(1), Incarnation("a"), Timing()))
        await agent.next()
        assert agent.link.is_welcomed

        await link.close()
        await agent.next()

        assert await agent.next() == LinkUp()
        assert not agent.link.is_welcomed


async def test_link_that_closes_without_an_answer_names_both_releases():
    async with both() as (agent, coordinator):
        link = await coordinator.link()
        await agent.next()
        await next_message(link)

        await link.close()

        reason = (await agent.next()).reason
        assert UNSTATED_RELEASE in reason
        assert VERSION in reason

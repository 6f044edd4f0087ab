"""An outbox sends immediately when its queue is empty, and always in order."""

import asyncio
import contextlib
from collections.abc import AsyncIterator

import pytest

from protocol.errors import PeerUnreachable, ProtocolError
from protocol.io.link import Link, open_link, serve_links
from protocol.io.outbox import Outbox
from protocol.messages import Message, Ping
from protocol.names import ClusterId, Term

WAIT_TIMEOUT_S = 10.0


def ping(seq: int, padding: int = 0) -> Ping:
    return Ping(ClusterId("lab" + "x" * padding), Term(1), seq)


@contextlib.asynccontextmanager
async def sending(got: "asyncio.Queue[Message]") -> AsyncIterator[tuple[Link, Outbox[Ping]]]:
    """Yield a link and its outbox; the peer puts what it receives into `got`."""

    async def collect(link: Link) -> None:
        async for message in link:
            got.put_nowait(message)

    async with (
        await serve_links("127.0.0.1", 0, collect) as server,
        await open_link("127.0.0.1", server.port) as link,
    ):
        yield link, Outbox(link)


async def test_message_is_sent_immediately_without_sender_task() -> None:
    got: asyncio.Queue[Message] = asyncio.Queue()
    async with sending(got) as (_, outbox):
        outbox.put(ping(1))

        assert await asyncio.wait_for(got.get(), WAIT_TIMEOUT_S) == ping(1)
        assert len(outbox) == 0


async def test_message_queues_behind_pending_ones_in_order() -> None:
    got: asyncio.Queue[Message] = asyncio.Queue()
    async with sending(got) as (_, outbox):
        many: list[Ping] = []
        while len(outbox) < 3:
            many.append(ping(len(many), 4000))
            outbox.put(many[-1])

        sent = asyncio.create_task(outbox.run())
        outbox.put(ping(-1 & 0xFFFF))
        outbox.close()
        await asyncio.wait_for(sent, WAIT_TIMEOUT_S)

        async with asyncio.timeout(WAIT_TIMEOUT_S):
            assert [await got.get() for _ in range(len(many) + 1)] == [*many, ping(0xFFFF)]


async def test_unencodable_message_raises_in_sender_task() -> None:
    async with sending(asyncio.Queue()) as (_, outbox):
        outbox.put(ping(1, 5000))

        with pytest.raises(ProtocolError):
            await asyncio.wait_for(outbox.run(), WAIT_TIMEOUT_S)


async def test_closed_link_raises_in_sender_task() -> None:
    async with sending(asyncio.Queue()) as (link, outbox):
        await link.close()
        outbox.put(ping(1))

        with pytest.raises(PeerUnreachable):
            await asyncio.wait_for(outbox.run(), WAIT_TIMEOUT_S)

"""What is said over a link goes at once where nothing waits, and never out of order."""

import asyncio
import contextlib
from collections.abc import AsyncIterator

import pytest

from protocol.errors import PeerUnreachable, ProtocolError
from protocol.io.link import Link, open_link, serve_links
from protocol.io.outbox import Outbox
from protocol.messages import Message, Ping
from protocol.names import ClusterId, Term

PATIENCE_S = 10.0


def ping(seq: int, padding: int = 0) -> Ping:
    return Ping(ClusterId("lab" + "x" * padding), Term(1), seq)


@contextlib.asynccontextmanager
async def sending(got: "asyncio.Queue[Message]") -> AsyncIterator[tuple[Link, Outbox[Ping]]]:
    """A link whose other end collects what comes, and an outbox of it that is sent."""

    async def collect(link: Link) -> None:
        async for message in link:
            got.put_nowait(message)

    async with (
        await serve_links("127.0.0.1", 0, collect) as server,
        await open_link("127.0.0.1", server.port) as link,
    ):
        yield link, Outbox(link)


async def test_a_word_goes_without_anybody_who_sends_what_waits() -> None:
    got: asyncio.Queue[Message] = asyncio.Queue()
    async with sending(got) as (_, outbox):
        outbox.put(ping(1))

        assert await asyncio.wait_for(got.get(), PATIENCE_S) == ping(1)
        assert len(outbox) == 0


async def test_what_comes_behind_words_that_wait_waits_too() -> None:
    got: asyncio.Queue[Message] = asyncio.Queue()
    async with sending(got) as (_, outbox):
        many: list[Ping] = []
        while len(outbox) < 3:
            many.append(ping(len(many), 4000))
            outbox.put(many[-1])

        sent = asyncio.create_task(outbox.run())
        outbox.put(ping(-1 & 0xFFFF))
        outbox.close()
        await asyncio.wait_for(sent, PATIENCE_S)

        async with asyncio.timeout(PATIENCE_S):
            assert [await got.get() for _ in range(len(many) + 1)] == [*many, ping(0xFFFF)]


async def test_what_no_frame_can_hold_is_told_by_who_sends() -> None:
    async with sending(asyncio.Queue()) as (_, outbox):
        outbox.put(ping(1, 5000))

        with pytest.raises(ProtocolError):
            await asyncio.wait_for(outbox.run(), PATIENCE_S)


async def test_a_link_that_has_ended_is_told_by_who_sends() -> None:
    async with sending(asyncio.Queue()) as (link, outbox):
        await link.close()
        outbox.put(ping(1))

        with pytest.raises(PeerUnreachable):
            await asyncio.wait_for(outbox.run(), PATIENCE_S)

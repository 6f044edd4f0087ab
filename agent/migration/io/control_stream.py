"""The control stream of an attempt: ordered messages in both directions."""

import asyncio
from collections.abc import Callable
from typing import get_args

from agent.events import Event, PeerLost, PeerSaid
from agent.migration.reconnect_events import CopyBroke
from protocol.errors import PeerUnreachable, ProtocolError
from protocol.io.link import Link
from protocol.io.outbox import Outbox
from protocol.messages import MigrationMessage
from protocol.names import AttemptId

CLOSE_WITHIN_S = 2.0
"""How long the peer has to read the last messages before the connection is closed anyway."""


class Talk:
    """Stream 0 of an attempt. Received messages are passed to `feed`.

    If the stream fails, it emits one event: `ConnectionBroken`, or `PeerLost` after a protocol
    violation, from which reconnecting cannot recover.
    """

    def __init__(
        self,
        attempt: AttemptId,
        link: Link,
        feed: Callable[[Event], None],
        close_within_s: float = CLOSE_WITHIN_S,
    ) -> None:
        self._attempt = attempt
        self._link = link
        self._feed = feed
        self._close_within_s = close_within_s
        self._outbox: Outbox[MigrationMessage] = Outbox(link)
        self._closing = asyncio.Event()

    def say(self, message: MigrationMessage) -> None:
        self._outbox.say(message)

    def close(self) -> None:
        """Flush the queued messages, then close the connection."""
        self._outbox.end()
        self._closing.set()

    async def run(self) -> None:
        """Run until `close` is called or the peer disconnects."""
        hearing = asyncio.create_task(self._hear())
        saying = asyncio.create_task(self._say())
        closing = asyncio.create_task(self._closing.wait())
        ending = None
        try:
            done, _ = await asyncio.wait(
                {hearing, saying, closing}, return_when=asyncio.FIRST_COMPLETED
            )
            if closing in done:
                await asyncio.wait({saying}, timeout=self._close_within_s)
            else:
                ending = next(task for task in (hearing, saying) if task in done).result()
        finally:
            for task in (hearing, saying, closing):
                task.cancel()
            await asyncio.gather(hearing, saying, closing, return_exceptions=True)
            await self._link.close()
        if ending is not None:
            self._feed(ending)

    async def _hear(self) -> Event:
        try:
            async for message in self._link:
                if not isinstance(message, get_args(MigrationMessage)):
                    said = f"it sent {type(message).__name__}, which is not a migration message"
                    return PeerLost(self._attempt, said)
                self._feed(PeerSaid(self._attempt, message))
        except ProtocolError as error:
            return PeerLost(self._attempt, str(error))
        except PeerUnreachable as error:
            return CopyBroke(self._attempt, str(error))
        return CopyBroke(self._attempt, "it closed the connection")

    async def _say(self) -> Event | None:
        try:
            await self._outbox.sent()
        except PeerUnreachable as error:
            return CopyBroke(self._attempt, str(error))
        return None

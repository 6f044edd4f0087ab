"""The control stream of an attempt: ordered messages in both directions."""

import asyncio
from collections.abc import Callable
from typing import get_args

from agent.events import Event, PeerLost, PeerMessageReceived
from agent.migration.reconnect_events import ConnectionBroken
from protocol.errors import PeerUnreachable, ProtocolError
from protocol.io.link import Link
from protocol.io.outbox import Outbox
from protocol.messages import MigrationMessage
from protocol.names import AttemptId

CLOSE_TIMEOUT_S = 2.0
"""How long the peer has to read the last messages before the connection is closed anyway."""


class ControlStream:
    """Stream 0 of an attempt. Received messages are passed to `feed`.

    If the stream fails, it emits one event: `ConnectionBroken`, or `PeerLost` after a protocol
    violation, from which reconnecting cannot recover.
    """

    def __init__(
        self,
        attempt: AttemptId,
        link: Link,
        feed: Callable[[Event], None],
        close_timeout_s: float = CLOSE_TIMEOUT_S,
    ) -> None:
        self._attempt = attempt
        self._link = link
        self._feed = feed
        self._close_timeout_s = close_timeout_s
        self._outbox: Outbox[MigrationMessage] = Outbox(link)
        self._closing = asyncio.Event()

    def send(self, message: MigrationMessage) -> None:
        self._outbox.put(message)

    def close(self) -> None:
        """Flush the queued messages, then close the connection."""
        self._outbox.close()
        self._closing.set()

    async def run(self) -> None:
        """Run until `close` is called or the peer disconnects."""
        receiving = asyncio.create_task(self._receive_loop())
        sending = asyncio.create_task(self._send_loop())
        closing = asyncio.create_task(self._closing.wait())
        failure = None
        try:
            done, _ = await asyncio.wait(
                {receiving, sending, closing}, return_when=asyncio.FIRST_COMPLETED
            )
            if closing in done:
                await asyncio.wait({sending}, timeout=self._close_timeout_s)
            else:
                failure = next(task for task in (receiving, sending) if task in done).result()
        finally:
            for task in (receiving, sending, closing):
                task.cancel()
            await asyncio.gather(receiving, sending, closing, return_exceptions=True)
            await self._link.close()
        if failure is not None:
            self._feed(failure)

    async def _receive_loop(self) -> Event:
        try:
            async for message in self._link:
                if not isinstance(message, get_args(MigrationMessage)):
                    reason = f"it sent {type(message).__name__}, which is not a migration message"
                    return PeerLost(self._attempt, reason)
                self._feed(PeerMessageReceived(self._attempt, message))
        except ProtocolError as error:
            return PeerLost(self._attempt, str(error))
        except PeerUnreachable as error:
            return ConnectionBroken(self._attempt, str(error))
        return ConnectionBroken(self._attempt, "it closed the connection")

    async def _send_loop(self) -> Event | None:
        try:
            await self._outbox.run()
        except PeerUnreachable as error:
            return ConnectionBroken(self._attempt, str(error))
        return None

"""An ordered send queue for one link, with a fast path while the queue is empty."""

import asyncio
from typing import Generic, TypeVar

from protocol.io.link import Link
from protocol.messages import Message

M = TypeVar("M", bound=Message)


class Outbox(Generic[M]):
    """Call `put` from the link's event loop, and keep `run` running in a task.

    If nothing is queued, `put` writes the message immediately, without waking another task.
    """

    def __init__(self, link: Link) -> None:
        self._link = link
        self._queue: asyncio.Queue[M | None] = asyncio.Queue()
        self._unsent = 0

    def __len__(self) -> int:
        """Return the number of queued messages."""
        return self._queue.qsize()

    def put(self, message: M) -> None:
        if self._unsent == 0 and self._link.try_send(message):
            return
        self._unsent += 1
        self._queue.put_nowait(message)

    def close(self) -> None:
        """Make `run` return once all queued messages are sent."""
        self._queue.put_nowait(None)

    async def run(self) -> None:
        """Send queued messages until `close`. Raises the same errors as `Link.send`."""
        while (message := await self._queue.get()) is not None:
            await self._link.send(message)
            self._unsent -= 1

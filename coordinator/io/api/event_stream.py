"""Server-sent events, delivered to each subscriber at the rate at which it reads.

There are no per-subscriber queues. For the event log a subscriber has only a cursor, and the next
events come from a cache of recent ones or from the store. Migration progress and status updates are
coalesced: a subscriber gets only the latest.
"""

import asyncio
import contextlib
import json
from collections import deque
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from typing import Any

import structlog
from aiohttp import web
from aiohttp_sse import EventSourceResponse

from coordinator.io.api import log_query
from coordinator.io.api.log_query import ALL, LogFilter
from coordinator.io.api.schemas import from_status
from coordinator.status.snapshot import Picture
from coordinator.store.interface import Store
from protocol.errors import StoreError, StoreIndefinite
from protocol.names import AttemptId

KEPT_EVENTS = 1000
PAGE_EVENTS = 256
SUBSCRIBERS_MAX = 64
PULSE_S = 0.1
"""The minimum interval between status updates, and between progress updates of one attempt."""

REST_TIMES = 9
REST_S_MAX = 1.0
"""A snapshot of a large cluster is slow to build.

After each one the stream idles for `IDLE_FACTOR` times as long as it took, up to this limit.
"""

KEEPALIVE_S = 10.0
SEND_TIMEOUT_S = 30.0
"""A subscriber that reads nothing for this long is disconnected. It can resume from its last id."""

STATE = "state"


def words(data: Any) -> str:
    return json.dumps(data, separators=(",", ":"), ensure_ascii=False)


@dataclass(slots=True, eq=False)
class _Subscriber:
    """One client.

    `cursor` is the index of the last event sent; `updates` holds the latest unsent status and
    progress.
    """

    at: int
    news: dict[str | AttemptId, str] = field(default_factory=dict)
    wake: asyncio.Event = field(default_factory=asyncio.Event)


class Feed:
    """Observes the driver and publishes to all subscribers. Start `run` alongside the driver."""

    def __init__(self, store: Store, picture: Callable[[], Picture]) -> None:
        self._store = store
        self.picture = picture
        self._log = structlog.get_logger(part="feed")
        self._subscribers: set[_Subscriber] = set()
        self._kept: deque[dict[str, Any]] = deque(maxlen=KEPT_EVENTS)
        self._longer = asyncio.Event()
        self._moved = asyncio.Event()
        self._attempts: set[AttemptId] = set()
        self._state = ""
        self._closed = False

    # Observer callbacks. They must not block.

    def changed(self) -> None:
        if self._subscribers:
            self._moved.set()

    def written(self) -> None:
        if self._subscribers:
            self._longer.set()

    def progressed(self, attempt: AttemptId) -> None:
        if self._subscribers:
            self._attempts.add(attempt)
            self._moved.set()

    # Publishing

    async def run(self) -> None:
        async with asyncio.TaskGroup() as group:
            group.create_task(self._tell_events())
            group.create_task(self._tell_news())

    def close(self) -> None:
        """End every stream."""
        self._closed = True
        for subscriber in self._subscribers:
            subscriber.wake.set()

    @property
    def full(self) -> bool:
        return len(self._subscribers) >= SUBSCRIBERS_MAX

    async def newest(self) -> int:
        """Return the index of the newest event, or 0 if there is none."""
        return await log_query.newest_index(self._store)

    async def after(self, index: int, limit: int = PAGE_EVENTS) -> list[dict[str, Any]]:
        """Read the events after event `index` from the store, oldest first."""
        return await log_query.following(self._store, index, limit)

    async def select(
        self, after: int | None, limit: int, wanted: LogFilter = ALL
    ) -> list[dict[str, Any]]:
        """Return matching events, oldest first: those after index `after`, or else the newest."""
        if after is None:
            return await log_query.newest(self._store, limit, wanted)
        return await log_query.following(self._store, after, limit, wanted)

    async def serve(self, request: web.Request, after: int | None) -> web.StreamResponse:
        """Stream events after index `after`, or from now on, until either side closes."""
        last = request.headers.get(EventSourceResponse.DEFAULT_LAST_EVENT_HEADER, "")
        if last.isascii() and last.isdigit() and len(last) <= 12:
            after = int(last)
        stream = EventSourceResponse(send_timeout=SEND_TIMEOUT_S, ping_interval=KEEPALIVE_S)
        with self._subscribed() as subscriber:
            # Subscribe first, so that a concurrent write wakes this subscriber.
            subscriber.at = await self.newest() if after is None else after
            await stream.prepare(request)
            with contextlib.suppress(ConnectionResetError, TimeoutError):
                async with stream:
                    await self._tell(stream, subscriber)
        return stream

    @contextlib.contextmanager
    def _subscribed(self) -> Iterator[_Subscriber]:
        subscriber = _Subscriber(0)
        if not self._subscribers:
            self._kept.clear()  # not updated while there were no subscribers
            self._longer.set()
        self._state = ""  # forces the next update to send the status to everyone
        self._moved.set()
        subscriber.wake.set()
        self._subscribers.add(subscriber)
        try:
            yield subscriber
        finally:
            self._subscribers.discard(subscriber)

    async def _tell(self, stream: EventSourceResponse, to: _Subscriber) -> None:
        while not self._closed:
            await to.wake.wait()
            to.wake.clear()
            try:
                while events := await self._next(to.at):
                    for event in events:
                        await stream.send(words(event), str(event["index"]), "event")
                        to.at = event["index"]
                    if self._closed:
                        return
            except (StoreError, StoreIndefinite) as exc:
                self._log.error("store-failed", reason=str(exc))
                await stream.send(words({"after": to.at}), event="gap")
                return
            news, to.news = to.news, {}
            for what, data in news.items():
                await stream.send(data, event=STATE if what == STATE else "progress")

    async def _next(self, index: int) -> list[dict[str, Any]]:
        """Return the next events, from the cache if it reaches back far enough."""
        if not self._kept or self._kept[0]["index"] > index + 1:
            return await self.after(index)
        skipped = index + 1 - self._kept[0]["index"]
        return [self._kept[i] for i in range(skipped, min(len(self._kept), skipped + PAGE_EVENTS))]

    async def _tell_events(self) -> None:
        """Read new log events once for all subscribers, then wake them."""
        while True:
            await self._longer.wait()
            self._longer.clear()
            try:
                await self._keep_newest()
            except (StoreError, StoreIndefinite) as exc:
                self._log.error("store-failed", reason=str(exc))
            for subscriber in self._subscribers:
                subscriber.wake.set()

    async def _keep_newest(self) -> None:
        if not self._kept:
            self._kept.extend(await self.after(max(0, await self.newest() - PAGE_EVENTS)))
        while self._kept and (page := await self.after(self._kept[-1]["index"])):
            self._kept.extend(page)

    async def _tell_news(self) -> None:
        loop = asyncio.get_running_loop()
        while True:
            await self._moved.wait()
            self._moved.clear()
            began_s = loop.time()
            news = self._news()
            for subscriber in self._subscribers:
                subscriber.news.update(news)
                subscriber.wake.set()
            rest_s = min(REST_TIMES * (loop.time() - began_s), REST_S_MAX)
            await asyncio.sleep(max(PULSE_S, rest_s))

    def _news(self) -> dict[str | AttemptId, str]:
        picture = self.picture()
        moved, self._attempts = self._attempts, set()
        news: dict[str | AttemptId, str] = {}
        for data in picture.attempts:
            if data["attempt"] in moved:
                news[AttemptId(data["attempt"])] = words(from_status.attempt(data))
        state = words(from_status.status(picture))
        if state != self._state:
            self._state = news[STATE] = state
        return news

"""Server-sent events, delivered to each subscriber at the rate at which it reads.

There are no per-subscriber queues. For the event log a subscriber has only a cursor, and the next
events come from a cache of recent ones or from the store. Migration progress and status updates are
coalesced: a subscriber gets only the latest.
"""

import asyncio
import contextlib
import json
from bisect import bisect_right
from collections import deque
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass, field
from typing import Any

import structlog
from aiohttp import web
from aiohttp_sse import EventSourceResponse

from coordinator.eventlog.io import log_query
from coordinator.eventlog.io.log_query import ALL, LogFilter
from coordinator.io.api.pacing import Pacer
from coordinator.status.io import from_status
from coordinator.status.snapshot import StatusSnapshot
from coordinator.store.interface import Store
from protocol.errors import StoreError, StoreIndefinite
from protocol.names import AttemptId

CACHED_EVENTS = 1000
PAGE_EVENTS = 256
SUBSCRIBERS_MAX = 64
UPDATE_INTERVAL_S = 0.1
"""The minimum interval between status updates, and between progress updates of one attempt."""

IDLE_FACTOR = 9
IDLE_MAX_S = 1.0
"""The status of a large cluster takes a while to build and encode.

After each update the stream idles for `IDLE_FACTOR` times as long as it took, up to this limit.
"""

KEEPALIVE_S = 10.0
SEND_TIMEOUT_S = 30.0
"""A subscriber that reads nothing for this long is disconnected. It can resume from its last id."""

STATE = "state"
STATE_FORMS = {"full": from_status.status, "summary": from_status.summary}
"""The forms in which a subscriber can get the status. With any other it gets none."""


def to_json(data: Any) -> str:
    return json.dumps(data, separators=(",", ":"), ensure_ascii=False)


@dataclass(slots=True, eq=False)
class _Subscriber:
    """One client.

    `cursor` is the index of the last event sent; `updates` holds the latest unsent status and
    progress.
    """

    cursor: int
    state_form: str
    updates: dict[str | AttemptId, str] = field(default_factory=dict)
    wake: asyncio.Event = field(default_factory=asyncio.Event)


class EventStream:
    """Observes the driver and publishes to all subscribers. Start `run` alongside the driver."""

    def __init__(self, store: Store, snapshot: Callable[[], StatusSnapshot]) -> None:
        self.store = store
        self.snapshot = snapshot
        self.pacer = Pacer(snapshot)
        self._log = structlog.get_logger(part="feed")
        self._subscribers: set[_Subscriber] = set()
        self._recent: deque[dict[str, Any]] = deque(maxlen=CACHED_EVENTS)
        self._log_grew = asyncio.Event()
        self._state_changed = asyncio.Event()
        self._attempts: set[AttemptId] = set()
        self._states: dict[str, dict[str, Any]] = {}
        """The status that was published last, by form."""

        self._closed = False

    # Observer callbacks. They must not block.

    def on_change(self) -> None:
        if self._subscribers:
            self._state_changed.set()

    def on_write(self) -> None:
        if self._subscribers:
            self._log_grew.set()

    def on_progress(self, attempt: AttemptId) -> None:
        if self._subscribers:
            self._attempts.add(attempt)
            self._state_changed.set()

    # Publishing

    async def run(self) -> None:
        async with asyncio.TaskGroup() as group:
            group.create_task(self._publish_events())
            group.create_task(self._publish_updates())

    def close(self) -> None:
        """End every stream."""
        self._closed = True
        for subscriber in self._subscribers:
            subscriber.wake.set()

    @property
    def is_full(self) -> bool:
        return len(self._subscribers) >= SUBSCRIBERS_MAX

    async def newest_index(self) -> int:
        """Return the index of the newest event, or 0 if there is none."""
        return await log_query.newest_index(self.store)

    async def events_after(self, index: int, limit: int = PAGE_EVENTS) -> list[dict[str, Any]]:
        """Read the events after event `index` from the store, oldest first."""
        return await log_query.read_after(self.store, index, limit)

    async def select(
        self, after: int | None, limit: int, log_filter: LogFilter = ALL
    ) -> list[dict[str, Any]]:
        """Return matching events, oldest first: those after index `after`, or else the newest."""
        if after is None:
            return await log_query.read_newest(self.store, limit, log_filter)
        return await log_query.read_after(self.store, after, limit, log_filter)

    async def serve(
        self, request: web.Request, after: int | None, state_form: str = "full"
    ) -> web.StreamResponse:
        """Stream events after index `after`, or from now on, until either side closes."""
        last = request.headers.get(EventSourceResponse.DEFAULT_LAST_EVENT_HEADER, "")
        if last.isascii() and last.isdigit() and len(last) <= 12:
            after = int(last)
        stream = EventSourceResponse(send_timeout=SEND_TIMEOUT_S, ping_interval=KEEPALIVE_S)
        with self._subscribe(state_form) as subscriber:
            # Subscribe first, so that a concurrent write wakes this subscriber.
            subscriber.cursor = await self.newest_index() if after is None else after
            await stream.prepare(request)
            with contextlib.suppress(ConnectionResetError, TimeoutError):
                async with stream:
                    resume_after = await self._find_gap(after)
                    if resume_after is None:
                        await self._send_to(stream, subscriber)
                    else:
                        await stream.send(to_json({"after": resume_after}), event="gap")
        return stream

    async def _find_gap(self, after: int | None) -> int | None:
        """Return where to resume if the log cannot be continued after `after`, otherwise None.

        An index beyond the end belongs to another log, such as the one before a restore.
        """
        if not after:
            return None
        try:
            newest = await self.newest_index()
        except (StoreError, StoreIndefinite) as exc:
            self._log.error("store-failed", reason=str(exc))
            return after
        return newest if after > newest else None

    @contextlib.contextmanager
    def _subscribe(self, state_form: str) -> Iterator[_Subscriber]:
        subscriber = _Subscriber(0, state_form)
        if not self._subscribers:
            self._recent.clear()  # not updated while there were no subscribers
            self._log_grew.set()
        self._states.pop(state_form, None)  # forces the next update to send the status
        self._state_changed.set()
        subscriber.wake.set()
        self._subscribers.add(subscriber)
        try:
            yield subscriber
        finally:
            self._subscribers.discard(subscriber)

    async def _send_to(self, stream: EventSourceResponse, subscriber: _Subscriber) -> None:
        while not self._closed:
            await subscriber.wake.wait()
            subscriber.wake.clear()
            try:
                while events := await self._next_events(subscriber.cursor):
                    for event in events:
                        await stream.send(to_json(event), str(event["index"]), "event")
                        subscriber.cursor = event["index"]
                    if self._closed:
                        return
            except (StoreError, StoreIndefinite) as exc:
                self._log.error("store-failed", reason=str(exc))
                await stream.send(to_json({"after": subscriber.cursor}), event="gap")
                return
            updates, subscriber.updates = subscriber.updates, {}
            for key, data in updates.items():
                await stream.send(data, event=STATE if key == STATE else "progress")

    async def _next_events(self, index: int) -> list[dict[str, Any]]:
        """Return the next events, from the cache if it reaches back far enough."""
        if not self._recent or self._recent[0]["index"] > index + 1:
            return await self.events_after(index)
        # Not by subtraction: retention may have deleted events before they were cached.
        skipped = bisect_right(self._recent, index, key=lambda event: event["index"])
        return [
            self._recent[i] for i in range(skipped, min(len(self._recent), skipped + PAGE_EVENTS))
        ]

    async def _publish_events(self) -> None:
        """Read new log events once for all subscribers, then wake them."""
        while True:
            await self._log_grew.wait()
            self._log_grew.clear()
            try:
                await self._refresh_cache()
            except (StoreError, StoreIndefinite) as exc:
                self._log.error("store-failed", reason=str(exc))
            for subscriber in self._subscribers:
                subscriber.wake.set()

    async def _refresh_cache(self) -> None:
        if not self._recent:
            self._recent.extend(
                await self.events_after(max(0, await self.newest_index() - PAGE_EVENTS))
            )
        while self._recent and (page := await self.events_after(self._recent[-1]["index"])):
            self._recent.extend(page)

    async def _publish_updates(self) -> None:
        loop = asyncio.get_running_loop()
        while True:
            await self._state_changed.wait()
            self._state_changed.clear()
            began_s = loop.time()
            self._publish_progress()
            for form in STATE_FORMS.keys() & {
                subscriber.state_form for subscriber in self._subscribers
            }:
                with contextlib.suppress(StoreError):  # reading the store is a change: we retry
                    await self._publish_state(form)
            idle_s = min(IDLE_FACTOR * (loop.time() - began_s), IDLE_MAX_S)
            await asyncio.sleep(max(UPDATE_INTERVAL_S, idle_s))

    def _publish_progress(self) -> None:
        progressed, self._attempts = self._attempts, set()
        for number in sorted(progressed):
            if (data := self.snapshot().attempt(number)) is not None:
                self._offer(self._subscribers, number, to_json(data))

    async def _publish_state(self, form: str) -> None:
        state = STATE_FORMS[form](await self.pacer.caught_up())
        if state != self._states.get(form):  # quick: unchanged lists are the same objects
            self._states[form] = state
            text = "".join((await self.pacer.encode(state)).pieces)
            self._offer(
                (subscriber for subscriber in self._subscribers if subscriber.state_form == form),
                STATE,
                text,
            )

    def _offer(self, subscribers: Iterable[_Subscriber], key: str | AttemptId, data: str) -> None:
        for subscriber in subscribers:
            subscriber.updates[key] = data
            subscriber.wake.set()

"""The driver of the coordinator's core: it executes the core's actions and feeds it events."""

import asyncio
import itertools
from collections.abc import Callable
from typing import Protocol

import structlog

from coordinator.actions import (
    Action,
    Answer,
    CloseLink,
    PublishProgress,
    ReadRows,
    Send,
    TakeTerm,
    Transact,
)
from coordinator.core import CoordinatorCore
from coordinator.events import (
    Answered,
    Asked,
    Event,
    LinkClosed,
    LinkId,
    Met,
    RequestId,
    RowsRead,
    Said,
    StoreFailed,
    TermTaken,
    Tick,
    WorkId,
)
from coordinator.multicluster.neighbours import Neighbours
from coordinator.requests import Declined, Request, Response, Unknown
from coordinator.status.snapshot import Picture
from coordinator.store.interface import Applied, Indefinite, Row, Store, Txn
from protocol.errors import PeerUnreachable, ProtocolError, StoreError, StoreIndefinite
from protocol.io.clock import boottime
from protocol.io.link import Link
from protocol.io.outbox import Outbox
from protocol.io.realtime import Haste
from protocol.messages import FromAgent, Message, ToAgent
from protocol.names import AttemptId

UNSENT_MESSAGES_MAX = 1000
"""An agent with more unsent messages than this is disconnected.

It reconnects and reports its state again.
"""

ROWS_AT_ONCE = 1000

TIMER_S_MAX = 1.0
"""Event loop timers stop while the machine is suspended, but the lease clock keeps running."""

HASTE_S_MAX = 0.1
"""The longest real-time boost.

Longer than an agent's, because it starts while a post-copy sends its discard bitmap and is mostly
spent waiting.
"""

STOPPING = Declined(503, "stopping", "The coordinator is shutting down. Retry when it is back.")
LEFT_OPEN = Unknown(
    "The coordinator stopped before the outcome was known. Check whether the operation took effect."
)


class Onlooker(Protocol):
    """A listener for changes in the driver.

    Its methods must not block or call back into the driver.
    """

    def changed(self) -> None:
        """Called after every event; the status snapshot may have changed."""

    def written(self) -> None:
        """Called after every store transaction; the event log may have grown."""

    def progressed(self, attempt: AttemptId) -> None: ...


class Occupant(Protocol):
    """The server of operator requests and agent links: a leader's driver, or a follower."""

    def picture(self) -> Picture: ...

    async def ask(self, request: Request) -> Response: ...

    async def serve(self, link: Link) -> None: ...


class Driver:
    """Connects one core to its store, its agents and its operators.

    All state changes happen in `_dispatch`, on the event loop, one event at a time. An exception in
    the core ends `run`, because a leader with inconsistent state must not keep leading.
    """

    def __init__(
        self,
        core: CoordinatorCore,
        store: Store,
        leader: str,
        clock: Callable[[], float] = boottime,
    ) -> None:
        self.core = core
        self.store = store
        self.leader = leader
        self._onlooker: Onlooker | None = None
        self._seen: Picture | None = None
        self._clock = clock
        self._log = structlog.get_logger(part="coordinator")
        self._loop = asyncio.get_running_loop()
        self._group = asyncio.TaskGroup()
        self._begun = asyncio.Event()
        self._end: asyncio.Future[None] = self._loop.create_future()
        self._timer: asyncio.Handle | None = None
        self._tick_at = 0.0
        self._haste = Haste(HASTE_S_MAX)
        self._link_ids = itertools.count(1)
        self._request_ids = itertools.count(1)
        self._outboxes: dict[LinkId, Outbox[ToAgent]] = {}
        self._answers: dict[RequestId, asyncio.Future[Response]] = {}

    def watched_by(self, onlooker: Onlooker) -> None:
        self._onlooker = onlooker

    def picture(self) -> Picture:
        """Return the core's status snapshot, cached until the next event."""
        if self._seen is None:
            self._seen = self.core.picture()
        return self._seen

    async def run(self) -> None:
        """Lead, or try to, until `stop` is called.

        Links and requests that arrive earlier wait for the start. Pending store operations are
        awaited before this returns, so the caller can close the store.
        """
        try:
            async with self._group:
                if not self._end.done():
                    self._perform(self.core.begin(self._clock()))
                    self._plan_tick()
                self._begun.set()
                await self._end
        finally:
            self.stop()
            self._haste.follow(False)
            if self._timer is not None:
                self._timer.cancel()

    def stop(self) -> None:
        """Stop feeding the core, close every link and answer every pending request."""
        if not self._end.done():
            self._end.set_result(None)
        self._begun.set()
        for link in list(self._outboxes):
            self._hang_up(link)
        for answer in self._answers.values():
            if not answer.done():
                answer.set_result(LEFT_OPEN)

    async def ask(self, request: Request) -> Response:
        """Pass an operator's request to the core, and return the response once it is stored."""
        await self._begun.wait()
        if self._end.done():
            return STOPPING
        number = RequestId(next(self._request_ids))
        answer: asyncio.Future[Response] = self._loop.create_future()
        self._answers[number] = answer
        try:
            self._feed(Asked(number, request))
            return await answer
        finally:
            del self._answers[number]

    async def meet(self, neighbours: Neighbours) -> None:
        """Give the core the current state of this coordinator's other clusters."""
        await self._begun.wait()
        self._feed(Met(neighbours))

    async def serve(self, link: Link) -> None:
        """Exchange messages with one agent until its link closes."""
        await self._begun.wait()
        if self._end.done():
            return
        number = LinkId(next(self._link_ids))
        outbox = self._outboxes[number] = Outbox[ToAgent](link)
        reason = "the agent closed the link"
        self._log.debug("link-opened", link=number, peer=link.peer, local=link.local[0])
        try:
            async with asyncio.TaskGroup() as group:
                sender = group.create_task(self._send_all(link, outbox))
                try:
                    async for message in link:
                        self._said(number, message)
                except (PeerUnreachable, ProtocolError) as exc:
                    reason = str(exc)
                sender.cancel()
        finally:
            del self._outboxes[number]
            self._log.info("link-closed", link=number, peer=link.peer, reason=reason)
            self._feed(LinkClosed(number, reason))

    def _said(self, link: LinkId, message: Message) -> None:
        if not isinstance(message, FromAgent):
            raise ProtocolError(f"unexpected message for a coordinator: {type(message).__name__}")
        self._feed(Said(link, message))

    async def _send_all(self, link: Link, outbox: Outbox[ToAgent]) -> None:
        """Send the core's messages in order until the outbox or the link closes."""
        try:
            await outbox.sent()
        except PeerUnreachable as exc:
            self._log.info("link-broke", peer=link.peer, reason=str(exc))
        except ProtocolError as exc:
            # Later messages would leave a gap. The agent reconnects and reports its state again.
            self._log.error("message-not-sendable", peer=link.peer, reason=str(exc))
        await link.close()

    def _feed(self, event: Event) -> None:
        if self._end.done():
            return
        try:
            self._perform(self.core.handle(event, self._clock()))
            self._haste.follow(self.core.is_awaited)
            self._plan_tick()
        except Exception as exc:
            # Fail `run`, and with it the process, whichever task delivered the event.
            self._end.set_exception(exc)
            raise
        finally:
            self._seen = None
        if self._onlooker is not None:
            self._onlooker.changed()

    def _plan_tick(self) -> None:
        """Set the timer for the core's next deadline, at most `TIMER_INTERVAL_MAX_S` ahead."""
        at = self._loop.time() + min(max(0.0, self.core.wake_at() - self._clock()), TIMER_S_MAX)
        if self._timer is not None:
            if self._tick_at <= at:
                return
            self._timer.cancel()
        self._tick_at = at
        self._timer = self._loop.call_at(at, self._tick)

    def _tick(self) -> None:
        self._timer = None
        if self.core.wake_at() <= self._clock():
            self._feed(Tick())
        else:
            self._plan_tick()

    def _perform(self, actions: tuple[Action, ...]) -> None:
        for action in actions:
            match action:
                case Send(link, message):
                    self._send(link, message)
                case CloseLink(link, reason):
                    self._log.info("hung-up", link=link, reason=reason)
                    self._hang_up(link)
                case Transact(work, txn):
                    self._group.create_task(self._transact(work, txn))
                case TakeTerm(work, at_least):
                    self._group.create_task(self._take_term(work, at_least))
                case ReadRows(work, prefix):
                    self._group.create_task(self._read(work, prefix))
                case Answer(request, response):
                    answer = self._answers.get(request)
                    if answer is not None and not answer.done():
                        answer.set_result(response)
                case PublishProgress(attempt):
                    if self._onlooker is not None:
                        self._onlooker.progressed(attempt)

    def _send(self, link: LinkId, message: ToAgent) -> None:
        outbox = self._outboxes.get(link)
        if outbox is None:
            return
        if len(outbox) >= UNSENT_MESSAGES_MAX:
            self._log.warning("agent-does-not-read", link=link, unsent=len(outbox))
            self._hang_up(link)
        else:
            outbox.say(message)

    def _hang_up(self, link: LinkId) -> None:
        """Close the link after its queued messages are sent."""
        outbox = self._outboxes.get(link)
        if outbox is None:
            return
        outbox.end()

    async def _transact(self, work: WorkId, txn: Txn) -> None:
        try:
            result = await self.store.transact(txn)
        except (StoreError, StoreIndefinite) as exc:
            # A definite failure is also safe to retry, so both are reported as indefinite.
            result = Indefinite(str(exc))
        self._feed(Answered(work, result))  # before logging: a paused guest may be waiting
        match result:
            case Applied():
                self._log_events(txn)
            case Indefinite(reason):
                self._log.warning("store-indefinite", reason=reason)
        if self._onlooker is not None:
            self._onlooker.written()

    def _log_events(self, txn: Txn) -> None:
        for put in txn.puts:
            if put.key.startswith("event/"):
                told = {key: put.value[key] for key in ("id", "node", "group", "term")}
                severity = put.value["level"]
                self._log.info("event", severity=severity, text=put.value["text"], **told)

    async def _take_term(self, work: WorkId, at_least: int) -> None:
        try:
            term = await self.store.take_term(at_least, self.leader)
        except (StoreError, StoreIndefinite) as exc:
            self._store_failed(work, exc)
            return
        self._log.info("term-taken", term=term)
        self._feed(TermTaken(work, term))

    async def _read(self, work: WorkId, prefix: str) -> None:
        rows: list[Row] = []
        try:
            while batch := await self.store.range(
                prefix, rows[-1].key if rows else "", ROWS_AT_ONCE
            ):
                rows += batch
                if len(batch) < ROWS_AT_ONCE:
                    break
        except (StoreError, StoreIndefinite) as exc:
            self._store_failed(work, exc)
            return
        self._feed(RowsRead(work, tuple(rows)))

    def _store_failed(self, work: WorkId, why: Exception) -> None:
        self._log.error("store-failed", reason=str(why))
        self._feed(StoreFailed(work, str(why)))

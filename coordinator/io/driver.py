"""The driver of the coordinator's core: it executes the core's actions and feeds it events."""

import asyncio
import itertools
import os
from collections.abc import Callable
from pathlib import Path
from typing import Protocol

import structlog

from coordinator.actions import (
    Action,
    Answer,
    CloseLink,
    LogPlanError,
    PublishProgress,
    ReadRows,
    Send,
    TakeTerm,
    Transact,
)
from coordinator.core import CoordinatorCore
from coordinator.events import (
    AgentMessage,
    ControlPlaneObserved,
    DiskSpaceMeasured,
    Event,
    LinkClosed,
    LinkId,
    NeighboursUpdated,
    RequestId,
    RequestReceived,
    RowsRead,
    StoreFailed,
    TermTaken,
    Tick,
    TxnCompleted,
    WallClockStepped,
    WorkId,
)
from coordinator.history.io.attempts import load_prefix
from coordinator.history.io.housekeeper import Housekeeper
from coordinator.requests import Declined, Request, Response, Unknown
from coordinator.status.snapshot import StatusSnapshot
from coordinator.store.control_plane import ControlPlane
from coordinator.store.interface import Applied, Indefinite, Store, StoreFull, Txn
from coordinator.store.io.etcd_gateway import AccessDenied
from coordinator.store.neighbours import Neighbours
from coordinator.txn.space import RECOVERED_BYTES
from protocol.error_codes import ErrorCode
from protocol.errors import PeerUnreachable, ProtocolError, StoreError, StoreIndefinite
from protocol.io.clock import WallClockWatch, boottime
from protocol.io.link import Link
from protocol.io.outbox import Outbox
from protocol.io.port_holders import find_holder
from protocol.io.realtime import ProcessBoost
from protocol.messages import FromAgent, Message, ToAgent
from protocol.names import AttemptId

UNSENT_MESSAGES_MAX = 1000
"""An agent with more unsent messages than this is disconnected.

It reconnects and reports its state again.
"""

TIMER_INTERVAL_MAX_S = 1.0
"""Event loop timers stop while the machine is suspended, but the lease clock keeps running."""

BOOST_MAX_S = 0.1
"""The longest real-time boost.

Longer than an agent's, because it starts while a post-copy sends its discard bitmap and is mostly
spent waiting.
"""

STOPPING = Declined(ErrorCode.STOPPING, "The coordinator is shutting down. Retry when it is back.")
STOPPED_WITHOUT_OUTCOME = Unknown(
    "The coordinator stopped before the outcome was known. Check whether the operation took effect."
)


class Observer(Protocol):
    """A listener for changes in the driver.

    Its methods must not block or call back into the driver.
    """

    def on_change(self) -> None:
        """Called after every event; the status snapshot may have changed."""

    def on_write(self) -> None:
        """Called after every store transaction; the event log may have grown."""

    def on_progress(self, attempt: AttemptId) -> None: ...


class Backend(Protocol):
    """The server of operator requests and agent links: a leader's driver, or a follower."""

    @property
    def is_loaded(self) -> bool:
        """Whether the store has been read, so that the snapshot describes the cluster."""

    def snapshot(self) -> StatusSnapshot: ...

    async def ask(self, request: Request) -> Response: ...

    async def serve(self, link: Link) -> None: ...


class Driver:
    """Connects one core to its store, its agents and its operators.

    All state changes happen in `_dispatch`, on the event loop, one event at a time. An exception
    from the core ends `run`, because a leader with inconsistent state must not keep leading.
    """

    def __init__(
        self,
        core: CoordinatorCore,
        store: Store,
        leader: str,
        clock: Callable[[], float] = boottime,
        state_dir: Path | None = None,
    ) -> None:
        self.core = core
        self.store = store
        self.leader = leader
        self._observer: Observer | None = None
        self._snapshot: StatusSnapshot | None = None
        self._clock = clock
        self._wall_clock = WallClockWatch()
        self._state_dir = state_dir
        self._free_bytes = RECOVERED_BYTES
        self._log = structlog.get_logger(part="coordinator")
        self._loop = asyncio.get_running_loop()
        self._group = asyncio.TaskGroup()
        self._started = asyncio.Event()
        self._end: asyncio.Future[None] = self._loop.create_future()
        self._timer: asyncio.Handle | None = None
        self._tick_at = 0.0
        self._boost = ProcessBoost(BOOST_MAX_S)
        self._housekeeper = Housekeeper(core, store, self._dispatch, clock)
        self._link_ids = itertools.count(1)
        self._request_ids = itertools.count(1)
        self._outboxes: dict[LinkId, Outbox[ToAgent]] = {}
        self._pending_responses: dict[RequestId, asyncio.Future[Response]] = {}

    def set_observer(self, observer: Observer) -> None:
        self._observer = observer

    @property
    def is_loaded(self) -> bool:
        return self.core.is_loaded

    def snapshot(self) -> StatusSnapshot:
        """Return the core's status snapshot, cached until the next event.

        Read it before awaiting anything.
        """
        if self._snapshot is None:
            self._snapshot = self.core.snapshot(lazy=True)
            self._snapshot.find_holder = find_holder
        return self._snapshot

    async def run(self) -> None:
        """Lead, or try to, until `stop` is called.

        Links and requests that arrive earlier wait for the start. Pending store operations are
        awaited before this returns, so the caller can close the store.
        """
        try:
            async with self._group:
                if not self._end.done():
                    self._perform(self.core.begin(self._clock()))
                    self._schedule_tick()
                self._started.set()
                await self._end
        finally:
            self.stop()
            self._boost.set_active(False)
            if self._timer is not None:
                self._timer.cancel()

    def stop(self) -> None:
        """Stop feeding the core, close every link and answer every pending request."""
        if not self._end.done():
            self._end.set_result(None)
        self._started.set()
        self._housekeeper.stop()
        for link in list(self._outboxes):
            self._close_link(link)
        for answer in self._pending_responses.values():
            if not answer.done():
                answer.set_result(STOPPED_WITHOUT_OUTCOME)

    async def ask(self, request: Request) -> Response:
        """Pass an operator's request to the core, and return the response once it is stored."""
        await self._started.wait()
        if self._end.done():
            return STOPPING
        number = RequestId(next(self._request_ids))
        answer: asyncio.Future[Response] = self._loop.create_future()
        self._pending_responses[number] = answer
        try:
            self._dispatch(RequestReceived(number, request))
            return await answer
        finally:
            del self._pending_responses[number]

    async def update_neighbours(self, neighbours: Neighbours) -> None:
        """Give the core the current state of this coordinator's other clusters."""
        await self._started.wait()
        self._dispatch(NeighboursUpdated(neighbours))

    async def update_control_plane(self, control_plane: ControlPlane) -> None:
        await self._started.wait()
        self._dispatch(ControlPlaneObserved(control_plane))

    async def serve(self, link: Link) -> None:
        """Exchange messages with one agent until its link closes."""
        await self._started.wait()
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
                        self._on_message(number, message)
                except (PeerUnreachable, ProtocolError) as exc:
                    reason = str(exc)
                sender.cancel()
        finally:
            del self._outboxes[number]
            self._log.info("link-closed", link=number, peer=link.peer, reason=reason)
            self._dispatch(LinkClosed(number, reason))

    def _on_message(self, link: LinkId, message: Message) -> None:
        if not isinstance(message, FromAgent):
            raise ProtocolError(f"unexpected message for a coordinator: {type(message).__name__}")
        self._dispatch(AgentMessage(link, message))

    async def _send_all(self, link: Link, outbox: Outbox[ToAgent]) -> None:
        """Send the core's messages in order until the outbox or the link closes."""
        try:
            await outbox.run()
        except PeerUnreachable as exc:
            self._log.info("link-broke", peer=link.peer, reason=str(exc))
        except ProtocolError as exc:
            # Later messages would leave a gap. The agent reconnects and reports its state again.
            self._log.error("message-not-sendable", peer=link.peer, reason=str(exc))
        await link.close()

    def _dispatch(self, event: Event) -> None:
        if self._end.done():
            return
        try:
            if step_s := self._wall_clock.take_step_s():
                self._log.info("wall-clock-stepped", step_s=step_s)
                self._perform(self.core.handle(WallClockStepped(step_s), self._clock()))
            self._perform(self.core.handle(event, self._clock()))
            self._boost.set_active(self.core.is_in_switchover)
            self._schedule_tick()
        except Exception as exc:
            # Fail `run`, and with it the process, whichever task delivered the event.
            self._end.set_exception(exc)
            raise
        finally:
            self._snapshot = None
        if self._observer is not None:
            self._observer.on_change()

    def _schedule_tick(self) -> None:
        """Set the timer for the core's next deadline, at most `TIMER_INTERVAL_MAX_S` ahead."""
        at = self._loop.time() + min(
            max(0.0, self.core.wake_at() - self._clock()), TIMER_INTERVAL_MAX_S
        )
        if self._timer is not None:
            if self._tick_at <= at:
                return
            self._timer.cancel()
        self._tick_at = at
        self._timer = self._loop.call_at(at, self._tick)

    def _tick(self) -> None:
        self._timer = None
        self._measure_disk()
        if self._housekeeper.start_if_due():
            self._group.create_task(self._housekeeper.run())
        if self.core.wake_at() <= self._clock():
            self._dispatch(Tick())
        else:
            self._schedule_tick()

    def _measure_disk(self) -> None:
        """Report the free space of the state folder's disk if it is, or was, scarce."""
        if self._state_dir is None:
            return
        free_bytes = _free_bytes(self._state_dir)
        if free_bytes is not None and min(free_bytes, self._free_bytes) < RECOVERED_BYTES:
            self._free_bytes = free_bytes
            self._dispatch(DiskSpaceMeasured(str(self._state_dir), free_bytes))

    def _perform(self, actions: tuple[Action, ...]) -> None:
        for action in actions:
            match action:
                case Send(link, message):
                    self._send(link, message)
                case CloseLink(link, reason):
                    self._log.info("hung-up", link=link, reason=reason)
                    self._close_link(link)
                case Transact(work, txn):
                    self._group.create_task(self._transact(work, txn))
                case TakeTerm(work, at_least):
                    self._group.create_task(self._take_term(work, at_least))
                case ReadRows(work, prefix):
                    self._group.create_task(self._read(work, prefix))
                case Answer(request, response):
                    answer = self._pending_responses.get(request)
                    if answer is not None and not answer.done():
                        answer.set_result(response)
                case PublishProgress(attempt):
                    if self._observer is not None:
                        self._observer.on_progress(attempt)
                case LogPlanError(plan, error):
                    self._log.error("plan-failed", plan=plan, exc_info=error)

    def _send(self, link: LinkId, message: ToAgent) -> None:
        outbox = self._outboxes.get(link)
        if outbox is None:
            return
        if len(outbox) >= UNSENT_MESSAGES_MAX:
            self._log.warning("agent-does-not-read", link=link, unsent=len(outbox))
            self._close_link(link)
        else:
            outbox.put(message)

    def _close_link(self, link: LinkId) -> None:
        """Close the link after its queued messages are sent."""
        outbox = self._outboxes.get(link)
        if outbox is None:
            return
        outbox.close()

    async def _transact(self, work: WorkId, txn: Txn) -> None:
        try:
            result = await self.store.transact(txn)
        except (StoreError, StoreIndefinite) as exc:
            # A definite failure is also safe to retry, so both are reported as indefinite.
            result = Indefinite(str(exc), isinstance(exc, StoreFull))
        self._dispatch(TxnCompleted(work, result))  # before logging: a paused guest may be waiting
        match result:
            case Applied():
                self._log_events(txn)
            case Indefinite(reason):
                self._log.warning("store-indefinite", reason=reason)
        if self._observer is not None:
            self._observer.on_write()

    def _log_events(self, txn: Txn) -> None:
        for put in txn.puts:
            if put.key.startswith("event/"):
                fields = {key: put.value[key] for key in ("id", "node", "group", "term")}
                severity = put.value["level"]
                self._log.info("event", severity=severity, text=put.value["text"], **fields)

    async def _take_term(self, work: WorkId, at_least: int) -> None:
        try:
            term = await self.store.take_term(at_least, self.leader)
        except (StoreError, StoreIndefinite) as exc:
            self._on_store_error(work, exc)
            return
        self._log.info("term-taken", term=term)
        self._dispatch(TermTaken(work, term))

    async def _read(self, work: WorkId, prefix: str) -> None:
        try:
            rows = await load_prefix(self.store, prefix)
        except (StoreError, StoreIndefinite) as exc:
            self._on_store_error(work, exc)
            return
        self._dispatch(RowsRead(work, tuple(rows)))

    def _on_store_error(self, work: WorkId, error: Exception) -> None:
        if not isinstance(error, AccessDenied):  # that has its own, rate-limited line
            self._log.error("store-failed", reason=str(error))
        self._dispatch(StoreFailed(work, str(error), isinstance(error, StoreFull)))


def _free_bytes(folder: Path) -> int | None:
    """Return the space that this user can use, or None if the file system does not tell."""
    try:
        stats = os.statvfs(folder)
    except OSError:
        return None
    blocks = stats.f_bfree if os.geteuid() == 0 else stats.f_bavail
    return blocks * stats.f_frsize if stats.f_blocks else None

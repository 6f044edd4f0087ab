"""A simulated coordinator: the real `CoordinatorCore` in a process that can be killed, frozen or
deposed.
"""

import functools
from collections.abc import Callable
from typing import TYPE_CHECKING, Any

from coordinator import actions, events
from coordinator.config import CoordinatorConfig
from coordinator.core import CoordinatorCore
from coordinator.events import Event, LinkId, RequestId, WorkId
from coordinator.requests import Request, Response
from coordinator.store.interface import Indefinite, Result, Row
from lab.verify.simulation.net import Link, LinkEnd
from lab.verify.simulation.store import SimStore
from lab.verify.simulation.world import Clock
from protocol.messages import FromAgent

if TYPE_CHECKING:
    from lab.verify.simulation.cluster import SimCluster

ROWS_MAX = 1_000_000
RESTART_DELAY_S = 5.0
"""Delay before a deposed coordinator is restarted, if no other is running by then."""


class SimCoordinator:
    """What outlives a coordinator process: its name, host, clock and store client."""

    def __init__(
        self, cluster: "SimCluster", name: str, host: str, clock: Clock, store: SimStore
    ) -> None:
        self.cluster = cluster
        self.name = name
        self.host = host
        self.clock = clock
        self.store = store
        self.process: CoordinatorProcess | None = None
        self.wall_step_s = 0.0
        """Offset applied to the host's wall clock. Takes effect when the process next starts."""

    def start(self) -> None:
        if self.process is None:
            self.process = CoordinatorProcess(self)
            self.cluster.log(f"{self.name} starts")
            self.process.start()

    def kill(self) -> None:
        process, self.process = self.process, None
        if process is not None:
            self.cluster.log(f"{self.name} is killed")
            process.terminate()

    def freeze(self) -> None:
        if self.process is not None:
            self.process.frozen = True

    def thaw(self) -> None:
        if self.process is not None and self.process.frozen:
            self.process.thaw()


class CoordinatorProcess:
    """One run of a coordinator. Feeds events to its core and executes the resulting actions."""

    def __init__(self, coordinator: SimCoordinator) -> None:
        self.coordinator = coordinator
        self.cluster = coordinator.cluster
        self.alive = True
        self.frozen = False
        config = CoordinatorConfig(
            lab="simulated",
            leader=coordinator.name,
            networks=self.cluster.network_configs(),
            wall_offset_s=coordinator.clock.wall_offset_s + coordinator.wall_step_s,
            strict=self.cluster.config.strict,
            files_take_space=False,
        )
        self.core = CoordinatorCore(config, coordinator.clock.now)
        self._links: dict[LinkId, tuple[Link, LinkEnd]] = {}
        self._response_callbacks: dict[RequestId, Callable[[Response], None]] = {}
        self._last_link = self._last_request = 0
        self._backlog: list[tuple[Callable[..., None], tuple[Any, ...]]] = []
        self._wakes_at = float("inf")
        self._handlers: dict[type[Any], Callable[[Any], None]] = {
            actions.TakeTerm: self._take_term,
            actions.Transact: self._transact,
            actions.ReadRows: self._read,
            actions.Send: self._send,
            actions.CloseLink: self._close,
            actions.Answer: self._respond,
            actions.PublishProgress: self._publish,
        }

    # ---- process lifecycle

    def start(self) -> None:
        self._execute(self.core.begin(self.coordinator.clock.now))

    def terminate(self) -> None:
        self.alive = False
        for link, end in self._links.values():
            link.close(end, "the coordinator exited")

    def thaw(self) -> None:
        self.frozen = False
        calls, self._backlog = self._backlog, []
        for call, args in calls:
            self.call_soon(call, *args)
        self._schedule()

    def call_soon(self, call: Callable[..., None], *args: Any) -> None:
        if not self.alive:
            return
        if self.frozen:
            self._backlog.append((call, args))
            self.cluster.delayed[self.coordinator.name] += 1
        else:
            call(*args)

    # ---- events and timers

    def feed(self, event: Event) -> None:
        if self.alive:
            self._execute(self.core.handle(event, self.coordinator.clock.now))

    def _execute(self, pending: Any) -> None:
        for action in pending:
            if not self.alive:
                return  # a crash can happen between any two actions
            self._handlers[type(action)](action)
        if self.core.deposed:
            self.cluster.world.after(0.5, self.exit)
        self._schedule()

    def exit(self) -> None:
        """Exit after being deposed, as the real program does."""
        if self.alive and not self.frozen:
            self.cluster.log(f"{self.coordinator.name} is deposed and exits")
            self.coordinator.process = None
            self.terminate()
            self.cluster.world.after(
                RESTART_DELAY_S, self.cluster.ensure_coordinator, self.coordinator.name
            )

    def _schedule(self) -> None:
        at = self.core.wake_at()
        if at < self._wakes_at:
            self._wakes_at = at
            when = self.coordinator.clock.to_world_time(at) + 1e-6
            self.cluster.world.at(when, self.call_soon, self._tick, at)

    def _tick(self, planned: float) -> None:
        if planned == self._wakes_at:
            self._wakes_at = float("inf")
            self.feed(events.Tick())

    # ---- agents

    def accept(self, end: LinkEnd) -> None:
        """Accept a connection from an agent. The core learns of it with the first message."""
        self._last_link += 1
        link = LinkId(self._last_link)
        end.receive = functools.partial(self.call_soon, self._on_message, link)
        end.on_closed = functools.partial(self.call_soon, self._on_closed, link)
        self._links[link] = (end.link_ref[0], end)

    def _on_message(self, link: LinkId, message: FromAgent) -> None:
        if link in self._links:
            self.feed(events.AgentMessage(link, message))

    def _on_closed(self, link: LinkId, reason: str) -> None:
        if self._links.pop(link, None) is not None:
            self.feed(events.LinkClosed(link, reason))

    def _send(self, action: actions.Send) -> None:
        if action.link in self._links:
            link, end = self._links[action.link]
            self.cluster.checker.on_coordinator_message(self.coordinator.name, action.message)
            link.send(end, self.cluster.round_trip(action.message))

    def _close(self, action: actions.CloseLink) -> None:
        if action.link in self._links:
            link, end = self._links[action.link]
            link.close(end, action.reason)
            self.cluster.world.after(
                0.0, self.call_soon, self._on_closed, action.link, action.reason
            )

    # ---- operators

    def submit(self, request: Request, on_answer: Callable[[Response], None]) -> None:
        self._last_request += 1
        number = RequestId(self._last_request)
        self._response_callbacks[number] = on_answer
        self.call_soon(self.feed, events.RequestReceived(number, request))

    def _respond(self, action: actions.Answer) -> None:
        on_answer = self._response_callbacks.pop(action.request, None)
        if on_answer is not None:
            on_answer(action.response)

    def _publish(self, _: actions.PublishProgress) -> None:
        """Do nothing: the simulation has no progress subscribers."""

    # ---- store

    def _take_term(self, action: actions.TakeTerm) -> None:
        callback = functools.partial(self._on_term_taken, action.work)
        self.coordinator.store.take_term(
            action.at_least, self.coordinator.name, functools.partial(self.call_soon, callback)
        )

    def _on_term_taken(self, work: WorkId, term: int | Indefinite) -> None:
        if isinstance(term, Indefinite):
            self.feed(events.StoreFailed(work, term.reason))
        else:
            self.feed(events.TermTaken(work, term))

    def _transact(self, action: actions.Transact) -> None:
        callback = functools.partial(self._on_txn_result, action.work)
        self.coordinator.store.submit(action.txn, functools.partial(self.call_soon, callback))

    def _on_txn_result(self, work: WorkId, result: Result) -> None:
        self.feed(events.TxnCompleted(work, result))

    def _read(self, action: actions.ReadRows) -> None:
        callback = functools.partial(self._on_rows_read, action.work)
        self.coordinator.store.range(
            action.prefix, functools.partial(self.call_soon, callback), limit=ROWS_MAX
        )

    def _on_rows_read(self, work: WorkId, rows: tuple[Row, ...] | Indefinite) -> None:
        if isinstance(rows, Indefinite):
            self.feed(events.StoreFailed(work, rows.reason))
        else:
            self.feed(events.RowsRead(work, rows))

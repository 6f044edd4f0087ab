"""Fetches the map of a migrating VM's memory from the source node, on request.

Nothing is stored, and a node computes a map only when it is asked. All watchers of an attempt share
one query and its result.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field

from coordinator.connectivity.agents import Agent
from coordinator.events import RequestId
from coordinator.migration.orchestrator import ActiveAttempt
from coordinator.requests import Accepted, Declined, Request, Response
from coordinator.txn.component import Component, Subscriptions
from coordinator.txn.context import CoreContext
from coordinator.txn.pending import Cause, Responses, Waiter
from coordinator.txn.state import CoreState
from protocol.error_codes import ErrorCode
from protocol.messages import MemoryMap, PageStates
from protocol.messages.memory_maps import map_query
from protocol.names import PAGE_BYTES, AttemptId, Step

REUSE_MIN_S = 0.2
REUSE_FACTOR = 50
"""A map is reused for this many times as long as it took, which bounds the load on the node."""

REPLY_TIMEOUT_S = 2.0
SENDING_STEPS = (Step.FIRST_ROUND, Step.ROUND, Step.PULL)


@dataclass
class _Watch(Waiter):
    """The latest map of one attempt, and the requests that wait for the next."""

    state: CoreState
    attempt: AttemptId
    states: PageStates | None = None
    mapped_at: float = 0.0
    asked_at: float = float("-inf")
    waiting: list[RequestId] = field(default_factory=list)

    def finish(self) -> Responses:
        waiting, self.waiting = self.waiting, []
        return [(request, self._response()) for request in waiting]

    def give_up(self, cause: Cause) -> Responses:
        return self.finish()

    def _response(self) -> Response:
        attempt, states = self.attempt, self.states
        if states is None:
            message = (
                f"Attempt {attempt} has no memory map yet, because its source is not copying "
                "pages or has not replied: try again."
            )
            return Declined(ErrorCode.NO_MAP_YET, message)
        return Accepted(
            {
                "attempt": attempt,
                "round": states.round,
                "post_copy": states.is_postcopy,
                "age_s": self.state.now - self.mapped_at,
                "memory_bytes": states.pages * PAGE_BYTES,
                "not_sent_bytes": states.not_sent_pages * PAGE_BYTES,
                "dirty_bytes": states.dirty_pages * PAGE_BYTES,
                "round_s": states.round_s,
                "round_sent_bytes": states.round_sent_pages * PAGE_BYTES,
                "round_written_bytes": states.round_written_pages * PAGE_BYTES,
                "cell_bytes": states.cell_pages * PAGE_BYTES,
                "not_sent": list(states.not_sent),
                "dirty": list(states.dirty),
                "unused_bytes": states.unused_pages * PAGE_BYTES,
                "unused": list(states.unused or bytes(len(states.dirty))),
            }
        )


@dataclass(frozen=True, slots=True)
class ReadMemoryMap(Request):
    """Read the map of a migrating VM's memory. It needs no transaction."""

    attempt: AttemptId


class MemoryMaps(Component):
    def __init__(self, context: CoreContext, attempts: Mapping[AttemptId, ActiveAttempt]) -> None:
        self._context = context
        self._attempts = attempts
        self._watches: dict[AttemptId, _Watch] = {}

    def subscribe(self, to: Subscriptions) -> None:
        to.request(ReadMemoryMap, self.on_request)
        to.message(MemoryMap, self.on_reply)

    def on_request(self, request: RequestId, body: ReadMemoryMap) -> None:
        """Answer with the latest map, after asking the source for a new one if that is due."""
        attempt = body.attempt
        if attempt not in self._attempts:
            self._context.answer(request, self._not_running(attempt))
            return
        watch = self._watches.setdefault(attempt, _Watch(self._context.state, attempt))
        is_pending = bool(watch.waiting)
        watch.waiting.append(request)
        if not is_pending and not self._ask_source(attempt, watch):
            self._context.answer_all(watch.finish())

    def on_reply(self, agent: Agent, reply: MemoryMap) -> None:
        watch = self._context.pending.take(_Watch, -reply.request, agent)  # see `map_query`
        if watch is None:
            return
        if reply.states is not None:
            watch.states, watch.mapped_at = reply.states, self._context.state.now
        self._context.answer_all(watch.finish())

    def tick(self) -> None:
        """Forget the attempts that have ended."""
        for attempt in self._watches.keys() - self._attempts.keys():
            del self._watches[attempt]

    def on_leadership_lost(self) -> None:
        self._watches.clear()

    def _ask_source(self, attempt: AttemptId, watch: _Watch) -> bool:
        """Send a query, unless the last is recent or a paused guest waits for the coordinator."""
        state = self._context.state
        row = state.cache.attempts[attempt]
        agent = state.agents.by_incarnation(row.source, row.source_incarnation)
        cost_s = 0.0 if watch.states is None else watch.states.cost_s
        if (
            agent is None
            or self._attempts[attempt].step not in SENDING_STEPS
            or state.now < watch.asked_at + max(REUSE_MIN_S, REUSE_FACTOR * cost_s)
        ):
            return False
        watch.asked_at = state.now
        number = self._context.pending.add(watch, REPLY_TIMEOUT_S, agent)
        query = map_query(*self._context.header(agent), number=number, vm=row.vm, epoch=row.epoch)
        self._context.send(agent, query)
        return True

    def _not_running(self, attempt: AttemptId) -> Declined:
        cache = self._context.state.cache
        if attempt in cache.queued:
            message = f"Attempt {attempt} is queued: try again when it has started."
            return Declined(ErrorCode.NO_MAP_YET, message)
        if attempt in cache.attempts:
            return already_ended(attempt)
        message = f"There is no migration attempt {attempt}: check the attempt number."
        return Declined(ErrorCode.UNKNOWN_ATTEMPT, message)


def already_ended(attempt: AttemptId) -> Declined:
    message = f"Attempt {attempt} has ended. Only a running migration has a memory map."
    return Declined(ErrorCode.ATTEMPT_ENDED, message)

"""The transaction writer: commits plans to the store, one compare-and-swap at a time.

A plan is a small value. It is turned into a transaction only when the writer is free, from the rows
as they are then, and the transaction compares the revision of every row that it depends on.

After an indefinite result the writer retries the identical transaction, with exponential backoff.
The retry is idempotent: either it applies now, or it conflicts and the counter row carries this
transaction's stamp, which proves that an earlier try applied. A read alone never decides the
outcome.

A transaction has a size limit. A plan whose rows may exceed it returns them in parts
(`WriteSet.is_partial`). Log entries that do not fit wait in the counter row, so they are committed
with their plan. The next transaction moves them to the event log, whichever leader sends it.
"""

from collections import deque
from dataclasses import dataclass, field
from typing import Any, Final, Protocol, final

from coordinator.actions import Transact
from coordinator.eventlog.entries import LogEntry, to_write
from coordinator.events import RequestId, WorkId
from coordinator.requests import Declined
from coordinator.store.interface import (
    ROWS_MAX,
    Applied,
    Compare,
    Conflict,
    Delete,
    Indefinite,
    Put,
    Result,
    Row,
    Txn,
    encode_writes,
)
from coordinator.store.rows import COUNTER, CounterRow, event_key
from coordinator.txn.state import CoreState
from protocol.names import AttemptId, VmName

RETRY_BACKOFF_MIN_S = 0.05
RETRY_BACKOFF_MAX_S = 1.0
RETRY_DOUBLINGS_MAX = 16
"""Caps the exponent of the backoff, which would otherwise overflow a float after 1,024 tries."""

PART_ROWS = 100
"""Rows per part of a large plan. It leaves room for the plan's fixed rows and the counter."""


@dataclass(frozen=True, slots=True)
class WriteSet:
    """The changes of one plan. `read_set` lists further keys that must be unchanged."""

    read_set: tuple[str, ...] = ()
    puts: tuple[tuple[str, dict[str, Any]], ...] = ()
    deletes: tuple[str, ...] = ()
    log_entries: tuple[LogEntry, ...] = ()
    attempt: AttemptId | None = None
    """The id that the plan allocates to a new attempt. The counter advances to it."""

    epoch_floor: int = 0
    """The counter's epoch floor rises to this value, if the floor is lower."""

    answer: Declined | None = None
    """A refusal to send after the commit, for plans that record a refusal."""

    revised: VmName | None = None
    """A live VM whose specification changes. The answer waits until its node has applied it."""

    is_partial: bool = False
    """Whether this is only a part of the plan's changes, so that it is prepared again afterwards.

    Other plans run between the parts, and the coordinator may die there. Each part must therefore
    leave a valid state from which the same request can finish, and must reduce the remaining work.
    """


class VmControl(Protocol):
    """What a committed plan may ask of the VM reconciler."""

    def reconcile_vm(self, name: VmName, /) -> None: ...
    def on_saved_state_consumed(self, name: VmName, /) -> None: ...
    def on_saved_state_discarded(self, name: VmName, /) -> None: ...
    def fail(self, name: VmName, part: str, reason: str, /) -> None: ...


class Plan(Protocol):
    """A pending change. Plans are frozen and hashable, so that the queue can deduplicate them.

    `Operation`, `RequestPlan` and `InternalPlan` have defaults for all members except `prepare`.
    """

    @property
    def request(self) -> RequestId | None:
        """The API request that waits for the outcome, if any."""

    @property
    def answered_when_held(self) -> bool:
        """Whether `answer` is delayed until the newest view is committed."""

    def prepare(self, core_state: CoreState) -> WriteSet | Declined | None:
        """Return the changes to write, a refusal, or None if there is nothing left to do."""

    def answer(self, state: CoreState) -> dict[str, Any] | None:
        """Return the response body after the commit, or None if a component answers."""

    def follow_up(self, state: CoreState, vms: VmControl) -> None:
        """Have the nodes act on the change, after the commit and the response."""


class RequestPlan:
    """Defaults for a plan that an API request can wait for. Subclasses declare `request`."""

    __slots__ = ()

    answered_when_held = False

    def answer(self, state: CoreState) -> dict[str, Any] | None:
        return None

    def follow_up(self, state: CoreState, vms: VmControl) -> None:
        pass


class InternalPlan:
    """Defaults for a plan that the coordinator starts itself, so that no request waits for it."""

    __slots__ = ()

    request: Final = None
    answered_when_held: Final = False

    @final
    def answer(self, state: CoreState) -> None:
        return None

    def follow_up(self, state: CoreState, vms: VmControl) -> None:
        pass


@dataclass(frozen=True, slots=True)
class _FlushBacklog(InternalPlan):
    """An empty transaction, which has the most room for the counter row's backlog of events."""

    def prepare(self, core_state: CoreState) -> WriteSet | None:
        return WriteSet() if core_state.cache.counter.backlog else None


@dataclass(frozen=True, slots=True)
class Committed:
    """The plan was committed."""

    plan: Plan
    write_set: WriteSet


@dataclass(frozen=True, slots=True)
class Dropped:
    """The plan was declined, or had become obsolete (`refusal` is None)."""

    plan: Plan
    refusal: Declined | None
    is_partly_applied: bool = False
    """Whether earlier parts of the plan were committed. Otherwise nothing was written."""


@dataclass(frozen=True, slots=True)
class Failed:
    """The plan raised an exception or produced an invalid transaction, which is a bug."""

    plan: Plan
    error: Exception
    is_partly_applied: bool = False


@dataclass(frozen=True, slots=True)
class TermLost:
    """The store has another term. It rejected the transaction and will reject all later ones."""

    term: int


Outcome = Committed | Dropped | Failed | TermLost


@dataclass(slots=True)
class _InFlight:
    plan: Plan
    write_set: WriteSet
    txn: Txn
    stamp: list[int]
    work: WorkId | None
    tries: int = 1
    retry_at: float = field(default=float("inf"))


class TxnWriter:
    """A queue of plans with one transaction in flight. `poll` and `on_result` report outcomes."""

    def __init__(self) -> None:
        self._queue: deque[Plan] = deque()
        self._pending: set[Plan] = set()
        self._partly_applied: set[Plan] = set()
        self._in_flight: _InFlight | None = None
        self._seq = 0

    @property
    def free(self) -> bool:
        return self._in_flight is None

    @property
    def idle(self) -> bool:
        return self._in_flight is None and not self._queue

    @property
    def requests(self) -> list[RequestId]:
        """The requests whose plans are queued or in flight."""
        return sorted(plan.request for plan in self._pending if plan.request is not None)

    def put(self, plan: Plan, urgent: bool = False) -> None:
        """Queue a plan unless an equal one is pending.

        An urgent plan, such as one that a paused guest waits for, goes to the front.
        """
        if plan in self._pending:
            return
        self._pending.add(plan)
        if urgent:
            self._queue.appendleft(plan)
        else:
            self._queue.append(plan)

    def clear(self) -> tuple[tuple[Plan, bool], ...]:
        """Drop all plans. Return each with a flag for whether it may have been committed anyway."""
        plans = [(plan, plan in self._partly_applied) for plan in self._queue]
        if self._in_flight is not None:
            plans.insert(0, (self._in_flight.plan, True))
        self._queue.clear()
        self._pending.clear()
        self._partly_applied.clear()
        self._in_flight = None
        return tuple(plans)

    def wake_at(self) -> float:
        return float("inf") if self._in_flight is None else self._in_flight.retry_at

    def poll(self, state: CoreState, work: WorkId) -> tuple[list[Outcome], Transact | None]:
        """Start the next transaction, or retry an indefinite one whose backoff has elapsed."""
        if self._in_flight is not None:
            return [], self._retry(self._in_flight, state.now, work)
        state.futile = set()
        try:
            return self._start_next(state, work)
        finally:
            state.futile = None

    def _start_next(self, state: CoreState, work: WorkId) -> tuple[list[Outcome], Transact | None]:
        outcomes: list[Outcome] = []
        while self._queue:
            plan = self._queue.popleft()
            self._pending.discard(plan)
            is_partly_applied = plan in self._partly_applied
            try:
                write_set = plan.prepare(state)
                if isinstance(write_set, WriteSet):
                    return outcomes, self._start(plan, write_set, state, work)
                outcomes.append(Dropped(plan, write_set, is_partly_applied))
            except Exception as error:
                if not state.config.survives_plan_errors:
                    raise  # also for callers without a core, which could overlook the outcome
                outcomes.append(Failed(plan, error, is_partly_applied))
            self._partly_applied.discard(plan)
        return outcomes, None

    def _start(self, plan: Plan, write_set: WriteSet, state: CoreState, work: WorkId) -> Transact:
        """Put the write set in flight. Raises ValueError if no store would accept it."""
        stamp = [int(state.term), self._seq + 1]
        txn = _build_txn(write_set, state, stamp)
        encode_writes(txn)  # fail here, and not in the driver, if it is too large or not plain data
        self._seq += 1
        self._pending.add(plan)
        self._in_flight = _InFlight(plan, write_set, txn, stamp, work)
        return Transact(work, txn)

    def on_result(self, work: WorkId, result: Result, state: CoreState) -> list[Outcome]:
        """Handle a transaction's result. Results of abandoned transactions are ignored."""
        in_flight = self._in_flight
        if in_flight is None or in_flight.work != work:
            return []
        match result:
            case Applied(revision):
                return self._on_applied(in_flight, revision, state)
            case Indefinite():
                in_flight.work = None
                backoff_s = (
                    0.0
                    if in_flight.tries == 1
                    else RETRY_BACKOFF_MIN_S * 2 ** min(in_flight.tries - 2, RETRY_DOUBLINGS_MAX)
                )
                in_flight.retry_at = state.now + min(backoff_s, RETRY_BACKOFF_MAX_S)
                return []
            case Conflict(rows):
                for row in rows:
                    if row.key == COUNTER and _stamp(row) == in_flight.stamp:
                        return self._on_applied(in_flight, row.revision, state)
                for row in rows:
                    state.cache.apply_row(row)
                self._in_flight = None
                self._queue.appendleft(in_flight.plan)
                return []
            case _:
                in_flight.work = None
                if in_flight.tries == 1:
                    self._in_flight = None  # it was never applied, which `clear` will report
                    self._queue.appendleft(in_flight.plan)
                return [TermLost(result.term)]

    def _retry(self, in_flight: _InFlight, now: float, work: WorkId) -> Transact | None:
        if in_flight.work is not None or now < in_flight.retry_at:
            return None
        in_flight.work = work
        in_flight.tries += 1
        in_flight.retry_at = float("inf")
        return Transact(work, in_flight.txn)

    def _on_applied(self, in_flight: _InFlight, revision: int, state: CoreState) -> list[Outcome]:
        for put in in_flight.txn.puts:
            state.cache.apply(put.key, revision, put.value)
        for delete in in_flight.txn.deletes:
            state.cache.apply(delete.key, revision, None)
        self._in_flight = None
        if state.cache.counter.backlog:
            self.put(_FlushBacklog(), urgent=True)
        if in_flight.write_set.is_partial:
            self._partly_applied.add(in_flight.plan)
            self._queue.append(in_flight.plan)  # at the back, so that it delays no failover
            return []
        self._pending.discard(in_flight.plan)
        self._partly_applied.discard(in_flight.plan)
        return [Committed(in_flight.plan, in_flight.write_set)]


def _stamp(row: Row) -> list[int]:
    return [] if row.value is None else list(row.value.get("by", ()))


def _build_txn(write_set: WriteSet, state: CoreState, stamp: list[int]) -> Txn:
    """Build the transaction: changes, event rows, counter and stamp, plus the revision compares."""
    cache = state.cache
    counter = cache.counter
    log_entries = to_write(write_set.log_entries, cache.supports)
    new_events = (entry.data(state.wall, state.term, state.clock_step_s) for entry in log_entries)
    events = (*counter.backlog, *new_events)
    step_s = state.clock_step_s - counter.clock_step_s  # an idle leader stores it in `CheckTerm`
    if not (write_set.puts or write_set.deletes or events or write_set.epoch_floor or step_s):
        return Txn(int(state.term))
    room = max(0, ROWS_MAX - len(write_set.puts) - len(write_set.deletes) - 1)  # 1: the counter
    logged, backlog = events[:room], events[room:]
    puts = [Put(key, {**value, "by": stamp}) for key, value in write_set.puts]
    for index, event in enumerate(logged, start=counter.events + 1):
        puts.append(Put(event_key(index), event))
    attempts = counter.attempts if write_set.attempt is None else int(write_set.attempt)
    epoch_floor = max(counter.epoch_floor, write_set.epoch_floor)
    new_counter = CounterRow(
        events=counter.events + len(logged),
        attempts=attempts,
        epoch_floor=epoch_floor,
        backlog=backlog,
        clock_step_s=state.clock_step_s,
        set_back_s=counter.set_back_s + max(0.0, -step_s),
        boot_id=state.config.boot_id,
        steady_offset_s=state.steady_offset_s if state.config.boot_id else 0.0,
    )
    puts.append(Put(COUNTER, {**new_counter.data(), "by": stamp}))
    compared = dict.fromkeys(
        (*write_set.read_set, *(key for key, _ in write_set.puts), *write_set.deletes, COUNTER)
    )
    return Txn(
        term=int(state.term),
        compares=tuple(Compare(key, cache.revision(key)) for key in compared),
        puts=tuple(puts),
        deletes=tuple(Delete(key) for key in write_set.deletes),
    )

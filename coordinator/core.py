"""The coordinator's state machine.

`CoordinatorCore.handle(event, now)` updates the state and returns the actions to execute. It
performs no I/O.
"""

from collections.abc import Sequence
from typing import assert_never

from coordinator import dispatch
from coordinator.actions import Action, CloseLink
from coordinator.config import CoordinatorConfig
from coordinator.connectivity.agents import Agent
from coordinator.eventlog import entries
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
from coordinator.groups.reconciler import Tending
from coordinator.leadership import hello_checks, leading, staleness
from coordinator.leadership.db_copy import CopyKeeper
from coordinator.leadership.db_restore import Revival
from coordinator.leadership.leading import Leading, Phase
from coordinator.membership import removing, views
from coordinator.membership.forming import Form
from coordinator.migration.draining import Draining
from coordinator.migration.failback import Failback
from coordinator.migration.orchestrator import Conductor
from coordinator.networks.network_watch import NetworkWatch
from coordinator.on_commit import Aftermath, NodeAnswer
from coordinator.properties import Configure
from coordinator.quorum import force
from coordinator.registration import Reception
from coordinator.requests import Declined, ForceQuorum, Request, Unknown
from coordinator.status.snapshot import Picture, picture_of
from coordinator.storage.disks.reconciler import DiskWatch
from coordinator.store.interface import Result
from coordinator.txn.context import CoreContext, LogEvents
from coordinator.txn.state import CoreState
from coordinator.txn.writer import Dropped, Lost, Outcome, Written
from protocol.messages import (
    CopyKept,
    CopyOffered,
    FromAgent,
    Hello,
    Pong,
    WitnessChanged,
    WitnessStatus,
)
from protocol.names import Term


class CoordinatorCore:
    """Routes events to the coordinator's components and collects their actions.

    The caller executes the returned actions in order and delivers a Tick at `wake_at()`.
    """

    def __init__(self, config: CoordinatorConfig, now: float) -> None:
        self._context = CoreContext(CoreState(config, now))
        self._leading = Leading()
        self._tending = Tending(self._context)
        self._conductor = Conductor(self._context)
        self._draining = Draining(self._context)
        self._failback = Failback(self._context)
        self._networks = NetworkWatch(self._context)
        self._storage = DiskWatch(self._context, self._tending)
        self._aftermath = Aftermath(self._context, self._tending, self._conductor, self._draining)
        self._reception = Reception(
            self._context, self._tending, self._conductor, self._aftermath, self._storage
        )
        self._revival = Revival(self._context, self._reception.greet)
        self._copies = CopyKeeper()
        guests = self._conductor.tick, self._tending.all, self._aftermath.waiting.tick
        moves = self._draining.tick, self._failback.tick
        self._looks = (*guests, *moves, self._networks.tick, self._storage.tick)
        self._ping_at = float("inf")
        self._ping_seq = 0
        self._resigned: entries.LogEntry | None = None
        self._store_heard_at = now
        """When the store last confirmed that this coordinator's term is current."""

    # ---- Entry points

    def begin(self, now: float) -> tuple[Action, ...]:
        """Start acquiring leadership. Call once, before `handle`."""
        self._context.state.now = now
        self._leading.take_term(self._context, at_least=1)
        return self._taken()

    def handle(self, event: Event, now: float) -> tuple[Action, ...]:
        """Apply one event and return the actions to execute."""
        state = self._context.state
        state.now = max(now, state.now)
        match event:
            case Said(link, message):
                self._said(link, message)
            case Tick():
                self._time_passed()
            case Answered(work, result):
                self._answered(work, result)
            case Asked(request, body):
                self._asked(request, body)
            case LinkClosed(link):
                state.agents.forget(link)
                self._context.look = True
            case TermTaken(work, term):
                self._leading.term_taken(work, term, self._context)
            case RowsRead(work, rows):
                self._leading.rows_read(work, rows, self._context)
                self._gather()
            case StoreFailed(work):
                self._leading.store_failed(work, self._context)
            case Met(neighbours):
                state.neighbours = neighbours
            case _:
                assert_never(event)
        return self._taken()

    def wake_at(self) -> float:
        """Return the time of the next required Tick, or infinity if none is needed."""
        if not self._leading.leads:
            repeat_at = (
                self._context.writer.wake_at() if self._revival.is_importing else float("inf")
            )
            return min(self._leading.retry_at, self._leading.ask_at, repeat_at)
        return min(self._ping_at, self._context.writer.wake_at())

    def picture(self) -> Picture:
        """Return a status snapshot that later events do not modify."""
        return picture_of(self._context.state, self._leading.phase, self._conductor.attempts)

    @property
    def leads(self) -> bool:
        return self._leading.leads

    @property
    def is_awaited(self) -> bool:
        return self._conductor.is_awaited

    @property
    def deposed(self) -> bool:
        """Whether another coordinator has taken over. A deposed core never leads again."""
        return self._leading.phase is Phase.DEPOSED

    @property
    def term(self) -> Term:
        return self._context.state.term

    def _taken(self) -> tuple[Action, ...]:
        """Reconcile membership, start the next transaction and return all pending actions."""
        if self._leading.leads and self._context.look:
            self._look()
        self._write()
        return self._context.taken()

    # ---- Store

    @property
    def _may_write(self) -> bool:
        """Only a leader may write, except for the transactions of a database restore."""
        return self._leading.leads or self._revival.is_importing

    def _write(self) -> None:
        context = self._context
        while not context.writer.idle and self._may_write:
            works = context.works
            outcomes, action = context.writer.take(context.state, context.new_work())
            if action is None and not outcomes:
                context.works = works
                return
            if action is not None:
                context.out.append(action)
            self._came_of(outcomes)
            if action is not None:
                return

    def _answered(self, work: WorkId, result: Result) -> None:
        self._leading.term_checked(work, result, self._context)
        if self._leading.phase is Phase.DEPOSED:
            self._depose()
        if self._may_write:
            self._came_of(self._context.writer.answered(work, result, self._context.state))

    def _came_of(self, outcomes: Sequence[Outcome]) -> None:
        state = self._context.state
        for outcome in outcomes:
            match outcome:
                case Written(plan, write_set):
                    self._store_heard_at = state.now
                    self._aftermath.written(plan, write_set)
                    self._storage.written(plan, write_set)
                    if self._revival.is_done(plan) or isinstance(plan, removing.RemoveAll):
                        self._resign(None, int(state.term) + 1)  # lead again from the new rows
                        return
                    if isinstance(plan, Form | Configure):
                        # The next ping was scheduled with the default timing, and a short lease
                        # could expire before it.
                        self._ping_at = min(self._ping_at, state.now + state.cache.timing.delay_s)
                case Dropped(plan, why):
                    self._aftermath.dropped(plan, why)
                    self._revival.dropped(plan)
                    if isinstance(plan, force.Force):
                        self._resign(None, int(state.term) + 1)
                        return
                case Lost():
                    self._leading.depose()
                    self._depose()
                    return

    # ---- Leadership

    def _gather(self) -> None:
        if self._leading.may_look and self._revival.holds_back(self._leading.force is not None):
            self._leading.ask_at = (
                self._context.state.now + self._context.state.cache.timing.delay_s
            )
            return
        if not self._leading.gathered(self._context):
            return
        context, state = self._context, self._context.state
        state.lead()
        self._ping_at = self._store_heard_at = state.now
        log_entries = [entries.leader_began(state.config.leader, state.term)]
        if self._resigned is not None:
            log_entries.insert(0, self._resigned)
            self._resigned = None
        if self._leading.force is not None:
            context.writer.put(self._leading.force, urgent=True)
            self._leading.force = None
        context.writer.put(LogEvents(tuple(log_entries)))
        leading.start_above_all(context)
        self._conductor.resume_all()
        for agent in list(state.agents):
            self._reception.greet(agent)
        context.look = True

    def _resign(self, why: entries.LogEntry | None, at_least: int) -> None:
        """Stop leading and close all links. Agents must reconnect before leadership resumes."""
        self._resigned = why
        self._let_go("the coordinator resigned; reconnect")
        self._leading.check_term(self._context, at_least)

    def _depose(self) -> None:
        self._let_go("another coordinator is the leader")

    def _let_go(self, reason: str) -> None:
        context = self._context
        for plan, begun in context.writer.clear():
            request = plan.request
            if begun:
                message = (
                    "The coordinator lost leadership during the request, which may have taken "
                    "effect: check before you retry."
                )
                context.answer(request, Unknown(message))
            else:
                context.answer(request, self._not_now())
        self._aftermath.give_up_waiting()
        self._revival.begin_anew()
        self._copies.forget()
        self._conductor.attempts.clear()
        self._tending.begin_anew()
        self._storage.begin_anew()
        context.out.extend(CloseLink(link, reason) for link in context.state.agents.forget_all())
        self._ping_at = float("inf")

    def _not_now(self) -> Declined:
        phase = Phase.IDLE if self._leading.leads else self._leading.phase
        message = leading.waiting_for(phase, self._context.state, self._revival.waits)
        return Declined(503, "no-quorum", message)

    def _asked(self, request: RequestId, body: Request) -> None:
        if self._leading.leads:
            self._context.writer.put(dispatch.plan_for(request, body))
        elif isinstance(body, ForceQuorum) and self._leading.phase is Phase.GATHERING:
            refusal = force.why_not_forced(self._context.state, body)
            if refusal is None:
                self._leading.force = force.Force(request, body)
                self._gather()
            self._context.answer(None if refusal is None else request, refusal or self._not_now())
        else:
            self._context.answer(request, self._not_now())

    def _time_passed(self) -> None:
        self._leading.retry(self._context)
        context, state = self._context, self._context.state
        if state.now >= self._leading.ask_at:
            self._gather()
        if not self._leading.leads or state.now < self._ping_at:
            return
        self._aftermath.tick()
        timing = state.cache.timing
        self._ping_at = max(self._ping_at, state.now - timing.delay_s) + timing.delay_s
        if state.cache.cluster is None:
            self._revival.holds_back()
            return
        if state.now - leading.answering_since(state) > timing.support_s:
            self._resign(leading.quorum_lost(state), int(state.term) + 1)
            return
        self._ping_seq += 1
        self._reception.ping(self._ping_seq)
        context.look = True
        if state.now - self._store_heard_at >= timing.support_s:
            context.writer.put(leading.CheckTerm())
        self._leading.witness.keep(context)
        self._copies.keep(context)
        for look in self._looks:
            look()

    def _look(self) -> None:
        """Queue a plan to commit the pending view, propose a new one or adjust the votes."""
        context = self._context
        context.look = False
        row = context.state.cache.view
        if row is None:
            return
        if views.comes_to_hold(context.state):
            context.writer.put(views.MarkHeld(row.view.number))
        elif views.wanted(context.state) is not None:
            context.writer.put(views.ProposeNext())
        elif (plan := force.revote(context.state)) is not None:
            context.writer.put(plan)

    # ---- Agents

    def _said(self, link: LinkId, message: FromAgent) -> None:
        if self._leading.phase is Phase.DEPOSED:
            return self._context.hang_up(link, "another coordinator is the leader")
        if isinstance(message, Hello):
            return self._hello(link, message)
        agent = self._context.state.agents.on(link)
        if agent is None or message.incarnation != agent.incarnation:
            return
        if isinstance(message, WitnessChanged):
            return self._witness_told(agent, message.witness)
        if isinstance(message, CopyOffered):
            self._revival.offered(agent, message)
            if not self._leading.leads:
                self._gather()
            return
        if isinstance(message, NodeAnswer):
            return self._aftermath.told(agent, message)
        if (
            not agent.welcomed
            or not self._leading.leads
            or message.cluster != self._context.cluster
        ):
            return  # the message is resent, or requested again, once this coordinator leads
        if isinstance(message, Pong):
            self._pong(agent, message)
        elif isinstance(message, CopyKept):
            self._copies.told(self._context, agent, message)
        else:
            self._reception.told(agent, message)

    def _witness_told(self, agent: Agent, status: WitnessStatus) -> None:
        if not hello_checks.witness_can_be(self._context.state, status):
            return
        agent.witness = status
        self._context.look = True
        if self._leading.leads:
            self._resign_if_stale(agent)
        else:
            self._gather()

    def _resign_if_stale(self, agent: Agent) -> None:
        """Resign if the agent shows that the store is stale and some nodes have not reported
        yet.
        """
        state = self._context.state
        if not staleness.knows_more(state, agent):
            return
        staleness.learn_numbers(state)
        if missing := staleness.unheard(state):
            self._resign(entries.store_is_stale(missing), int(state.term) + 1)
        else:
            self._context.writer.put(views.ProposeAgain())

    def _pong(self, agent: Agent, pong: Pong) -> None:
        state = self._context.state
        if pong.term != state.term or not hello_checks.witness_can_be(state, pong.witness):
            return
        if agent.pong(pong, state.now):
            self._context.look = True
        self._resign_if_stale(agent)
        if not self._leading.leads:
            return
        self._reception.reported(agent, pong.vms)

    def _hello(self, link: LinkId, hello: Hello) -> None:
        context, state = self._context, self._context.state
        if reason := self._reception.why_turned_away(hello, self._leading.leads):
            return self._reception.turn_away(link, hello, reason)
        replaced = state.agents.greet(link, hello, state.now)
        if replaced is not None:
            context.out.append(CloseLink(replaced, f"{hello.node} reconnected on another link"))
        context.look = True
        if not self._leading.leads:
            return self._gather()
        if hello_checks.belongs(state, hello) and hello.highest_term > state.term:
            # The term check shows whether another coordinator leads or the store was restored from
            # a backup.
            self._resign(None, int(hello.highest_term) + 1)
            return
        agent = state.agents.on(link)
        assert agent is not None
        self._resign_if_stale(agent)
        if not self._leading.leads:
            return
        self._reception.greet(agent)

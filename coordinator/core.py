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
from coordinator.dispatch import check_running
from coordinator.drives.probes import IsoProbes
from coordinator.eventlog import entries
from coordinator.events import (
    AgentMessage,
    ControlPlaneObserved,
    DiskSpaceMeasured,
    Event,
    LinkClosed,
    LinkId,
    NeighboursUpdated,
    OldAttemptsChanged,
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
from coordinator.groups.balancer import MemoryBalancer
from coordinator.history.tombstone_limit import TombstoneLimit
from coordinator.jobs.disk_requests import DiskRequests
from coordinator.jobs.runner import JobRunner
from coordinator.leadership import hello_checks, leading, staleness
from coordinator.leadership.control_plane_monitor import ControlPlaneMonitor
from coordinator.leadership.db_copy import DbReplicator
from coordinator.leadership.db_restore import DbRestore
from coordinator.leadership.forcing import QuorumForcer
from coordinator.leadership.leading import Leadership, Phase
from coordinator.leadership.quorum_loss import QuorumMonitor
from coordinator.leadership.split import check_split
from coordinator.leadership.witness_reports import WitnessReports
from coordinator.membership import joining, removing, shutdown, views
from coordinator.membership.adding import NewNodeProbes
from coordinator.membership.announcements import Announcer
from coordinator.membership.clearing import NodeClearer
from coordinator.membership.dropouts import DropoutMonitor
from coordinator.membership.forming import FormClusterPlan
from coordinator.membership.installations import Installations
from coordinator.migration.draining import DrainController
from coordinator.migration.failback import Failback
from coordinator.migration.fairness import NodeFairness
from coordinator.migration.memory_maps import MemoryMaps
from coordinator.migration.orchestrator import Orchestrator
from coordinator.migration.protected_networks import ProtectedNetworks
from coordinator.migration.recordings import Recordings
from coordinator.migration.regrouping import Regrouping
from coordinator.migration.returning import ResumeFailback
from coordinator.migration.scheduler import QueueScheduler
from coordinator.networks.network_monitor import NetworkMonitor
from coordinator.properties import SetPropertiesPlan
from coordinator.quorum.reconfigure import AdjustVotes, adjusted_votes
from coordinator.quorum.witness_probes import WitnessProbes
from coordinator.registration import Registration
from coordinator.requests import Declined, Request, Unknown
from coordinator.resources.witness_restarts import WitnessRestarts
from coordinator.responder import Responder
from coordinator.status.snapshot import StatusSnapshot
from coordinator.status.vm_table import VmTable
from coordinator.storage.disks.reconciler import DiskReconciler
from coordinator.storage.volumes.checks import VolumeChecks
from coordinator.store.interface import Result
from coordinator.txn.component import Component, Subscriptions
from coordinator.txn.context import CoreContext, LogEvents
from coordinator.txn.plan_errors import PlanErrors, partly_applied
from coordinator.txn.space import SpaceMonitor
from coordinator.txn.state import CoreState
from coordinator.txn.writer import Committed, Dropped, Failed, Outcome, Plan, TermLost, WriteSet
from coordinator.validation.reservations import ReservationClearer
from coordinator.validation.runner import ValidationRunner
from coordinator.vms.live_changes import ChangeConfirmations
from coordinator.vms.metering import Metering
from coordinator.vms.reconciler import VmReconciler
from protocol.error_codes import ErrorCode
from protocol.messages import (
    DiskIoReported,
    FromAgent,
    Hello,
    Pong,
    RoutesReported,
)
from protocol.messages.rejections import PeersRejected
from protocol.names import Term


class CoordinatorCore:
    """Routes events to the coordinator's components and collects their actions.

    The caller executes the returned actions in order and delivers a Tick at `wake_at()`.
    """

    def __init__(self, config: CoordinatorConfig, now: float) -> None:
        context = CoreContext(CoreState(config, now, resigned_at=float("-inf")))
        self._context = context
        self._leadership = Leadership()
        self._quorum = QuorumMonitor()
        self._plan_errors = PlanErrors(context)
        self._responder = Responder(context, self._plan_errors)
        self._space = SpaceMonitor(context)
        self._reconciler = VmReconciler(context)
        self._orchestrator = Orchestrator(context, self._reconciler)
        announcer = Announcer(context, self._reconciler)
        drains = DrainController(context)
        disks = DiskReconciler(context, self._reconciler, on_changed=drains.on_disks_changed)
        self._registration = Registration(context, self._reconciler, self._orchestrator, announcer)
        self._db_restore = DbRestore(
            context,
            self._leadership,
            reject=self._registration.admit,
            try_to_lead=self._try_to_lead,
            resign=self._resign,
        )
        self._forcer = QuorumForcer(
            context,
            self._leadership,
            self._quorum,
            try_to_lead=self._try_to_lead,
            resign=self._resign,
        )
        witness_reports = WitnessReports(
            context,
            self._leadership,
            try_to_lead=self._try_to_lead,
            resign_if_stale=self._resign_if_stale,
        )

        # The order is that of all calls, and so of the transactions that the components queue.
        self._request_components: tuple[Component, ...] = (
            self._responder,
            ValidationRunner(context),
            Installations(context),
            IsoProbes(context),
            Recordings(context),
            NodeClearer(context),
            NewNodeProbes(context, resubmit=self._on_request),
            WitnessProbes(context, resubmit=self._on_request),
            ChangeConfirmations(context),
            ReservationClearer(context),
            VolumeChecks(context),
            DiskRequests(context),
            self._space,
            MemoryMaps(context, self._orchestrator.attempts),
        )
        """These components answer requests, so they tick even before there is a cluster."""

        self._cluster_components: tuple[Component, ...] = (
            witness_reports,
            DbReplicator(context),
            TombstoneLimit(context),
            self._registration,
            announcer,
            DropoutMonitor(context),
            self._orchestrator,
            self._reconciler,
            QueueScheduler(context),
            drains,
            Failback(context),
            ResumeFailback(context),
            shutdown.OfflineKeeper(context),
            Regrouping(context),
            NodeFairness(context),
            Metering(context),
            NetworkMonitor(context),
            JobRunner(context, disks.relist),
            disks,
            MemoryBalancer(context),
            ProtectedNetworks(context),
            WitnessRestarts(context),
            ControlPlaneMonitor(context),
        )
        """These components run the cluster, so they tick only while the cluster has quorum."""

        self._takeover_components: tuple[Component, ...] = (self._db_restore, self._forcer)
        """These components may resign after a plan, so all others learn of that plan first.

        They too tick before there is a cluster.
        """

        self._components = (
            self._request_components + self._cluster_components + self._takeover_components
        )
        self._subscriptions = Subscriptions()
        for component in self._components:
            component.subscribe(self._subscriptions)

        self._ping_at = float("inf")
        self._ping_seq = 0
        self._vm_table = VmTable()
        self._resignation_entry: entries.LogEntry | None = None
        self._term_confirmed_at = now
        """When the store last confirmed that this coordinator's term is current."""

    # ---- Entry points

    def begin(self, now: float) -> tuple[Action, ...]:
        """Start acquiring leadership. Call once, before `handle`."""
        self._context.state.now = now
        self._context.state.began_at = now
        self._leadership.take_term(self._context, at_least=1)
        return self._flush()

    def handle(self, event: Event, now: float) -> tuple[Action, ...]:
        """Apply one event and return the actions to execute."""
        state = self._context.state
        state.now = max(now, state.now)
        match event:
            case AgentMessage(link, message):
                self._on_message(link, message)
            case Tick():
                self._on_tick()
            case TxnCompleted(work, result):
                self._on_txn_completed(work, result)
            case RequestReceived(request, body):
                self._on_request(request, body)
            case LinkClosed(link):
                state.agents.forget(link)
                self._context.membership_dirty = True
            case TermTaken(work, term):
                self._space.on_store_writable()
                self._leadership.on_term_taken(work, term, self._context)
            case RowsRead(work, rows):
                self._leadership.on_rows_read(work, rows, self._context)
                self._try_to_lead()
            case OldAttemptsChanged(rows):
                for row in rows:
                    state.cache.apply_row(row)
            case StoreFailed(work, reason, is_full):
                if is_full:
                    self._space.on_store_full(reason)
                self._leadership.on_store_failed(work, self._context)
            case DiskSpaceMeasured(folder, free_bytes):
                self._space.on_disk_measured(folder, free_bytes)
            case NeighboursUpdated(neighbours):
                state.neighbours = neighbours
            case ControlPlaneObserved(control_plane):
                state.control_plane = control_plane
            case WallClockStepped(step_s):
                state.step_wall_clock(step_s)
            case _:
                assert_never(event)
        for request, body in self._forcer.take_waiting():
            self._on_request(request, body)
        return self._flush()

    def wake_at(self) -> float:
        """Return the time of the next required Tick, or infinity if none is needed."""
        if not self._leadership.leads:
            retry_at = self._context.writer.wake_at() if self._may_write else float("inf")
            leadership = self._leadership
            return min(
                leadership.retry_at,
                leadership.ask_at,
                self._quorum.check_at,
                self._forcer.wake_at(),
                retry_at,
            )
        return min(self._ping_at, self._context.writer.wake_at())

    def snapshot(self, *, lazy: bool = False) -> StatusSnapshot:
        """Return a status snapshot. A lazy one is free, but valid only until the next event."""
        snapshot = StatusSnapshot(
            self._context.state,
            self._leadership.phase,
            self._orchestrator.attempts,
            self._vm_table,
            is_in_switchover=self.is_in_switchover,
        )
        return snapshot if lazy else snapshot.evaluate()

    @property
    def state(self) -> CoreState:
        """The core's knowledge, which the caller must not modify."""
        return self._context.state

    @property
    def leads(self) -> bool:
        return self._leadership.leads

    @property
    def is_force_waiting(self) -> bool:
        """Whether a request to force quorum waits, as for its nodes to connect."""
        return self._forcer.is_waiting

    @property
    def is_loaded(self) -> bool:
        """Whether the store has been read. Until then the snapshot is empty, and not true."""
        return self._leadership.has_read_rows

    @property
    def is_in_switchover(self) -> bool:
        return self._orchestrator.is_in_switchover

    @property
    def deposed(self) -> bool:
        """Whether another coordinator has taken over. A deposed core never leads again."""
        return self._leadership.phase is Phase.DEPOSED

    @property
    def term(self) -> Term:
        return self._context.state.term

    def _flush(self) -> tuple[Action, ...]:
        """Reconcile membership, start the next transaction and return all pending actions."""
        if self._leadership.leads and self._context.membership_dirty:
            self._reconcile_membership()
        self._run_writer()
        return self._context.take_actions()

    # ---- Store

    @property
    def _may_write(self) -> bool:
        """Only a leader may write, except to restore the database or record a loss of quorum."""
        leadership = self._leadership
        return leadership.leads or leadership.is_gathering or self._db_restore.is_importing

    def _run_writer(self) -> None:
        context = self._context
        while not context.writer.idle and self._may_write:
            last_work_id = context.works
            outcomes, action = context.writer.poll(context.state, context.next_work_id())
            if action is None and not outcomes:
                context.works = last_work_id
                return
            if action is not None:
                context.actions.append(action)
            self._handle_outcomes(outcomes)
            if action is not None:
                return

    def _on_txn_completed(self, work: WorkId, result: Result) -> None:
        self._leadership.on_term_checked(work, result, self._context)
        if self._leadership.phase is Phase.DEPOSED:
            self._depose()
        if self._may_write:
            self._space.on_result(result)
            self._handle_outcomes(self._context.writer.on_result(work, result, self._context.state))

    def _handle_outcomes(self, outcomes: Sequence[Outcome]) -> None:
        state = self._context.state
        for outcome in outcomes:
            match self._on_plan_failed(outcome) if isinstance(outcome, Failed) else outcome:
                case Committed(plan, write_set):
                    self._term_confirmed_at = state.now
                    self._on_committed(plan, write_set)
                    if isinstance(plan, removing.RemoveClusterPlan):
                        self._resign()  # lead again from the new rows
                    if isinstance(plan, FormClusterPlan | SetPropertiesPlan):
                        # The next ping was scheduled with the default timing, and a short lease
                        # could expire before it.
                        self._ping_at = min(self._ping_at, state.now + state.cache.timing.delay_s)
                    self._ping_at = min(self._ping_at, self._responder.early_ping_at())
                case Dropped(plan, Declined(message=reason), is_partly_applied=True):
                    self._context.answer(plan.request, partly_applied(reason))
                case Dropped(plan, why):
                    for component in self._components:
                        component.on_dropped(plan, why)
                case TermLost():
                    self._leadership.depose()
                    self._depose()
                    return
            if self._leadership.phase is Phase.CHECKING:
                return  # this coordinator has just resigned

    def _on_committed(self, plan: Plan, write_set: WriteSet) -> None:
        """Announce a decision to operators and agents. That never happens before its commit."""
        self._responder.respond(plan, write_set)
        if write_set.revised is not None:
            self._reconciler.reconcile_vm(write_set.revised)
        plan.follow_up(self._context.state, self._reconciler)
        for handler in self._subscriptions.commits.get(type(plan), ()):
            handler(plan)
        for component in self._components:
            component.on_commit(plan, write_set)

    def _on_plan_failed(self, failed: Failed) -> Dropped:
        """Turn a bug in a plan into a refusal. Preparing a plan changes no rows."""
        if not self._leadership.leads:
            raise failed.error  # a database restore must not continue without one of its batches
        refusal = self._plan_errors.report(failed.plan, failed.error)
        return Dropped(failed.plan, refusal, failed.is_partly_applied)

    # ---- Leadership

    def _try_to_lead(self) -> None:
        context = self._context
        state = context.state
        is_forced = self._leadership.force is not None
        if self._leadership.is_gathering and self._db_restore.advance(is_forced):
            self._leadership.ask_at = state.now + state.cache.timing.delay_s
            return
        if not self._leadership.try_to_lead(context):
            if not self._may_write:
                context.writer.clear()  # a write of the previous term gets no result
            return
        state.start_leading()
        self._quorum.reset()
        self._ping_at = state.now
        self._term_confirmed_at = state.now
        log_entries = [entries.leader_elected(state.config.leader, state.term)]
        if self._resignation_entry is not None:
            log_entries.insert(0, self._resignation_entry)
            self._resignation_entry = None
        self._forcer.on_leadership_gained()
        context.writer.put(LogEvents(tuple(log_entries)))
        leading.advance_past_reported(context)
        self._orchestrator.resume_all()
        for agent in list(state.agents):
            self._registration.admit(agent)
        context.membership_dirty = True

    def _resign(self, why: entries.LogEntry | None = None, above: Term | None = None) -> None:
        """Stop leading and close all links. Agents must reconnect before leadership resumes.

        The next term will be higher than `above`, which is the current term by default.
        """
        self._resignation_entry = why
        self._step_down("the coordinator resigned; reconnect")
        self._leadership.check_term(self._context, at_least=(above or self.term) + 1)

    def _depose(self) -> None:
        self._step_down("another coordinator is the leader")

    def _step_down(self, reason: str) -> None:
        context = self._context
        self._quorum.reset()
        context.state.is_split = False
        if context.state.resigned_at is None:
            context.state.resigned_at = context.state.now
        for plan, in_flight in context.writer.clear():
            request = plan.request
            if in_flight:
                message = (
                    "The coordinator lost leadership during the request, which may have taken "
                    "effect: check before you retry."
                )
                context.answer(request, Unknown(message))
            else:
                context.answer(request, self._no_quorum_error())
        context.answer_all(context.pending.abandon())
        for component in self._components:
            component.on_leadership_lost()
        context.actions.extend(
            CloseLink(link, reason) for link in context.state.agents.forget_all()
        )
        self._ping_at = float("inf")

    def _no_quorum_error(self) -> Declined:
        phase = Phase.IDLE if self._leadership.leads else self._leadership.phase
        message = leading.unavailable_message(phase, self._context.state)
        return Declined(ErrorCode.NO_QUORUM, message)

    def _on_request(self, request: RequestId, body: Request) -> None:
        handler = self._subscriptions.requests.get(type(body))
        if handler is not None and self._leadership.leads:
            handler(request, body)
        elif (full := self._space.refusal) is not None:
            self._context.answer(request, full)
        elif self._forcer.intercept(request, body):
            return
        elif split := check_split(self._context.state, body):
            self._context.answer(request, split)
        elif not self._leadership.leads:
            self._context.answer(request, self._no_quorum_error())
        elif stopped := check_running(self._context.state, body):
            self._context.answer(request, stopped)
        else:
            self._queue_plan(request, body)

    def _queue_plan(self, request: RequestId, body: Request) -> None:
        plan = dispatch.plan_for(request, body)
        try:
            self._context.writer.put(plan)
        except TypeError as error:  # the plan holds a value that is not hashable
            self._context.answer(request, self._plan_errors.report(plan, error))

    def _on_tick(self) -> None:
        self._leadership.retry(self._context)
        context = self._context
        state = context.state
        if state.now >= self._leadership.ask_at:
            self._try_to_lead()
        if state.now >= self._quorum.check_at:
            may_record = self._leadership.is_gathering and not self._db_restore.is_importing
            self._quorum.check_resigned(context, may_record)
        if not self._leadership.leads or state.now < self._ping_at:
            return
        context.answer_all(context.pending.expire())
        for component in self._request_components + self._takeover_components:
            component.tick()
        timing = state.cache.timing
        self._ping_at = max(self._ping_at, state.now - timing.delay_s) + timing.delay_s
        self._ping_at = min(self._ping_at, self._responder.early_ping_at())
        if state.cache.cluster is None:
            return
        if (
            state.now - leading.last_quorum_contact(state, self._leadership.witness)
            > timing.grant_s
        ):
            self._resign()
            self._quorum.on_resigned(state)
            return
        self._quorum.check_leases(context)
        self._ping_seq += 1
        self._registration.ping(self._ping_seq)
        context.membership_dirty = True
        if state.now - self._term_confirmed_at >= timing.grant_s:
            context.writer.put(leading.CheckTerm())
        for component in self._cluster_components:
            component.tick()

    def _reconcile_membership(self) -> None:
        """Queue a plan to commit the pending view, propose a new one or adjust the votes."""
        context = self._context
        context.membership_dirty = False
        row = context.state.cache.view
        if row is None:
            return
        joining.send_probes(context)
        if views.can_commit(context.state):
            context.writer.put(views.CommitView(row.view.number))
        elif views.next_changes(context.state) is not None:
            context.writer.put(views.ProposeNext())
        elif adjusted_votes(context.state) is not None:
            context.writer.put(AdjustVotes())

    # ---- Agents

    def _on_message(self, link: LinkId, message: FromAgent) -> None:
        if self._leadership.phase is Phase.DEPOSED:
            return self._context.close_link(link, "another coordinator is the leader")
        if isinstance(message, Hello):
            return self._on_hello(link, message)
        agent = self._context.state.agents.by_link(link)
        if agent is None or message.incarnation != agent.incarnation:
            return
        if isinstance(message, PeersRejected):
            agent.rejected = message.peers
            return
        if isinstance(message, RoutesReported):
            agent.early_routes = message.routes
            agent.early_routes_at = self._context.state.now
            return
        if isinstance(message, DiskIoReported):  # never dropped, because the next builds on it
            agent.disk_entries += agent.disk_io.apply(agent.node, message, self._context.state.now)
            return
        for handler in self._subscriptions.node_messages.get(type(message), ()):
            handler(agent, message)
        if (
            not agent.welcomed
            or not self._leadership.leads
            or message.cluster != self._context.cluster
        ):
            return  # the message is resent, or requested again, once this coordinator leads
        if isinstance(message, Pong):
            self._on_pong(agent, message)
        for handler in self._subscriptions.member_messages.get(type(message), ()):
            handler(agent, message)

    def _resign_if_stale(self, agent: Agent) -> None:
        """Resign if the agent shows that the store is stale, unless all nodes have reported."""
        state = self._context.state
        if not staleness.is_ahead_of_store(state, agent):
            return
        staleness.record_highest_numbers(state)
        missing = staleness.disconnected_nodes(state)
        if missing and not self._forcer.is_writing:
            self._resign(entries.store_is_stale(missing))
        else:
            self._context.writer.put(views.RenumberView())

    def _on_pong(self, agent: Agent, pong: Pong) -> None:
        state = self._context.state
        if pong.term != state.term or not hello_checks.is_witness_plausible(state, pong.witness):
            return
        if pong.lease_gap_s:
            paused = entries.guests_paused_without_lease(agent.node, pong.lease_gap_s)
            self._context.writer.put(LogEvents((paused,)))
        if not agent.can_apply(pong):
            return
        if agent.on_pong(pong, state.now):
            self._context.membership_dirty = True
        self._resign_if_stale(agent)
        if not self._leadership.leads:
            return
        if state.is_split:
            self._quorum.check_leases(self._context)
        self._registration.verify_vm_reports(agent)

    def _on_hello(self, link: LinkId, hello: Hello) -> None:
        context = self._context
        state = context.state
        if reason := self._registration.rejection_reason(hello, self._leadership.leads):
            return self._registration.reject(link, hello, reason)
        replaced = state.agents.register(link, hello, state.now)
        if replaced is not None:
            context.actions.append(CloseLink(replaced, f"{hello.node} reconnected on another link"))
        context.membership_dirty = True
        if not self._leadership.leads:
            return self._try_to_lead()
        if hello_checks.is_configured(state, hello) and hello.highest_term > state.term:
            # The term check shows whether another coordinator leads or the store was restored from
            # a backup.
            self._resign(above=hello.highest_term)
            return
        agent = state.agents.by_link(link)
        assert agent is not None
        self._resign_if_stale(agent)
        if not self._leadership.leads:
            return
        self._registration.admit(agent)

"""Drives migration attempts: feeds their state machines, executes the actions and collects
measurements.
"""

from dataclasses import dataclass, replace
from typing import get_args

from coordinator.actions import PublishProgress
from coordinator.connectivity.agents import Agent
from coordinator.groups import migration_slots
from coordinator.groups.ownership import FailOver
from coordinator.membership.views import CommitView
from coordinator.migration import machine, options, orphans
from coordinator.migration.attempts import (
    Abort,
    Close,
    Commit,
    Measurements,
    MigrateVmPlan,
    SaveMeasurements,
    joint_verdict,
)
from coordinator.migration.estimates import EstimatePlan, Estimator, SavePrediction
from coordinator.migration.machine import (
    Action,
    Closed,
    CommitRequested,
    DecisionWritten,
    Event,
    PeerFinished,
    PeerGaveUp,
    PeerLeft,
    PeerReconnected,
    Reconciling,
    Reserving,
    SendDecision,
    SendMigrate,
    SendReserve,
    Settled,
    SourceProgressed,
    State,
    TargetReserved,
    TimePassed,
    Transferring,
    WriteAbort,
    WriteClosed,
    WriteCommit,
)
from coordinator.migration.progress import fraction_done
from coordinator.migration.records import merge_rounds
from coordinator.migration.scheduler import StartQueued
from coordinator.networks.networks import migration_networks, with_all_addresses
from coordinator.networks.switches import spec_for_node
from coordinator.requests import Accepted, Declined
from coordinator.storage.vm import group_disks, moves
from coordinator.store.rows import AttemptRow
from coordinator.txn.component import Component, Subscriptions
from coordinator.txn.context import CoreContext
from coordinator.txn.writer import Plan, WriteSet
from coordinator.vms.guest_services import with_node_settings
from coordinator.vms.reconciler import VmReconciler
from coordinator.vms.stops import RecordStopped
from protocol.messages import (
    AttemptAbandoned,
    CommitRequest,
    Decided,
    Ended,
    Migrate,
    Progress,
    Reserve,
    Reserved,
    WritesForecast,
)
from protocol.names import (
    AttemptId,
    Decision,
    Epoch,
    Incarnation,
    Member,
    NodeName,
    Outcome,
    Step,
    Verify,
)

AttemptMessage = Reserved | Progress | CommitRequest | AttemptAbandoned | Ended

NO_MEASUREMENTS = Measurements()
SWITCHOVER_STEPS = (Step.STOP_DECISION, Step.PAUSE, Step.LAST_PAGES, Step.STORAGE, Step.COMMIT)


@dataclass(slots=True)
class ActiveAttempt:
    """An active attempt: its state, its progress and the measurements that are not stored yet."""

    state: State
    began_at: float
    measurements: Measurements = NO_MEASUREMENTS
    step: Step = Step.RESERVE
    pages_sent: int = 0
    pages_total: int = 0
    fraction: float = 0.0
    """The estimated share that is done. It never decreases."""


class Orchestrator(Component):
    """Drives all attempts that are not closed."""

    def __init__(self, context: CoreContext, vms: VmReconciler) -> None:
        self._context = context
        self._vms = vms
        self.attempts: dict[AttemptId, ActiveAttempt] = {}
        self.estimates = Estimator(context)

    def subscribe(self, to: Subscriptions) -> None:
        for kind in get_args(AttemptMessage):
            to.message(kind, self.on_message)
        to.message(WritesForecast, self.on_forecast)
        to.commit(EstimatePlan, self.estimates.begin)
        to.commit(StartQueued, self._on_dequeued)
        to.commit(Commit, self._on_decision_written)
        to.commit(Abort, self._on_decision_written)
        to.commit(Close, self.on_closed)
        to.commit(CommitView, self._on_view_committed)
        to.commit(FailOver, self._on_vm_released)
        to.commit(RecordStopped, self._on_vm_released)

    @property
    def is_in_switchover(self) -> bool:
        """Whether a guest is paused, or about to be, and waiting for a decision that is not sent
        yet.

        The stop decision counts too, because a post-copy reports nothing between it and the commit
        request.
        """
        return any(
            active.step in SWITCHOVER_STEPS and not isinstance(active.state, Settled | Closed)
            for active in self.attempts.values()
        )

    # ---- Starting

    def resume_all(self) -> None:
        """Take over the stored attempts as a new leader: reconcile open ones and re-send
        decisions.
        """
        state = self._context.state
        self.attempts.clear()
        until = state.now + 2 * state.cache.timing.grant_s
        for row in sorted(state.cache.unclosed.values(), key=lambda row: row.id):
            attempt_state: State = Settled(row.decision)
            if row.decision is Decision.OPEN:
                attempt_state = Reconciling(until)
            began_at = row.asked_at - state.steady_offset_s
            self.attempts[row.id] = ActiveAttempt(attempt_state, began_at)
            self._check_participants(row)

    def on_leadership_lost(self) -> None:
        self.attempts.clear()
        self.estimates.samples.clear()

    def on_commit(self, plan: Plan, write_set: WriteSet) -> None:
        """Answer a request for a migration, whose attempt the transaction has numbered."""
        if not isinstance(plan, MigrateVmPlan) or write_set.answer is not None:
            return
        attempt = write_set.attempt
        assert attempt is not None, plan
        self._context.answer(plan.request, Accepted({"attempt": attempt}))
        if attempt in self._context.state.cache.queued:
            self._context.actions.append(PublishProgress(attempt))
        else:
            self.on_opened(self._context.state.cache.attempts[attempt])

    def _on_dequeued(self, plan: StartQueued) -> None:
        row = self._context.state.cache.attempts[plan.attempt]
        if row.closed:
            self._context.actions.append(PublishProgress(row.id))
        else:
            self.on_opened(row)

    def on_opened(self, row: AttemptRow) -> None:
        """Start an attempt whose row was just written by asking the target to reserve memory."""
        state = self._context.state
        until = state.now + state.config.reserve_deadline_s
        self.attempts[row.id] = ActiveAttempt(Reserving(until), state.now)
        self._record_step(self.attempts[row.id], Step.RESERVE)
        self._execute(row, SendReserve())
        self.estimates.on_attempt_opened(row)
        self._check_participants(row)

    # ---- Events

    def on_message(self, agent: Agent, message: AttemptMessage) -> None:
        """Handle a message about an attempt.

        Only the two participating incarnations are accepted.
        """
        row = self._context.state.cache.unclosed.get(message.attempt)
        active = self.attempts.get(message.attempt)
        if isinstance(message, Ended):
            agent.orphans.pop(message.attempt, None)
        if row is None or active is None:
            return  # a node that missed the decision is out of the view and learns that instead
        is_source = agent.incarnation == row.source_incarnation
        if not is_source and agent.incarnation != row.target_incarnation:
            return
        match message:
            case Reserved() if not is_source:
                self.dispatch(row, TargetReserved())
            case Progress() if is_source:
                self._on_progress(row, active, message)
            case CommitRequest() if is_source and message.epoch == row.epoch:
                self._record_step(active, Step.COMMIT)
                self.dispatch(row, CommitRequested())
            case AttemptAbandoned():
                cause = message.cause
                self.dispatch(row, PeerGaveUp(is_source, message.reason, cause))
            case Ended() if message.decision is row.decision:
                self._merge_final_report(active, message)
                if not is_source and message.decision is Decision.COMMITTED:
                    # The guest is running, so the next request need not wait for a status report.
                    agent.on_vm_started(row.vm, Epoch(row.epoch + 1))
                elif message.decision is Decision.COMMITTED:
                    agent.disk_io.forget(row.vm)  # it may return before the node's next sample
                self.dispatch(row, PeerFinished(is_source))
            case _:
                pass

    def on_forecast(self, agent: Agent, message: WritesForecast) -> None:
        """Add a prediction to its attempt's record, even if the attempt has already ended."""
        estimate = self.estimates.on_forecast(agent, message)
        if estimate is None:
            return
        attempt, prediction = estimate
        if (active := self.attempts.get(attempt)) is not None:
            active.measurements = replace(active.measurements, predicted=prediction)
        else:
            self._context.writer.put(SavePrediction(attempt, prediction))

    def _on_progress(self, row: AttemptRow, active: ActiveAttempt, progress: Progress) -> None:
        self._record_step(active, progress.step)
        self._hand_over_disks(row, active)
        active.pages_total = progress.pages_total
        active.pages_sent = progress.pages_sent
        has_first_round = any(
            record.round == 0 and record.pages for record in active.measurements.rounds
        )
        active.fraction = max(active.fraction, fraction_done(progress, has_first_round))
        measurements = active.measurements
        rounds = measurements.rounds
        if progress.round is not None:
            rounds = merge_rounds(rounds, [progress.round])
        parts = (*measurements.parts, *progress.parts)
        active.measurements = replace(
            measurements, network=progress.network, rounds=rounds, parts=parts
        )
        self.dispatch(row, SourceProgressed())

    def _merge_final_report(self, active: ActiveAttempt, ended: Ended) -> None:
        """Merge the measurements that the node deferred to keep them out of the blackout."""
        if ended.is_source:
            rounds = merge_rounds(active.measurements.rounds, ended.rounds)
            active.measurements = replace(active.measurements, rounds=rounds)
        elif ended.rounds:
            fetched = ended.rounds[0]
            self._record_step(active, Step.PULL, ago_s=fetched.seconds + fetched.stalled_s)
            active.measurements = replace(active.measurements, fetched=fetched)
        measurements = active.measurements
        active.measurements = replace(
            measurements,
            parts=(*measurements.parts, *ended.parts),
            verified=joint_verdict(measurements.verified, ended.verified),
            reason=(ended.is_source and ended.stop_reason) or measurements.reason,
            memory_lost=measurements.memory_lost if ended.is_source else ended.stop_reason,
            stopped_at_limit=measurements.stopped_at_limit or ended.stopped_at_limit,
            waited_s=max(measurements.waited_s, ended.waited_s),
            prepared_s=measurements.prepared_s if ended.is_source else ended.prepared_s,
            source_digest=ended.digest if ended.is_source else measurements.source_digest,
            target_digest=measurements.target_digest if ended.is_source else ended.digest,
        )

    def _record_step(self, active: ActiveAttempt, step: Step, ago_s: float = 0.0) -> None:
        """Advance the current step and record when it was first reported.

        In post-copy the last pages (S9) overlap the commit (S11), and do not move the step back.
        """
        if (active.step, step) != (Step.COMMIT, Step.LAST_PAGES):
            active.step = step
        measurements = active.measurements
        if step.value not in dict(measurements.steps):
            mark = (step.value, self._context.state.now - ago_s - active.began_at)
            active.measurements = replace(measurements, steps=(*measurements.steps, mark))

    def _hand_over_disks(self, row: AttemptRow, active: ActiveAttempt) -> None:
        """During the storage handover (S10), move the disks of the paused VM's group to the
        target.
        """
        vm = self._context.state.cache.vms.get(row.vm)
        if active.step is not Step.STORAGE or vm is None:
            return
        is_undecided = isinstance(active.state, Transferring | Reconciling)
        if is_undecided and group_disks.rows_of(self._context.state, vm.spec):
            self._context.writer.put(group_disks.HandOverDisks(row.id), urgent=True)

    def on_agent_connected(self, agent: Agent) -> None:
        """Pass a reconnected agent's reports to its attempts, and clean up its orphaned ones."""
        for row in list(self._context.state.cache.unclosed.values()):
            for is_source, incarnation in _participants(row):
                if incarnation == agent.incarnation:
                    report = agent.attempts.get(row.id)
                    active = self.attempts.get(row.id)
                    if is_source and report is not None and active is not None:
                        active.step = report.step  # the progress may have gone to an earlier leader
                    self.dispatch(row, PeerReconnected(is_source, report))
        for report in agent.attempts.values():
            for action in orphans.cleanup_messages(
                self._context.state, self._context.cluster, agent, report
            ):
                agent.orphans[report.attempt] = report
                self._context.send(agent, action)

    def _on_view_committed(self, plan: CommitView) -> None:
        self.check_participants()
        self._vms.reconcile_all()

    def check_participants(self) -> None:
        """After a view is committed, notify each attempt of participants that are not in it."""
        for row in list(self._context.state.cache.unclosed.values()):
            self._check_participants(row)

    def _check_participants(self, row: AttemptRow) -> None:
        state = self._context.state
        for is_source, incarnation in _participants(row):
            node = row.source if is_source else row.target
            if not state.in_committed_view(node, incarnation):
                role = "source" if is_source else "target"
                reason = f"{role} node {node} was removed from the cluster"
                self.dispatch(row, PeerLeft(is_source, reason))

    def _on_decision_written(self, plan: Commit | Abort) -> None:
        self.on_decided(plan.attempt)

    def on_dropped(self, plan: Plan, refusal: Declined | None) -> None:
        if isinstance(plan, Commit) and refusal is not None:
            self.on_commit_refused(plan.attempt, refusal.message)
        elif isinstance(plan, Commit | Abort):
            self.on_decided(plan.attempt)

    def _on_vm_released(self, plan: FailOver | RecordStopped) -> None:
        """Send the decision of an attempt that the plan has aborted, before the VM restarts."""
        for row in list(self._context.state.cache.unclosed.values()):
            if row.vm == plan.vm and row.decision is not Decision.OPEN:
                self.on_decided(row.id)
        self._vms.reconcile_vm(plan.vm)

    def on_decided(self, attempt: AttemptId | None) -> None:
        """Handle a decision that was written to the attempt's row."""
        row = None if attempt is None else self._context.state.cache.attempts.get(attempt)
        if row is None or row.decision is Decision.OPEN or row.closed:
            return
        source = self._context.state.agents.by_incarnation(row.source, row.source_incarnation)
        if row.decision is Decision.ABORTED and source is not None:
            source.on_migration_aborted(row.vm, row.epoch)
        self.dispatch(row, DecisionWritten(row.decision))
        self._check_participants(row)

    def on_commit_refused(self, attempt: AttemptId, reason: str) -> None:
        """Handle a commit whose preconditions failed."""
        row = self._context.state.cache.attempts.get(attempt)
        if row is not None:
            self.dispatch(row, machine.CommitRefused(reason))

    def on_closed(self, plan: Close) -> None:
        attempt = plan.attempt
        active = self.attempts.pop(attempt, None)
        if active is not None and active.measurements.predicted is not None:
            self._context.writer.put(SavePrediction(attempt, active.measurements.predicted))
        self._context.actions.append(PublishProgress(attempt))
        vm = self._context.state.cache.attempts[attempt].vm
        self._vms.on_attempt_closed(vm)
        self._vms.reconcile_vm(vm)

    def tick(self) -> None:
        for row in list(self._context.state.cache.unclosed.values()):
            if (active := self.attempts.get(row.id)) is not None:
                self._hand_over_disks(row, active)
                self._save_measurements(row, active)
                self._abort_without_files(row, active)
            self.dispatch(row, TimePassed(self._context.state.now))

    def _abort_without_files(self, row: AttemptRow, active: ActiveAttempt) -> None:
        """Abort an attempt whose storage move was aborted. It could not be committed anyway."""
        move = moves.move_with(self._context.state.cache.vms.get(row.vm), row.id)
        if move is not None and not move.is_open and row.decision is Decision.OPEN:
            reason, is_cancelled = moves.failure_reason(move), move.outcome is Outcome.CANCELLED
            self._context.writer.put(Abort(row.id, reason, is_cancelled, active.measurements))

    def _save_measurements(self, row: AttemptRow, active: ActiveAttempt) -> None:
        """Store the measurements of a committed attempt.

        The commit omits them, and post-copy can take long.
        """
        if row.decision is Decision.COMMITTED and active.measurements.merge_into(row) != row:
            self._context.writer.put(SaveMeasurements(row.id, active.measurements))

    def dispatch(self, row: AttemptRow, event: Event) -> None:
        active = self.attempts.get(row.id)
        if active is None or isinstance(active.state, Closed):
            return
        before = active.state
        active.state, actions = machine.step(before, event)
        if isinstance(active.state, Transferring) and not isinstance(before, Transferring):
            is_later = machine.has_reached(active.step, Step.CONNECT)
            self._record_step(active, active.step if is_later else Step.CONNECT)
        for action in actions:
            self._execute(row, action)
        if active.state != before or isinstance(event, SourceProgressed):
            self._context.actions.append(PublishProgress(row.id))

    # ---- Actions

    def _execute(self, row: AttemptRow, action: Action) -> None:
        context, active = self._context, self.attempts[row.id]
        match action:
            case SendReserve():
                self._send_reserve(row)
            case SendMigrate():
                self._send_migrate(row)
            case WriteCommit():
                # Urgent: the guest stays paused until this is written.
                context.writer.put(Commit(row.id), urgent=True)
            case WriteAbort(reason, cause):
                context.writer.put(
                    Abort(row.id, reason, measurements=active.measurements, cause=cause),
                    urgent=True,
                )
            case SendDecision(is_source, decision):
                self._send_decision(row, is_source, decision)
            case WriteClosed():
                context.writer.put(Close(row.id, active.measurements))

    def _send_reserve(self, row: AttemptRow) -> None:
        state = self._context.state
        target = state.agents.by_incarnation(row.target, row.target_incarnation)
        source = self._member(row.source, row.source_incarnation)
        vm = state.cache.vms.get(row.vm)
        if target is None or source is None or vm is None:
            return  # re-sent when the node reconnects, or aborted when it leaves
        cluster, move = self._context.cluster, moves.move_with(vm, row.id)
        spec = spec_for_node(state, target.node, vm.spec if move is None else move.spec)
        message = Reserve(
            cluster,
            state.term,
            target.incarnation,
            row.id,
            row.vm,
            row.epoch,
            with_node_settings(spec, vm),
            source,
            state.config.token(cluster, row.id),
            Verify(row.verify),
            migration_slots.slots_per_node(state.cache, target.node),
            self._certificate(source) if row.transfer_options.encrypted else b"",
            is_paused=vm.paused,
            checks_memory=options.checks_memory(state.cache),
        )
        self._context.send(target, message)

    def _send_migrate(self, row: AttemptRow) -> None:
        state = self._context.state
        source = state.agents.by_incarnation(row.source, row.source_incarnation)
        target = self._member(row.target, row.target_incarnation)
        if source is None or target is None:
            return
        target = with_all_addresses(state, target)
        cluster = self._context.cluster
        message = Migrate(
            cluster,
            state.term,
            source.incarnation,
            row.id,
            row.vm,
            row.epoch,
            target,
            migration_networks(state, source.as_member(), target, row.vm),
            state.config.token(cluster, row.id),
            row.verify,
            row.policy,
            row.transfer_options,
            row.rates,
            migration_slots.slots_per_node(state.cache, source.node),
            self._certificate(target) if row.transfer_options.encrypted else b"",
            checks_memory=options.checks_memory(state.cache),
        )
        self._context.send(source, message)

    def _send_decision(self, row: AttemptRow, is_source: bool, decision: Decision) -> None:
        state = self._context.state
        node = row.source if is_source else row.target
        incarnation = row.source_incarnation if is_source else row.target_incarnation
        agent = state.agents.by_incarnation(node, incarnation)
        # `row` may be stale; the cache has the latest version.
        known = state.cache.attempts.get(row.id, row)
        if agent is not None:
            self._context.send(agent, self._decided_message(known, agent.incarnation, decision))

    def _decided_message(
        self, row: AttemptRow, incarnation: Incarnation, decision: Decision
    ) -> Decided:
        return Decided(
            self._context.cluster,
            self._context.state.term,
            incarnation,
            row.id,
            row.vm,
            Epoch(row.epoch + 1),
            decision,
            row.reason,
        )

    def _certificate(self, member: Member) -> bytes:
        agent = self._context.state.agents.by_incarnation(member.node, member.incarnation)
        return b"" if agent is None else agent.hello.certificate

    def _member(self, node: NodeName | None, incarnation: Incarnation | None) -> Member | None:
        held = self._context.state.committed_view
        members = () if held is None else held.members
        return next((m for m in members if m.node == node and m.incarnation == incarnation), None)


def _participants(row: AttemptRow) -> tuple[tuple[bool, Incarnation | None], ...]:
    return (True, row.source_incarnation), (False, row.target_incarnation)

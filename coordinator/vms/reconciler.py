"""The VM reconciler: drives each VM to the desired state in its row, despite lost messages."""

from collections.abc import Iterable

from coordinator.connectivity.agents import Agent
from coordinator.groups import health, holding, isolation
from coordinator.groups.balancer import BalanceMemory
from coordinator.groups.monitor import Failure, HealthMonitor
from coordinator.groups.ownership import FailOver, PlaceVm, RaiseEpoch
from coordinator.groups.starts import StartLimiter, has_run
from coordinator.networks.switches import spec_for_node
from coordinator.storage.vm import disk_images, expectations, group_disks
from coordinator.storage.vm.memory import saves_on_stop, shutdown_timeout_s
from coordinator.storage.vm.moves import AbortMove
from coordinator.store.group_rows import MACHINE
from coordinator.store.rows import VmRow
from coordinator.txn.component import Component, Subscriptions
from coordinator.txn.context import CoreContext
from coordinator.vms import start_actions
from coordinator.vms.checkpoints.reconciler import CheckpointReconciler
from coordinator.vms.guest_services import RecordReadiness, reported_readiness, with_node_settings
from coordinator.vms.lifecycle import RecordStarted
from coordinator.vms.live_changes import EndHotPlug, awaits_hot_plug, send_if_outdated
from coordinator.vms.power import PowerReconciler
from coordinator.vms.saving import ConsumeSavedState, RecordSaveFailure
from coordinator.vms.stops import Deadlocked, RecordStopped, Retry
from coordinator.vms.worklist import Worklist
from protocol.messages import (
    DropState,
    FailVm,
    Pong,
    SaveVm,
    StartVm,
    StopVm,
    VmNotSaved,
    VmReport,
    VmRestored,
    VmStarted,
    VmStopped,
)
from protocol.names import Decision, Epoch, Incarnation, VmName
from protocol.naming import name_key

START_RETRY_S = 2.0
"""Time allowed for a node to report a VM before the start command is resent."""


def awaits_name(agent: Agent, row: VmRow) -> bool:
    """Return whether the guest may still run under its old name.

    A start under the new name would then run the VM twice, and a stop would miss the guest.
    """
    return row.old_name is not None and not agent.has_vm(row.name, row.epoch)


class VmReconciler(Component):
    """Compares rows with agent reports, resends idempotent commands and queues plans."""

    def __init__(self, context: CoreContext) -> None:
        self._context = context
        self._checkpoints = CheckpointReconciler(context)
        self.on_leadership_lost()

    def subscribe(self, to: Subscriptions) -> None:
        to.message(VmStarted, self.on_started)
        to.message(VmStopped, self.on_stopped)
        to.message(VmRestored, self.on_restored)
        to.message(VmNotSaved, self.on_save_failed)
        to.message(Pong, self.on_pong)

    def on_leadership_lost(self) -> None:
        """Discard all observations after a loss of leadership, as they will be stale."""
        self._starts = StartLimiter()
        self._monitor = HealthMonitor(self._context.state)
        self._power = PowerReconciler(self._context)
        self._worklist = Worklist()
        self._idle_guests: set[VmName] = set()
        """The running VMs that are settled, and whose health checks are therefore skipped."""

        self._swept_at = float("-inf")

    def tick(self) -> None:
        self.reconcile_all()

    def reconcile_all(self) -> None:
        """Reconcile all VMs, which takes work only for those that are not settled."""
        state = self._context.state
        due = self._worklist.due(state)
        self._starts.recount(state, due)
        self.reconcile_many(due)
        self._swept_at = state.now

    def reconcile_many(self, vms: Iterable[VmName]) -> None:
        """Reconcile VMs by priority and name, which is the order in which they restart."""
        for vm in self._context.state.by_priority(vms):
            self.reconcile_vm(vm)

    def reconcile_vm(self, vm: VmName) -> None:
        row = self._context.state.cache.vms.get(vm)
        if row is None:
            self._monitor.forget(vm)
            self._power.forget(vm)
            self._idle_guests.discard(vm)
            self._worklist.mark(vm, is_settled=True)
        else:
            self.reconcile(row)

    def reconcile(self, row: VmRow) -> None:
        if row.name in self._idle_guests:
            self._idle_guests.remove(row.name)
            self._monitor.catch_up(row.name, self._swept_at)
        if row.live:
            self._reconcile_live(row)
            is_changing = self._reconcile_spec(row)
            is_settled = row.name in self._idle_guests and not is_changing
        else:
            self._monitor.forget(row.name)
            self._power.forget(row.name)
            self._restart_if_due(row)
            is_settled = not self._is_awaiting_start(row)
        if start_actions.is_due(self._context.state, row):
            self._context.writer.put(start_actions.ApplyStartAction(row.name))
            is_settled = False
        is_busy = self._checkpoints.reconcile(row) or row.starts_at is not None
        self._worklist.mark(row.name, is_settled and not is_busy)

    def _is_awaiting_start(self, row: VmRow) -> bool:
        """Return whether a VM that is not live will be placed or retried without a request."""
        state = self._context.state
        if not row.may_be_retried or holding.may_not_start(state, row):
            return False
        return not row.failed or state.cache.group(row.name).retry_at is not None

    def _reconcile_live(self, row: VmRow) -> None:
        state, writer = self._context.state, self._context.writer
        incarnation = row.owner_incarnation
        assert incarnation is not None, "a live VM has an owner"
        if not state.in_committed_view(row.owner, incarnation):
            waits = not self._must_stop(row) and isolation.may_wait(state, row)
            writer.put(
                isolation.next_plan(state, row) if waits else FailOver(row.name, incarnation)
            )
            return
        self._record_readiness(row)
        agent = state.agents.by_incarnation(row.owner, incarnation)
        if agent is None or self._is_migrating(row.name, incarnation) or awaits_name(agent, row):
            self._monitor.forget(row.name)
            return
        must_stop = self._must_stop(row) and not isolation.awaits_resume(agent, row)
        if must_stop and saves_on_stop(row, state.cache.group(row.name)):
            self._save(agent, row)
        elif must_stop:
            if not self._power.shut_down(row, agent):
                self.stop(agent, row.name, row.epoch)
                self._check_deadlock(row, agent)
        elif (failure := self._monitor.pending_failure(row)) is not None:
            self._terminate(agent, row, failure)
            self._check_deadlock(row, agent)
        elif not agent.has_vm(row.name, row.epoch) and not self._are_disks_ready(row):
            self._monitor.forget(row.name)
        elif not agent.has_vm(row.name, row.epoch) and self._may_send_start(agent, row):
            self._start(agent, row)
        elif agent.is_operator_paused(row.name, row.epoch) and row.checkpoints.job is None:
            self._resume_saved(agent, row)
        else:
            self._check_health(row, agent)

    def _are_disks_ready(self, row: VmRow) -> bool:
        state = self._context.state
        return group_disks.is_ready(state, row) and not disk_images.is_being_filled(state, row)

    def _reconcile_spec(self, row: VmRow) -> bool:
        """Send a changed specification to a running VM's node. Return whether one is pending."""
        if not row.revision or row.attempt is not None or row.is_moving_storage:
            return bool(row.revision)
        agent = self._context.state.agents.by_incarnation(row.owner, row.owner_incarnation)
        if agent is None or not (agent.is_online(row.name, row.epoch) or awaits_hot_plug(row)):
            return True
        return send_if_outdated(self._context, row, agent)

    def _restart_if_due(self, row: VmRow) -> None:
        if holding.may_not_start(self._context.state, row):
            return
        if row.should_run:
            self._context.writer.put(PlaceVm(row.name))
        elif row.may_be_retried:
            group = self._context.state.cache.groups.get(row.name)
            retry_at = None if group is None else group.retry_at
            if retry_at is not None and self._context.state.steady >= retry_at:
                self._context.writer.put(Retry(row.name))

    def _must_stop(self, row: VmRow) -> bool:
        return holding.must_stop(self._context.state, row)

    def _is_shutting_down(self, row: VmRow) -> bool:
        """Return whether the guest was told to shut down, even if it has been started since."""
        group = self._context.state.cache.group(row.name)
        return bool(row.shutdown_s or (shutdown_timeout_s(row, group) and self._must_stop(row)))

    # ---- Health

    def _check_health(self, row: VmRow, agent: Agent) -> None:
        if self._starts.is_queued(row.owner, row.name):
            self._monitor.forget(row.name)
            return
        is_as_desired = self._power.reconcile_pause(row, agent)
        failure = self._monitor.check(row, agent, stopping=False)
        if isinstance(failure, Failure):
            agent.disk_entries += failure.related
            self._terminate(agent, row, failure)
        elif (
            is_as_desired
            and not health.makes_steps(row.spec.workload, row.settings.running_percent)
            and agent.has_vm(row.name, row.epoch)
            and not agent.vms[row.name].lost_volume
            and agent.is_online(row.name, row.epoch)
        ):
            self._idle_guests.add(row.name)  # it cannot fail a check while it is reported

    def _check_deadlock(self, row: VmRow, agent: Agent) -> None:
        stuck = self._monitor.check(row, agent, stopping=True)
        if stuck is not None and not isinstance(stuck, Failure):
            self._context.writer.put(Deadlocked(row.name, agent.incarnation, stuck.after_s))

    def fail(self, vm: VmName, part: str, reason: str) -> None:
        """Mark a resource as failed, so that its owner is told to terminate the VM."""
        row = self._context.state.cache.vms.get(vm)
        if row is not None and row.live and row.owner_incarnation is not None:
            self._monitor.record_failure(
                row, Failure(row.owner_incarnation, row.epoch, part, reason)
            )
            self.reconcile(row)

    def _terminate(self, agent: Agent, row: VmRow, failure: Failure) -> None:
        state = self._context.state
        self._context.send(
            agent,
            FailVm(self._context.cluster, state.term, agent.incarnation, row.name, failure.epoch),
        )

    # ---- Starting and stopping

    def _may_send_start(self, agent: Agent, row: VmRow) -> bool:
        epoch, at = agent.start_requests.get(row.name, (None, 0.0))
        if epoch == row.epoch and self._context.state.now - at < START_RETRY_S:
            return False
        has_slot = self._starts.try_acquire(row.owner, row.name)
        agent.set_start_queued(row.name, None if has_slot else row.epoch)
        return has_slot

    def _start(self, agent: Agent, row: VmRow) -> None:
        state = self._context.state
        agent.start_requests[row.name] = (row.epoch, state.now)
        if row.paused:  # first, because this start releases the hold of a restored guest
            self._power.reconcile_pause(row, agent)
        spec = expectations.for_vm(state, spec_for_node(state, agent.node, row.spec))
        kept_epoch = row.kept_epoch if isolation.awaits_resume(agent, row) else Epoch(0)
        self._context.send(
            agent,
            StartVm(
                *self._context.header(agent),
                vm=row.name,
                epoch=row.epoch,
                spec=with_node_settings(spec, row),
                kept_epoch=kept_epoch,
            ),
        )

    def _save(self, agent: Agent, row: VmRow) -> None:
        """Send a save command. Saving can take long, so only the node applies a timeout."""
        if row.hot_plug is not None:
            return  # the saved state must fit the row
        if row.move and row.is_moving_storage and row.move.decision is not Decision.ABORTED:
            # The memory must not be written to a folder that the VM is about to leave.
            self._context.writer.put(AbortMove(row.name, row.move.number, "the VM is being saved"))
            return
        self._context.send(
            agent, SaveVm(*self._context.header(agent), vm=row.name, epoch=row.epoch)
        )

    def _resume_saved(self, agent: Agent, row: VmRow) -> None:
        """Resume a guest restored from saved state, after recording that state as consumed."""
        if row.spec.saved is not None:
            self._context.writer.put(ConsumeSavedState(row.name, agent.incarnation, row.epoch))
        elif self._may_send_start(agent, row):
            self._start(agent, row)

    def on_saved_state_consumed(self, vm: VmName) -> None:
        """Tell the owner to resume the guest, now that its saved state is recorded as consumed."""
        row = self._context.state.cache.vms[vm]
        agent = self._context.state.agents.by_incarnation(row.owner, row.owner_incarnation)
        if agent is not None:
            self._start(agent, row)

    def on_saved_state_discarded(self, vm: VmName) -> None:
        """Tell the owner to delete the saved state. If it cannot, the next save overwrites it."""
        row = self._context.state.cache.vms[vm]
        agent = self._context.state.agents.by_node(row.owner)
        if agent is not None and agent.welcomed:
            self._context.send(
                agent, DropState(*self._context.header(agent), vm=row.name, spec=row.spec)
            )

    def _start_next(self, agent: Agent, vm: VmName) -> None:
        """Free the start slot of `vm` and reconcile the next queued VM on that node."""
        next_vm = self._starts.release(agent.node, vm)
        if next_vm is not None:
            self.reconcile_vm(next_vm)

    def stop(self, agent: Agent, vm: VmName, epoch: Epoch) -> None:
        message = StopVm(
            self._context.cluster, self._context.state.term, agent.incarnation, vm, epoch
        )
        self._context.send(agent, message)

    def on_attempt_closed(self, vm: VmName) -> None:
        """Delay start commands after a migration closes, as the owner's report may predate it."""
        state = self._context.state
        row = state.cache.vms.get(vm)
        if row is None:
            return
        owner = state.agents.by_incarnation(row.owner, row.owner_incarnation)
        if owner is not None:
            owner.start_requests[vm] = (row.epoch, state.now)

    def _is_migrating(self, vm: VmName, incarnation: Incarnation) -> bool:
        """Return whether this incarnation is part of an unclosed migration of the VM."""
        return any(
            attempt.vm == vm
            and incarnation in (attempt.source_incarnation, attempt.target_incarnation)
            for attempt in self._context.state.cache.unclosed.values()
        )

    # ---- Agent messages

    def on_report(self, agent: Agent, report: VmReport) -> None:
        """Handle a reported VM: stop it if the agent no longer owns it, and catch up on epochs."""
        row = self._context.state.cache.vms.get(report.vm)
        if row is not None and row.live and row.owner_incarnation == agent.incarnation:
            if report.epoch > row.epoch:
                self._context.writer.put(RaiseEpoch(row.name, report.epoch))
            return
        renamed = self._context.state.cache.vm_index.by_old_name[name_key(report.vm)]
        is_renamed = any(vm.owner_incarnation == agent.incarnation for vm in renamed)
        if is_renamed or self._is_migrating(report.vm, agent.incarnation):
            return
        if row is not None and isolation.may_be_kept(self._context.state, agent, row):
            return
        if row is not None and report.epoch > row.epoch:
            self._context.writer.put(RaiseEpoch(row.name, report.epoch))
        self.stop(agent, report.vm, report.epoch)

    def on_pong(self, agent: Agent, pong: Pong) -> None:
        """Record a change of a Linux guest's readiness without waiting for the next tick."""
        state = self._context.state
        for report in pong.vms:
            row = None if report.guest is None else state.cache.vms.get(report.vm)
            if row is not None and state.in_committed_view(agent.node, agent.incarnation):
                self._record_readiness(row)

    def _record_readiness(self, row: VmRow) -> None:
        state = self._context.state
        if row.spec.guest is not None and reported_readiness(state, row) != row.is_ready:
            self._context.writer.put(RecordReadiness(row.name))

    def on_started(self, agent: Agent, message: VmStarted) -> None:
        """Note a start, and log it if this is the first report of a start that was requested."""
        row = self._context.state.cache.vms.get(message.vm)
        if row is None or row.owner_incarnation != agent.incarnation or row.epoch != message.epoch:
            return
        known = agent.online.get(message.vm) == message.epoch
        if not known and (state := self._context.state).cache.set_of(message.vm):
            state.online_at[message.vm] = state.steady
        agent.on_vm_started(message.vm, message.epoch)
        self._start_next(agent, message.vm)
        if not known and message.vm in agent.start_requests:
            self._context.writer.put(RecordStarted(message.vm, agent.node, message.epoch))

    def on_restored(self, agent: Agent, message: VmRestored) -> None:
        self._context.writer.put(
            ConsumeSavedState(message.vm, agent.incarnation, message.epoch), urgent=True
        )
        self._start_next(agent, message.vm)

    def on_save_failed(self, agent: Agent, message: VmNotSaved) -> None:
        self._context.writer.put(
            RecordSaveFailure(message.vm, agent.incarnation, message.epoch, message.reason)
        )

    def on_stopped(self, agent: Agent, message: VmStopped) -> None:
        row = self._context.state.cache.vms.get(message.vm)
        # A leader that missed the first report of a failure takes the VM to be starting.
        had_guest = message.has_run or (row is not None and has_run(self._context.state, row))
        agent.on_vm_stopped(message.vm, message.epoch)
        part, reason = MACHINE, message.reason
        failure = self._monitor.stop_cause(message.vm, agent.incarnation, message.epoch)
        if failure is not None:
            part, reason = failure.part, failure.reason
        was_asked = row is not None and self._is_shutting_down(row)
        stopped = RecordStopped(
            vm=message.vm,
            incarnation=agent.incarnation,
            epoch=message.epoch,
            reason=reason,
            part=part,
            saved=message.saved,
            has_run=had_guest,
            was_asked=was_asked,
            powered_off=failure is None and message.powered_off,
            cause=message.cause if failure is None else "",
            steps=None if row is None else self._context.state.guest_steps(row),
        )
        if message.saved:  # the save was ordered before any hot plug that is still open
            reason = "it was saved meanwhile"
            self._context.writer.put(EndHotPlug(message.vm, agent.incarnation, None, reason))
        self._context.writer.put(stopped)
        if row is not None and row.assigned_bytes:  # set its startup memory aside before a restart
            self._context.writer.put(BalanceMemory(agent.node))
        self._start_next(agent, message.vm)

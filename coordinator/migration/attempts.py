"""The transactions of a migration attempt: it is opened, decided exactly once, and closed."""

from dataclasses import dataclass, replace

from coordinator.eventlog import entries
from coordinator.events import RequestId
from coordinator.groups.migration_slots import NO_RESERVED_SLOTS
from coordinator.groups.ownership import Puts, abort_attempt, group_puts, mark_placed
from coordinator.migration import admission, options, queue, transfer_checks, with_storage
from coordinator.migration.machine_limit import unreached_rate
from coordinator.migration.migrate_request import MigrateVm
from coordinator.migration.preferred_network import preferred_network
from coordinator.migration.records import (
    attempt_record,
    bound_commit,
    merge_parts,
    merge_rounds,
    new_attempt_row,
    rate_bytes_per_s,
)
from coordinator.requests import Declined, Request
from coordinator.storage.vm import group_disks, moves
from coordinator.store.disk_rows import disk_key
from coordinator.store.prediction_row import Prediction
from coordinator.store.queue_rows import QueuedRow, queued_key
from coordinator.store.rows import VIEW, AttemptRow, VmRow, attempt_key, node_key, vm_key
from coordinator.txn.operation import Operation
from coordinator.txn.state import CoreState
from coordinator.txn.writer import InternalPlan, RequestPlan, WriteSet
from protocol.error_codes import ErrorCode
from protocol.messages import BlackoutPart, RoundRecord
from protocol.migration_notes import migration_notes
from protocol.migration_options import MigrationOptions
from protocol.names import AttemptId, Decision, Epoch, NetworkName, NodeName, Outcome, Priority
from protocol.remedies import Action, Remedy
from protocol.windows.personalities import Feature

QUEUE_PRIORITIES = {3000: Priority.HIGH, 2000: Priority.MEDIUM}
"""The place in the queue of a group with this Priority. Any other is low."""


@dataclass(frozen=True, slots=True)
class CancelAttempt(Request):
    attempt: AttemptId


def next_id(state: CoreState) -> AttemptId:
    """Return an id above all issued ones, including those that only agents know after a store
    restore.
    """
    reported = [
        attempt_id for agent in state.agents if agent.welcomed for attempt_id in agent.attempts
    ]
    return AttemptId(max(state.cache.counter.attempts, *reported, 0) + 1)


def open_writes(state: CoreState, row: AttemptRow, vm: VmRow, node: NodeName) -> WriteSet:
    """Return the writes that open an admitted attempt, fixing both incarnations and the rate
    limits.
    """
    target = state.agents.by_node(node)
    assert target is not None
    row = replace(
        row,
        source=vm.owner,
        source_incarnation=vm.owner_incarnation,
        target=node,
        target_incarnation=target.incarnation,
        epoch=vm.epoch,
        asked_at=state.steady,
        asked_clock_step_s=state.clock_step_s,
        transfer_options=options.apply_node_limits(state, row.transfer_options, vm.owner, node),
        rates=options.network_rates(state, vm.owner, node),
        preferred_network=preferred_network(state, vm, target),
    )
    return WriteSet(
        read_set=(VIEW,),
        puts=(
            (attempt_key(row.id), row.data()),
            (vm_key(vm.name), replace(vm, attempt=row.id).data()),
        ),
        log_entries=(
            entries.group_moving(vm.name, row.id, vm.owner, node, vm.epoch),
            entries.migration_started(vm.name, row.id, vm.owner, node, vm.epoch),
        ),
    )


@dataclass(frozen=True)
class MigrateVmPlan(Operation[MigrateVm]):
    """Run the admission checks and write the attempt's row. A refusal is also recorded.

    `request` is None for a drain or failback; then a refusal leaves no record. With a `priority`,
    the attempt is queued if the cause of the refusal is temporary. From Windows Server 2012 on, an
    operator's request without one is queued if a node is busy.
    """

    request: RequestId | None  # type: ignore[assignment]
    because: str = ""
    is_failback: bool = False
    keeps_soft_rules: bool = False
    """The cluster chose the target, but a plan before this one may have sent another VM there."""

    def prepare(self, core_state: CoreState) -> WriteSet | Declined:
        if core_state.cache.cluster is None:
            return Declined(ErrorCode.NO_CLUSTER, "There is no cluster yet: form one first.")
        migration_options = options.with_overrides(
            core_state.cache, self.body.options, self.body.vm
        )
        invalid = (
            admission.check_policy(self.body.policy)
            or admission.check_options(migration_options)
            or transfer_checks.check(core_state, self.body, migration_options)
        )
        if invalid is not None:
            migration_options = options.defaults(core_state.cache)  # never store invalid options
        if invalid is None and self.body.storage:
            return self._with_storage(core_state, migration_options)
        checked = invalid or self._admit(core_state)
        if not isinstance(checked, Declined):
            new = self._row(core_state, migration_options)
            vm, target = checked
            opened = replace(open_writes(core_state, new, vm, target), attempt=new.id)
            if not self.is_failback:
                return opened
            log_entry = entries.group_failing_back(vm.name, vm.owner, target)
            return replace(opened, log_entries=(log_entry, *opened.log_entries))
        # A VM has at most one queued attempt.
        may_wait = checked.code.clears_by_itself and checked.code is not ErrorCode.VM_QUEUED
        if self.body.priority is not None and may_wait:
            return self._enqueue(core_state, migration_options, self.body.priority, checked)
        if (implied := self._implied_priority(core_state)) and checked.code == ErrorCode.NODE_BUSY:
            return self._enqueue(core_state, migration_options, implied, checked)
        if self.request is not None and checked.code == ErrorCode.VOLUME_MOVING:
            # Pausing a node moves its volumes, and scripts migrate its VMs right afterwards.
            return self._enqueue(core_state, migration_options, implied or Priority.MEDIUM, checked)
        return (
            checked
            if self.request is None
            else self._record_refusal(core_state, migration_options, checked)
        )

    def _with_storage(self, state: CoreState, migration_options: MigrationOptions) -> WriteSet:
        """Start copying the files, and queue the attempt until they are mirrored."""
        begun = self._check_not_queued(state) or with_storage.begin(
            state, self.body, migration_options, next_id(state)
        )
        if isinstance(begun, Declined):
            return self._record_refusal(state, migration_options, begun)
        move, target = begun
        plan = replace(self, body=replace(self.body, target=target))
        priority = self.body.priority or self._implied_priority(state) or Priority.MEDIUM
        reason = Declined(ErrorCode.STORAGE_COPYING, "Its files are copied first.")
        queued = plan._enqueue(state, migration_options, priority, reason)
        return replace(
            move,
            puts=(*move.puts, *queued.puts),
            log_entries=(*queued.log_entries, *move.log_entries),
            attempt=queued.attempt,
        )

    def _implied_priority(self, state: CoreState) -> Priority | None:
        if self.request is None or not state.cache.supports(Feature.PRIORITY_QUEUE):
            return None
        return QUEUE_PRIORITIES.get(state.priority_of(self.body.vm), Priority.LOW)

    def _admit(self, state: CoreState) -> tuple[VmRow, NodeName] | Declined:
        reserved = NO_RESERVED_SLOTS
        if (priority := self.body.priority or self._implied_priority(state)) is not None:
            if refusal := self._check_not_queued(state):
                return refusal
            reserved = queue.reserved_slots(state, queue.ahead_of(state.cache, priority))
        checked = admission.migration_target(
            state, self.body.vm, self.body.target, reserved, policy=self.body.policy
        )
        if isinstance(checked, Declined) and checked.code == ErrorCode.VOLUME_MOVING:
            return self._check_not_queued(state) or checked
        if self.keeps_soft_rules and not isinstance(checked, Declined):
            return admission.check_soft_rules(state, *checked) or checked
        return checked

    def _check_not_queued(self, state: CoreState) -> Declined | None:
        if (queued := queue.find_queued(state.cache, self.body.vm)) is None:
            return None
        message = (
            f"VM {self.body.vm} already has a queued migration, attempt {queued.id}: cancel it or "
            "wait for it to end."
        )
        cancel = Remedy((Action.CANCEL_MIGRATION,), self.body.vm)
        return Declined(ErrorCode.VM_QUEUED, message, remedies=(cancel,))

    def _row(self, state: CoreState, migration_options: MigrationOptions) -> AttemptRow:
        row = new_attempt_row(
            state,
            next_id(state),
            self.body.vm,
            self.body.target,
            self.body.policy,
            self.body.verify,
        )
        return replace(
            row,
            transfer_options=migration_options,
            priority=self.body.priority,
            because=self.because,
        )

    def _enqueue(
        self,
        state: CoreState,
        migration_options: MigrationOptions,
        priority: Priority,
        refusal: Declined,
    ) -> WriteSet:
        new = next_id(state)
        row = QueuedRow(
            new,
            self.body.vm,
            self.body.target,
            self.body.policy,
            self.body.verify,
            migration_options,
            priority,
            asked_at=state.steady,
            asked_clock_step_s=state.clock_step_s,
        )
        return WriteSet(
            puts=((queued_key(new), row.data()),),
            log_entries=(
                entries.migration_queued(self.body.vm, new, priority.value, refusal.message),
            ),
            attempt=new,
        )

    def _record_refusal(
        self, state: CoreState, migration_options: MigrationOptions, refusal: Declined
    ) -> WriteSet:
        row = refused_row(state, self._row(state, migration_options), refusal)
        return WriteSet(
            puts=((attempt_key(row.id), row.data()),),
            log_entries=(
                entries.migration_refused(self.body.vm, row.id, refusal.message, refusal.code),
            ),
            attempt=row.id,
            answer=replace(refusal, attempt=row.id),
        )


def refused_row(state: CoreState, row: AttemptRow, refusal: Declined) -> AttemptRow:
    """Return the record of a refused attempt."""
    return replace(
        row,
        decision=Decision.ABORTED,
        outcome=Outcome.REFUSED,
        reason=refusal.message,
        refusal=refusal.code.value,
        ended_at=state.steady,
        ended_clock_step_s=state.clock_step_s,
    )


@dataclass(frozen=True, slots=True)
class Measurements:
    """Measurements of an active attempt that are to be merged into its row.

    If a blackout part is reported twice, the later value wins.
    """

    network: NetworkName | None = None
    rounds: tuple[RoundRecord, ...] = ()
    parts: tuple[BlackoutPart, ...] = ()
    verified: bool | None = None
    reason: str = ""
    stopped_at_limit: bool = False
    waited_s: float = 0.0
    predicted: Prediction | None = None
    steps: tuple[tuple[str, float], ...] = ()
    memory_lost: str = ""
    source_digest: bytes = b""
    target_digest: bytes = b""
    fetched: RoundRecord | None = None
    """The post-copy round as the target measured it. It counts unless the source reports it."""

    prepared_s: float | None = None

    def merge_into(self, row: AttemptRow) -> AttemptRow:
        rounds = merge_rounds(row.rounds, self.rounds)
        if self.fetched is not None and all(each.guest_wait_s is None for each in rounds):
            number = rounds[-1].round + 1 if rounds else 0
            rounds = (*rounds, replace(self.fetched, round=number))
        verified = joint_verdict(row.verified, self.verified)
        if self.source_digest and self.target_digest:
            verified = joint_verdict(verified, self.source_digest == self.target_digest)
        return replace(
            row,
            network=self.network or row.network,
            rounds=rounds,
            parts=merge_parts(row.parts, bound_commit(self.parts, self.prepared_s)),
            verified=verified,
            reason=row.reason or self.reason,
            stopped_at_limit=row.stopped_at_limit or self.stopped_at_limit,
            waited_s=max(row.waited_s, self.waited_s),
            predicted=self.predicted or row.predicted,
            steps=tuple({**dict(self.steps), **dict(row.steps)}.items()),
            memory_lost=row.memory_lost or self.memory_lost,
        )


@dataclass(frozen=True, slots=True)
class Commit(InternalPlan):
    """Commit the attempt and move the VM from (source, e) to (target, e+1), atomically.

    The guest is paused while this is written, so measurements are left for `Close`.
    """

    attempt: AttemptId

    def prepare(self, core_state: CoreState) -> WriteSet | Declined | None:
        row = core_state.cache.attempts.get(self.attempt)
        if row is None or row.decision is not Decision.OPEN:
            return None
        vm = core_state.cache.vms.get(row.vm)
        if (
            vm is None
            or vm.epoch != row.epoch
            or not vm.live
            or vm.owner_incarnation != row.source_incarnation
        ):
            return Declined(ErrorCode.VM_MOVED, f"the source no longer owns {row.vm}")
        target, incarnation = row.target, row.target_incarnation
        if target is None or incarnation is None or not core_state.may_own(target, incarnation):
            return Declined(ErrorCode.TARGET_LEFT, f"target node {target} left the membership")
        if not group_disks.are_on_target(core_state, vm, row):
            message = f"node {target} does not own the disk of {vm.name}"
            return Declined(ErrorCode.DISK_ELSEWHERE, message)
        if refusal := admission.check_at_commit(core_state, vm, target):
            return refusal
        files = WriteSet()
        if (move := moves.move_with(vm, row.id)) is not None:
            if not move.is_open:
                return Declined(ErrorCode.STORAGE_MOVE_FAILED, moves.failure_reason(move))
            vm, files = moves.commit(core_state, vm, move)
        decided = replace(row, decision=Decision.COMMITTED, outcome=Outcome.COMPLETED)
        epoch = Epoch(vm.epoch + 1)
        moved = replace(
            vm,
            owner=target,
            owner_incarnation=incarnation,
            epoch=epoch,
            arrived_epoch=epoch,
            carried_steps=core_state.guest_steps(vm),
        )
        return WriteSet(
            read_set=(
                VIEW,
                *files.read_set,
                *(disk_key(disk.id) for disk in group_disks.rows_of(core_state, vm.spec)),
            ),
            puts=(
                (attempt_key(row.id), decided.data()),
                (vm_key(vm.name), moved.data()),
                *group_puts(core_state, mark_placed(core_state, core_state.cache.group(vm.name))),
                *files.puts,
            ),
            log_entries=(
                entries.migration_committed(vm.name, row.id, target, epoch),
                *files.log_entries,
            ),
        )


@dataclass(frozen=True, slots=True)
class Abort(RequestPlan):
    """Abort an open or queued attempt.

    The VM stays on the source, at the next epoch if it was open.
    """

    attempt: AttemptId
    reason: str
    cancelled: bool = False
    measurements: Measurements = Measurements()
    request: RequestId | None = None
    cause: str = ""

    def prepare(self, core_state: CoreState) -> WriteSet | Declined | None:
        row = core_state.cache.attempts.get(self.attempt)
        if row is None and (queued := core_state.cache.queued.get(self.attempt)) is not None:
            return self._dequeue(core_state, queued)
        if row is None or row.decision is not Decision.OPEN:
            return self._cannot_cancel(row)
        outcome = Outcome.CANCELLED if self.cancelled else Outcome.FAILED
        reason = self.reason + group_disks.describe_disk_return(core_state, row)
        decided = abort_attempt(self.measurements.merge_into(row), outcome, reason)
        decided = replace(decided, cause=self.cause)
        puts = [(attempt_key(row.id), decided.data())]
        vm = core_state.cache.vms.get(row.vm)
        epoch = row.epoch
        if vm is not None and vm.attempt == row.id and vm.epoch == row.epoch:
            epoch = Epoch(vm.epoch + 1)
            puts.append((vm_key(vm.name), replace(vm, epoch=epoch).data()))
        if self.cancelled:
            puts += _exclude_from_drains(core_state, row)
            log_entry = entries.migration_cancelled(row.vm, row.id, row.source, epoch, reason)
        else:
            log_entry = entries.migration_failed(
                row.vm, row.id, row.source, epoch, reason, self.cause
            )
        return WriteSet(puts=tuple(puts), log_entries=(log_entry,))

    def _dequeue(self, state: CoreState, queued: QueuedRow) -> WriteSet:
        """Remove the attempt from the queue. No node needs to be notified."""
        row = replace(
            queue.as_attempt(state, queued, self.reason),
            decision=Decision.ABORTED,
            outcome=Outcome.CANCELLED,
            ended_at=state.steady,
            ended_clock_step_s=state.clock_step_s,
        )
        log_entry = entries.migration_cancelled(row.vm, row.id, row.source, row.epoch, self.reason)
        return WriteSet(
            puts=((attempt_key(row.id), row.data()),),
            deletes=(queued_key(row.id),),
            log_entries=(log_entry,),
        )

    def _cannot_cancel(self, row: AttemptRow | None) -> Declined | None:
        if self.request is None:
            return None
        if row is None:
            message = f"There is no migration attempt {self.attempt}: check the attempt number."
            return Declined(ErrorCode.UNKNOWN_ATTEMPT, message)
        return already_decided(row)

    def answer(self, state: CoreState) -> dict[str, object]:
        return {"attempt": self.attempt}


def _exclude_from_drains(state: CoreState, row: AttemptRow) -> Puts:
    """Keep the source's drain and the target's failback from repeating a cancelled migration."""
    puts: Puts = []
    for node in state.cache.nodes.values():
        if node.drain is None or row.vm in node.drain.cancelled:
            continue
        is_draining = node.name == row.source and node.draining
        is_failing_back = node.name == row.target and node.drain.failback
        if is_draining or is_failing_back:
            drain = replace(node.drain, cancelled=(*node.drain.cancelled, row.vm))
            puts.append((node_key(node.name), replace(node, drain=drain).data()))
    return puts


def already_decided(row: AttemptRow) -> Declined:
    outcome_text = "refused" if row.outcome is Outcome.REFUSED else row.decision.value
    message = f"Attempt {row.id} was already {outcome_text} and can no longer be cancelled."
    return Declined(ErrorCode.ATTEMPT_DECIDED, message)


@dataclass(frozen=True, slots=True)
class SaveMeasurements(InternalPlan):
    """Store the measurements of an attempt that continues after its commit, for a new leader to
    find.
    """

    attempt: AttemptId
    measurements: Measurements

    def prepare(self, core_state: CoreState) -> WriteSet | None:
        row = core_state.cache.attempts.get(self.attempt)
        if row is None or row.closed:
            return None
        return WriteSet(puts=((attempt_key(row.id), self.measurements.merge_into(row).data()),))


@dataclass(frozen=True, slots=True)
class Close(InternalPlan):
    """Complete the record and free both nodes' slots, once both have cleaned up or left."""

    attempt: AttemptId
    measurements: Measurements

    def prepare(self, core_state: CoreState) -> WriteSet | None:
        row = core_state.cache.attempts.get(self.attempt)
        if row is None or row.closed or row.decision is Decision.OPEN:
            return None
        closed = replace(
            self.measurements.merge_into(row),
            ended_at=core_state.steady,
            ended_clock_step_s=core_state.clock_step_s,
        )
        unreached = unreached_rate(core_state, closed, rate_bytes_per_s(closed))
        closed = replace(closed, unreached_bytes_per_s=unreached)
        if row.decision is Decision.COMMITTED and not closed.memory_lost:
            closed = replace(closed, memory_lost=_loss_on_target(core_state, closed))
        puts = [(attempt_key(row.id), closed.data())]
        vm = core_state.cache.vms.get(row.vm)
        if vm is not None and vm.attempt == row.id:
            puts.append((vm_key(vm.name), replace(vm, attempt=None).data()))
        return WriteSet(puts=tuple(puts), log_entries=_closing_entries(closed))


def _closing_entries(row: AttemptRow) -> tuple[entries.LogEntry, ...]:
    if row.decision is not Decision.COMMITTED:
        return ()
    if row.memory_lost:
        return (entries.migration_lost_guest(row.vm, row.id, row.source, row.memory_lost),)
    if row.verified is False:
        return (entries.migration_memory_differs(row.vm, row.id, row.source),)
    if row.blackout_s is None:
        return ()
    notes = migration_notes(attempt_record(row))
    return (entries.migration_completed(row.vm, row.id, row.source, row.blackout_s, notes),)


def _loss_on_target(state: CoreState, row: AttemptRow) -> str:
    """Say why the guest of a committed attempt no longer runs on its target, if it does not."""
    if any(record.guest_wait_s is not None for record in row.rounds):
        return ""  # the post-copy has fetched every page, so a later failure is not its own
    if not state.in_committed_view(row.target, row.target_incarnation):
        return f"Target node {row.target} was removed from the cluster."
    vm = state.cache.vms.get(row.vm)
    is_running = vm is not None and vm.live and vm.epoch == row.epoch + 1
    return "" if is_running else f"The guest stopped on node {row.target}."


def joint_verdict(first: bool | None, second: bool | None) -> bool | None:
    """Combine two comparisons of the memory. A difference stands, whichever is reported last."""
    return first if first is False or second is None else second

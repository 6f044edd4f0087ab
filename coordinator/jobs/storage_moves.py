"""Storage moves, which a transaction commits. A running VM's node then applies the decision."""

from dataclasses import dataclass, replace

from coordinator.connectivity.agents import Agent
from coordinator.jobs import targets
from coordinator.jobs.job import FileJob, JobSummary
from coordinator.networks.networks import migration_networks
from coordinator.requests import Declined
from coordinator.storage.disks import queries
from coordinator.storage.vm import expectations, moves, requirements
from coordinator.store.move_rows import StorageMove
from coordinator.store.rows import VmRow
from coordinator.txn.context import CoreContext
from coordinator.txn.state import CoreState
from coordinator.txn.writer import Plan, WriteSet
from protocol.disks import NO_EPOCH, DiskId, VolumeMode
from protocol.messages import (
    CancelTransfer,
    DropState,
    MoveReport,
    MoveStorage,
    StorageDecided,
    StorageMirrored,
    StorageMoveEnded,
    StorageMoveFailed,
    StorageProgress,
    ToAgent,
    TransferFiles,
    TransferProgress,
    TransferReport,
    VolumeLocation,
)
from protocol.messages.disk_jobs import CANCELLED
from protocol.names import NO_VOLUME, Decision, Outcome
from protocol.vm_files import node_of


@dataclass(frozen=True)
class MoveJob(FileJob):
    vm: VmRow
    move: StorageMove

    @property
    def id(self) -> str:
        return f"move-{self.move.number}-{self.vm.name}"

    def summary(self, state: CoreState) -> JobSummary:
        subject = f"the files of {self.vm.name} are being moved to {self.move.volume}"
        return JobSummary(self.id, "move", subject, self.vm.name, self.move.copier or self.vm.owner)

    def next_plan(self, state: CoreState) -> Plan | None:
        vm, move = self.vm, self.move
        if move.is_open and (ended := _ended_attempt(state, move)) is not None:
            reason, is_cancelled = ended
            return moves.AbortMove(vm.name, move.number, reason, is_cancelled)
        if move.is_open and (reason := _abort_reason(state, vm, move)):
            return moves.AbortMove(vm.name, move.number, reason)
        if move.attempt and not moves.has_same_owner(vm, move):  # the node has dropped the move
            return moves.CloseMove(vm.name, move.number, move.incarnation)
        return None

    def worker(self, state: CoreState) -> Agent | None:
        if moves.waits_for_slot(state, self.vm, self.move):
            return None
        return state.agents.by_incarnation(self.move.copier or self.vm.owner, self.move.incarnation)

    def orders(self, context: CoreContext, agent: Agent) -> tuple[ToAgent, ...]:
        order = self._order(context, agent)
        if not (self.move.is_open and self.move.host):
            return (order,)
        host = context.state.agents.by_incarnation(node_of(self.move.volume), self.move.host)
        if host is None:
            return ()  # the receiving node may be reconnecting
        return self._location_of(context, agent, host), order

    def _order(self, context: CoreContext, agent: Agent) -> ToAgent:
        state, vm, move = context.state, self.vm, self.move
        if move.copier:
            return TransferFiles(
                *context.header(agent),
                vm=vm.name,
                epoch=move.epoch,
                transfer=move.transfer,
                spec=expectations.for_vm(state, vm.spec),
                folder="",
                is_import=False,
                target=move.spec,
                tree=vm.tree_to_send,
                is_inherited=requirements.is_inherited(state, move.transfer),
            )
        if move.is_open:
            return MoveStorage(
                *context.header(agent),
                vm=vm.name,
                epoch=move.epoch,
                move=move.number,
                spec=move.spec,
            )
        return StorageDecided(
            *context.header(agent),
            vm=vm.name,
            epoch=move.epoch,
            move=move.number,
            switched=move.decision is Decision.COMMITTED,
            spec=move.spec,
        )

    def _location_of(self, context: CoreContext, agent: Agent, host: Agent) -> VolumeLocation:
        """Tell the node how to reach the host's local storage: over the migration networks."""
        member = host.as_member()
        return VolumeLocation(
            *context.header(agent),
            disk=DiskId(self.move.volume),
            volume=self.move.volume,
            root="",
            epoch=NO_EPOCH,
            owner=member,
            mode=VolumeMode.REDIRECTED,
            networks=migration_networks(context.state, agent.as_member(), member, self.vm.name),
        )

    def on_sent(self, state: CoreState, agent: Agent) -> None:
        if self.move.copier:
            target = moves.target_of(self.vm, self.move)
            state.copiers.on_ordered(agent.incarnation, self.move.transfer, target, state.now)

    def cancel(self, state: CoreState) -> WriteSet | Declined | None:
        if self.move.decision is Decision.ABORTED:
            return WriteSet()
        return moves.AbortMove(self.vm.name, self.move.number, CANCELLED, cancelled=True).prepare(
            state
        )

    def _has_committed(self, state: CoreState) -> bool:
        vm = state.cache.vms.get(self.vm.name)
        return bool(vm and vm.move and vm.move.decision is Decision.COMMITTED)

    def closing_orders(self, context: CoreContext, agent: Agent) -> tuple[ToAgent, ...]:
        """Stop an aborted copy, or drop the local saved state that a committed one replaces."""
        if not self.move.copier:
            return ()
        if not self._has_committed(context.state):
            return (CancelTransfer(*context.header(agent), self.vm.name, self.move.transfer),)
        if self.move.spec.saved is None:
            return ()
        local = replace(self.move.spec, home=NO_VOLUME, disks=())
        return (DropState(*context.header(agent), self.vm.name, local),)

    def may_leave_unknown_files(self, state: CoreState, ending: Plan) -> bool:
        return not (self.move.target_was_free or self._has_committed(state))


def on_mirror_report(context: CoreContext, agent: Agent, report: MoveReport) -> None:
    """Record a report on the move of a running VM."""
    state, writer = context.state, context.writer
    vm = state.cache.vms.get(report.vm)
    if vm is None or vm.owner_incarnation != agent.incarnation or vm.epoch != report.epoch:
        return
    move = vm.move
    if move is None or move.number < report.move:
        return _abort_unknown_move(context, agent, vm, report)
    if move.number > report.move or move.is_closed or move.copier:
        return
    _record_target(context, vm, move, report)
    match report:
        case StorageProgress(copied_bytes=copied, total_bytes=total):
            state.move_progress[vm.name] = (report.move, copied, total)
        case StorageMirrored() if move.attempt:
            writer.put(moves.RecordMirrored(vm.name, report.move))
        case StorageMirrored():
            writer.put(moves.CommitMove(vm.name, report.move, agent.incarnation), urgent=True)
        case StorageMoveFailed(reason=reason):
            writer.put(moves.AbortMove(vm.name, report.move, reason), urgent=True)
        case StorageMoveEnded():
            writer.put(moves.CloseMove(vm.name, report.move, agent.incarnation))


def _abort_unknown_move(context: CoreContext, agent: Agent, vm: VmRow, report: MoveReport) -> None:
    """Abort a move that a restored store does not know. The files stay where the row has them."""
    if not isinstance(report, StorageMoveEnded):
        decision = StorageDecided(
            *context.header(agent),
            vm=vm.name,
            epoch=vm.epoch,
            move=report.move,
            switched=False,
            spec=vm.spec,
        )
        context.send(agent, decision)


def on_copy_report(context: CoreContext, agent: Agent, report: TransferReport) -> bool:
    """Record a report on the move of a VM that is off. Return False if no such move is open."""
    vm = context.state.cache.vms.get(report.vm)
    if vm is None or (move := vm.move) is None:
        return False
    if (move.transfer, move.incarnation) != (report.transfer, agent.incarnation):
        return False
    _record_target(context, vm, move, report)
    if not move.is_open:
        return False
    if isinstance(report, TransferProgress):
        progress = move.number, report.copied_bytes, report.total_bytes
        context.state.move_progress[report.vm] = progress
    elif report.reason:
        context.writer.put(moves.AbortMove(report.vm, move.number, report.reason))
    else:
        size_bytes = sum(disk.size_bytes for disk in move.spec.disks)
        size_bytes += move.spec.memory_bytes if move.spec.saved else 0
        context.state.move_progress[report.vm] = move.number, size_bytes, size_bytes
        context.writer.put(moves.CommitMove(report.vm, move.number, agent.incarnation))
    return True


def _record_target(
    context: CoreContext, vm: VmRow, move: StorageMove, report: MoveReport | TransferReport
) -> None:
    if targets.is_confirmed_by(report) and not move.target_was_free:
        target = moves.target_of(vm, move)
        context.writer.put(targets.RecordTargetFree(vm.name, target, move=move.number))


def _ended_attempt(state: CoreState, move: StorageMove) -> tuple[str, bool] | None:
    """Return why the move's migration has ended, and whether it was cancelled, if it has."""
    if move.attempt is None or move.attempt in state.cache.queued:
        return None
    row = state.cache.attempts.get(move.attempt)
    if row is not None and row.decision is Decision.OPEN:
        return None
    reason = f"migration {move.attempt} has ended{'' if row is None else f': {row.reason}'}"
    return reason, row is not None and row.outcome is Outcome.CANCELLED


def _abort_reason(state: CoreState, vm: VmRow, move: StorageMove) -> str:
    """Return why the move must be aborted, or an empty string if it can continue."""
    if move.copier and not state.in_committed_view(move.copier, move.incarnation):
        return f"node {move.copier}, which was copying its files, was removed from the cluster"
    if moves.has_lost_host(state, move):
        return f"node {node_of(move.volume)}, which was receiving them, left the cluster"
    if not moves.has_same_owner(vm, move):
        if move.copier:
            return "the VM was started"
        return f"the VM no longer runs on node {vm.owner} at epoch {move.epoch}"
    row = queries.volume_row(state, move.volume)
    if row is None or not queries.takes_any_vm(row):
        return f"{move.volume} is no longer a shared volume"
    return f"{move.volume} is in maintenance mode" if row.maintenance else ""

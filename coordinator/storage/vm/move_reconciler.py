"""Drive storage migrations: send requests and decisions to the VM's node, and record its
reports.
"""

from coordinator.connectivity.agents import Agent
from coordinator.events import LinkId
from coordinator.storage.disks import queries
from coordinator.storage.disks.node_sync import ResendLimiter
from coordinator.storage.vm.move_cleanup import OrphanCleanup
from coordinator.storage.vm.moves import AbortMove, CloseMove, CommitMove, OpenMove, has_same_owner
from coordinator.store.move_rows import StorageMove
from coordinator.store.rows import VmRow
from coordinator.txn.context import CoreContext
from coordinator.txn.state import CoreState
from coordinator.txn.writer import Plan
from protocol.messages import (
    FilesRemoved,
    MoveReport,
    MoveStorage,
    StorageDecided,
    StorageMirrored,
    StorageMoveEnded,
    StorageMoveFailed,
    StorageProgress,
)
from protocol.names import Decision


class StorageMoveReconciler:
    """Reconciles open storage migrations.

    Only resend state and copy progress are kept in memory.
    """

    def __init__(self, context: CoreContext) -> None:
        self._context = context
        self._resend = ResendLimiter()
        self._orphan_cleanup = OrphanCleanup(context)

    def tick(self, links: set[LinkId]) -> None:
        """Run the periodic work. Called at each leader ping."""
        self._resend.retain_links(links)
        self._orphan_cleanup.retain_links(links)
        for vm in list(self._context.state.cache.vms.values()):
            if vm.is_moving_storage:
                self._reconcile(vm)
        self._orphan_cleanup.tick()

    def on_commit(self, plan: Plan) -> None:
        if isinstance(plan, OpenMove | CommitMove | AbortMove):
            vm = self._context.state.cache.vms.get(plan.vm)
            if vm is not None and vm.is_moving_storage:
                self._reconcile(vm)

    def _reconcile(self, vm: VmRow) -> None:
        move, state = vm.move, self._context.state
        assert move is not None, vm.name
        if move.is_open and (reason := _abort_reason(state, vm, move)):
            self._context.writer.put(AbortMove(vm.name, move.number, reason))
            return
        agent = state.agents.by_incarnation(vm.owner, move.incarnation)
        if agent is None:
            return
        header = (
            self._context.cluster,
            state.term,
            agent.incarnation,
            vm.name,
            move.epoch,
            move.number,
        )
        message: MoveStorage | StorageDecided
        if move.is_open:
            message = MoveStorage(*header, move.spec)
        else:
            message = StorageDecided(*header, move.decision is Decision.COMMITTED, move.spec)
        if self._resend.should_send((agent.link, vm.name), message, state.now):
            self._context.send(agent, message)

    def on_move_report(self, agent: Agent, report: MoveReport) -> None:
        state, writer = self._context.state, self._context.writer
        vm = state.cache.vms.get(report.vm)
        move = None if vm is None else vm.move
        if vm is None or vm.owner_incarnation != agent.incarnation or vm.epoch != report.epoch:
            return
        if move is None or move.number < report.move:
            self._abort_unknown_move(agent, vm, report)
            return
        if move.number > report.move or move.is_closed:
            return
        match report:
            case StorageProgress(copied_bytes=copied, total_bytes=total):
                state.move_progress[vm.name] = (report.move, copied, total)
            case StorageMirrored():
                writer.put(CommitMove(vm.name, report.move, agent.incarnation), urgent=True)
            case StorageMoveFailed(reason=reason):
                writer.put(AbortMove(vm.name, report.move, reason), urgent=True)
            case StorageMoveEnded():
                writer.put(CloseMove(vm.name, report.move, agent.incarnation))

    def _abort_unknown_move(self, agent: Agent, vm: VmRow, report: MoveReport) -> None:
        """Abort a move that the store does not know, as after a database restore.

        The files stay where the VM's row has them.
        """
        if isinstance(report, StorageMoveEnded):
            return
        header = self._context.cluster, self._context.state.term, agent.incarnation
        message = StorageDecided(*header, vm.name, vm.epoch, report.move, False, vm.spec)
        if self._resend.should_send((agent.link, vm.name), message, self._context.state.now):
            self._context.send(agent, message)

    def on_files_removed(self, agent: Agent, report: FilesRemoved) -> None:
        self._orphan_cleanup.on_files_removed(agent, report)


def _abort_reason(state: CoreState, vm: VmRow, move: StorageMove) -> str:
    """Return why the move must be aborted, or an empty string if it can continue."""
    if not has_same_owner(vm, move):
        return f"the VM no longer runs on node {vm.owner} at epoch {move.epoch}"
    row = queries.volume_row(state, move.volume)
    if row is None or not queries.is_csv(row):
        return f"{move.volume} is no longer a shared volume"
    return f"{move.volume} is in maintenance mode" if row.maintenance else ""

"""Drive storage migrations: send requests and decisions to the VM's node, and record its
reports.
"""

from coordinator.connectivity.agents import Agent
from coordinator.events import LinkId
from coordinator.storage.disks import queries
from coordinator.storage.disks.node_sync import Pace
from coordinator.storage.vm.move_cleanup import Leavings
from coordinator.storage.vm.moves import AbortMove, CloseMove, OpenMove, SwitchMove, belongs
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


class MoveWatch:
    """Reconciles open storage migrations.

    Only resend state and copy progress are kept in memory.
    """

    def __init__(self, context: CoreContext) -> None:
        self._context = context
        self._pace = Pace()
        self._leavings = Leavings(context)

    def tick(self, links: set[LinkId]) -> None:
        """Run the periodic work. Called at each leader ping."""
        self._pace.keep(links)
        self._leavings.forget_links(links)
        for vm in list(self._context.state.cache.vms.values()):
            if vm.is_moving_storage:
                self._tend(vm)
        self._leavings.tick()

    def written(self, plan: Plan) -> None:
        if isinstance(plan, OpenMove | SwitchMove | AbortMove):
            vm = self._context.state.cache.vms.get(plan.vm)
            if vm is not None and vm.is_moving_storage:
                self._tend(vm)

    def _tend(self, vm: VmRow) -> None:
        move, state = vm.move, self._context.state
        assert move is not None, vm.name
        if move.is_open and (why := _why_not(state, vm, move)):
            self._context.writer.put(AbortMove(vm.name, move.number, why))
            return
        agent = state.agents.by_incarnation(vm.owner, move.incarnation)
        if agent is None:
            return
        head = (
            self._context.cluster,
            state.term,
            agent.incarnation,
            vm.name,
            move.epoch,
            move.number,
        )
        order: MoveStorage | StorageDecided
        if move.is_open:
            order = MoveStorage(*head, move.spec)
        else:
            order = StorageDecided(*head, move.decision is Decision.COMMITTED, move.spec)
        if self._pace.may_say((agent.link, vm.name), order, state.now):
            self._context.send(agent, order)

    def told(self, agent: Agent, said: MoveReport) -> None:
        state, writer = self._context.state, self._context.writer
        vm = state.cache.vms.get(said.vm)
        move = None if vm is None else vm.move
        if vm is None or vm.owner_incarnation != agent.incarnation or vm.epoch != said.epoch:
            return
        if move is None or move.number < said.move:
            self._undone(agent, vm, said)
            return
        if move.number > said.move or move.is_closed:
            return
        match said:
            case StorageProgress(copied_bytes=copied, total_bytes=total):
                state.move_progress[vm.name] = (said.move, copied, total)
            case StorageMirrored():
                writer.put(SwitchMove(vm.name, said.move, agent.incarnation), urgent=True)
            case StorageMoveFailed(reason=reason):
                writer.put(AbortMove(vm.name, said.move, reason), urgent=True)
            case StorageMoveEnded():
                writer.put(CloseMove(vm.name, said.move, agent.incarnation))

    def _undone(self, agent: Agent, vm: VmRow, said: MoveReport) -> None:
        """Abort a move that the store does not know, as after a database restore.

        The files stay where the VM's row has them.
        """
        if isinstance(said, StorageMoveEnded):
            return
        head = self._context.cluster, self._context.state.term, agent.incarnation
        order = StorageDecided(*head, vm.name, vm.epoch, said.move, False, vm.spec)
        if self._pace.may_say((agent.link, vm.name), order, self._context.state.now):
            self._context.send(agent, order)

    def removed(self, agent: Agent, said: FilesRemoved) -> None:
        self._leavings.told(agent, said)


def _why_not(state: CoreState, vm: VmRow, move: StorageMove) -> str:
    """Return why the move must be aborted, or an empty string if it can continue."""
    if not belongs(vm, move):
        return f"the VM no longer runs on node {vm.owner} at epoch {move.epoch}"
    row = queries.volume_row(state, move.volume)
    if row is None or not queries.is_csv(row):
        return f"{move.volume} is no longer a shared volume"
    return f"{move.volume} is in maintenance mode" if row.maintenance else ""

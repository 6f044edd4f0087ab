"""The disk reconciler: fences, assigns and mounts each disk, and handles the agents' storage
reports.
"""

from dataclasses import replace

from coordinator.connectivity.agents import Agent
from coordinator.groups.reconciler import VmReconciler
from coordinator.storage.disks import balance, fencing, queries, quorum_disk
from coordinator.storage.disks.fence_override import Exempt
from coordinator.storage.disks.node_sync import Pace, Telling, networks_for_csv, without_key
from coordinator.storage.disks.owners import LoseOwner, Own, TakeFormatted, TakeOwned, TakeReleased
from coordinator.storage.disks.plans import MoveDisk, Release
from coordinator.storage.vm import group_disks
from coordinator.storage.vm.delete_cleanup import Removals
from coordinator.storage.vm.move_reconciler import MoveWatch
from coordinator.storage.volumes.checks import AskCheck, Checks
from coordinator.storage.volumes.events import VolumeEvents
from coordinator.store.disk_rows import DiskRow, DiskState
from coordinator.store.group_rows import MACHINE
from coordinator.store.rows import VIEW
from coordinator.txn.context import CoreContext
from coordinator.txn.state import CoreState
from coordinator.txn.writer import Plan, WriteSet
from protocol.disks import GENERATION_LAST, DiskId, DiskRole, FenceTarget
from protocol.messages import (
    DiskFenced,
    DiskFormatted,
    DiskLost,
    DiskOwned,
    DiskReleased,
    DiskReport,
    FenceDisk,
    FilesRemoved,
    FormatDisk,
    MoveReport,
    OwnDisk,
    ReleaseDisk,
    RequestRefused,
    StorageReport,
    VolumeChecked,
)
from protocol.names import NO_VOLUME, Epoch, NodeName, VolumeName

SHUNNED_S = 15.0
"""How long a node that failed to bring a disk online is excluded from owning it."""

FENCER_S = 6.0
"""How long to wait for a fence before also asking the next member."""

SETTLING_S = 3.0
"""How long to delay choosing a new disk's first owner while some nodes still await their grant."""

STRANDED_S = 5.0
"""How long a VM waits for its dedicated disk on a node that cannot bring it online."""

ROW_PREFIXES = ("disk/", "node/", "deleted/")


class DiskWatch:
    """Drives each disk towards the state in its row.

    Only timers and resend state are kept in memory.
    """

    def __init__(self, context: CoreContext, tending: VmReconciler) -> None:
        self._context = context
        self._tending = tending
        self._events = VolumeEvents(context)
        self._checks = Checks(context)
        self.begin_anew()

    def begin_anew(self) -> None:
        """Discard all in-memory state on loss of leadership; it would be stale in a later term."""
        self._telling = Telling(self._context)
        self._removals = Removals(self._context)
        self._moves = MoveWatch(self._context)
        self._pace = Pace()
        self._shunned: dict[DiskId, dict[NodeName, float]] = {}
        self._new: dict[DiskId, float] = {}
        self._fencing: dict[DiskId, float] = {}
        self._stranded: dict[DiskId, float] = {}
        self._balanced_at = self._context.state.now
        self._checks.give_up()
        self._events.begin_anew()

    # ---- reconciliation

    def tick(self) -> None:
        """Run the periodic work. Called at each leader ping."""
        links = {agent.link for agent in self._context.state.agents}
        self._telling.forget_links(links)
        self._removals.forget_links(links)
        self._moves.tick(links)
        self._pace.keep(links)
        self._checks.tick()
        self.look()
        self._balance()
        self._events.tick()

    def _balance(self) -> None:
        state = self._context.state
        if state.now - self._balanced_at < balance.PAUSE_S:
            return
        if (move := balance.next_move(state)) is not None:
            self._balanced_at = state.now
            self._context.writer.put(move)

    def look(self) -> None:
        state = self._context.state
        if state.committed_view is None:
            return
        for disk in quorum_disk.unsettled(state):
            self._context.writer.put(quorum_disk.Settle(disk))
        if not (state.cache.disks or _somebody_uses(state)):
            return
        for row in queries.ordered(state):
            self._tend(row)
        networks = networks_for_csv(state)
        for agent in queries.members(state):
            self._telling.tell(agent, networks)

    def written(self, plan: Plan, write_set: WriteSet) -> None:
        """React to a committed transaction that may affect disks."""
        rows = self._context.state.cache.disks.values()
        keys = [*(key for key, _ in write_set.puts), *write_set.deletes]
        # VM rows matter only in two cases: maintenance starts when the last VM has stopped, and a
        # dedicated disk follows its VM.
        heeds_vms = any(r.maintenance or group_disks.is_private(r) for r in rows)
        kinds = (*ROW_PREFIXES, "vm/") if heeds_vms else ROW_PREFIXES
        if rows and any(key == VIEW or key.startswith(kinds) for key in keys):
            self.look()
        self._moves.written(plan)
        if isinstance(plan, AskCheck):
            self._checks.begin(plan.request, plan.volume)
        if isinstance(plan, fencing.TakeFenced | TakeOwned | Exempt):
            row = queries.by_name(self._context.state, plan.disk)
            self._wake(NO_VOLUME if row is None else row.volume)

    def _wake(self, volume: VolumeName) -> None:
        """Reconcile the VMs that may have been waiting for the volume."""
        state = self._context.state
        for vm in queries.users_of(state, volume):
            row = state.cache.vms[vm]
            if row.on and (not row.live or group_disks.rows_of(state, row.spec)):
                self._tending.reconcile(row)

    # ---- per-disk reconciliation

    def _tend(self, row: DiskRow) -> None:
        if row.role is DiskRole.WITNESS:
            return  # no owner; the quorum code decides who holds it
        state, writer = self._context.state, self._context.writer
        if group_disks.is_private(row):
            self._look_for_stranded(row)
        if lives := fencing.order_for(state, row):
            self._fence(row, lives)
        else:
            self._fencing.pop(row.id, None)
        if not row.is_served:
            if not lives:
                self._give(row)
            return
        if not state.in_committed_view(row.owner, row.owner_incarnation):
            assert row.owner_incarnation is not None, row.id
            writer.put(LoseOwner(row.id, row.owner_incarnation))
            return
        agent = state.agents.by_incarnation(row.owner, row.owner_incarnation)
        if agent is None:
            return
        self._removals.tell(agent, row)
        match row.state:
            case DiskState.PENDING:
                self._order_owner(agent, row)
            case DiskState.RELEASING if row.leaving and lives:
                pass  # fence first: clearing the keys would not abort outstanding I/O
            case DiskState.RELEASING:
                head = self._context.cluster, state.term, agent.incarnation
                self._say(agent, row, ReleaseDisk(*head, row.id, row.epoch, row.leaving))
            case DiskState.ONLINE if row.leaving:
                writer.put(Release(row.id))
            case DiskState.ONLINE if queries.must_leave(state, row):
                writer.put(MoveDisk(None, row.id))
            case DiskState.ONLINE if group_disks.follows(state, row) is not None:
                writer.put(group_disks.Follow(row.id))
            case DiskState.ONLINE if group_disks.is_spare(state, row):
                writer.put(group_disks.GiveBack(row.id))
            case DiskState.ONLINE if not self._pace.has_said((agent.link, "own", row.id)):
                # Resend on a new link: a deposed leader may have had the disk released.
                self._order_owner(agent, row)

    def _fence(self, row: DiskRow, lives: tuple[FenceTarget, ...]) -> None:
        now = self._context.state.now
        since = self._fencing.setdefault(row.id, now)
        agent = fencing.fencer(self._context.state, row, lives, int((now - since) / FENCER_S))
        if agent is None:
            return
        head = self._context.cluster, self._context.state.term, agent.incarnation
        message = FenceDisk(*head, row.id, lives)
        if self._pace.may_say((agent.link, "fence", row.id), message, now):
            self._context.send(agent, message)

    def _give(self, row: DiskRow) -> None:
        state, now = self._context.state, self._context.state.now
        since = self._new.setdefault(row.id, now)
        if not row.epoch and now - since < SETTLING_S and queries.awaits_grants(state, row):
            return
        shunned = self._shunned.get(row.id, {})
        avoid = frozenset(node for node, until in shunned.items() if until > now)
        if queries.candidates(state, row, avoid):
            self._context.writer.put(Own(row.id, avoid))

    def _look_for_stranded(self, row: DiskRow) -> None:
        """Fail a VM whose node cannot bring its dedicated disk online, so that it can fail over."""
        now = self._context.state.now
        shunned = {n for n, until in self._shunned.get(row.id, {}).items() if until > now}
        vm = group_disks.stranded(self._context.state, row, shunned)
        if vm is None:
            self._stranded.pop(row.id, None)
        elif now - self._stranded.setdefault(row.id, now) >= STRANDED_S:
            del self._stranded[row.id]
            why = f"{row.name} cannot come online on node {vm.owner}"
            self._tending.fail(vm.name, MACHINE, f"{why}: {row.reason}" if row.reason else why)

    def _order_owner(self, agent: Agent, row: DiskRow) -> None:
        head = self._context.cluster, self._context.state.term, agent.incarnation
        message: OwnDisk | FormatDisk
        if row.format_as:
            message = FormatDisk(*head, row.id, row.epoch, row.format_as, row.overwrite)
        else:
            mode = queries.mode_of(self._context.state, row)
            message = OwnDisk(*head, row.id, row.epoch, row.role, row.volume, mode)
        self._say(agent, row, message)

    def _say(self, agent: Agent, row: DiskRow, message: OwnDisk | FormatDisk | ReleaseDisk) -> None:
        if self._pace.may_say((agent.link, "own", row.id), message, self._context.state.now):
            self._context.send(agent, message)

    # ---- agent reports

    def told(self, agent: Agent, said: StorageReport) -> None:
        writer = self._context.writer
        match said:
            case DiskReport():
                self._reported(agent, said)
            case DiskFenced(disk=disk, lives=lives, reason=reason):
                if not reason:
                    writer.put(fencing.TakeFenced(disk, lives), urgent=True)
            case DiskOwned(disk=disk, epoch=epoch, reason=reason):
                self._failed(agent, disk, epoch, reason)
                writer.put(TakeOwned(disk, agent.incarnation, epoch, reason), urgent=True)
            case DiskFormatted(disk=disk, epoch=epoch, label=label, reason=reason):
                self._failed(agent, disk, epoch, reason)
                writer.put(TakeFormatted(disk, agent.incarnation, epoch, label, reason))
            case DiskReleased():
                self._released(agent, said)
            case DiskLost(disk=disk, reason=reason):
                self._lost(agent, disk, reason)
            case VolumeChecked():
                self._checks.checked(said)
            case FilesRemoved():
                self._removals.told(agent, said)
                self._moves.removed(agent, said)
            case RequestRefused():
                self._events.refused(agent, said)

    def moved(self, agent: Agent, said: MoveReport) -> None:
        self._moves.told(agent, said)

    def _reported(self, agent: Agent, said: DiskReport) -> None:
        before, agent.storage = agent.storage, said
        if before == said:
            return
        self.look()
        for access in said.volumes:
            self._wake(access.volume)

    def _failed(self, agent: Agent, disk: DiskId, epoch: Epoch, reason: str) -> None:
        row = self._context.state.cache.disks.get(disk)
        if reason and row is not None and row.epoch == epoch:
            until = self._context.state.now + SHUNNED_S
            self._shunned.setdefault(disk, {})[agent.node] = until

    def _released(self, agent: Agent, said: DiskReleased) -> None:
        if not said.is_clean:
            self._drop_key(agent, said.disk)
        generation = min(max(said.generation, 1), GENERATION_LAST)
        plan = TakeReleased(
            said.disk, agent.incarnation, said.epoch, said.is_clean, generation, said.reason
        )
        self._context.writer.put(plan, urgent=True)

    def _lost(self, agent: Agent, disk: DiskId, reason: str) -> None:
        """Handle an agent's report that the target rejected its key: fence it, revoke the disk and
        fail its VMs there.
        """
        row = self._context.state.cache.disks.get(disk)
        self._drop_key(agent, disk)
        if row is None:
            return
        self._events.lost(row, agent, reason)
        self._context.writer.put(fencing.Banish(disk, agent.incarnation), urgent=True)
        if row.is_served and row.owner_incarnation == agent.incarnation:
            plan = TakeReleased(disk, agent.incarnation, row.epoch, False, GENERATION_LAST, reason)
            self._context.writer.put(plan)
        for vm in queries.users_of(self._context.state, row.volume):
            vm_row = self._context.state.cache.vms[vm]
            if vm_row.live and vm_row.owner_incarnation == agent.incarnation:
                self._tending.fail(vm, MACHINE, reason)

    def _drop_key(self, agent: Agent, disk: DiskId) -> None:
        report = agent.storage
        if report is not None:
            kept = tuple(without_key(status, disk) for status in report.disks)
            agent.storage = replace(report, disks=kept)


def _somebody_uses(state: CoreState) -> bool:
    """Return whether any node still reports a volume or a key."""
    return any(
        agent.storage is not None
        and (agent.storage.volumes or any(status.key for status in agent.storage.disks))
        for agent in state.agents
    )

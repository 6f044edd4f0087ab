"""Transactions that assign, confirm and revoke disk ownership.

A disk has at most one owner, and its epoch increases with each assignment. An incarnation loses the
disk when it releases it or leaves the committed view. A disk is assigned only while no fence is
pending.
"""

from dataclasses import dataclass, replace

from coordinator.eventlog import entries
from coordinator.storage.disks import fencing, offline, queries
from coordinator.storage.disks.states import as_available, is_owned_at, transition
from coordinator.storage.vm import group_disks
from coordinator.store.disk_rows import (
    DiskRow,
    DiskState,
    DiskTombstone,
    disk_key,
    disk_tombstone_key,
)
from coordinator.store.rows import VIEW
from coordinator.txn.state import CoreState
from coordinator.txn.writer import InternalPlan, WriteSet
from protocol.disks import GENERATION_LAST, DiskId
from protocol.names import Epoch, Incarnation, NodeName


def with_new_owner(state: CoreState, row: DiskRow, avoid: frozenset[NodeName]) -> DiskRow | None:
    """Return `row` assigned to the best node under the next epoch, or None if no node may own
    it.
    """
    if not fencing.may_move(state, row) or offline.must_be_offline(state, row):
        return None
    candidates = [node for _, _, node in queries.candidates(state, row, avoid)]
    if not candidates:
        return None
    node: NodeName | None = candidates[0]
    # The node may have been paused since, for example while the disk was offline.
    would_leave = queries.needs_handover(state, replace(row, owner=row.move_to))
    if row.move_to in candidates and not would_leave:
        node = row.move_to
    if group_disks.is_dedicated(row):
        node = group_disks.choose_owner(state, row, candidates)
    pending = transition(row, "give")
    agent = None if node is None else state.agents.by_node(node)
    if agent is None or pending is None:
        return None
    return replace(
        pending,
        owner=node,
        owner_incarnation=agent.incarnation,
        epoch=Epoch(queries.highest_epoch(state, row) + 1),
        move_to=None,
        reason="",
        offline=row.offline and not _starts_with_its_vm(state, row),
    )


def _starts_with_its_vm(state: CoreState, row: DiskRow) -> bool:
    vm = group_disks.vm_of(state, row)
    return vm is not None and vm.on


@dataclass(frozen=True, slots=True)
class AssignOwner(InternalPlan):
    """Assign an unowned disk to the best node that is not in `avoid`."""

    disk: DiskId
    avoid: frozenset[NodeName] = frozenset()

    def prepare(self, core_state: CoreState) -> WriteSet | None:
        row = core_state.cache.disks.get(self.disk)
        if row is None or row.is_served:
            return None
        owned = with_new_owner(core_state, row, self.avoid)
        if owned is None or owned.owner is None:
            return None
        log_entry = entries.disk_pending(owned.name, owned.owner, owned.epoch)
        return WriteSet(
            read_set=(VIEW,), puts=((disk_key(row.id), owned.data()),), log_entries=(log_entry,)
        )


@dataclass(frozen=True, slots=True)
class RecordOwned(InternalPlan):
    """Record that the owner brought the disk online or, if `reason` is set, that it failed to."""

    disk: DiskId
    incarnation: Incarnation
    epoch: Epoch
    reason: str = ""

    def prepare(self, core_state: CoreState) -> WriteSet | None:
        row = core_state.cache.disks.get(self.disk)
        if row is None or not is_owned_at(row, self.incarnation, self.epoch):
            return None
        if not self.reason and row.format_as:
            return None
        updated = transition(row, "not-owned" if self.reason else "owned")
        if updated is None or row.owner is None:
            return None
        # Assignment clears the reason, so one that is already set explains why formatting failed.
        updated = replace(updated, reason=self.reason or row.reason)
        if self.reason:
            log_entry = entries.disk_failed(row.name, row.volume, row.owner, self.reason)
        else:
            log_entry = entries.disk_online(row.name, row.volume, row.owner, row.epoch)
        return WriteSet(puts=((disk_key(row.id), updated.data()),), log_entries=(log_entry,))


@dataclass(frozen=True, slots=True)
class RecordFormatted(InternalPlan):
    """Record that the disk was formatted and can be mounted.

    If `reason` is set, formatting failed and the disk returns to Available Storage.
    """

    disk: DiskId
    incarnation: Incarnation
    epoch: Epoch
    label: str
    reason: str = ""

    def prepare(self, core_state: CoreState) -> WriteSet | None:
        row = core_state.cache.disks.get(self.disk)
        if row is None or not is_owned_at(row, self.incarnation, self.epoch) or row.owner is None:
            return None
        if not row.format_as or row.format_as != self.label:
            return None
        if not self.reason:
            done = replace(row, format_as="", overwrite=False)
            return WriteSet(puts=((disk_key(row.id), done.data()),))
        if row.state is not DiskState.PENDING:
            return None
        # The content is untouched, so the operator can retry (with force).
        log_entry = entries.disk_failed(row.name, row.volume, row.owner, self.reason)
        reverted = replace(as_available(row), reason=self.reason)
        return WriteSet(puts=((disk_key(row.id), reverted.data()),), log_entries=(log_entry,))


@dataclass(frozen=True, slots=True)
class RecordReleased(InternalPlan):
    """Record that the owner released the disk.

    After an unclean release it is fenced before reassignment.
    """

    disk: DiskId
    incarnation: Incarnation
    epoch: Epoch
    is_clean: bool
    generation: int = GENERATION_LAST
    reason: str = ""

    def prepare(self, core_state: CoreState) -> WriteSet | None:
        row = core_state.cache.disks.get(self.disk)
        if row is None or not is_owned_at(row, self.incarnation, self.epoch) or row.owner is None:
            return None
        if row.leaving and row.state is DiskState.RELEASING:
            return removal_writes(row, cleared=self.is_clean)
        free = transition(row, "released")
        if free is None:
            return None
        is_offline = offline.must_be_offline(core_state, row)
        free = replace(free, reason=self.reason or (offline.REASON if is_offline else ""))
        log_entries = []
        if not self.is_clean:
            free = fencing.mark_for_fencing(free, self.incarnation, self.generation)
            log_entries.append(entries.owner_gave_up(row.name, row.volume, row.owner, self.reason))
        elif (
            reassigned := with_new_owner(core_state, free, frozenset())
        ) is not None and reassigned.owner:
            log_entries.append(entries.disk_pending(row.name, reassigned.owner, reassigned.epoch))
            free = reassigned
        return WriteSet(
            read_set=(VIEW,),
            puts=((disk_key(row.id), free.data()),),
            log_entries=tuple(log_entries),
        )


@dataclass(frozen=True, slots=True)
class RevokeOwner(InternalPlan):
    """Revoke ownership from an incarnation that left the committed view.

    Reassignment waits for the fence.
    """

    disk: DiskId
    incarnation: Incarnation

    def prepare(self, core_state: CoreState) -> WriteSet | None:
        row = core_state.cache.disks.get(self.disk)
        if row is None or not row.is_served or row.owner_incarnation != self.incarnation:
            return None
        if core_state.committed_view is None or core_state.in_committed_view(
            row.owner, self.incarnation
        ):
            return None
        free = transition(row, "lost")
        if free is None or row.owner is None:
            return None
        reason = f"its owner, node {row.owner}, was removed from the cluster"
        log_entry = entries.disk_owner_lost(row.name, row.volume, row.owner, row.epoch)
        free = replace(free, reason=reason)
        return WriteSet(
            read_set=(VIEW,), puts=((disk_key(row.id), free.data()),), log_entries=(log_entry,)
        )


def removal_writes(row: DiskRow, cleared: bool) -> WriteSet:
    """Return the writes that replace the disk's row with a tombstone.

    Unless the owner `cleared` the keys, the tombstone keeps the registrants, so that they are
    fenced if the disk is added again.
    """
    tombstone = DiskTombstone(row.id, row.epoch, () if cleared else row.registrants)
    return WriteSet(
        puts=((disk_tombstone_key(row.id), tombstone.data()),),
        deletes=(disk_key(row.id),),
        log_entries=(entries.disk_removed(row.name),),
    )

"""Storage migration: the transactions that open, decide and close a move of a VM's files.

The move is stored in the VM's row, so its decision is serialised with every other change to the VM.
"""

from dataclasses import dataclass, replace
from typing import Any

from coordinator import preconditions
from coordinator.eventlog import entries
from coordinator.eventlog.entries import LogEntry
from coordinator.events import RequestId
from coordinator.requests import Declined
from coordinator.storage.disks import queries
from coordinator.storage.vm import files, move_cleanup, requirements
from coordinator.store.disk_rows import DiskRow, disk_key
from coordinator.store.move_rows import StorageMove
from coordinator.store.rows import VIEW, VmRow, vm_key
from coordinator.txn.state import CoreState
from coordinator.txn.writer import InternalPlan, RequestPlan, WriteSet
from protocol.names import Decision, Incarnation, Outcome, VmName, VmSpec, VolumeName
from protocol.units import exact_size

FILE_OVERHEAD_BYTES = 64 * 1024
"""Space allowed per file for its footer and table entries."""

Puts = list[tuple[str, dict[str, Any]]]


def moved_spec(spec: VmSpec, volume: VolumeName) -> VmSpec:
    """Return `spec` with all files on `volume`, under the same paths."""
    disks = tuple(replace(disk, volume=volume) for disk in spec.disks)
    return replace(spec, disks=disks, home=volume if spec.home else spec.home)


def vms_moving_to(state: CoreState, volume: VolumeName) -> tuple[VmName, ...]:
    """Return the VMs whose files are being moved to the volume."""
    found = (vm for vm in state.cache.vms.values() if vm.move is not None and vm.is_moving_storage)
    return tuple(sorted(vm.name for vm in found if vm.move and vm.move.volume == volume))


@dataclass(frozen=True, slots=True)
class OpenMove(RequestPlan):
    """Validate a storage migration request and record the move in the VM's row."""

    request: RequestId
    vm: VmName
    volume: str

    def prepare(self, core_state: CoreState) -> WriteSet | Declined:
        vm = core_state.cache.vms.get(self.vm)
        if vm is None:
            return preconditions.unknown_vm(core_state, self.vm)
        if refusal := requirements.check_source(core_state, vm):
            return refusal
        row = queries.by_name(core_state, self.volume)
        if row is None or not queries.is_csv(row):
            return queries.unknown_volume(core_state, self.volume)
        sources = requirements.rows_for(core_state, vm.spec)
        if not sources or not all(source and queries.is_csv(source) for source in sources):
            message = f"VM {vm.name} has no files on shared volumes to move."
            return Declined(409, "no-files", message)
        if row.volume in vm.spec.volumes:
            message = f"VM {vm.name} already has its files on {row.volume}: name another volume."
            return Declined(409, "same-volume", message)
        spec = moved_spec(vm.spec, row.volume)
        if refusal := _check_target(core_state, vm, row, spec):
            return refusal
        assert vm.owner_incarnation is not None, vm.name
        number = 1 if vm.move is None else vm.move.number + 1
        move = StorageMove(
            number, row.volume, spec, vm.epoch, vm.owner_incarnation, asked_at=core_state.wall
        )
        log_entry = entries.storage_moving(vm.name, vm.owner, vm.spec.volumes, row.volume)
        return WriteSet(
            read_set=(VIEW, disk_key(row.id)),
            puts=((vm_key(vm.name), replace(vm, move=move).data()),),
            log_entries=(log_entry,),
        )

    def answer(self, state: CoreState) -> dict[str, object]:
        vm = state.cache.vms.get(self.vm)
        return {"vm": self.vm, "move": 0 if vm is None or vm.move is None else vm.move.number}


def _check_target(state: CoreState, vm: VmRow, row: DiskRow, spec: VmSpec) -> Declined | None:
    if reason := requirements.start_blocker(state, spec):
        message = f"The files of VM {vm.name} cannot be moved to {row.volume} now: {reason}."
        return Declined(409, "volume-offline", message)
    refusal = (
        files.check_node_access(state, vm.owner, spec)
        or files.check_volumes(state, vm.name, spec, start=False)
        or move_cleanup.check_no_orphans(state, vm.name, spec)
    )
    if refusal is not None:
        return refusal
    needed = sum(disk.size_bytes for disk in spec.disks) + FILE_OVERHEAD_BYTES * (
        1 + len(spec.disks)
    )
    owner = None if row.owner is None else state.agents.by_node(row.owner)
    access = queries.volume_status_of(owner, row.id)
    if access is not None and access.size_bytes and access.free_bytes < needed:
        message = (
            f"{row.volume} has {exact_size(access.free_bytes)} free, but VM {vm.name} needs "
            f"{exact_size(needed)}: choose another volume or free up space."
        )
        return Declined(409, "no-space", message)
    return None


@dataclass(frozen=True, slots=True)
class CommitMove(InternalPlan):
    """Commit an open move and atomically point the VM at the copied files."""

    vm: VmName
    number: int
    incarnation: Incarnation

    def prepare(self, core_state: CoreState) -> WriteSet | None:
        vm = core_state.cache.vms.get(self.vm)
        move = open_move(vm, self.number)
        if vm is None or move is None or not has_same_owner(vm, move):
            return None
        row = queries.volume_row(core_state, move.volume)
        if self.incarnation != move.incarnation or row is None or not queries.is_csv(row):
            return None
        decided = replace(
            move, decision=Decision.COMMITTED, outcome=Outcome.COMPLETED, decided_at=core_state.wall
        )
        switched = replace(vm, spec=move.spec, move=decided)
        log_entry = entries.storage_moved(vm.name, vm.owner, vm.spec.volumes, move.volume)
        return WriteSet(
            read_set=(VIEW, disk_key(row.id)),
            puts=(
                (vm_key(vm.name), switched.data()),
                *move_cleanup.orphan_puts(core_state, vm.name, move.epoch, vm.spec.volumes),
            ),
            log_entries=(log_entry,),
        )


@dataclass(frozen=True, slots=True)
class AbortMove(RequestPlan):
    """Abort an open move; the VM keeps its original files.

    Without `number`, abort whichever move is open.
    """

    vm: VmName
    number: int | None
    reason: str
    cancelled: bool = False
    request: RequestId | None = None

    def prepare(self, core_state: CoreState) -> WriteSet | Declined | None:
        vm = core_state.cache.vms.get(self.vm)
        move = None if vm is None else open_move(vm, self.number)
        if vm is None or move is None:
            return None if self.request is None else self._nothing_to_cancel(core_state, vm)
        row, puts, log_entries = _abort(core_state, vm, move, self.reason, self.cancelled)
        if not has_same_owner(vm, move):
            row = replace(row, move=row.move and replace(row.move, ended_at=core_state.wall))
        return WriteSet(puts=((vm_key(vm.name), row.data()), *puts), log_entries=tuple(log_entries))

    def _nothing_to_cancel(self, state: CoreState, vm: VmRow | None) -> Declined:
        if vm is None:
            return preconditions.unknown_vm(state, self.vm)
        message = f"The files of VM {self.vm} are not being moved: there is nothing to cancel."
        return Declined(409, "no-move", message)

    def answer(self, state: CoreState) -> dict[str, object]:
        vm = state.cache.vms.get(self.vm)
        return {"vm": self.vm, "move": 0 if vm is None or vm.move is None else vm.move.number}


@dataclass(frozen=True, slots=True)
class CloseMove(InternalPlan):
    """Close a move once the node has applied the decision."""

    vm: VmName
    number: int
    incarnation: Incarnation

    def prepare(self, core_state: CoreState) -> WriteSet | None:
        vm = core_state.cache.vms.get(self.vm)
        move = None if vm is None else vm.move
        if vm is None or move is None or move.number != self.number or move.is_closed:
            return None
        if move.is_open or move.incarnation != self.incarnation:
            return None
        closed = replace(vm, move=replace(move, ended_at=core_state.wall))
        return WriteSet(puts=((vm_key(vm.name), closed.data()),))


def open_move(vm: VmRow | None, number: int | None) -> StorageMove | None:
    move = None if vm is None else vm.move
    if move is None or not move.is_open or number not in (None, move.number):
        return None
    return move


def has_same_owner(vm: VmRow, move: StorageMove) -> bool:
    """Return whether the VM still runs under the incarnation and epoch that started the move."""
    return vm.live and (vm.owner_incarnation, vm.epoch) == (move.incarnation, move.epoch)


def close_on_owner_loss(state: CoreState, vm: VmRow) -> tuple[VmRow, Puts, list[LogEntry]]:
    """Close the move of a VM that is losing its owner, aborting it first if it is still open."""
    move = vm.move
    if move is None or move.is_closed:
        return vm, [], []
    row, puts, log_entries = vm, Puts(), list[LogEntry]()
    if move.is_open:
        reason = f"the VM no longer runs on node {vm.owner}"
        row, puts, log_entries = _abort(state, vm, move, reason, cancelled=False)
    assert row.move is not None, vm.name
    return replace(row, move=replace(row.move, ended_at=state.wall)), puts, log_entries


def _abort(
    state: CoreState, vm: VmRow, move: StorageMove, reason: str, cancelled: bool
) -> tuple[VmRow, Puts, list[LogEntry]]:
    decided = replace(
        move,
        decision=Decision.ABORTED,
        outcome=Outcome.CANCELLED if cancelled else Outcome.FAILED,
        reason=reason,
        decided_at=state.wall,
    )
    make_entry = entries.storage_move_cancelled if cancelled else entries.storage_move_failed
    log_entry = make_entry(vm.name, vm.owner, move.volume, reason)
    puts = move_cleanup.orphan_puts(state, vm.name, move.epoch, move.spec.volumes)
    return replace(vm, move=decided), puts, [log_entry]

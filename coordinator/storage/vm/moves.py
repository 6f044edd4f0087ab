"""Storage migration: the transactions that open, decide and close a move of a VM's files.

The move is stored in the VM's row, so its decision is serialised with every other change to the VM.
A running VM's node mirrors its disks. The files of a VM that is off are copied, and it stays off
until the decision.
"""

from dataclasses import dataclass, replace
from typing import Any

from coordinator import preconditions
from coordinator.connectivity.copiers import Target
from coordinator.eventlog import entries
from coordinator.eventlog.entries import LogEntry
from coordinator.events import RequestId
from coordinator.requests import Declined, Request
from coordinator.storage.disks import queries
from coordinator.storage.vm import files, local_files, move_cleanup, requirements, vhds
from coordinator.storage.volumes import reserve
from coordinator.store.disk_rows import DiskRow
from coordinator.store.move_rows import StorageMove
from coordinator.store.rows import VIEW, VmRow, vm_key
from coordinator.txn.operation import Operation
from coordinator.txn.state import CoreState
from coordinator.txn.writer import InternalPlan, RequestPlan, WriteSet
from protocol.advice import advise
from protocol.error_codes import ErrorCode
from protocol.names import (
    AttemptId,
    Decision,
    DiskFile,
    Epoch,
    Incarnation,
    NodeName,
    NodeState,
    Outcome,
    VhdKind,
    VmDisk,
    VmName,
    VmSpec,
    VolumeName,
)
from protocol.naming import file_key
from protocol.vm_files import initial_bytes, is_vhdx, node_of
from protocol.windows.personalities import Feature
from protocol.workload import expected_memory_bytes

Puts = list[tuple[str, dict[str, Any]]]

DiskPaths = tuple[tuple[str, str], ...]
"""Pairs of a disk, as `VOLUME/PATH`, and the path that it gets below the destination of a move."""


@dataclass(frozen=True, slots=True)
class CancelStorageMove(Request):
    vm: VmName


def moved_spec(spec: VmSpec, volume: VolumeName) -> VmSpec:
    """Return `spec` with its own files on `volume`, under the same paths."""
    spec = replace(spec, disks=tuple(_moved_disk(disk, volume) for disk in spec.disks))
    saved = spec.saved and replace(spec.saved, node=NodeName(""))
    return replace(spec, home=volume, saved=saved)


def _with_paths(vm: VmRow, paths: DiskPaths) -> VmSpec | Declined:
    """Return the VM's spec with the new paths of its disks."""
    wanted = {file_key(name): path for name, path in paths}
    disks = []
    for disk in vm.spec.disks:
        path = wanted.pop(file_key(f"{disk.volume}/{disk.path}"), disk.path)
        if is_vhdx(path) != is_vhdx(disk.path):
            message = (
                f"{disk.volume}/{disk.path} cannot become {path}, because the extension says what "
                "format a disk has: keep the extension."
            )
            return Declined(ErrorCode.BAD_PATH, message, is_lab_limit=True)
        disks.append(replace(disk, path=path))
    for name, _ in paths:
        if file_key(name) in wanted:
            message = (
                f"VM {vm.name} has no virtual disk {name}: see `{advise('vm show', vm.name)}`."
            )
            return Declined(ErrorCode.BAD_PATH, message)
    return replace(vm.spec, disks=tuple(disks))


def _moved_disk(disk: VmDisk, volume: VolumeName) -> VmDisk:
    """Return the disk on `volume`. A disk that leaves its parents' node takes in their data."""
    disk = replace(disk, volume=volume)
    if all(node_of(parent.volume) in (None, node_of(volume)) for parent in disk.parents):
        return disk
    return replace(disk, kind=VhdKind.DYNAMIC, parents=())


def with_created_disks(spec: VmSpec) -> VmSpec:
    """Return `spec` after a node has opened or written all its virtual disks."""
    return replace(spec, disks=tuple(replace(disk, file=DiskFile.CREATED) for disk in spec.disks))


@dataclass(frozen=True, slots=True)
class MoveVmStorage(Request):
    """Move the files of a running VM to another volume (Move-VMStorage)."""

    vm: VmName
    volume: str
    disk_paths: DiskPaths = ()


class MoveVmStoragePlan(Operation[MoveVmStorage]):
    """Validate a storage migration request and record the move in the VM's row."""

    def prepare(self, core_state: CoreState) -> WriteSet | Declined:
        vm = core_state.cache.vms.get(self.body.vm)
        if vm is None:
            return preconditions.unknown_vm(core_state, self.body.vm)
        moving = begin(core_state, vm, self.body.volume, disk_paths=self.body.disk_paths)
        return moving if isinstance(moving, Declined) else begin_writes(core_state, moving)

    def answer(self, state: CoreState) -> dict[str, object]:
        vm = state.cache.vms.get(self.body.vm)
        return {"vm": self.body.vm, "move": 0 if vm is None or vm.move is None else vm.move.number}


def begin(
    state: CoreState, vm: VmRow, to: str, node: NodeName | None = None, disk_paths: DiskPaths = ()
) -> VmRow | Declined:
    """Return the VM's row with a move to the volume or local folder `to`.

    `node` is where a running VM migrates with it. One that is off follows its files anyway.
    """
    if vm.is_off:
        refusal = preconditions.check_vm_idle(state, vm) or preconditions.check_no_storage_move(vm)
    else:
        refusal = requirements.check_source(state, vm)
    refusal = refusal or requirements.check_disks_writable(state, vm)
    if refusal is None and vm.move is not None and vm.move.attempt in state.cache.queued:
        refusal = Declined(
            ErrorCode.VM_BUSY, f"A migration of VM {vm.name} is ending: wait for it."
        )
    if refusal is not None:
        return refusal
    row = local_files.parse_folder(state, to, node or vm.owner, vm.folder)
    row = row or queries.by_name(state, to)
    if isinstance(row, Declined):
        return row
    if row is None or not queries.takes_any_vm(row):
        return queries.unknown_volume(state, to)
    sources = requirements.rows_for(state, vm.spec)
    if any(source and not queries.takes_any_vm(source) for source in sources):
        message = f"VM {vm.name} is on a dedicated disk: export it and import it instead."
        return Declined(ErrorCode.NO_FILES, message, is_lab_limit=True)
    if row.volume in vm.spec.own_volumes:
        message = f"VM {vm.name} already has its files on {row.volume}: name another volume."
        if is_spread := len(vm.spec.own_volumes) > 1:
            message = (
                f"VM {vm.name} has some of its files on {row.volume}, and a move takes all of "
                f"them: name another volume, or first detach its disks outside {vm.spec.home}."
            )
        return Declined(ErrorCode.SAME_VOLUME, message, is_lab_limit=is_spread)
    if isinstance(renamed := _with_paths(vm, disk_paths), Declined):
        return renamed
    spec = moved_spec(renamed, row.volume)
    node = node or (node_of(row.volume) if vm.is_off else None) or vm.owner
    if node_of(row.volume) not in (None, node) and node == vm.owner:
        command = advise("migrate", vm.name, to=node_of(row.volume), storage=row.volume)
        message = (
            f"VM {vm.name} runs on node {vm.owner}, and {row.volume} is on another: move both "
            f"(`{command}`, or Move-VM -IncludeStorage)."
        )
        return Declined(ErrorCode.LOCAL_STORAGE, message)
    moving = (
        local_files.check_on_node(vm.name, spec, node)
        or (_check_new_owner(state, vm, node) if vm.is_off and node != vm.owner else None)
        or _check_target(state, vm, row, spec)
        or _with_move(state, vm, row, spec)
    )
    if isinstance(moving, Declined) or moving.move is None:
        return moving
    return preconditions.check_checkpoints_reached(vm, moving.move.copier or None) or moving


def begin_writes(state: CoreState, vm: VmRow) -> WriteSet:
    """Return the writes that store the result of `begin`."""
    assert vm.move is not None, vm.name
    read_set = VIEW, *requirements.keys_for(state, vm.move.spec)
    log_entry = entries.storage_moving(vm.name, vm.owner, vm.spec.own_volumes, vm.move.volume)
    return WriteSet(read_set, ((vm_key(vm.name), vm.data()),), log_entries=(log_entry,))


def check_shared_nothing(state: CoreState, vm: VmName) -> Declined | None:
    cluster = state.cache.cluster
    if cluster is None or state.cache.supports(Feature.SHARED_NOTHING_MIGRATION):
        return None
    message = (
        "Moving a VM together with its files requires personality 2012 or later: move its files "
        f"to a shared volume first (`{requirements.advise_shared_volume(state, vm)}`), or export "
        "it and import it."
    )
    return Declined(ErrorCode.PERSONALITY, message)


def _check_new_owner(state: CoreState, vm: VmRow, node: NodeName) -> Declined | None:
    """Check what a node needs to be given a VM that is off. Its start checks the rest."""
    if state.node_state(node) is NodeState.PAUSED:
        message = f"Node {node} is Paused: resume it first."
        return replace(preconditions.node_paused(node, message), is_lab_limit=not vm.clustered)
    return check_shared_nothing(state, vm.name)


def _with_move(state: CoreState, vm: VmRow, row: DiskRow, spec: VmSpec) -> VmRow | Declined:
    """Return the VM's row with the move opened, on a node that can reach both locations."""
    number = 1 if vm.move is None else vm.move.number + 1
    volume = row.volume
    if vm.live:
        assert vm.owner_incarnation is not None, vm.name
        move = StorageMove(number, volume, spec, vm.epoch, vm.owner_incarnation, state.steady)
        return _with_host(state, replace(vm, move=move), row, vm.owner)
    if reason := requirements.start_blocker(state, vm.spec):
        message = f"The files of VM {vm.name} cannot be read now: {reason}."
        return Declined(ErrorCode.VOLUME_OFFLINE, message)
    agent = requirements.choose_copier(state, vm, spec)
    if isinstance(agent, Declined) and queries.is_local(row):
        agent = requirements.choose_copier(state, vm)
    if isinstance(agent, Declined):
        return agent
    # The new epoch keeps the copier of an earlier, aborted move out of the files.
    epoch = Epoch(vm.epoch + 1)
    move = StorageMove(number, volume, spec, epoch, agent.incarnation, state.steady)
    move = replace(move, copier=agent.node, transfer=requirements.next_transfer_number(state))
    return _with_host(state, replace(vm, on=False, epoch=epoch, move=move), row, agent.node)


def _with_host(state: CoreState, vm: VmRow, row: DiskRow, mover: NodeName) -> VmRow | Declined:
    """Check that the node `mover` can write to the destination, which may be another node."""
    assert vm.move is not None, vm.name
    if not queries.is_local(row) or row.owner == mover:
        return files.check_node_access(state, mover, vm.move.spec) or vm
    moving = replace(vm, move=replace(vm.move, host=row.owner_incarnation))
    return local_files.check_agent(state, mover) or moving


def _check_target(state: CoreState, vm: VmRow, row: DiskRow, spec: VmSpec) -> Declined | None:
    if reason := requirements.start_blocker(state, spec):
        message = f"The files of VM {vm.name} cannot be moved to {row.volume} now: {reason}."
        return Declined(ErrorCode.VOLUME_OFFLINE, message)
    sources: dict[str, str] = {}
    for old, new in zip(vm.spec.disks, spec.disks, strict=True):
        name = f"{old.volume}/{old.path}"
        first = sources.setdefault(file_key(new.path), name)
        if first != name:
            message = (
                f"The virtual disks {first} and {name} of VM {vm.name} would have the same path, "
                f"{row.volume}/{new.path}: detach one of them first."
            )
            return Declined(ErrorCode.FILE_EXISTS, message)
    saved_bytes = expected_memory_bytes(vm.spec) if vm.spec.saved else 0
    if reserve.is_held(vm) and vm.spec.home != row.volume:
        saved_bytes += reserve.needed_bytes(state, vm)
    sizes = [saved_bytes, *map(initial_bytes, spec.disks)]
    return files.check_volumes(state, vm.name, spec, start=False) or vhds.check_space(
        state, row, sizes, f"VM {vm.name}"
    )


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
        if self.incarnation != move.incarnation or row is None or not queries.takes_any_vm(row):
            return None
        if has_lost_host(core_state, move):
            return None
        switched, writes = commit(core_state, vm, move)
        switched = replace(switched, owner=node_of(move.volume) or vm.owner)
        return replace(writes, puts=((vm_key(vm.name), switched.data()), *writes.puts))


def commit(state: CoreState, vm: VmRow, move: StorageMove) -> tuple[VmRow, WriteSet]:
    """Return the VM with the copied files, and the other writes of the commit."""
    decided = replace(
        move, decision=Decision.COMMITTED, outcome=Outcome.COMPLETED, decided_at=state.steady
    )
    if move.copier or move.attempt:  # no node has to switch
        decided = replace(decided, ended_at=state.steady)
    pairs = zip(vm.spec.disks, move.spec.disks, strict=False)
    tree = vm.checkpoints.tree.with_disk_paths({file_key(old.path): new.path for old, new in pairs})
    moved = replace(
        vm,
        spec=with_created_disks(move.spec),
        move=decided,
        checkpoints=replace(vm.checkpoints, tree=tree),
    )
    return moved, WriteSet(
        read_set=(VIEW, *requirements.keys_for(state, move.spec)),
        puts=tuple(move_cleanup.orphan_puts(state, vm.folder, move.epoch, vm.spec)),
        log_entries=(entries.storage_moved(vm.name, vm.owner, vm.spec.own_volumes, move.volume),),
    )


@dataclass(frozen=True, slots=True)
class RecordMirrored(InternalPlan):
    """Record that the disks are mirrored, so that the VM's migration can start."""

    vm: VmName
    number: int

    def prepare(self, core_state: CoreState) -> WriteSet | None:
        vm = core_state.cache.vms.get(self.vm)
        if vm is None or (move := open_move(vm, self.number)) is None or move.is_mirrored:
            return None
        mirrored = replace(vm, move=replace(move, is_mirrored=True))
        return WriteSet(puts=((vm_key(vm.name), mirrored.data()),))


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
        if move.copier or not has_same_owner(vm, move):
            row = replace(row, move=row.move and replace(row.move, ended_at=core_state.steady))
        return WriteSet(puts=((vm_key(vm.name), row.data()), *puts), log_entries=tuple(log_entries))

    def _nothing_to_cancel(self, state: CoreState, vm: VmRow | None) -> Declined:
        if vm is None:
            return preconditions.unknown_vm(state, self.vm)
        message = f"The files of VM {self.vm} are not being moved: there is nothing to cancel."
        return Declined(ErrorCode.NO_MOVE, message)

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
        closed = replace(vm, move=replace(move, ended_at=core_state.steady))
        return WriteSet(puts=((vm_key(vm.name), closed.data()),))


def open_move(vm: VmRow | None, number: int | None) -> StorageMove | None:
    move = None if vm is None else vm.move
    if move is None or not move.is_open or number not in (None, move.number):
        return None
    return move


def waits_for_slot(state: CoreState, vm: VmRow, move: StorageMove) -> bool:
    """Return whether earlier moves take up all of the node's MaximumStorageMigrations."""
    node = state.cache.nodes.get(move.copier or vm.owner)
    if node is None or not move.is_open or not state.cache.supports(Feature.CONCURRENT_MIGRATIONS):
        return False
    ahead = sum(
        (other.asked_at, row.name) < (move.asked_at, vm.name)
        for row in state.cache.vm_index.moving_storage()
        if (other := open_move(row, None)) and other.incarnation == move.incarnation
    )
    return ahead >= int(node.host_settings["storage_migrations_max"] or 1)


def move_with(vm: VmRow | None, attempt: AttemptId) -> StorageMove | None:
    """Return the move, open or not, of the files that migrate with this attempt."""
    return vm.move if vm and vm.move and vm.move.attempt == attempt else None


def failure_reason(move: StorageMove) -> str:
    return f"Its files could not be moved to {move.volume}: {move.reason.rstrip('.')}."


def has_lost_host(state: CoreState, move: StorageMove) -> bool:
    """Return whether the receiving node has left. It may have lost writes that it acknowledged."""
    return move.host is not None and not state.in_committed_view(node_of(move.volume), move.host)


def has_same_owner(vm: VmRow, move: StorageMove) -> bool:
    """Return whether the VM still runs under the incarnation and epoch that started the move.

    If it was off then, return whether it has been off since.
    """
    if move.copier:
        return not vm.live and vm.epoch == move.epoch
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
    return replace(row, move=replace(row.move, ended_at=state.steady)), puts, log_entries


def _abort(
    state: CoreState, vm: VmRow, move: StorageMove, reason: str, cancelled: bool
) -> tuple[VmRow, Puts, list[LogEntry]]:
    decided = replace(
        move,
        decision=Decision.ABORTED,
        outcome=Outcome.CANCELLED if cancelled else Outcome.FAILED,
        reason=reason,
        decided_at=state.steady,
    )
    make_entry = entries.storage_move_cancelled if cancelled else entries.storage_move_failed
    log_entry = make_entry(vm.name, vm.owner, move.volume, reason)
    # Until the node has confirmed that the target paths were free, files there may be another's.
    target = target_of(vm, move)
    removals = move_cleanup.orphan_puts(state, target.folder, target.epoch, target.spec)
    return replace(vm, move=decided), removals if move.target_was_free else [], [log_entry]


def target_of(vm: VmRow, move: StorageMove) -> Target:
    epoch = Epoch(move.epoch + 1) if move.attempt else move.epoch  # a migration's target opens them
    return Target(vm.folder, epoch, move.spec)

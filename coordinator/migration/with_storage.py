"""Live migration of a VM together with its files (Move-VM -IncludeStorage).

One transaction opens a storage move and queues an attempt, which waits until the disks are
mirrored. The mirror stays open during the migration, and the attempt's commit also commits the
move. Until then the source has a complete set of files, and whichever of the two fails aborts the
other.
"""

from collections.abc import Mapping
from dataclasses import replace

from coordinator.groups.migration_slots import NO_RESERVED_SLOTS
from coordinator.migration import admission
from coordinator.migration.migrate_request import MigrateVm
from coordinator.requests import Declined
from coordinator.storage.vm import local_files, moves
from coordinator.store.move_rows import StorageMove
from coordinator.store.queue_rows import QueuedRow
from coordinator.store.rows import VmRow
from coordinator.txn.state import CoreState
from coordinator.txn.writer import WriteSet
from protocol.error_codes import ErrorCode
from protocol.migration_options import MigrationOptions
from protocol.names import AttemptId, NodeName


def begin(
    state: CoreState, body: MigrateVm, options: MigrationOptions, attempt: AttemptId
) -> tuple[WriteSet, NodeName] | Declined:
    """Return the writes that open the storage move, and the target node."""
    vm, target = state.cache.vms.get(body.vm), body.target
    place = local_files.parse(state, body.storage, target)
    if isinstance(place, Declined):
        return place
    if (target := target or (place and place[0])) is None:
        message = "A migration with storage needs a target node: name one."
        return Declined(ErrorCode.NO_TARGET, message)
    if vm is None or vm.is_off or target == vm.owner or target not in state.cache.nodes:
        refusal = admission.migration_target(state, body.vm, target)
        assert isinstance(refusal, Declined), refusal
        return refusal
    if place is not None and options.encrypted:
        message = "Files are copied to local storage unencrypted: migrate without encryption."
        return Declined(ErrorCode.BAD_TRANSFER_OPTIONS, message, is_lab_limit=True)
    if place is not None and dict(body.options).get("rate_bytes_per_s"):
        message = (
            "A rate cannot be applied to files that are copied to local storage: omit it. To limit "
            "only the memory, set the cluster property MigrationRate."
        )
        return Declined(ErrorCode.BAD_TRANSFER_OPTIONS, message, is_lab_limit=True)
    moving = moves.check_shared_nothing(state, vm.name) or moves.begin(
        state, vm, body.storage, target, body.disk_paths
    )
    if isinstance(moving, Declined):
        return moving
    assert moving.move is not None, vm.name
    checked = admission.migration_target(
        state, vm.name, target, row=as_arriving(moving), policy=body.policy
    )
    if isinstance(checked, Declined) and checked.code != ErrorCode.NODE_BUSY:
        return checked
    return moves.begin_writes(
        state, replace(moving, move=replace(moving.move, attempt=attempt))
    ), target


def as_arriving(vm: VmRow) -> VmRow:
    assert vm.move is not None, vm.name
    return replace(vm, spec=vm.move.spec, move=None)


def move_of(state: CoreState, row: QueuedRow) -> StorageMove | None:
    return moves.move_with(state.cache.vms.get(row.vm), row.id)


def admit(
    state: CoreState, row: QueuedRow, kept: Mapping[NodeName, int] = NO_RESERVED_SLOTS
) -> tuple[VmRow, NodeName] | Declined:
    """Run the admission checks for a queued attempt, with or without storage."""
    if (move := move_of(state, row)) is None:
        return admission.migration_target(state, row.vm, row.target, kept, policy=row.policy)
    vm = state.cache.vms[row.vm]
    if not move.is_open:
        return Declined(ErrorCode.STORAGE_MOVE_FAILED, moves.failure_reason(move))
    if not move.is_mirrored or moves.has_lost_host(state, move):
        return Declined(ErrorCode.STORAGE_COPYING, f"Its files are being copied to {move.volume}.")
    checked = admission.migration_target(
        state, row.vm, row.target, kept, as_arriving(vm), row.policy
    )
    return checked if isinstance(checked, Declined) else (vm, checked[1])

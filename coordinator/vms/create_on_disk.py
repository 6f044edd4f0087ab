"""Creates a VM on a disk from Available Storage, which becomes part of the VM's group."""

from dataclasses import replace

from coordinator.requests import Declined
from coordinator.storage.disks import fencing, queries
from coordinator.storage.disks.plans import disk_busy, not_available_storage
from coordinator.storage.disks.states import transition
from coordinator.storage.vm.files import check_files
from coordinator.storage.volumes.plans import check_can_hold_volume, content_of, new_label
from coordinator.store.disk_rows import DiskRow, DiskState
from coordinator.txn.state import CoreState
from coordinator.vms.create_request import CreateVm
from protocol.disks import DiskContent, DiskRole
from protocol.error_codes import ErrorCode
from protocol.names import NodeName, VmSpec, VolumeName
from protocol.units import format_size
from protocol.vm_files import initial_bytes

SPARE_BYTES = 8 * 1024 * 1024
"""Space reserved on the disk for the journal, the tables and the VM's configuration."""


def resolve_disk(state: CoreState, body: CreateVm) -> DiskRow | Declined:
    """Return the requested disk's row, or a refusal if the VM cannot use it."""
    row = queries.by_name(state, body.disk)
    if row is None:
        return queries.unknown_disk(state, body.disk)
    if row.role is not DiskRole.AVAILABLE:
        return not_available_storage(row)
    if row.state is not DiskState.ONLINE or row.maintenance or not fencing.may_move(state, row):
        return disk_busy(row)
    spec = spec_on_disk(body.spec, row)
    if refusal := check_can_hold_volume(state, row, force=False) or check_files(
        state, body.vm, spec
    ):
        return refusal
    needed = sum(map(initial_bytes, body.spec.disks)) + SPARE_BYTES
    if needed > row.size_bytes:
        message = (
            f"{row.name} has {format_size(row.size_bytes)}, but the virtual disks and metadata "
            f"need {format_size(needed)}: make them smaller, or use a larger LUN."
        )
        return Declined(ErrorCode.DISK_TOO_SMALL, message)
    return row


def spec_on_disk(spec: VmSpec, row: DiskRow) -> VmSpec:
    """Return `spec` with all files on the disk, whose name serves as the volume name."""
    volume = VolumeName(row.name)
    placed = tuple(replace(disk, volume=volume) for disk in spec.disks)
    return replace(spec, disks=placed, home=volume)


def assign_to_group(state: CoreState, row: DiskRow, node: NodeName) -> DiskRow:
    """Return the disk's row as part of a VM group, moving to `node`, which formats it if blank."""
    is_blank = content_of(state, row) is DiskContent.BLANK
    assigned = transition(row, "remount" if row.owner == node else "move")
    assert assigned is not None, row.state
    return replace(
        assigned,
        role=DiskRole.VM,
        volume=VolumeName(row.name),
        format_as=new_label(state, row) if is_blank else "",
        overwrite=False,
        redirected=False,
        move_to=None,
    )

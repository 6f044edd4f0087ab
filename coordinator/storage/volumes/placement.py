"""Choose a shared volume for a new VM whose request names none."""

from dataclasses import replace

from coordinator.requests import Declined
from coordinator.storage.disks import queries
from coordinator.storage.volumes import reserve
from coordinator.store.disk_rows import DiskRow, DiskState
from coordinator.txn.state import CoreState
from protocol.advice import advise
from protocol.error_codes import ErrorCode
from protocol.names import VmSpec
from protocol.vm_files import initial_bytes


def assign_volume(state: CoreState, spec: VmSpec) -> VmSpec | Declined:
    """Return `spec` with its files on the volume that has the most free space.

    `spec` is returned unchanged if it names a volume, or if it has no virtual disks and the cluster
    has no volumes.
    """
    if spec.volumes:
        return spec
    rows = [row for row in queries.sorted_disks(state) if queries.is_csv(row)]
    if not rows:
        return _place_without_volumes(spec)
    needed = sum(map(initial_bytes, spec.disks))
    choices = [(free_bytes(state, row), -row.number, row.volume) for row in rows]
    free, _, volume = max(choices)
    if free < max(needed, 1):
        names = ", ".join(row.volume for row in rows)
        message = (
            f"None of {names} is online with {needed} bytes free for the VM's files: wait, free "
            "up space, name a volume, or create the VM on local storage (--local)."
        )
        return Declined(ErrorCode.NO_VOLUME, message)
    disks = tuple(replace(disk, volume=volume) for disk in spec.disks)
    return replace(spec, home=volume, disks=disks)


def free_bytes(state: CoreState, row: DiskRow) -> int:
    """Return the free space that the owner reports, or 0 if no VM can be created on the volume
    now.
    """
    if row.state is not DiskState.ONLINE or row.maintenance:
        return 0
    access = queries.volume_status_of(
        state.agents.by_incarnation(row.owner, row.owner_incarnation), row.id
    )
    if access is None or access.epoch != row.epoch or access.is_read_only:
        return 0
    return reserve.free_bytes(state, row, access)


def _place_without_volumes(spec: VmSpec) -> VmSpec | Declined:
    if not spec.disks:
        return spec
    message = (
        "The cluster has no shared volume for the virtual disks: add one first "
        f"(`{advise('csv add', 'DISK')}`), or create the VM on local storage (--local)."
    )
    return Declined(ErrorCode.DISK_WITHOUT_VOLUME, message)

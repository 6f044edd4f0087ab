"""The request for a new VM, which its plan in `lifecycle.py`, imports and the checks share."""

from dataclasses import dataclass

from coordinator.requests import Declined, Request
from protocol.error_codes import ErrorCode
from protocol.names import NodeName, VmName, VmSpec
from protocol.vm_settings.table import DEFAULT_SETTINGS, StoredSettings


@dataclass(frozen=True, slots=True)
class CreateVm(Request):
    """Create a VM with its group and two resources. If `node` is None, placement chooses.

    Unless `local` is set, the files go to a shared volume if there is one: the volume named in the
    spec, otherwise the one with the most free space. `disk` instead names a disk in Available
    Storage that joins the group and holds the files.

    A disk without a path gets one in the VM's folder. `attach` lists the paths of detached disks.
    Unless `clustered` is set, the VM gets no group.
    """

    vm: VmName
    spec: VmSpec
    node: NodeName | None
    start: bool
    local: bool = False
    disk: str = ""
    clustered: bool = True
    attach: tuple[str, ...] = ()
    settings: StoredSettings = DEFAULT_SETTINGS
    parents: tuple[str, ...] = ()
    """Parent virtual disks. The VM gets a new differencing disk for each parent."""


def check_location(body: CreateVm) -> Declined | None:
    """Return a refusal if the request combines storage locations that exclude each other."""
    on_volume = bool(body.spec.home)
    if body.local and (body.attach or on_volume):
        message = "A VM with files on a shared volume is not local: omit either those or --local."
        return Declined(ErrorCode.LOCAL_WITH_VOLUME, message)
    if body.disk and (body.local or on_volume):
        message = "A VM's files go either on a dedicated disk or on a volume: name only one."
        return Declined(ErrorCode.DISK_AND_VOLUME, message)
    if body.disk and (body.attach or body.parents):
        message = "A VM on a dedicated disk cannot use virtual disks of shared volumes: omit one."
        return Declined(ErrorCode.DISK_AND_VOLUME, message)
    if body.disk and not body.clustered:
        message = (
            "A dedicated disk belongs to the VM's cluster group, so the VM must be highly "
            "available: omit --no-ha, or use a shared volume."
        )
        return Declined(ErrorCode.DEDICATED_DISK, message, other_status=422)
    return None

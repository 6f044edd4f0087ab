"""Which virtual disks get their content from a Linux VM's disk image.

A job fills the disk when the VM is created. If no node could run it then, or an earlier release
created the VM, the disk is filled when its file is first needed.
"""

from coordinator.storage.vm import usage
from coordinator.store.rows import VmRow
from coordinator.store.vhd_rows import DiskJobRow
from coordinator.txn.state import CoreState
from protocol.messages.disk_jobs import VhdAction, VhdStep
from protocol.names import DiskFile, VmDisk, VmSpec

FILLED = "filled"
"""The stored verb of the job that completes a new VM. If that job fails, the VM is deleted."""


def pending_step(spec: VmSpec) -> VhdStep | None:
    """Return the step that creates the first disk from the image, if that is still to be done."""
    if spec.guest is None or not spec.guest.disk_image or not spec.disks:
        return None
    first = spec.disks[0]
    if first.serial or first.file is not DiskFile.NEW:
        return None
    return VhdStep(VhdAction.CREATE, first, file=spec.guest.disk_image)


def creation_step(state: CoreState, disk: VmDisk) -> VhdStep:
    """Return the step that creates the file of a disk that has none yet."""
    vm = _holder(state, disk)
    step = None if vm is None else pending_step(vm.spec)
    return step if step and step.disk == disk else VhdStep(VhdAction.CREATE, disk)


def reads_image(state: CoreState, step: VhdStep) -> bool:
    vm = _holder(state, step.disk) if step.file else None
    return vm is not None and vm.spec.guest is not None and vm.spec.guest.disk_image == step.file


def new_vm_of(state: CoreState, job: DiskJobRow) -> VmRow | None:
    """Return the VM whose creation the job completes, if any."""
    return _holder(state, job.steps[0].disk) if job.verb == FILLED else None


def is_being_filled(state: CoreState, vm: VmRow) -> bool:
    new_vms = (new_vm_of(state, job) for job in state.cache.disk_jobs.values())
    return any(new is not None and new.name == vm.name for new in new_vms)


def _holder(state: CoreState, disk: VmDisk) -> VmRow | None:
    vhd = usage.vhd_at(state, disk.volume, disk.path)
    return None if vhd is None or vhd.vm is None else state.cache.vms[vhd.vm]

"""Hot plug: the rules for changing the hardware or the name of a running VM.

The row changes first, and is marked with a `HotPlug` until the owner has applied the change or has
failed to, which rolls the row back. Meanwhile the row and the guest may differ, so the VM is not
migrated, saved or checkpointed. `coordinator/vms/live_changes.py` talks to the owner.
"""

from dataclasses import replace

from coordinator import preconditions
from coordinator.requests import Declined
from coordinator.store.rows import HotPlug, VmRow
from coordinator.txn.state import CoreState
from protocol.error_codes import ErrorCode
from protocol.names import Hold
from protocol.vm_settings.drives import Bus, Slot
from protocol.windows.personalities import Feature
from protocol.workload import disk_bytes


def check(
    state: CoreState,
    vm: VmRow,
    subject: str,
    feature: Feature | None = None,
    obstacle: str = "",
    lab_obstacle: str = "",
) -> Declined | None:
    """Decline to change `subject`, such as "its disks", unless the VM is off or can take it live.

    `feature` and `obstacle`, a sentence that rules a hot plug out, count only if the VM runs.
    So does `lab_obstacle`, which is one that only hvlab has.
    """
    if not vm.is_started:
        changeable = preconditions.vm_to_change(state, vm.name, subject)
        return changeable if isinstance(changeable, Declined) else None
    if feature is not None:
        obstacle = state.cache.personality.missing(feature) or obstacle
    windows_allows = not obstacle
    obstacle = obstacle or lab_obstacle
    if not obstacle and vm.spec.guest is not None:
        obstacle = "hvlab cannot do that while a Linux guest runs"
    if obstacle:
        refusal = preconditions.not_off(vm, f"stop it before changing {subject}. {obstacle}")
        return replace(refusal, is_lab_limit=windows_allows)
    return (
        preconditions.check_vm_idle(state, vm)
        or preconditions.check_no_storage_move(vm)
        or _check_steady(state, vm)
    )


def _check_steady(state: CoreState, vm: VmRow) -> Declined | None:
    owner = state.agents.by_incarnation(vm.owner, vm.owner_incarnation)
    if owner is None or not state.may_own(vm.owner, owner.incarnation):
        return preconditions.source_unreachable(vm)
    if vm.spec.saved or not owner.is_online(vm.name, vm.epoch) or _may_be_stopping(state, vm):
        message = f"VM {vm.name} is starting or stopping: wait until it is running or off."
        return Declined(ErrorCode.VM_PENDING, message)
    if (report := owner.vms.get(vm.name)) is not None and Hold.FAULT in report.holds:
        message = f"VM {vm.name} is paused because of its storage: repair that, or stop the VM."
        return Declined(ErrorCode.VM_PAUSED, message)
    return None


def _may_be_stopping(state: CoreState, vm: VmRow) -> bool:
    """Return whether the owner of a VM that should be on may have been told to save it."""
    cache = state.cache
    return (
        bool(vm.saves)
        or cache.group(vm.name).move_to is not None
        or cache.nodes[vm.owner].stopped
        or (vm.clustered and cache.cluster is not None and cache.cluster.stopped)
    )


def slot_obstacle(slot: Slot) -> str:
    """Return why a disk in `slot` cannot come, go or grow while its VM runs, or ""."""
    if slot.bus is not Bus.SCSI:
        return f"Only a disk on a SCSI controller can change while the VM runs, not one in {slot}"
    return ""


def workload_obstacle(vm: VmRow, index: int) -> str:
    """Return why the running workload cannot take a change of the disk at `index`, or ""."""
    if index == 0 and disk_bytes(vm.spec):
        return f"Its {vm.spec.workload.parts[-1].name} workload is using the whole of that disk"
    return ""


def begin(vm: VmRow, change: HotPlug) -> VmRow:
    """Return the changed row `vm`, marked for its owner if the VM is live."""
    return replace(vm, hot_plug=change, revision=vm.revision + 1) if vm.live else vm

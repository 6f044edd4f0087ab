"""Plans that add, change and remove a VM's drives and SCSI controllers.

A disc can be inserted and ejected while the VM runs. Virtual disks are attached and detached by
`coordinator/storage/vm/vhds.py`.
"""

from dataclasses import dataclass, replace
from typing import Any, TypeVar

from coordinator import preconditions, unemulated
from coordinator.drives import firmware, isos, slots
from coordinator.requests import Declined, Request
from coordinator.storage.vm.vhds import (
    AddVmDisk,
    AddVmDiskPlan,
    RemoveVmDisk,
    RemoveVmDiskPlan,
    detach_puts,
)
from coordinator.store.rows import VmRow, vm_key
from coordinator.txn.operation import Operation
from coordinator.txn.state import CoreState
from coordinator.txn.writer import WriteSet
from coordinator.vms.live_changes import write_change
from protocol.advice import advise
from protocol.error_codes import ErrorCode
from protocol.names import VmName, VmSpec
from protocol.vm_settings.adapter_list import HARD_DRIVE_SETTINGS
from protocol.vm_settings.drives import ANY_SLOT, Bus, DvdDrive, Slot, SlotChoice
from protocol.vm_settings.setting import Value
from protocol.workload import check_workload_disks


@dataclass(frozen=True, slots=True)
class DriveRequest(Request):
    vm: VmName


@dataclass(frozen=True, slots=True)
class AddDvdDrive(DriveRequest):
    """Add a DVD drive. With `is_unverified`, the VM's node need not have the ISO yet."""

    slot: SlotChoice = ANY_SLOT
    iso: str = ""
    is_unverified: bool = False


@dataclass(frozen=True, slots=True)
class SetDrive(DriveRequest):
    """Move a drive, change its `settings`, or give it the ISO or the detached disk at `path`.

    An empty `path` ejects. Without `slot` it means the first DVD drive, which is added if need be.
    """

    slot: Slot | None
    to: SlotChoice = ANY_SLOT
    path: str | None = None
    settings: tuple[tuple[str, Value], ...] = ()
    is_unverified: bool = False


@dataclass(frozen=True, slots=True)
class RemoveDrive(DriveRequest):
    """Remove a drive. A disk's file is kept, and the other drives keep their slots."""

    slot: Slot


@dataclass(frozen=True, slots=True)
class RemoveScsiController(DriveRequest):
    """Remove an empty controller. Those after it move up by one number."""

    number: int


Body = TypeVar("Body", bound=DriveRequest)


class _DrivePlan(Operation[Body]):
    def change(self, state: CoreState, vm: VmRow) -> WriteSet | Declined:
        raise NotImplementedError

    def prepare(self, core_state: CoreState) -> WriteSet | Declined:
        vm = core_state.cache.vms.get(self.body.vm)
        if vm is None:
            return preconditions.unknown_vm(core_state, self.body.vm)
        return self.change(core_state, vm)

    def answer(self, state: CoreState) -> dict[str, Any]:
        return {"vm": self.body.vm}


def _write(state: CoreState, old: VmRow, new: VmRow, summary: str) -> WriteSet | Declined:
    return firmware.check(new.spec, new.settings) or write_change(state, old, new, summary)


def _check_off(state: CoreState, vm: VmRow, subject: str, is_hot: bool = False) -> Declined | None:
    """`is_hot` says that only SCSI drives change, so refusing a running VM is a lab limit."""
    changeable = preconditions.vm_to_change(state, vm.name, subject)
    if not isinstance(changeable, Declined):
        return None
    return replace(changeable, is_lab_limit=is_hot and vm.is_started)


def _check_pluggable(state: CoreState, vm: VmRow, is_hot: bool) -> Declined | None:
    """Decline to add or remove a DVD drive, unless the VM is off or its guest can take that."""
    if is_hot and vm.spec.guest is None and vm.spec.saved is None:
        return None
    return _check_off(state, vm, "its DVD drives", is_hot=is_hot)


def _check_insert(state: CoreState, vm: VmRow, iso: str, is_unverified: bool) -> Declined | None:
    """Decline an ISO that the VM's node cannot open, or that its guest would not notice."""
    if vm.spec.guest is not None and (vm.spec.saved is not None or vm.paused):
        message = f"The guest of VM {vm.name} would not notice another disc: let it run first."
        return Declined(
            ErrorCode.VM_PAUSED if vm.paused else ErrorCode.VM_SAVED, message, is_lab_limit=True
        )
    if is_unverified and not vm.live:
        return None
    only = replace(vm.spec, disks=(), dvds=(DvdDrive(Slot(Bus.IDE, 1, 0), iso),))
    if not (problem := isos.problem(state, vm.owner, only)):
        return None
    command = advise("iso put", "FILE", node=vm.owner)
    message = f"Node {vm.owner} {problem}: check the path, or copy it there with `{command}`."
    return Declined(ErrorCode.NO_ISO, message)


def _unknown_drive(vm: VmRow, slot: Slot) -> Declined:
    used = ", ".join(map(str, slots.used_slots(vm.spec, vm.settings)))
    known = f"name one of {used}" if used else "it has none"
    return Declined(ErrorCode.UNKNOWN_DRIVE, f"VM {vm.name} has no drive in slot {slot}: {known}.")


def _with_dvds(vm: VmRow, dvds: list[DvdDrive]) -> VmSpec:
    """Return the VM's specification with these DVD drives. Its disks stay in their slots."""
    drives = slots.hard_drives(vm.spec, vm.settings)
    return slots.with_hard_drives(replace(vm.spec, dvds=tuple(dvds)), vm.settings, drives)


def _add_dvd(state: CoreState, vm: VmRow, body: AddDvdDrive, is_hot: bool) -> WriteSet | Declined:
    slot = slots.free_slot(vm.spec, vm.settings, body.slot, is_dvd=True)
    if isinstance(slot, Declined):
        return slot
    refusal = _check_pluggable(state, vm, is_hot or slot.bus is Bus.SCSI)
    if not refusal and body.iso:
        refusal = _check_insert(state, vm, body.iso, body.is_unverified)
    if refusal:
        return refusal
    changed = firmware.with_drives(vm, _with_dvds(vm, [*vm.spec.dvds, DvdDrive(slot, body.iso)]))
    return _write(state, vm, changed, f"DVD drive {slot} = {body.iso or 'empty'}")


class AddDvdDrivePlan(_DrivePlan[AddDvdDrive]):
    def change(self, state: CoreState, vm: VmRow) -> WriteSet | Declined:
        return _add_dvd(state, vm, self.body, is_hot=False)


class SetDrivePlan(_DrivePlan[SetDrive]):
    def change(self, state: CoreState, vm: VmRow) -> WriteSet | Declined:
        body, used = self.body, slots.used_slots(vm.spec, vm.settings)
        if body.slot is None and not vm.spec.dvds:
            # A VM of Windows is created with a DVD drive, so this needs no restart.
            added = AddDvdDrive(vm.name, body.to, body.path or "", body.is_unverified)
            return _add_dvd(state, vm, added, is_hot=True)
        old = body.slot or vm.spec.dvds[0].slot
        if old not in used:
            return _unknown_drive(vm, old)
        index = used.index(old)
        is_dvd = index >= len(vm.spec.disks)
        new = self._destination(state, vm, old, is_dvd)
        if isinstance(new, Declined):
            return new
        if is_dvd:
            return self._set_dvd(state, vm, index - len(vm.spec.disks), new)
        return self._set_hard_drive(state, vm, index, new)

    def _destination(self, state: CoreState, vm: VmRow, old: Slot, is_dvd: bool) -> Slot | Declined:
        to = self.body.to
        if to.allows(old):
            return old
        if to.bus in (None, old.bus):
            controller = old.controller if to.controller is None else to.controller
            to = SlotChoice(old.bus, controller, to.location)
        is_hot = old.bus is Bus.SCSI and to.bus is Bus.SCSI
        refusal = _check_off(state, vm, "the slot of a drive", is_hot=is_hot)
        return refusal or slots.free_slot(vm.spec, vm.settings, to, is_dvd=is_dvd)

    def _set_dvd(self, state: CoreState, vm: VmRow, index: int, slot: Slot) -> WriteSet | Declined:
        body, dvds = self.body, list(vm.spec.dvds)
        old = dvds[index]
        if body.settings:
            message = f"Drive {old.slot} is a DVD drive, which has no {body.settings[0][0]}."
            return Declined(ErrorCode.BAD_DRIVE, message)
        iso = old.iso if body.path is None else body.path
        if iso not in ("", old.iso) and (no := _check_insert(state, vm, iso, body.is_unverified)):
            return no
        dvds[index] = DvdDrive(slot, iso)
        changed = firmware.with_drives(vm, _with_dvds(vm, dvds), {old.slot: slot})
        return _write(state, vm, changed, f"DVD drive {slot} = {iso or 'empty'}")

    def _set_hard_drive(
        self, state: CoreState, vm: VmRow, index: int, slot: Slot
    ) -> WriteSet | Declined:
        drives = slots.hard_drives(vm.spec, vm.settings)
        old, values = drives[index], dict[str, Any](self.body.settings)
        drives[index] = replace(old, slot=slot, **values)
        spec = slots.with_hard_drives(vm.spec, vm.settings, drives)
        changed = firmware.with_drives(vm, spec, {old.slot: slot})
        refusal = firmware.check(spec, vm.settings)
        if refusal := refusal or unemulated.check(HARD_DRIVE_SETTINGS, drives[index], old):
            return refusal
        if self.body.path is not None:
            return self._replace_disk(state, changed, index, self.body.path)
        words = [f"slot = {slot}", *(f"{name} = {value}" for name, value in values.items())]
        return _write(state, vm, changed, f"disk {index + 1}: {', '.join(words)}")

    def _replace_disk(
        self, state: CoreState, vm: VmRow, index: int, path: str
    ) -> WriteSet | Declined:
        """Attach the disk at `path` in the place of another, whose file is kept."""
        if not path:
            message = "A hard drive cannot be empty: remove the drive instead."
            return Declined(ErrorCode.BAD_DRIVE, message, is_lab_limit=True)
        refusal = preconditions.check_not_checkpointed(vm, vm.spec.disks[index])
        is_hot = slots.hard_drives(vm.spec, vm.settings)[index].slot.bus is Bus.SCSI
        if refusal := refusal or _check_off(state, vm, "its disks", is_hot=is_hot):
            return refusal
        added = AddVmDiskPlan(self.request, AddVmDisk(vm.name, path=path)).prepare(state)
        if isinstance(added, Declined):
            return added
        key, disks = vm_key(vm.name), list(vm.spec.disks)
        old, longer = disks[index], VmRow.read(dict(added.puts)[key])
        disks[index] = replace(longer.spec.disks[-1], drive=old.drive)
        if problem := check_workload_disks(vm.spec.workload, tuple(d.size_bytes for d in disks)):
            return Declined(
                ErrorCode.NO_DISK,
                f"VM {vm.name} could not start with it. {problem}",
                is_lab_limit=True,
            )
        changed = replace(
            longer, spec=replace(longer.spec, disks=tuple(disks)), settings=vm.settings
        )
        others = (put for put in added.puts if put[0] != key)
        (attached,) = added.log_entries
        details = {**attached.details, "attached_disk": index + 1}
        return replace(
            added,
            puts=((key, changed.data()), *others, *detach_puts(state, vm, old)),
            log_entries=(replace(attached, details=details),),
        )


class RemoveDrivePlan(_DrivePlan[RemoveDrive]):
    def change(self, state: CoreState, vm: VmRow) -> WriteSet | Declined:
        slot, used = self.body.slot, slots.used_slots(vm.spec, vm.settings)
        if slot not in used:
            return _unknown_drive(vm, slot)
        if (index := used.index(slot)) < len(vm.spec.disks):
            removal = RemoveVmDisk(vm.name, index + 1, keeps_slots=True)
            return RemoveVmDiskPlan(self.request, removal).prepare(state)
        spec = _with_dvds(vm, [dvd for dvd in vm.spec.dvds if dvd.slot != slot])
        refusal = _check_pluggable(state, vm, slot.bus is Bus.SCSI)
        summary = f"DVD drive {slot} removed"
        return refusal or _write(state, vm, firmware.with_drives(vm, spec), summary)


class RemoveScsiControllerPlan(_DrivePlan[RemoveScsiController]):
    def change(self, state: CoreState, vm: VmRow) -> WriteSet | Declined:
        number, count = self.body.number, vm.settings.scsi_controllers
        if number >= count:
            known = f"name one of 0 to {count - 1}" if count else "it has none"
            message = f"VM {vm.name} has no SCSI controller {number}: {known}."
            return Declined(ErrorCode.UNKNOWN_CONTROLLER, message)
        scsi = [slot for slot in slots.used_slots(vm.spec, vm.settings) if slot.bus is Bus.SCSI]
        if own := [str(slot) for slot in scsi if slot.controller == number]:
            message = f"The controller has drives in {', '.join(own)}: remove or move them first."
            return Declined(ErrorCode.SLOT_IN_USE, message, is_lab_limit=True)
        moved = {
            slot: replace(slot, controller=slot.controller - (slot.controller > number))
            for slot in scsi
        }
        drives = slots.hard_drives(vm.spec, vm.settings)
        drives = [replace(drive, slot=moved.get(drive.slot, drive.slot)) for drive in drives]
        dvds = tuple(replace(dvd, slot=moved.get(dvd.slot, dvd.slot)) for dvd in vm.spec.dvds)
        spec = slots.with_hard_drives(replace(vm.spec, dvds=dvds), vm.settings, drives)
        changed = firmware.with_drives(vm, spec, moved)
        changed = replace(changed, settings=replace(changed.settings, scsi_controllers=count - 1))
        refusal = _check_off(state, vm, "its controllers")
        return refusal or _write(state, vm, changed, f"SCSI controller {number} removed")

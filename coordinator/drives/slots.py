"""The places of a VM's drives on its controllers, with Windows' limits.

A disk without a `drive` has its place by its order. That is how a VM is stored as long as it says
all, so that the VM still runs on a released agent.
"""

import itertools
from collections.abc import Iterator
from dataclasses import replace

from coordinator.requests import Declined
from protocol.error_codes import ErrorCode
from protocol.names import VmSpec
from protocol.vm_settings.drives import (
    IDE_CONTROLLERS,
    IOPS_MAX,
    Bus,
    HardDrive,
    Slot,
    SlotChoice,
    iso_path_problem,
)
from protocol.vm_settings.table import StoredSettings

LINUX_DISKS_MAX, LINUX_DVDS_MAX = 64, 8
_BOOT_DISK = Slot(Bus.IDE, 0, 0)


def all_slots(settings: StoredSettings) -> list[Slot]:
    """Return the slots of all of a VM's controllers."""
    ide = IDE_CONTROLLERS if settings.generation == 1 else 0
    return [
        Slot(bus, controller, location)
        for bus, count in ((Bus.IDE, ide), (Bus.SCSI, settings.scsi_controllers))
        for controller in range(count)
        for location in range(bus.locations)
    ]


def hard_drives(spec: VmSpec, settings: StoredSettings) -> list[HardDrive]:
    """Return the drive of each of the VM's disks."""
    chosen = {drive.slot for drive in (*(disk.drive for disk in spec.disks), *spec.dvds) if drive}
    free = (slot for slot in _slots_by_order(settings) if slot not in chosen)
    return [disk.drive or HardDrive(next(free)) for disk in spec.disks]


def _slots_by_order(settings: StoredSettings) -> Iterator[Slot]:
    if settings.generation == 1:
        yield _BOOT_DISK
    for number in itertools.count():
        yield Slot(Bus.SCSI, *divmod(number, Bus.SCSI.locations))


def used_slots(spec: VmSpec, settings: StoredSettings) -> list[Slot]:
    """Return the slots of the hard drives, then those of the DVD drives."""
    return [drive.slot for drive in hard_drives(spec, settings)] + [dvd.slot for dvd in spec.dvds]


def with_hard_drives(spec: VmSpec, settings: StoredSettings, drives: list[HardDrive]) -> VmSpec:
    """Return `spec` with these drives for its disks."""
    in_order = replace(spec, disks=tuple(replace(disk, drive=None) for disk in spec.disks))
    if hard_drives(in_order, settings) == drives:
        return in_order
    pairs = zip(spec.disks, drives, strict=True)
    return replace(spec, disks=tuple(replace(disk, drive=drive) for disk, drive in pairs))


def without_disk(spec: VmSpec, settings: StoredSettings, index: int, keeps_slots: bool) -> VmSpec:
    """Return `spec` without a disk. The later ones move up only if the order is all that it has."""
    rest = replace(spec, disks=spec.disks[:index] + spec.disks[index + 1 :])
    if not (keeps_slots or spec.dvds or settings.generation == 2 or spec.disks[index].drive):
        return rest
    drives = hard_drives(spec, settings)
    return with_hard_drives(rest, settings, drives[:index] + drives[index + 1 :])


def first_dvd_slot(generation: int) -> Slot:
    return Slot(Bus.IDE, 1, 0) if generation == 1 else Slot(Bus.SCSI, 0, 1)


def free_slot(
    spec: VmSpec, settings: StoredSettings, choice: SlotChoice, *, is_dvd: bool
) -> Slot | Declined:
    """Return the slot for a new drive: the usual one, among those that `choice` allows."""
    slots = [slot for slot in all_slots(settings) if choice.allows(slot)]
    if is_dvd and settings.generation == 1:
        if choice.bus is Bus.SCSI:
            return _invalid(_DVD_NEEDS_IDE)
        slots = [slot for slot in slots if slot.bus is Bus.IDE]
        slots.sort(key=lambda slot: -slot.controller)
    else:
        slots.sort(key=lambda slot: slot.bus is Bus.IDE and slot != _BOOT_DISK)
    if not slots:
        return _no_such_slot(settings, choice)
    used = set(used_slots(spec, settings))
    message = (
        f"Slot {slots[0]} is in use: choose another, or remove its drive."
        if len(slots) == 1
        else f"All {len(slots)} slots for this drive are in use: add a SCSI controller if the "
        "drive can use one, or remove a drive."
    )
    return next(
        (slot for slot in slots if slot not in used), Declined(ErrorCode.SLOT_IN_USE, message)
    )


_DVD_NEEDS_IDE = "A generation 1 VM has its DVD drives on IDE: choose a slot such as IDE:1:0."


def _invalid(message: str) -> Declined:
    return Declined(ErrorCode.BAD_DRIVE, message)


def _no_such_slot(settings: StoredSettings, slot: Slot | SlotChoice) -> Declined:
    if slot.bus is Bus.IDE and settings.generation == 2:
        return _invalid("A generation 2 VM has no IDE controllers: use SCSI.")
    count = settings.scsi_controllers
    ide = ["IDE:0:0 to IDE:1:1"] if settings.generation == 1 else []
    scsi = [f"SCSI:0:0 to SCSI:{count - 1}:63"] if count else []
    return _invalid(
        f"There is no slot {slot} for a drive. The VM's controllers have "
        f"{' and '.join(ide + scsi) or 'none'}: use one of those, or give it more SCSI controllers."
    )


def check(spec: VmSpec, settings: StoredSettings) -> Declined | None:
    """Decline drives that Windows would not allow, or that a Linux guest cannot have."""
    if not (spec.disks or spec.dvds):
        return None
    used, slots = used_slots(spec, settings), set(all_slots(settings))
    for index, slot in enumerate(used):
        if slot not in slots:
            return _no_such_slot(settings, slot)
        if slot in used[:index]:
            return _invalid(f"Two drives are in slot {slot}: give each its own.")
    for dvd in spec.dvds:
        if settings.generation == 1 and dvd.slot.bus is Bus.SCSI:
            return _invalid(_DVD_NEEDS_IDE)
        if problem := dvd.iso and iso_path_problem(dvd.iso):
            message = f"Invalid ISO path {dvd.iso[:80]}: {problem}."
            is_on_share = dvd.iso.startswith("\\\\")
            return Declined(ErrorCode.BAD_ISO, message, is_lab_limit=is_on_share)
    for drive in hard_drives(spec, settings):
        if not 0 <= drive.minimum_iops <= (drive.maximum_iops or IOPS_MAX) <= IOPS_MAX:
            return _invalid(
                f"Invalid IOPS of {drive.minimum_iops} to {drive.maximum_iops}: the minimum may "
                f"not exceed the maximum, which is 0 for no limit or at most {IOPS_MAX}."
            )
        if drive.persistent_reservations and drive.slot.bus is Bus.IDE:
            return _invalid("Persistent reservations need a SCSI controller: move the drive there.")
    if spec.guest and (len(spec.disks) > LINUX_DISKS_MAX or len(spec.dvds) > LINUX_DVDS_MAX):
        message = (
            f"A Linux guest has at most {LINUX_DISKS_MAX} disks and {LINUX_DVDS_MAX} DVD drives: "
            "remove one."
        )
        return Declined(ErrorCode.TOO_MANY_DISKS, message, is_lab_limit=True)
    return None

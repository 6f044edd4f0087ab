"""The rules of a VM's generation, and its boot order.

The setting `boot_order` is a list with commas, and empty for the default. Generation 1 lists the
four kinds of device. Generation 2 lists slots and adapters, as in `SCSI:0:1,Network:1`.
"""

import re
from collections.abc import Mapping
from dataclasses import replace

from coordinator.drives import slots
from coordinator.preconditions import not_off
from coordinator.requests import Declined
from coordinator.store.rows import VmRow
from protocol.error_codes import ErrorCode
from protocol.names import VmSpec
from protocol.vm_files import ANY_VHDX, is_vhdx
from protocol.vm_settings.adapter_list import adapters_of
from protocol.vm_settings.drives import Slot
from protocol.vm_settings.table import StoredSettings
from protocol.windows.personalities import Feature, Personality

BIOS_DEVICES = ("CD", "IDE", "LegacyNetworkAdapter", "Floppy")
UEFI_SETTINGS = frozenset(
    (
        "secure_boot",
        "secure_boot_template",
        "network_boot_protocol",
        "console_mode",
        "pause_after_boot_failure",
    )
)
_UEFI_ORDER = r"(?i)( *(SCSI:[0-3]:[0-9]{1,2}|Network:[0-9]{1,2}) *(,|$))+"


def generation_problem(generation: int, personality: Personality) -> str:
    """Return why this version of Windows has no VMs of that generation, or an empty string."""
    if generation == 1 or personality.supports(Feature.GENERATION_2):
        return ""
    return (
        f"Generation 2 needs the personality {Feature.GENERATION_2.since.value}, but the cluster "
        f"has {personality.value}: use generation 1, or a lab with that personality."
    )


def with_disk_names(spec: VmSpec, settings: StoredSettings) -> VmSpec:
    """Ask for names in .vhdx for the new disks of a generation 2 VM."""
    if settings.generation == 1:
        return spec
    disks = (
        disk if disk.path or disk.parents else replace(disk, path=ANY_VHDX) for disk in spec.disks
    )
    return replace(spec, disks=tuple(disks))


def _devices(spec: VmSpec, settings: StoredSettings) -> list[str]:
    """Return all that the VM could boot from, in the default order."""
    if settings.generation == 1:
        return list(BIOS_DEVICES)
    adapters = [f"Network:{number}" for number in range(1, len(adapters_of(spec)) + 1)]
    return [*adapters, *map(str, slots.used_slots(spec, settings))]


def _listed(settings: StoredSettings) -> list[str]:
    return [word.strip().lower() for word in settings.boot_order.split(",")]


def boot_devices(spec: VmSpec, settings: StoredSettings) -> list[str]:
    """Return the boot order, without devices that have been removed since it was set."""
    devices = {device.lower(): device for device in _devices(spec, settings)}
    listed = _listed(settings) if settings.boot_order else devices
    return [devices[word] for word in listed if word in devices]


def with_drives(vm: VmRow, spec: VmSpec, moved: Mapping[Slot, Slot] | None = None) -> VmRow:
    """Return `vm` with other drives. The boot order follows moved ones, and gains new ones."""
    settings = vm.settings
    if settings.generation == 2 and settings.boot_order:
        names = {str(old): str(new) for old, new in (moved or {}).items()}
        known = {names.get(device, device) for device in _devices(vm.spec, settings)}
        devices = _devices(spec, settings)
        order = [names.get(device, device) for device in boot_devices(vm.spec, settings)]
        order = [device for device in order if device in devices] + [
            d for d in devices if d not in known
        ]
        settings = replace(settings, boot_order=",".join(order))
    return replace(vm, spec=spec, settings=settings)


def check(spec: VmSpec, settings: StoredSettings) -> Declined | None:
    """Decline drives, disks and firmware settings that the VM's generation does not have."""
    if settings.generation == 1 and (uefi := settings.changed().keys() & UEFI_SETTINGS):
        return _wrong_generation(f"A generation 1 VM has no UEFI firmware: leave out {min(uefi)}.")
    if settings.generation == 2:
        for disk in (layer for top in spec.disks for layer in top.chain):
            if disk.path and not is_vhdx(disk.path):
                return _wrong_generation(
                    f"A generation 2 VM takes only VHDX disks, but {disk.path} is a VHD: use a "
                    "disk whose name ends in .vhdx."
                )
        if any(adapter.legacy for adapter in spec.adapters or ()):
            return _wrong_generation("A generation 2 VM has no legacy network adapters.")
        if spec.guest is not None and spec.guest.boot == "disk":
            return _wrong_generation(
                "A Linux guest that boots from its disk needs a BIOS: make it generation 1."
            )
    return slots.check(spec, settings)


def _wrong_generation(message: str) -> Declined:
    return Declined(ErrorCode.WRONG_GENERATION, message)


def _check_boot_order(spec: VmSpec, settings: StoredSettings) -> Declined | None:
    """Decline a boot order that names a device twice, or one that the VM does not have."""
    if not settings.boot_order:
        return None
    devices, listed = _devices(spec, settings), _listed(settings)
    is_whole = settings.generation == 2 or len(listed) == len(devices)
    if is_whole and len(set(boot_devices(spec, settings))) == len(listed):
        return None
    message = (
        f"Invalid boot order {settings.boot_order[:200]!r}: list "
        f"{'all' if settings.generation == 1 else 'some'} of {', '.join(devices) or 'no devices'}, "
        "each once and separated by commas."
    )
    return Declined(ErrorCode.BAD_BOOT_ORDER, message)


def check_new(spec: VmSpec, settings: StoredSettings) -> Declined | None:
    """Like `check`, for a new VM. Its boot order may list devices that it does not have yet."""
    is_valid = settings.generation == 2 and re.fullmatch(_UEFI_ORDER, settings.boot_order)
    return check(spec, settings) or (None if is_valid else _check_boot_order(spec, settings))


def check_change(old: VmRow, new: VmRow) -> Declined | None:
    """Decline settings that do not suit the VM's generation or drives."""
    if new.settings == old.settings:
        return None
    is_reordered = new.settings.boot_order != old.settings.boot_order
    if is_reordered and new.settings.generation == 1 and not old.is_off:
        return not_off(old, "stop it before changing the boot order of its BIOS")
    return check(new.spec, new.settings) or (
        _check_boot_order(new.spec, new.settings) if is_reordered else None
    )

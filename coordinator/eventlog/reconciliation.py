"""The events that report differences between the database and the volumes."""

from coordinator.eventlog.entries import LogEntry
from protocol.names import VmName, VolumeName

MISSING_DISK_REMEDY = (
    "Add the volume that has the files (`csv add`), or give the VM other disks (`vm add-disk`, "
    "`vm remove-disk`)."
)


def _difference(text: str, vm: VmName | None = None) -> LogEntry:
    return LogEntry(9150, "warning", f"The database was corrected from the volumes. {text}", vm=vm)


def vm_corrected(vm: VmName, difference: str) -> LogEntry:
    return _difference(f"VM {vm}: {difference}.", vm)


def vhd_found(path: str) -> LogEntry:
    return _difference(f"No VM has the virtual disk {path}. It is listed and can be attached.")


def configuration_found(path: str) -> LogEntry:
    return _difference(f"No VM has the configuration {path}. It is kept until `vhd delete`.")


def vhd_gone(path: str) -> LogEntry:
    return _difference(f"The detached virtual disk {path} does not exist.")


def removal_cancelled(volume: VolumeName, path: str) -> LogEntry:
    return _difference(f"{volume}/{path} is not removed, because it may hold newer data.")


def disks_missing(vm: VmName, reason: str) -> LogEntry:
    text = f"VM {vm} cannot start, because {reason}. {MISSING_DISK_REMEDY}"
    return LogEntry(9151, "error", text, vm=vm)

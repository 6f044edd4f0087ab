"""The events that report differences between the database and the volumes."""

from collections.abc import Sequence
from dataclasses import replace

from coordinator.eventlog.entries import LogEntry
from protocol.advice import advise
from protocol.event_ids import EventId
from protocol.messages.storage import OTHER_FILES_MAX
from protocol.names import VmName, VolumeName
from protocol.naming import escape_controls


def missing_disk_remedy(vm: VmName) -> str:
    return (
        "Add the volume that has the files (`hvlab csv add DISK`), or give the VM other disks "
        f"(`{advise('vm add-disk', vm, 'SIZE')}`, `{advise('vm remove-disk', vm, 'NUMBER')}`)."
    )


def _difference(text: str, vm: VmName | None = None) -> LogEntry:
    return LogEntry(
        EventId.DATABASE_CORRECTED,
        "warning",
        f"The database was corrected from the volumes. {text}",
        vm=vm,
    )


def vm_corrected(vm: VmName, difference: str) -> LogEntry:
    return _difference(f"VM {vm}: {difference}.", vm)


def vhd_found(path: str) -> LogEntry:
    return _difference(f"No VM has the virtual disk {path}. It is listed and can be attached.")


def configuration_found(path: str) -> LogEntry:
    return _difference(
        f"No VM has the configuration {path}. It is kept, and `hvlab vhd list` shows it."
    )


def vhd_gone(path: str) -> LogEntry:
    return _difference(f"The detached virtual disk {path} does not exist.")


def removal_cancelled(volume: VolumeName, path: str) -> LogEntry:
    return _difference(f"{volume}/{path} is not removed, because it may hold newer data.")


def with_kept_files(removal: LogEntry, paths: Sequence[str]) -> LogEntry:
    """Add to the event of a clean-up the files that it left in the VM's folder."""
    if not paths:
        return removal
    kept = ", ".join(map(escape_controls, paths))
    more = ", and perhaps more" if len(paths) >= OTHER_FILES_MAX else ""
    return replace(
        removal, text=f"{removal.text} Other files in its folder were kept: {kept}{more}."
    )


def disks_missing(vm: VmName, reason: str) -> LogEntry:
    text = f"VM {vm} cannot start, because {reason}. {missing_disk_remedy(vm)}"
    return LogEntry(EventId.DISKS_MISSING, "error", text, vm=vm)

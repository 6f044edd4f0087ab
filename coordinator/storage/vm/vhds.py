"""Plans for virtual disks: attach, detach and delete.

Each is one transaction. A new disk's file is allocated when a VM first starts with it or takes it
by a hot plug, and removed by `move_cleanup`, so a crash leaves nothing half done.
"""

from dataclasses import dataclass, replace
from typing import Any

from coordinator import hot_plug, preconditions, unemulated
from coordinator.drives import firmware, slots
from coordinator.eventlog import entries
from coordinator.requests import Declined, Request
from coordinator.storage.disks import queries
from coordinator.storage.vm import (
    dependents,
    evicted_children,
    files,
    group_disks,
    local_files,
    move_cleanup,
    namesakes,
    requirements,
    usage,
)
from coordinator.storage.volumes import reserve
from coordinator.storage.volumes.settings import volumes_root
from coordinator.store.disk_rows import DiskRow, disk_key
from coordinator.store.indexes import path_key
from coordinator.store.rows import HotPlug, Rollback, VmRow, vm_key
from coordinator.store.vhd_rows import DetachedVhdRow
from coordinator.txn.operation import Operation
from coordinator.txn.state import CoreState
from coordinator.txn.writer import WriteSet
from protocol.api.vms import VhdType
from protocol.disks import DiskId
from protocol.error_codes import ErrorCode
from protocol.names import DiskFile, NodeName, VhdKind, VmDisk, VmName, VmSpec, VolumeName
from protocol.naming import file_key, has_file, has_suffix, resolve, same_file
from protocol.suggestions import unknown_name_message
from protocol.units import exact_size
from protocol.vm_files import disk_extension, initial_bytes, is_vhdx
from protocol.vm_settings.adapter_list import HARD_DRIVE_SETTINGS
from protocol.vm_settings.drives import ANY_SLOT, HardDrive, Slot, SlotChoice
from protocol.vm_settings.setting import Value
from protocol.workload import check_workload_disks

SUFFIXES = (".vhd", ".vhdx")
RESERVED_SUFFIXES = (".new", ".json", ".avhd")
"""The suffixes of unfinished files, of configurations and of the layers of checkpoints."""

FILE_OVERHEAD_BYTES = 64 * 1024
"""Space allowed per file for its footer and table entries."""


def parse_path(
    state: CoreState, text: str, node: NodeName | None = None
) -> tuple[DiskRow, str] | Declined:
    r"""Split `Volume1/a.vhd` or `C:\ClusterStorage\Volume1\a.vhd` into a volume and a path.

    For paths on local storage, and for `node`, see `local_files.parse`.
    """
    if (local := local_files.parse_file(state, text, node)) is not None:
        return local
    parts = [part for part in text.replace("\\", "/").split("/") if part]
    root = volumes_root(state.cache.cluster)
    if parts and parts[0].endswith(":"):
        if not same_file("/".join(parts[:2]), f"C:/{root}"):
            message = (
                f"{text[:80]} is not on a shared volume: virtual disks are stored under "
                f"C:\\{root}\\VOLUME."
            )
            return Declined(ErrorCode.BAD_PATH, message)
        parts = parts[2:]
    if len(parts) < 2:
        message = f"Invalid path {text[:80]!r}: name a volume and a file, as in Volume1/data.vhd."
        return Declined(ErrorCode.BAD_PATH, message)
    rows = {row.volume: row for row in state.cache.disks.values() if queries.has_files(row)}
    row = next((row for name, row in rows.items() if name == resolve(parts[0], rows)), None)
    if row is None and text.startswith("\\\\"):
        message = f"hvlab cannot keep a virtual disk on the share {text[:80]}: use a shared volume."
        return Declined(ErrorCode.UNKNOWN_VOLUME, message, is_lab_limit=True)
    if row is None:
        return queries.unknown_volume(state, parts[0])
    path = "/".join(parts[1:])
    return files.check_path(path) or (row, path)


def _find(
    state: CoreState, text: str, node: NodeName | None
) -> tuple[DiskRow, usage.Vhd] | Declined:
    parsed = parse_path(state, text, node)
    if isinstance(parsed, Declined):
        return parsed
    row, path = parsed
    if vhd := usage.find_vhd(state, row, path):
        return row, vhd
    known = [
        f"{row.volume}/{candidate.path}"
        for candidate in usage.vhds_on(state, row)
        if candidate.size_bytes
    ]
    message = unknown_name_message(
        "virtual disk", f"{row.volume}/{path}", known, "name one that `hvlab vhd list` shows"
    )
    return Declined(ErrorCode.UNKNOWN_VHD, message)


def find_disk(
    state: CoreState, text: str, node: NodeName | None = None
) -> tuple[DiskRow, usage.Vhd] | Declined:
    """Return the virtual disk, attached or not, at a path that a user gave, with its volume."""
    located = _find(state, text, node)
    if isinstance(located, Declined) or located[1].size_bytes:
        return located
    message = f"{text} is a VM's configuration: name a virtual disk that `hvlab vhd list` shows."
    return Declined(ErrorCode.BAD_PATH, message)


def still_attached(state: CoreState, vhd: usage.Vhd) -> Declined:
    name = f"{vhd.disk.volume}/{vhd.path}"
    message = f"{name} is attached to VM {vhd.vm}: remove it from there first."
    is_open = usage.is_any_running(state, [vhd.vm])
    return Declined(ErrorCode.VHD_ATTACHED, message, is_lab_limit=not is_open)


def find_detached(
    state: CoreState, text: str, verb: str, node: NodeName | None = None, by_vm: str = ""
) -> tuple[DiskRow, DetachedVhdRow] | Declined:
    """Return a detached disk, or a configuration, that nothing keeps from being changed."""
    located = _find(state, text, node)
    if isinstance(located, Declined):
        return located
    row, vhd = located
    if vhd.vm is not None:
        return still_attached(state, vhd)
    refusal = dependents.check_changeable(state, vhd.disk, verb, by_vm)
    return refusal or (row, state.cache.detached_vhds[f"{row.id}/{vhd.path}"])


def find_attachable(
    state: CoreState, text: str, node: NodeName | None = None, by_vm: str = ""
) -> tuple[DiskRow, DetachedVhdRow] | Declined:
    """Like `find_detached`, but refuse a VM's configuration."""
    located = find_disk(state, text, node)
    if isinstance(located, Declined):
        return located
    return find_detached(state, text, "written by a VM", node, by_vm)


def as_attached(state: CoreState, row: DiskRow, vhd: DetachedVhdRow) -> VmDisk:
    """Return a disk for a VM's spec. Attaching logs an event, so the serial is never reused."""
    return replace(vhd.on(row.volume), serial=state.cache.counter.events + 1)


def detach_puts(state: CoreState, vm: VmRow, disk: VmDisk) -> list[tuple[str, dict[str, Any]]]:
    """Return the write that keeps a disk's file, unless it is missing or a namesake has it too."""
    row = queries.volume_row(state, disk.volume)
    if row is None or usage.find_vhd(state, row, disk.path, other_than=vm.name):
        return []
    detached = DetachedVhdRow.of(row.id, disk)
    return [] if disk.file is DiskFile.MISSING else [(detached.key, detached.data())]


def check_space(state: CoreState, row: DiskRow, sizes: list[int], subject: str) -> Declined | None:
    """Decline new files of these sizes if the volume's owner reports too little free space."""
    needed = sum(sizes) + FILE_OVERHEAD_BYTES * len(sizes)
    free = reserve.known_free_bytes(state, row)
    if free is None or free >= needed:
        return None
    message = (
        f"{row.volume} has {exact_size(free)} free, but {subject} needs "
        f"{exact_size(needed)}: choose another volume or free up space."
    )
    return Declined(ErrorCode.NO_SPACE, message)


def check_new_file(state: CoreState, row: DiskRow, disk: VmDisk) -> Declined | None:
    return (
        files.check_size(disk)
        or files.check_path_free(state, row, disk.path)
        or check_space(state, row, [initial_bytes(disk)], "the virtual disk")
    )


def _check_file_name(state: CoreState, path: str, allows_suffix: bool) -> Declined | None:
    """Decline a path that could collide with a folder, a configuration or a saved state."""
    *folders, name = path.split("/")
    is_vm_folder = file_key(path) in state.cache.vm_index.by_folder
    if not allows_suffix and not has_suffix(name, *SUFFIXES):
        message = f"Invalid virtual disk path {path!r}: its name must end in .vhd or .vhdx."
        return Declined(ErrorCode.BAD_PATH, message)
    if disk_extension(name) is None:
        problem = "its name must keep .vhd or .vhdx, as in data.vhd or data.vhd.old"
    elif has_suffix(name, *RESERVED_SUFFIXES):
        problem = f"the endings {', '.join(RESERVED_SUFFIXES)} are reserved"
    elif is_vm_folder or any(has_suffix(folder, *SUFFIXES, ".json") for folder in folders):
        problem = "a file and a folder would have the same name"
    elif has_file(folders[1:2], "saved"):
        problem = "the folder `saved` is reserved for saved states"
    else:
        return files.check_not_reserved(path)
    return Declined(
        ErrorCode.BAD_PATH, f"Invalid virtual disk path {path!r}: {problem}.", is_lab_limit=True
    )


def parse_new_path(
    state: CoreState, text: str, allows_suffix: bool = False
) -> tuple[DiskRow, str] | Declined:
    """Like `parse_path`, for a new detached disk. `allows_suffix` admits data.vhd.old."""
    parsed = parse_path(state, text)
    if isinstance(parsed, Declined):
        return parsed
    row, path = parsed
    if not queries.takes_any_vm(row):
        return queries.unknown_volume(state, row.volume)
    return _check_file_name(state, path, allows_suffix) or parsed


def kind_data(state: CoreState, disk: VmDisk) -> VhdType:
    """Return the fields that the API has for a disk's kind, format and parent."""
    parent = next(iter(disk.parents), None)
    return {
        "kind": disk.kind.value,
        "format": "vhdx" if is_vhdx(disk.path) else "vhd",
        "parent": None if parent is None else f"{parent.volume}/{parent.path}",
        "parent_full_path": None
        if parent is None
        else usage.full_path_on(state, parent.volume, parent.path),
    }


def vhd_data(state: CoreState, row: DiskRow, vhd: usage.Vhd) -> dict[str, Any]:
    return {
        "volume": row.volume,
        "path": vhd.path,
        "full_path": usage.full_path(state, row, vhd.path),
        "size_bytes": vhd.size_bytes,
        "vm": vhd.vm,
        **({"missing": True} if vhd.disk.file is DiskFile.MISSING else {}),
        **({"mounted_on": node} if (node := usage.mounted_on(state, vhd.disk)) else {}),
        **kind_data(state, vhd.disk),
    }


def describe(state: CoreState, text: str) -> dict[str, Any]:
    """Return the data of a disk that is known to exist."""
    located = find_disk(state, text)
    assert not isinstance(located, Declined), located
    return vhd_data(state, *located)


@dataclass(frozen=True, slots=True)
class DeleteVhd(Request):
    path: str


class DeleteVhdPlan(Operation[DeleteVhd]):
    """Delete a virtual disk that no VM has, or the configuration and saved state of no VM."""

    def prepare(self, core_state: CoreState) -> WriteSet | Declined:
        if stranded := _find_on_evicted_node(core_state, self.body.path):
            return _delete_on_evicted_node(core_state, stranded)
        located = find_detached(core_state, self.body.path, "deleted")
        if isinstance(located, Declined):
            return located
        row, vhd = located
        log_entry = entries.vhd_changed(usage.full_path(core_state, row, vhd.path), "deleted")
        put = move_cleanup.file_put(row.id, vhd.path)
        if vhd.is_configuration:
            folder = VmName(vhd.path.partition("/")[0])
            put = move_cleanup.folder_put(
                row.id, folder, namesakes.highest_epoch(core_state, folder)
            )
        return WriteSet(puts=(put,), deletes=(vhd.key,), log_entries=(log_entry,))

    def answer(self, state: CoreState) -> dict[str, Any]:
        return {"path": self.body.path}


def _find_on_evicted_node(state: CoreState, text: str) -> DetachedVhdRow | None:
    """Return the detached disk that a path such as `hv1:/VMs/a.vhd` names, if hv1 is evicted."""
    key = file_key(text.replace("\\", "/"))
    places = (at for at in queries.locations(state) if dependents.is_on_evicted_node(state, at))
    vhds = (vhd for place in places for vhd in state.cache.detached_index.by_disk[DiskId(place)])
    return next((vhd for vhd in vhds if path_key(vhd.disk, vhd.path) == key), None)


def _delete_on_evicted_node(state: CoreState, vhd: DetachedVhdRow) -> WriteSet | Declined:
    """Free the parent of a disk whose node may never return. No node can remove its file."""
    disk = vhd.on(VolumeName(vhd.disk))
    if refusal := dependents.check_changeable(state, disk, "deleted"):
        return refusal
    path = usage.full_path_on(state, disk.volume, disk.path)
    log_entry = entries.vhd_changed(path, "deleted from the database, as its node is evicted")
    puts = tuple(evicted_children.abandon_puts(state, [disk]))
    return WriteSet(puts=puts, deletes=(vhd.key,), log_entries=(log_entry,))


def _check_pluggable(state: CoreState, vm: VmRow, slot: Slot, index: int) -> Declined | None:
    obstacle = hot_plug.slot_obstacle(slot)
    lab_obstacle = hot_plug.workload_obstacle(vm, index)
    return hot_plug.check(state, vm, "its disks", obstacle=obstacle, lab_obstacle=lab_obstacle)


def _running_or_changeable(state: CoreState, name: VmName) -> VmRow | Declined:
    vm = state.cache.vms.get(name)
    return vm if vm and vm.is_started else preconditions.vm_to_change(state, name, "its disks")


def _check_in_reach(state: CoreState, vm: VmRow, spec: VmSpec) -> Declined | None:
    """Decline to give a running VM disks with which its node could not start it."""
    if not vm.live:
        return None
    if reason := requirements.start_blocker(state, spec):
        return Declined(ErrorCode.VOLUME_OFFLINE, f"VM {vm.name} cannot open the disk: {reason}.")
    return files.check_node_access(state, vm.owner, spec)


@dataclass(frozen=True, slots=True)
class AddVmDisk(Request):
    """Attach the detached disk at `path`, or else a new one, by default on the VM's volume."""

    vm: VmName
    size_bytes: int = 0
    volume: str = ""
    path: str = ""
    kind: VhdKind = VhdKind.FIXED
    slot: SlotChoice = ANY_SLOT
    settings: tuple[tuple[str, Value], ...] = ()
    """Fields of the disk's `HardDrive`."""


class AddVmDiskPlan(Operation[AddVmDisk]):
    """Add a new or a detached virtual disk to a VM. A running one takes it on SCSI."""

    def prepare(self, core_state: CoreState) -> WriteSet | Declined:
        vm = _running_or_changeable(core_state, self.body.vm)
        if isinstance(vm, Declined):
            return vm
        slot = slots.free_slot(vm.spec, vm.settings, self.body.slot, is_dvd=False)
        if isinstance(slot, Declined):
            return slot
        if refusal := _check_pluggable(core_state, vm, slot, len(vm.spec.disks)):
            return refusal
        located = (
            find_attachable(core_state, self.body.path, vm.owner, by_vm=vm.name)
            if self.body.path
            else self._new(core_state, vm)
        )
        if isinstance(located, Declined):
            return located
        row, vhd = located
        is_dedicated = group_disks.is_dedicated(row) or group_disks.rows_of(core_state, vm.spec)
        if is_dedicated and row.volume != vm.spec.home:
            message = (
                f"VM {vm.name} has its files on {vm.spec.home} and cannot use {row.volume} too, "
                "because a dedicated disk holds all files of one VM."
            )
            return Declined(ErrorCode.DEDICATED_DISK, message, is_lab_limit=True)
        disk = as_attached(core_state, row, vhd)
        if refusal := dependents.check_no_foreign_layers(core_state, vm, disk):
            return refusal
        disks = (*vm.spec.disks, disk)
        changed = local_files.with_disks(core_state, vm, replace(vm.spec, disks=disks))
        if isinstance(changed, Declined):
            return changed
        drive = HardDrive(slot, **dict[str, Any](self.body.settings))
        drives = [*slots.hard_drives(vm.spec, vm.settings), drive]
        spec = slots.with_hard_drives(changed.spec, vm.settings, drives)
        if refusal := firmware.check(spec, vm.settings) or _check_in_reach(core_state, vm, spec):
            return refusal
        if refusal := unemulated.check(HARD_DRIVE_SETTINGS, drive):
            return refusal
        changed = firmware.with_drives(replace(changed, spec=vm.spec), spec)
        existing = disk if self.body.path else None
        rollback = Rollback(vm.spec, vm.settings, detached=vhd if self.body.path else None)
        changed = hot_plug.begin(changed, HotPlug(rollback))
        path = usage.full_path(core_state, row, vhd.path)
        return WriteSet(
            read_set=(disk_key(row.id),),
            puts=((vm_key(vm.name), changed.data()),),
            deletes=(vhd.key,) if self.body.path else (),
            log_entries=(entries.vhd_attached(path, vm.name, len(disks), existing),),
            revised=vm.name if vm.live else None,
        )

    def _new(self, state: CoreState, vm: VmRow) -> tuple[DiskRow, DetachedVhdRow] | Declined:
        volume, size_bytes = self.body.volume or vm.spec.home, self.body.size_bytes
        volume = volume or local_files.default_home(state, vm.owner)
        row = local_files.parse_folder(state, volume, vm.owner) or queries.by_name(state, volume)
        if isinstance(row, Declined):
            return row
        if row is None or not queries.has_files(row):
            return queries.unknown_volume(state, volume)
        path = next(files.default_paths(state, vm.folder)) + "x" * (vm.settings.generation == 2)
        disk = VmDisk(row.volume, path, size_bytes, kind=self.body.kind)
        return check_new_file(state, row, disk) or (row, DetachedVhdRow.of(row.id, disk))

    def answer(self, state: CoreState) -> dict[str, Any]:
        return {"vm": self.body.vm}


@dataclass(frozen=True, slots=True)
class RemoveVmDisk(Request):
    vm: VmName
    number: int
    delete_file: bool = False
    keeps_slots: bool = False
    """Otherwise the later disks move up, if no slot of the VM was ever chosen."""


class RemoveVmDiskPlan(Operation[RemoveVmDisk]):
    """Remove the disk at position `number`, from 1. Its file stays unless `delete_file` is set."""

    def prepare(self, core_state: CoreState) -> WriteSet | Declined:
        vm = _running_or_changeable(core_state, self.body.vm)
        if isinstance(vm, Declined):
            return vm
        disks = list(vm.spec.disks)
        if not 1 <= self.body.number <= len(disks):
            known = f"name one of 1 to {len(disks)}" if disks else "it has none"
            message = f"VM {vm.name} has no virtual disk {self.body.number}: {known}."
            return Declined(ErrorCode.UNKNOWN_VHD, message)
        index = self.body.number - 1
        disk, slot = disks.pop(index), slots.hard_drives(vm.spec, vm.settings)[index].slot
        if refusal := _check_pluggable(core_state, vm, slot, index):
            return refusal
        if refusal := preconditions.check_not_checkpointed(vm, disk):
            return refusal
        if problem := check_workload_disks(vm.spec.workload, tuple(d.size_bytes for d in disks)):
            message = f"VM {vm.name} could not start without disk {self.body.number}. {problem}"
            return Declined(ErrorCode.NO_DISK, message, is_lab_limit=True)
        row = queries.volume_row(core_state, disk.volume)
        puts = detach_puts(core_state, vm, disk)
        is_deleted = self.body.delete_file and bool(puts)
        if is_deleted and row is not None:
            if refusal := dependents.check_changeable(core_state, disk, "deleted", by_vm=vm.name):
                return refusal
            puts = [move_cleanup.file_put(row.id, disk.path, vm.folder, vm.epoch)]
        spec = slots.without_disk(vm.spec, vm.settings, index, self.body.keeps_slots or vm.live)
        changed = hot_plug.begin(firmware.with_drives(vm, spec), HotPlug())
        path = usage.full_path(core_state, row, disk.path)
        return WriteSet(
            puts=((vm_key(vm.name), changed.data()), *puts),
            log_entries=(entries.vhd_detached(path, vm.name, index + 1, disk, is_deleted),),
            revised=vm.name if vm.live else None,
        )

    def answer(self, state: CoreState) -> dict[str, Any]:
        return {"vm": self.body.vm}

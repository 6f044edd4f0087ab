"""Compare the virtual disks of a topology with the cluster's. No command here deletes data."""

from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import PurePosixPath

from lab.deploy.form_vms import path_key
from lab.deploy.remedy import Command, Remedy, by_commands, hvlab
from lab.topology.changes import Settings
from lab.topology.topology import Vhd as WantedVhd
from protocol.api.vms import Vhd, Vm, VmDisk
from protocol.naming import same_name
from protocol.units import SECTOR_BYTES, exact_size, parse_bytes

DISK_KEYS = ("disk", "disks", "disk_kind", "parents")


@dataclass(frozen=True, slots=True)
class _Disk:
    """A disk of a VM in a topology. None is left open."""

    size_bytes: int | None = None
    kind: str | None = None
    volume: str | None = None
    parent: str | None = None

    def is_elsewhere(self, disk: VmDisk) -> bool:
        return self.volume is not None and not same_name(self.volume, disk["volume"])

    def can_be_made_from(self, disk: VmDisk) -> bool:
        if self.parent is not None:
            parents = (disk["parent"] or "", disk["parent_full_path"] or "")
            return path_key(self.parent) in map(path_key, parents)
        return self.size_bytes is None or self.size_bytes >= disk["size_bytes"]

    def matches(self, disk: VmDisk) -> bool:
        has_size = self.size_bytes in (None, disk["size_bytes"])
        has_kind = self.kind in (None, disk["kind"])
        return has_size and has_kind and self.can_be_made_from(disk) and not self.is_elsewhere(disk)


def _disks_of(vm: Settings) -> list[_Disk]:
    disks = [_Disk(parent=parent) for parent in vm.get("parents", ())]
    if "disk" in vm:
        disks.append(_Disk(_bytes(vm["disk"]), vm.get("disk_kind", "fixed")))
    elif "disk_image" in vm or "container_image" in vm:
        disks.append(_Disk(kind=vm.get("disk_kind")))
    for disk in vm.get("disks", ()):
        disks.append(_Disk(_bytes(disk["size"]), disk.get("kind", "fixed"), disk.get("volume")))
    return disks


def _bytes(size: int | str) -> int:
    return parse_bytes(str(size), SECTOR_BYTES)


def disk_commands(before: Settings, now: Settings, row: Vm) -> list[Command] | None:
    """Return the commands that give a VM that is off its edited disks.

    Return None if only a new VM can have them without a loss, as with a smaller disk.
    """
    name = row["name"]
    earlier = _disks_of(before)
    wanted = _disks_of(now)
    surplus = _find_surplus(wanted, row["disks"]) if len(wanted) < len(earlier) else []
    commands = [hvlab("vm remove-disk", name, disk["number"]) for disk in reversed(surplus)]
    kept = [disk for disk in row["disks"] if disk not in surplus]
    locations = [_location(disk) for disk in kept]
    for index, (disk, actual) in enumerate(zip(wanted, kept, strict=False)):
        if earlier[index : index + 1] == [disk]:
            continue  # not edited, so it keeps what commands have done
        if not disk.can_be_made_from(actual):
            return None
        location = _location(actual)
        if disk.is_elsewhere(actual):
            locations[index] = f"{disk.volume}/{actual['path']}"
            commands.append(hvlab("vhd convert", location, locations[index], f"--{disk.kind}"))
        elif disk.kind is not None and disk.kind != actual["kind"]:
            commands += _conversion(location, disk.kind)
        if disk.size_bytes and disk.size_bytes != actual["size_bytes"]:
            commands.append(hvlab("vhd resize", locations[index], exact_size(disk.size_bytes)))
    commands += _attach_copies(name, kept, locations)
    for disk in wanted[len(kept) :]:
        if disk.size_bytes is None:
            return None
        options = ["--dynamic"] if disk.kind == "dynamic" else []
        options += ["--volume", disk.volume] if disk.volume else []
        commands.append(hvlab("vm add-disk", name, exact_size(disk.size_bytes), *options))
    return commands


def _conversion(location: str, kind: str) -> list[Command]:
    """A VM keeps the path of a disk that is moved, and so gets the converted one."""
    copy = _tagged(location, kind)
    return [
        hvlab("vhd convert", location, copy, f"--{kind}"),
        hvlab("vhd move", location, _tagged(location, "old")),
        hvlab("vhd move", copy, location),
    ]


def _attach_copies(vm: str, disks: Sequence[VmDisk], locations: Sequence[str]) -> list[Command]:
    """A disk is attached last, so those after a copy are attached again to keep their order."""
    is_copy = [_location(disk) != at for disk, at in zip(disks, locations, strict=True)]
    if not any(is_copy):
        return []
    first = is_copy.index(True)
    detach = hvlab("vm remove-disk", vm, first + 1)
    # The copy comes first, because a guest that needs a disk may never be without one.
    commands = [hvlab("vm add-disk", vm, "--path", locations[first]), detach]
    for location in locations[first + 1 :]:
        commands += [detach, hvlab("vm add-disk", vm, "--path", location)]
    return commands


def _find_surplus(wanted: Sequence[_Disk], disks: Sequence[VmDisk]) -> list[VmDisk]:
    """Return the disks to detach: those that are not wanted if that is clear, or else the last."""
    missing = list(wanted)
    surplus = []
    for disk in disks:
        if missing and missing[0].matches(disk):
            missing.pop(0)
        else:
            surplus.append(disk)
    return list(disks[len(wanted) :]) if missing else surplus


def find_vhd(location: str, rows: Sequence[Vhd]) -> Vhd | None:
    for row in rows:
        if path_key(location) in (path_key(row["full_path"]), path_key(_location(row))):
            return row
    return None


def vhd_remedy(key: str, wanted: WantedVhd | None, row: Vhd | None) -> Remedy | None:
    """Compare a key of an entry of `vhds`. `wanted` is None if the entry was removed."""
    if row is None:
        return None if wanted is None else Remedy("the disk has been deleted or moved")
    location = _location(row)
    if wanted is None:
        move = hvlab("vhd move", location, _tagged(location, "old"))
        return Remedy("up deletes no disk, and this one can stay under another name", [move])
    if key == "kind" and wanted.kind != row["kind"]:
        return by_commands(_conversion(location, wanted.kind))
    if key == "size" and wanted.size < row["size_bytes"]:
        return Remedy("a smaller disk would lose the data at its end")
    if key == "size" and wanted.size > row["size_bytes"]:
        return by_commands([hvlab("vhd resize", location, exact_size(wanted.size))])
    return None


def _location(disk: Vhd | VmDisk) -> str:
    return f"{disk['volume']}/{disk['path']}"


def _tagged(location: str, tag: str) -> str:
    file = PurePosixPath(location)
    return str(file.with_stem(f"{file.stem}-{tag}"))

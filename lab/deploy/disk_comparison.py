"""Compare the virtual disks of a topology with the cluster's."""

from collections.abc import Sequence
from dataclasses import dataclass

from lab.deploy.form_vms import path_key
from lab.deploy.remedy import ONLY_NEW_VM, Remedy, by_commands
from lab.topology.changes import Settings
from lab.topology.topology import Vhd as WantedVhd
from protocol.api.vms import Vhd, Vm, VmDisk
from protocol.naming import same_name
from protocol.units import SECTOR_BYTES, parse_bytes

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


def disks_remedy(before: Settings, now: Settings, row: Vm) -> Remedy | None:
    """Return None if the VM has its edited disks."""
    earlier = _disks_of(before)
    wanted = _disks_of(now)
    disks = row["disks"]
    if len(wanted) < min(len(earlier), len(disks)):
        return by_commands("vm remove-disk")
    # A disk that was not edited keeps what commands have done.
    edited = [
        (disk, actual)
        for index, (disk, actual) in enumerate(zip(wanted, disks, strict=False))
        if earlier[index : index + 1] != [disk]
    ]
    missing = wanted[len(disks) :]
    lacks_image = any(disk.size_bytes is None for disk in missing)
    if lacks_image or not all(disk.can_be_made_from(actual) for disk, actual in edited):
        return ONLY_NEW_VM
    if not all(disk.matches(actual) for disk, actual in edited):
        return by_commands("vhd resize", "vhd convert", "vm move-storage")
    return by_commands("vm add-disk") if missing else None


def find_vhd(location: str, rows: Sequence[Vhd]) -> Vhd | None:
    for row in rows:
        names = (row["full_path"], f"{row['volume']}/{row['path']}")
        if path_key(location) in map(path_key, names):
            return row
    return None


def vhd_remedy(key: str, wanted: WantedVhd | None, row: Vhd | None) -> Remedy | None:
    """Compare a key of an entry of `vhds`. `wanted` is None if the entry was removed."""
    if row is None:
        return None if wanted is None else Remedy("the disk has been deleted or moved")
    if wanted is None:
        return Remedy("up deletes no disk, and this one can stay under another name", ("vhd move",))
    if key == "kind" and wanted.kind != row["kind"]:
        return by_commands("vhd convert")
    if key == "size" and wanted.size < row["size_bytes"]:
        return Remedy("a smaller disk would lose the data at its end")
    if key == "size" and wanted.size > row["size_bytes"]:
        return by_commands("vhd resize")
    return None

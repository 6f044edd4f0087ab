"""Converts the shared volumes of a collected cluster, and the virtual disks on them."""

from typing import Any

from agent.storage.csvfs.layout import DISK_BLOCKS_MIN, plan_layout
from lab.topology.condition import Unknown
from lab.topology.san import LUN_BLOCK_BYTES, LUNS_MAX, STAND_IN_LUN
from protocol.disks import VOLUME_CHARS_MAX
from protocol.naming import name_key
from protocol.units import MIB, exact_size
from protocol.vm_files import VHD_BYTES_MAX
from windows.importing.collected import Cluster, Disk
from windows.importing.naming import Namespace, host_name
from windows.importing.report import Report

VOLUME_BYTES_MAX = 16000 << 30
"""A LUN is a sparse file, and one on ext4 must be smaller than 16 TiB."""

VOLUMES_MAX = LUNS_MAX - 2
"""The witness and the volume for files from elsewhere need a LUN each."""

USABLE_SHARE = 0.999
"""The rest of a volume is left for configurations and the headers of disks."""

WITNESS_BYTES = 512 * MIB
LOCAL = "Local"
PLACES = {"Share": "on an SMB share", "ClusterDisk": "on a cluster disk"}


def lun_bytes(volume_bytes: int) -> int:
    """Return the size of a LUN whose volume has `volume_bytes` for files."""
    wanted = -(-volume_bytes // LUN_BLOCK_BYTES)
    blocks = max(wanted, DISK_BLOCKS_MIN)
    while (lacking := wanted - plan_layout(blocks, bytes(16), "", 0).data.blocks) > 0:
        blocks += lacking
    return blocks * LUN_BLOCK_BYTES


class Storage:
    """The volumes of the topology, and the space that fixed disks take on them."""

    def __init__(self, cluster: Cluster, report: Report) -> None:
        self._report, self._names = report, Namespace(report)
        self._clean = host_name(VOLUME_CHARS_MAX, "_.")
        given = self._names.assign(
            "volume", [collected.name for collected in cluster.volumes], self._clean
        )
        self._folders: dict[str, str] = {}
        self._sizes: dict[str, int] = {}
        self._spare = ""
        self._used: dict[str, int] = {}
        self._reserved: dict[str, int] = {}
        for name, volume in zip(given, cluster.volumes, strict=True):
            if len(self._sizes) == VOLUMES_MAX:
                report.add(f"volume {name}", f"skipped: at most {VOLUMES_MAX} are imported")
                continue
            self._folders[name_key(volume.name)] = name
            self._sizes[name] = min(volume.size or VOLUME_BYTES_MAX, VOLUME_BYTES_MAX)
            if self._sizes[name] != volume.size:
                size = exact_size(VOLUME_BYTES_MAX)
                report.add(f"volume {name}", f"it gets {size}: its own size is larger, or unknown")

    @property
    def is_empty(self) -> bool:
        return not self._sizes

    def volume(self, vm: str, name: str, location: str) -> str:
        """Return the topology's name of a volume. Files from elsewhere get an extra one."""
        if known := self._folders.get(name_key(name)):
            return known
        if not self._spare:
            (self._spare,) = Namespace(None, self._sizes).assign("volume", ["Other"], self._clean)
            self._sizes[self._spare] = VOLUME_BYTES_MAX
        if location != LOCAL:
            place = PLACES.get(location, "outside the shared volumes, perhaps on one node's drive,")
            message = f"files {place} are put on a new volume, {self._spare}"
            self._report.add_for_vm(vm, message, Unknown.FILES)
        return self._spare

    def disk(self, vm: str, disk: Disk, home: str | None) -> dict[str, Any]:
        """Convert a disk of a VM whose files are on the volume `home`, or else local."""
        subject, is_local = f"VM {vm}", not disk.volume and disk.location == LOCAL
        size = min(-(-disk.size // 512) * 512, VHD_BYTES_MAX)
        if disk.size > VHD_BYTES_MAX:
            self._report.add(subject, f"a disk is cut to the limit of {exact_size(VHD_BYTES_MAX)}")
        if disk.vhd_type not in ("Fixed", "Dynamic"):
            self._report.add(subject, "a differencing disk is replaced by a dynamic one")
        volume = None if is_local or not home else self.volume(vm, disk.volume, disk.location)
        is_fixed = disk.vhd_type == "Fixed"
        if is_fixed and is_local and home:
            is_fixed = False
            self._report.add(subject, "a fixed disk is made dynamic: its drive's size is unknown")
        if is_fixed and volume:
            used = self._used.get(volume, 0) + size
            if is_fixed := used < self._sizes[volume] * USABLE_SHARE:
                self._used[volume] = used
            else:  # VMs that share a disk get one each, or the volume was cut
                self._report.add(subject, "a fixed disk is made dynamic: its volume is full")
        entry = {"size": exact_size(size), "kind": "fixed" if is_fixed else "dynamic"}
        if is_local and home:
            return {**entry, "local": True}
        return entry | ({"volume": volume} if volume and volume != home else {})

    def reserve(self, volume: str, memory_bytes: int) -> None:
        """Note a running VM, which in a strict lab needs the room to be saved."""
        self._reserved[volume] = self._reserved.get(volume, 0) + memory_bytes

    def _size_with_reserve(self, volume: str) -> int:
        """A VM with dynamic memory may start with more than it had in the cluster."""
        size = self._sizes[volume]
        taken = self._used.get(volume, 0) + self._reserved.get(volume, 0)
        needed = min(int(taken / USABLE_SHARE), VOLUME_BYTES_MAX)
        if needed <= size:
            return size
        self._report.add(f"volume {volume}", "it is enlarged, so that its running VMs can be saved")
        return needed

    def luns(self, witness: str | None) -> list[dict[str, Any]]:
        luns = [
            {
                "name": STAND_IN_LUN if name == self._spare else f"csv{number}",
                "size": exact_size(lun_bytes(self._size_with_reserve(name))),
                "use": "volume",
                "folder": name,
            }
            for number, name in enumerate(self._sizes, 1)
        ]
        return luns + ([{"name": witness, "size": exact_size(WITNESS_BYTES)}] if witness else [])

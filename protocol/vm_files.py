"""The layout of a VM's folder, on a volume, on a node and in an export."""

import hashlib
import re
import zlib
from collections.abc import Sequence
from dataclasses import dataclass

from protocol.names import QEMU_MACHINE, NodeName, VhdKind, VmDisk, VmName, VmSpec, VolumeName
from protocol.naming import file_key, file_name, has_suffix, is_file_name

VHD_BYTES_MAX = 2040 << 30
"""Hyper-V's size limit for the VHD format."""

CHAIN_DEPTH_MAX = 64
"""The most files in a chain: Hyper-V's 50 checkpoints of a VM, and room for its base disks."""

ANY_VHDX = "*.vhdx"
"""In place of an empty path, it asks for a free name that ends in .vhdx."""

MEMORY_FILE, METADATA_FILE = "memory.vhd", "state.json"
"""The files of a state folder."""

_CHILD_RECORD = re.compile(r"(.+):[0-9a-f]{12}\.child")


@dataclass(frozen=True, slots=True)
class VhdPath:
    """A file on a volume, or in a local folder if `volume` is empty."""

    volume: VolumeName
    path: str

    def __post_init__(self) -> None:
        object.__setattr__(self, "path", f"/{self.path.lstrip('/')}")

    def __str__(self) -> str:
        return f"{self.volume}{self.path}"


def configuration_path(folder: VmName) -> str:
    """Return the path of the configuration. It is written last and marks the files as complete."""
    return f"/{folder}/{folder}.json"


def registration_name(vm: str) -> str:
    """Return the name of a node's own copy of a configuration, which no other VM shares."""
    return (
        f"{vm}.json" if is_file_name(vm) else f"{file_name(vm)}-{zlib.crc32(vm.encode()):08x}.json"
    )


def state_folder(folder: VmName) -> str:
    """Return the saved state's folder."""
    return f"/{folder}/saved"


def memory_path(folder: VmName) -> str:
    """Return the path of the VHD with the saved pages."""
    return f"{state_folder(folder)}/{MEMORY_FILE}"


def metadata_path(folder: VmName) -> str:
    """Return the path of the saved state's metadata, which is written after the memory."""
    return f"{state_folder(folder)}/{METADATA_FILE}"


def hardware_digest(spec: VmSpec) -> int:
    """Return a digest of the settings that must be as they were when a guest was saved.

    It is stored with saved states, so its input cannot change.
    """
    parts = [spec.pages, spec.booted_pages, spec.usable_pages]
    if spec.has_device_state:
        adapters = 1 if spec.adapters is None else len(spec.adapters)
        parts += [spec.booted_processors, len(spec.disks), len(spec.dvds), adapters]
    if spec.accelerator == "kvm":  # an emulated guest keeps the digest that earlier releases stored
        parts.append(1)
    if spec.guest is not None and spec.guest.machine != QEMU_MACHINE:  # likewise
        parts.append(zlib.crc32(spec.guest.machine.encode()))
    return zlib.crc32(f"{spec.workload.name} {parts}".encode())


def child_record_path(parent: str, child: str) -> str:
    """Return the path of the file, beside a disk, which records that `child` depends on it.

    No disk can have such a path, because of its colon.
    """
    digest = hashlib.sha256(file_key(child).encode()).hexdigest()
    return f"{parent}:{digest[:12]}.child"


def recorded_parent(path: str) -> str | None:
    """Return the disk to which a file belongs if that is a record of a child, and else None."""
    match = _CHILD_RECORD.fullmatch(path)
    return match[1] if match else None


def is_child_record_of(path: str, parent: str) -> bool:
    return file_key(recorded_parent(path) or "") == file_key(parent)


# ---- Local storage. The location `hv1:/VMs` is C:\VMs on node hv1, and `hv1:` is its C:\. It takes
# the place of both a volume's name and a disk's id, neither of which has a colon.

DEFAULT_FOLDER = ("ProgramData", "Microsoft", "Windows", "Hyper-V")
"""Where Hyper-V keeps a VM that is given no path."""

SAVED_STATES = "*"
"""In a node's listing, the folder with the saved states of VMs that have no other files."""


def location(node: str, folders: Sequence[str] = ()) -> VolumeName:
    return VolumeName("/".join((f"{node}:", *folders)))


def node_of(volume: str) -> NodeName | None:
    """Return the node of a local location, or None for a shared volume or a clustered disk."""
    first = volume.partition("/")[0]
    return NodeName(first[:-1]) if first.endswith(":") else None


def folders_of(volume: str) -> list[str]:
    """Return the path of a local location below its node's `C:`."""
    return volume.split("/")[1:]


def local_node(spec: VmSpec) -> NodeName | None:
    """Return the node on whose local storage the VM has files, if any. There is at most one."""
    return next(filter(None, map(node_of, spec.volumes)), None)


def windows_path(volume: str, path: str) -> str:
    """Return the path of a file in a local location as its node shows it."""
    return "\\".join(("C:", *folders_of(volume), *filter(None, path.split("/"))))


def on_drive_c(path: str) -> str:
    r"""Return `C:\ClusterStorage\Volume1` for the API's `ClusterStorage/Volume1`."""
    return "C:\\" + path.replace("/", "\\")


def disk_extension(path: str) -> str | None:
    """Return the last `.vhd` or `.vhdx` of a name such as a.vhd or a.vhdx.old, in lower case."""
    extensions = re.findall(r"\.vhdx?(?=\.|$)", path.rpartition("/")[2].lower())
    return extensions[-1] if extensions else None


def is_vhdx(path: str) -> bool:
    """Return whether a disk's name says VHDX. On a volume its bytes are a VHD all the same."""
    return path.lower().endswith("vhdx") or disk_extension(path) == ".vhdx"


def initial_bytes(disk: VmDisk) -> int:
    """Return about how much space a new disk takes. Only a fixed one takes its virtual size."""
    return disk.size_bytes if disk.kind is VhdKind.FIXED else disk.size_bytes >> 19


def is_among(path: str, paths: Sequence[str]) -> bool:
    """Return whether a file is one of `paths`, lies in one, or is the temporary file of one."""
    key = file_key(path.removeprefix("/"))
    return any(
        key == named
        or key.startswith(f"{named}/")
        or (key.startswith(f"{named}.") and has_suffix(path, ".new"))
        for named in map(file_key, paths)
    )

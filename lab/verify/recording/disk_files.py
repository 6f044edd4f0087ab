"""Finds the files of a VM's virtual disk in a lab's folder, and reads blocks from them."""

import json
import posixpath
from bisect import bisect_left, bisect_right
from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path

import xxhash

from lab.process.home import LabRecord
from lab.verify.recording.images import (
    ImageFile,
    Piece,
    files_in,
    files_on,
    pieces_of_ranges,
    read_pieces,
)
from protocol.api.vms import Vm
from protocol.checkpoints.files import layer_path, tree_path
from protocol.errors import ClusterError
from protocol.naming import file_key, same_file
from protocol.vm_files import folders_of, node_of

READ_BYTES_MAX = 1 << 20
GAP_BYTES_MAX = 64 << 10
"""Reading across a gap of this size costs less than another read."""

DAMAGE = (ClusterError, AssertionError, LookupError, ValueError, ZeroDivisionError)
"""What reading raises if a volume or a file is damaged or missing, or has just changed."""


@dataclass(frozen=True, slots=True)
class DiskLocation:
    """Where the API says that a virtual disk is. `luns` has the LUN's name for each volume."""

    guid: str
    epoch: int
    volume: str
    path: str
    size_bytes: int
    home: str
    folder: str
    luns: Mapping[str, str]
    has_job: bool
    """A checkpoint job or an import may have replaced the disk, and not yet have logged that."""


def locate_disks(vm: Vm, luns: Mapping[str, str]) -> dict[int, DiskLocation]:
    is_copying = vm["transfer"] is not None and vm["transfer"]["outcome"] is None
    return {
        disk["number"]: DiskLocation(
            guid=vm["guid"],
            epoch=vm["epoch"],
            volume=disk["volume"],
            path=disk["path"],
            size_bytes=disk["size_bytes"],
            home=vm["home"],
            folder=vm["folder"],
            luns=luns,
            has_job=vm["checkpoint_job"] is not None or is_copying,
        )
        for disk in vm["disks"]
    }


@dataclass(frozen=True, slots=True)
class Content:
    """The result of reading a disk, with the meanings of a `read_back` line."""

    values: Mapping[int, str] = field(default_factory=dict)
    error: str | None = None
    doubt: str | None = None
    may_change: bool = False
    """Another attempt may have a better result."""


def read_blocks(
    lab: LabRecord, disk: DiskLocation, numbers: Iterable[int], block_bytes: int
) -> Content:
    """Return the digests of these blocks, as a guest would read them. Does blocking I/O."""
    for volume in filter(None, (disk.volume, disk.home)):
        if node_of(volume) is None and volume not in disk.luns:
            return Content(doubt=f"{volume} is not on a LUN of the lab's SAN")
    within = [number for number in numbers if (number + 1) * block_bytes <= disk.size_bytes]
    try:
        tree = _read_tree(lab, disk)
        values = _digests(_top_file(lab, disk, tree), sorted(within), block_bytes)
        if disk.has_job or _read_tree(lab, disk) != tree:
            return Content(values, doubt="a job was changing its files", may_change=True)
    except OSError as error:
        return Content(doubt=f"its files cannot be opened: {error.strerror}", may_change=True)
    except DAMAGE as error:
        doubt = "a job was changing its files" if disk.has_job else None
        return Content(error=str(error) or repr(error), doubt=doubt, may_change=True)
    return Content(values)


def _find_file(lab: LabRecord, disk: DiskLocation, volume: str, path: str) -> ImageFile | None:
    if (node := node_of(volume)) is None:
        files = files_in(lab.san_dir / "luns" / f"{disk.luns[volume]}.img")
    else:
        drive: Path = lab.state_dir / "nodes" / node / "C"
        drive.stat()  # a drive that is not on this machine is not an empty one
        files = files_on(drive)
    path = posixpath.join(*folders_of(volume), path.lstrip("/"))
    by_key = {file_key(name): file for name, file in files.items()}
    return files.get(path) or by_key.get(file_key(path))


def _read_tree(lab: LabRecord, disk: DiskLocation) -> bytes:
    file = _find_file(lab, disk, disk.home, tree_path(disk.folder)) if disk.home else None
    return b"{}" if file is None else file.read(0, file.node.size_bytes)


def _top_file(lab: LabRecord, disk: DiskLocation, tree_text: bytes) -> ImageFile:
    """Return the file that the guest writes: the disk's own, or a layer of its checkpoints."""
    tree = json.loads(tree_text)
    volume = disk.volume
    path = disk.path
    for layer in tree.get("layers", ()):
        if layer["name"] in tree.get("active", ()) and same_file(layer["disk"], disk.path):
            volume = disk.home
            path = layer_path(disk.folder, layer["name"])
    file = _find_file(lab, disk, volume, path)
    if file is None:
        raise LookupError(f"{path} does not exist on {volume}")
    if file.footer() is None:
        raise ValueError(f"{path} on {volume} has no VHD footer")
    return file


def _digests(file: ImageFile, numbers: Sequence[int], block_bytes: int) -> dict[int, str]:
    ranges: list[range] = []
    for number in numbers:
        start = number * block_bytes
        stop = start + block_bytes
        if ranges and start - ranges[-1].stop <= GAP_BYTES_MAX and len(ranges[-1]) < READ_BYTES_MAX:
            start = ranges.pop().start
        ranges.append(range(start, stop))
    pieces: defaultdict[range, list[Piece]] = defaultdict(list)
    for piece in pieces_of_ranges(file, ranges):
        part = ranges[bisect_right(ranges, piece.start, key=lambda part: part.start) - 1]
        pieces[part].append(replace(piece, start=piece.start - part.start))
    values = {}
    for part in ranges:
        data = read_pieces(iter(pieces[part]), len(part))
        first = bisect_left(numbers, part.start // block_bytes)
        end = bisect_left(numbers, part.stop // block_bytes)
        for number in numbers[first:end]:
            at = number * block_bytes - part.start
            values[number] = xxhash.xxh64_hexdigest(data[at : at + block_bytes])
    return values

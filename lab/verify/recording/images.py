"""Reads the virtual disks in LUN images, without asking any process of the lab.

The VHD format is parsed here a second time, so that a fault in the agent's reader cannot hide one
in its writer. A parent is found by its identifier, in any image of the same folder, or on the
local storage of the lab's nodes.
"""

import contextlib
import functools
import itertools
import os
import posixpath
import re
import struct
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from pathlib import Path

import numpy as np

from agent.storage.csvfs.directory import ROOT, Metadata, Node
from agent.storage.csvfs.extents import BLOCK_BYTES, Extent, blocks_for, map_range
from agent.storage.csvfs.layout import HEAD_BLOCKS, read_superblock
from agent.storage.csvfs.recovery import replay_journal
from agent.storage.errors import NotMountable
from protocol.naming import file_key
from protocol.vm_files import VHD_BYTES_MAX

SECTOR_BYTES = 512
FIXED, DIFFERENCING = 2, 4
UNUSED = 0xFFFFFFFF
LOCATOR_AT = 576
MERGED_AT = 780

_VOLUME_OR_DRIVE = re.compile(r"^(C:/[^/]+/[^/]+|//[^/]+/C\$)")
"""The start of an absolute locator."""

_DRIVE = re.compile(r"//([^/]+)/C\$")

_replay_cached = functools.lru_cache(maxsize=4)(replay_journal)
"""Each search for a parent reads every volume again, whose journal has seldom changed."""


@dataclass(frozen=True, slots=True)
class Piece:
    """A range of a disk or file that is at byte `at` of `image`. What no piece covers is zero."""

    start: int
    length: int
    image: Path
    at: int


@dataclass(frozen=True, slots=True)
class ImageFile:
    image: Path
    node: Node
    path: str
    """From the root of its volume or drive."""

    def pieces(self, offset: int, length: int, start: int = 0) -> Iterator[Piece]:
        """Yield the written parts of a range of the file, numbered from `start`."""
        if 0 <= offset < self.node.size_bytes:
            for run in map_range(
                self.node.extents, offset, min(length, self.node.size_bytes - offset)
            ):
                if run.written:
                    yield Piece(start, run.length_bytes, self.image, run.disk_offset)
                start += run.length_bytes

    def read(self, offset: int, length: int) -> bytes:
        return read_pieces(self.pieces(offset, length), length)

    def footer(self) -> tuple[int, int, int, bytes] | None:
        """Return the disk type, the header's offset, the size and the identifier of a VHD."""
        for offset in (self.node.size_bytes - SECTOR_BYTES, 0):
            content = self.read(offset, SECTOR_BYTES)
            size, kind, uuid = struct.unpack_from(">48xQ4xI4x16s", content)
            if content.startswith(b"conectix") and (offset or kind != FIXED):
                return kind, int.from_bytes(self.read(16, 8)), size, uuid
        return None


def read_pieces(pieces: Iterator[Piece], length: int) -> bytes:
    content = bytearray(length)
    for image, group in itertools.groupby(pieces, lambda piece: piece.image):
        with image.open("rb") as lun:
            for piece in group:
                data = os.pread(lun.fileno(), piece.length, piece.at)
                content[piece.start : piece.start + len(data)] = data
    return bytes(content)


def files_in(image: Path) -> dict[str, ImageFile]:
    """Return the files of the volume in a LUN image by path. Raises `NotMountable`."""
    with image.open("rb") as lun:

        def read(extent: Extent) -> bytes:
            return os.pread(lun.fileno(), extent.blocks * BLOCK_BYTES, extent.start * BLOCK_BYTES)

        blocks = image.stat().st_size // BLOCK_BYTES
        superblock = read_superblock(read(Extent(0, HEAD_BLOCKS)), blocks)
        metadata = _replay_cached(superblock, read(superblock.metadata)).metadata
    nodes = (node for node in metadata.nodes.values() if not node.is_folder)
    files = (ImageFile(image, node, _path(metadata, node)) for node in nodes)
    return {file.path: file for file in files}


def files_on(drive: Path) -> dict[str, ImageFile]:
    """Like `files_in`, for the folder with a node's local storage. Each file is its own image."""
    sizes = {file: file.stat().st_size for file in drive.rglob("*") if file.is_file()}
    files = {}
    for file, size in sizes.items():
        path = str(file.relative_to(drive))
        node = Node(0, ROOT, file.name, False, size, (Extent(0, blocks_for(size), True),))
        files[path] = ImageFile(file, node, path)
    return files


def _path(metadata: Metadata, node: Node) -> str:
    if node.parent == ROOT:
        return node.name
    return f"{_path(metadata, metadata.nodes[node.parent])}/{node.name}"


def disk_pieces(file: ImageFile, start: int = 0, stop: int | None = None) -> Iterator[Piece]:
    """Yield where the bytes that a guest would read are, through the whole chain."""
    return pieces_of_ranges(file, [range(start, VHD_BYTES_MAX if stop is None else stop)])


def pieces_of_ranges(file: ImageFile, ranges: Iterable[range]) -> Iterator[Piece]:
    """Like `disk_pieces`, for several ranges of whole sectors."""
    if (footer := file.footer()) is None:
        return
    kind, header_at, size, _ = footer
    wanted = [range(part.start, min(part.stop, size)) for part in ranges if part.start < size]
    while kind != FIXED:
        header = file.read(header_at, 1024)
        # A merge appends a header, which extents that were read a moment ago do not cover.
        assert header.startswith(b"cxsparse"), f"{file.path} has no header at byte {header_at}"
        missing = list[range]()
        for part in wanted:
            for run, offset in _runs(file, header, part):
                if offset is None or header[MERGED_AT]:
                    missing.append(run)
                else:
                    yield from file.pieces(offset, len(run), run.start)
        if kind != DIFFERENCING or (parent := _find_parent(file, header)) is None:
            return
        wanted, (file, (kind, header_at, _, _)) = missing, parent
    for part in wanted:
        yield from file.pieces(part.start, len(part), part.start)


def _runs(file: ImageFile, header: bytes, part: range) -> Iterator[tuple[range, int | None]]:
    """Yield the runs of `part`, each with its offset in the file if the file has it."""
    table_at, entries, block_bytes = struct.unpack_from(">16xQ4xII", header)
    bitmap_bytes = -(-block_bytes // (8 * SECTOR_BYTES**2)) * SECTOR_BYTES
    blocks = range(part.start // block_bytes, -(-part.stop // block_bytes))
    assert blocks.stop <= entries, f"the block table of {file.path} is too short"
    table = np.frombuffer(file.read(table_at + 4 * blocks.start, 4 * len(blocks)), ">u4")
    for block, sector in zip(blocks, table.tolist(), strict=True):
        first = block * block_bytes
        at = sector * SECTOR_BYTES
        run = range(max(first, part.start), min(first + block_bytes, part.stop))
        if sector == UNUSED:
            yield run, None
            continue
        bits = np.unpackbits(np.frombuffer(file.read(at, bitmap_bytes), np.uint8))
        bits = bits[(run.start - first) // SECTOR_BYTES : (run.stop - first) // SECTOR_BYTES]
        edges = [0, *(np.flatnonzero(np.diff(bits)) + 1).tolist(), len(bits)]
        for low, high in itertools.pairwise(edges):
            content = run[low * SECTOR_BYTES : high * SECTOR_BYTES]
            yield content, at + bitmap_bytes + content.start - first if bits[low] else None


def _find_parent(
    child: ImageFile, header: bytes
) -> tuple[ImageFile, tuple[int, int, int, bytes]] | None:
    """Copies keep their identifiers, so prefer the file that the child's locator names."""
    uuid = header[40:56]
    length, at = struct.unpack_from(">8xI4xQ", header, LOCATOR_AT)
    locator = child.read(at, length).decode("utf-16-le", "replace").replace("\\", "/")
    is_relative = locator.startswith(".")
    if is_relative:
        locator = posixpath.join("/", posixpath.dirname(child.path), locator)
    wanted = file_key(posixpath.normpath(_VOLUME_OR_DRIVE.sub("", locator)))

    def distance(file: ImageFile) -> tuple[bool, bool, bool]:
        is_named = file_key(f"/{file.path}") == wanted
        place = _place_of(file)
        if drive := _DRIVE.match(locator):
            is_in_place = place.name == "C" and file_key(place.parent.name) == file_key(drive[1])
        else:
            is_in_place = (place == _place_of(child)) == is_relative
        # A LUN does not know its volume's name. A copy that was written since has another stamp.
        has_stamp = is_named and _stamp_of(file) == header[56:60]
        return not is_named, not is_in_place, not has_stamp

    for file in sorted(_files_near(child.image), key=distance):
        if (footer := file.footer()) is not None and footer[3] == uuid:
            return file, footer
    return None


def _stamp_of(file: ImageFile) -> bytes:
    footer = file.footer()
    is_fixed = footer is not None and footer[0] == FIXED
    footer_at = file.node.size_bytes - SECTOR_BYTES if is_fixed else 0
    return file.read(footer_at + 24, 4)


def _place_of(file: ImageFile) -> Path:
    """Return the file's LUN or its node's drive. A local file is its own image."""
    is_on_volume = file.image.suffix == ".img"
    return file.image if is_on_volume else file.image.parents[file.path.count("/")]


def _files_near(near: Path) -> Iterator[ImageFile]:
    """Yield all files of the lab, first those of the same volume or node."""
    lab = next((folder for folder in near.parents if (folder / "lab.json").exists()), near.parent)
    places = {*near.parent.glob("*.img"), *lab.glob("san/luns/*.img"), *lab.glob("nodes/*/C")}
    for place in sorted(places, key=lambda place: (not near.is_relative_to(place), place)):
        with contextlib.suppress(NotMountable):
            yield from (files_on(place) if place.is_dir() else files_in(place)).values()

"""Packs a stopped lab's folder into one file without holes, and unpacks it.

A LUN of many gigabytes has little data. The tools with which CI restores a cache would fill its
holes, so the archive holds only the allocated ranges, and the list of members says where they go.
"""

import mmap
import os
import stat
from collections.abc import Iterable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path
from typing import Literal

import xxhash

from agent.storage.vhd.io.files import allocated_ranges


@dataclass(frozen=True, slots=True)
class Member:
    path: str
    kind: Literal["folder", "file", "link"]
    mode: int = 0
    size_bytes: int = 0
    ranges: Sequence[Sequence[int]] = ()
    """The offset and the length of each part of a file that the archive has, in its order."""

    target: str = ""
    """That of a link. It is relative if it is in the lab."""


def list_members(lab: Path, paths: Iterable[Path]) -> Iterator[Member]:
    """Yield these paths of the lab and all below them, parents first. Sockets are left out."""
    for path in sorted(paths):
        name = str(path.relative_to(lab))
        status = path.lstat()
        mode = stat.S_IMODE(status.st_mode)
        if stat.S_ISLNK(status.st_mode):
            target = path.readlink()
            is_inside = target.is_relative_to(lab)
            relative = os.path.relpath(target, path.parent) if is_inside else str(target)
            yield Member(name, "link", target=relative)
        elif stat.S_ISDIR(status.st_mode):
            yield Member(name, "folder", mode)
            yield from list_members(lab, path.iterdir())
        elif stat.S_ISREG(status.st_mode):
            with path.open("rb") as file:
                ranges = [(part.start, len(part)) for part in allocated_ranges(file.fileno())]
            yield Member(name, "file", mode, status.st_size, ranges)


def packed_bytes(members: Iterable[Member]) -> int:
    return sum(length for member in members for _, length in member.ranges)


def pack(lab: Path, members: Iterable[Member], archive: Path) -> None:
    at = 0
    with archive.open("xb") as writer:
        for member in members:
            if member.ranges:
                with (lab / member.path).open("rb") as reader:
                    for offset, length in member.ranges:
                        _copy(reader.fileno(), offset, writer.fileno(), at, length)
                        at += length


def unpack(archive: Path, members: Sequence[Member], lab: Path) -> str:
    """Create the members in the empty folder `lab`. Return the archive's `digest_file`."""
    at = 0
    with ThreadPoolExecutor(1) as thread, archive.open("rb") as reader:
        digest = thread.submit(digest_file, archive)
        for member in members:
            path = lab / member.path
            if member.kind == "link":
                path.symlink_to(member.target)
            elif member.kind == "folder":
                path.mkdir(member.mode)
            else:
                with path.open("xb") as writer:
                    writer.truncate(member.size_bytes)
                    for offset, length in member.ranges:
                        _copy(reader.fileno(), at, writer.fileno(), offset, length)
                        at += length
                path.chmod(member.mode)
        return digest.result()


def digest_file(path: Path) -> str:
    with path.open("rb") as file:
        if not os.fstat(file.fileno()).st_size:  # an empty file cannot be mapped
            return xxhash.xxh3_128_hexdigest(b"")
        with mmap.mmap(file.fileno(), 0, prot=mmap.PROT_READ) as content:
            return xxhash.xxh3_128_hexdigest(content)


def _copy(source: int, source_at: int, target: int, target_at: int, length: int) -> None:
    """Unlike copy_file_range, sendfile also works between file systems. Raises EOFError."""
    os.lseek(target, target_at, os.SEEK_SET)
    while length:
        copied = os.sendfile(target, source, source_at, length)
        if not copied:
            raise EOFError("a file is shorter than its list of ranges")
        source_at += copied
        length -= copied

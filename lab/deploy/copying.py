"""Start a new lab from the data of a stopped one.

Its data is in folders. Most files beside them are the original's secrets, addresses and locks, and
a start creates its own.
"""

import asyncio
import contextlib
import os
import shutil
import stat
from pathlib import Path

from agent.storage.vhd.io.files import allocated_ranges
from lab.common.errors import LabError
from lab.deploy.supervisor import start_lab
from lab.net.fabric.layout import Fabric
from lab.process.home import RESUME_LIST, Home, LabRecord
from lab.topology.topology import Topology, dump_topology
from protocol.io.breakpoints import FOLDER as BREAKPOINTS
from protocol.io.os_errors import in_words

NOT_DATA = ("logs", "winrm", "clocks", BREAKPOINTS)


async def start_copy(original: Path, topology: Topology, home: Home, fabric: Fabric) -> LabRecord:
    """Like `start_lab`, with the cluster, disks and drives of the stopped lab in `original`."""
    assert topology.store == "sqlite", "the data of etcd has its members' addresses"
    folder, staging = home.folder(topology.name), home.root / "copy"
    home.make_private_dir(home.root)
    await asyncio.to_thread(copy_data, original, staging, folder)

    def move_in() -> None:
        for child in list(staging.iterdir()):
            child.rename(folder / child.name)
        staging.rmdir()
        if (original / RESUME_LIST).exists():
            shutil.copy(original / RESUME_LIST, folder)
        # With this file, the start leaves the topology's ISO files and drives as they are.
        (folder / "topology.yaml").write_text(dump_topology(topology), encoding="utf-8")

    return await start_lab(topology, home, fabric, on_checked=move_in)


def copy_data(original: Path, target: Path, final: Path) -> None:
    """Copy a lab's data to `target`, for a lab that will be in `final`."""

    def copy(source: Path, destination: Path) -> None:
        mode = source.lstat().st_mode
        if stat.S_ISLNK(mode):
            link = source.readlink()
            is_inside = link.is_relative_to(original)
            destination.symlink_to(final / link.relative_to(original) if is_inside else link)
            return
        if stat.S_ISDIR(mode):
            destination.mkdir()
            for child in source.iterdir():
                copy(child, destination / child.name)
        elif stat.S_ISREG(mode):
            _copy_sparse(source, destination)
        else:
            return  # a socket, whose program has ended
        shutil.copystat(source, destination)

    try:
        target.mkdir()
        for child in original.iterdir():
            if child.is_dir() and child.name not in NOT_DATA:
                copy(child, target / child.name)
    except OSError as exc:
        raise LabError(f"cannot copy the lab in {original}: {in_words(exc)}") from exc


def _copy_sparse(source: Path, destination: Path) -> None:
    """Keep the holes: a LUN of a terabyte has only a few megabytes of data."""
    with source.open("rb", buffering=0) as reader, destination.open("xb", buffering=0) as writer:
        for part in allocated_ranges(reader.fileno()):
            at = writer.seek(part.start)
            while at < part.stop:
                if not (count := _copy_range(reader.fileno(), writer.fileno(), at, part.stop - at)):
                    raise LabError(f"cannot copy {source}, because it has shrunk meanwhile")
                at += count
        writer.truncate(os.fstat(reader.fileno()).st_size)


def _copy_range(reader: int, writer: int, offset: int, size_bytes: int) -> int:
    """Copy inside the kernel to the writer's position, and return the number of bytes.

    Btrfs and XFS share the blocks instead. The first call is refused between file systems, and is
    missing if Python was built for an old libc. The second reports any other error too.
    """
    if hasattr(os, "copy_file_range"):
        with contextlib.suppress(OSError):
            return os.copy_file_range(reader, writer, size_bytes, offset)
    return os.sendfile(writer, reader, offset, size_bytes)

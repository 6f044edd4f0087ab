"""Finds the user's data in a lab that is about to be deleted."""

import errno
import os
import time
from collections.abc import Iterator
from pathlib import Path, PurePosixPath

from agent.storage.csvfs.extents import BLOCK_BYTES
from agent.storage.csvfs.layout import HEAD_BLOCKS
from agent.storage.errors import NotMountable
from agent.storage.witness_signature import is_witness
from lab.net.fabric.layout import COMPOSE
from lab.process.home import find_record
from lab.verify.recording.images import ImageFile, Piece, disk_pieces, files_in, files_on
from protocol.names import VmName
from protocol.vm_files import configuration_path, recorded_parent

SEARCH_TIMEOUT_S = 3.0
CHUNK_BYTES = 1 << 20


def describe_data(folder: Path) -> str:
    """Return what deleting a lab would lose, or "" if it is known to have no data.

    The lab may be running or stopped.
    """
    unknown = f"the disks of lab {folder.name}, which may have data"
    record = find_record(folder)
    if record is not None and record.fabric == COMPOSE:
        return unknown
    try:
        example = next(_find_data(folder, time.monotonic() + SEARCH_TIMEOUT_S), None)
    except Exception:  # a timeout, or files that are damaged or change while they are read
        return unknown
    return "" if example is None else f"the data of lab {folder.name}, such as {example!r}"


def _find_data(folder: Path, deadline: float) -> Iterator[str]:
    """Yield the names of the written disks, saved states, checkpoints and files of scripts."""
    for image in folder.glob("san/luns/*.img"):
        try:
            files = files_in(image)
        except NotMountable:
            with image.open("rb") as lun:
                head = lun.read(HEAD_BLOCKS * BLOCK_BYTES)
            whole = Piece(0, image.stat().st_size, image, 0)
            if not is_witness(head) and not _is_zero(whole, deadline):
                yield image.name
        else:
            yield from (path for path, file in files.items() if _has_data(file, deadline))
    for drive in [*folder.glob("nodes/*/C"), *folder.glob("nodes/*/vms")]:
        configurations = {file.name for file in drive.glob("*.json") if drive.name == "vms"}
        for path, file in files_on(drive).items():
            if path not in configurations and _has_data(file, deadline):
                yield path
    yield from _files_of_scripts(folder / "drives")


def _has_data(file: ImageFile, deadline: float) -> bool:
    path = PurePosixPath(file.path)
    is_configuration = f"/{path}".endswith(configuration_path(VmName(path.parent.name)))
    if is_configuration or recorded_parent(file.path) is not None:
        return False
    if file.footer() is None:  # such as the metadata of a saved state or of checkpoints
        return True
    return not all(_is_zero(piece, deadline) for piece in disk_pieces(file))


def _is_zero(piece: Piece, deadline: float) -> bool:
    at = piece.at
    end = piece.at + piece.length
    with piece.image.open("rb", buffering=0) as image:
        while time.monotonic() < deadline:
            try:
                at = image.seek(at, os.SEEK_DATA)
            except OSError as error:
                if error.errno != errno.ENXIO:  # only a hole follows
                    raise
                return True
            if at >= end:
                return True
            content = image.read(min(CHUNK_BYTES, end - at))
            if content.count(0) < len(content):
                return False
            at += len(content)
    raise TimeoutError


def _files_of_scripts(drives: Path) -> Iterator[str]:
    """Leave out the placeholders of disks and VMs, which VolumeMirror.cs lists."""
    lists = [*drives.glob("mirror-*.txt"), *drives.glob("local-*.txt")]
    placeholders = {line for file in lists for line in file.read_text("utf-8").splitlines()}
    for drive in [drives / "shared", *drives.glob("nodes/*")]:
        for file in drive.rglob("*"):
            path = str(file.relative_to(drive))
            if path not in placeholders and file.is_file() and file.stat().st_size:
                yield path

"""Builds a folder outside the lab beside its destination, and renames it into place.

The staging folder is locked while it is in use. So a later export to the same place can tell the
leftovers of a killed node from another node's work, and remove them. Only the files of an export
are removed, and only from a folder that has the marker. A staging folder without the marker is
removed only if it is empty.
"""

import asyncio
import contextlib
import fcntl
import os
import re
import tempfile
from collections.abc import AsyncIterator, Iterator
from pathlib import Path

from protocol.errors import Refused
from protocol.own_files import is_own_file

PREFIX = ".hvlab-export-"
MARKER = ".unfinished"
"""No VM's folder begins with a dot."""

_EXPORTED_DISK = re.compile(r"[^/]+/disk[0-9]+\.vhdx?")


@contextlib.asynccontextmanager
async def staged_folder(destination: Path) -> AsyncIterator[Path]:
    """Yield a stand-in for the destination's parent, in which the caller builds the folder.

    After an error nothing is left, not even the parent folders that had to be created.
    """
    with contextlib.ExitStack() as stack:
        await asyncio.to_thread(_remove_leftovers, destination.parent)
        staging = _begin(destination, stack)
        try:
            yield staging
            await asyncio.to_thread(_commit, staging / destination.name, destination)
        finally:
            await asyncio.to_thread(_remove, staging)


def _begin(destination: Path, stack: contextlib.ExitStack) -> Path:
    _check_free(destination)
    for parent in reversed(destination.parents):
        if not parent.exists():
            parent.mkdir(exist_ok=True)
            stack.callback(_remove_if_empty, parent)
    staging = _create_staging(destination.parent, stack)
    (staging / destination.name).mkdir(0o700)
    return staging


def _create_staging(parent: Path, stack: contextlib.ExitStack) -> Path:
    while True:
        staging = Path(tempfile.mkdtemp(prefix=PREFIX, dir=parent))
        with contextlib.suppress(OSError):  # on a file system without locks, leftovers stay
            stack.enter_context(_locked(staging))
        try:
            (staging / MARKER).touch(0o600)
        except FileNotFoundError:
            continue  # another export took the empty folder for a leftover
        return staging


def _commit(built: Path, destination: Path) -> None:
    _check_free(destination)
    built.rename(destination)
    for folder in (destination, destination.parent):
        # Some file systems cannot flush a folder, and the export is complete anyway.
        with contextlib.suppress(OSError), _opened(folder) as fd:
            os.fsync(fd)


def _check_free(destination: Path) -> None:
    if os.path.lexists(destination):
        raise Refused(f"{destination} already exists: choose another folder.")


def _remove_leftovers(parent: Path) -> None:
    for staging in parent.glob(f"{PREFIX}*"):
        _remove_if_empty(staging)  # its node ended before it set the marker, or after removing it
        with contextlib.suppress(OSError):
            if (staging / MARKER).exists():  # without it, the folder may be about to be locked
                with _locked(staging):
                    _remove(staging)


def _remove(staging: Path) -> None:
    """Remove the files of an export, and the folders that are then empty. Links stay."""
    for folder, _, names in os.walk(staging, topdown=False):
        for file in (Path(folder) / name for name in names):
            if _is_exported(file.relative_to(staging).as_posix()):
                with contextlib.suppress(OSError):
                    file.unlink()
        _remove_if_empty(Path(folder))


def _is_exported(path: str) -> bool:
    is_temporary = path.endswith(".new")  # of a JSON file
    final = f"{path.removesuffix('.new')}.json" if is_temporary else path
    return path == MARKER or is_own_file(final) or bool(_EXPORTED_DISK.fullmatch(path))


def _remove_if_empty(folder: Path) -> None:
    with contextlib.suppress(OSError):
        folder.rmdir()


@contextlib.contextmanager
def _locked(folder: Path) -> Iterator[None]:
    with _opened(folder) as fd:
        fcntl.flock(fd, fcntl.LOCK_EX | fcntl.LOCK_NB)
        yield


@contextlib.contextmanager
def _opened(folder: Path) -> Iterator[int]:
    fd = os.open(folder, os.O_RDONLY | os.O_DIRECTORY)
    try:
        yield fd
    finally:
        os.close(fd)

"""The files of a node's drive C:, with the operations and errors of a volume's `Filesystem`.

Names ignore case. Links are never followed, so no path leaves the drive. The epochs at which VMs
have opened each file are kept in one file beside the drive. All methods block.
"""

import contextlib
import copy
import errno
import itertools
import json
import os
import stat
import threading
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path

from agent.storage.csvfs.extents import BLOCK_BYTES, Extent, blocks_for
from agent.storage.csvfs.filesystem import Entry, FileInfo
from agent.storage.csvfs.paths import split_path
from agent.storage.errors import (
    BadName,
    BadRange,
    FileExists,
    FileInUse,
    NoSuchFile,
    NoSuchGrant,
    StaleEpoch,
    WrongKind,
)
from protocol.io.atomic_file import replace_file
from protocol.naming import file_key

Names = tuple[str, ...]


@dataclass(slots=True)
class Grant:
    """An open file. It has writes to flush while `writes` is above `flushed`."""

    path: Path
    fd: int
    inode: int
    holder: str
    vm: str
    epoch: int
    writes: int = 0
    flushed: int = 0


class Drive:
    """The folder `root`, or with `at` a location in it. Only one thread may change it at a time."""

    def __init__(self, root: Path) -> None:
        self._root = root
        self._location: Names = ()
        self._epochs_path = root.with_name(f"{root.name}-epochs.json")
        self._epochs: dict[str, dict[str, int]] = {}
        self._numbers = itertools.count(1)
        self._closing = threading.Lock()
        self.grants: dict[int, Grant] = {}
        with contextlib.suppress(OSError, ValueError):
            self._epochs = json.loads(self._epochs_path.read_text())

    def at(self, folders: Sequence[str]) -> "Drive":
        """Return a view of the same drive whose paths start at these folders."""
        view = copy.copy(self)
        view._location = tuple(folders)
        return view

    # ---- paths

    def _resolve(self, path: str) -> Path:
        """Return the real path, spelled like the files that exist."""
        resolved = self._root
        for name in split_path("/".join(("", *self._location, path[1:])).rstrip("/") or "/"):
            if os.path.lexists(resolved) and not resolved.is_dir():
                raise WrongKind(f"{self._show(resolved)} is a file, not a folder")
            if resolved.is_dir() and not os.path.lexists(resolved / name):
                known = (child.name for child in resolved.iterdir())
                name = next(
                    (spelling for spelling in known if file_key(spelling) == file_key(name)), name
                )
            resolved /= name
            if resolved.is_symlink():
                raise BadName(f"{self._show(resolved)} is a link, which is not followed: remove it")
        return resolved

    def _find(self, path: str, *, is_folder: bool | None = False) -> Path:
        host_path = self._resolve(path)
        if not host_path.exists():
            raise NoSuchFile(f"{self._show(host_path)} does not exist")
        if is_folder is not None and not (host_path.is_dir() if is_folder else host_path.is_file()):
            raise WrongKind(f"{self._show(host_path)} is not a {'folder' if is_folder else 'file'}")
        return host_path

    def _new(self, path: str) -> Path:
        """Return the real path of a new file, whose folders now exist."""
        host_path = self._resolve(path)
        if host_path.exists():
            raise FileExists(f"{self._show(host_path)} already exists")
        for folder in reversed(host_path.parents):
            if not folder.exists():
                folder.mkdir(0o700)
                _sync(folder.parent)
        return host_path

    def _show(self, path: Path) -> str:
        return "\\".join(("C:", *path.relative_to(self._root).parts))

    # ---- names

    def list(self, path: str) -> Sequence[Entry]:
        """List a folder, without links and without the VM folders of other locations."""
        entries = []
        for child in sorted(self._find(path, is_folder=True).iterdir()):
            info = child.lstat()
            is_folder = stat.S_ISDIR(info.st_mode)
            is_hidden = not child.name.isprintable() or (path != "/" and _is_vm_folder(child))
            if (is_folder or stat.S_ISREG(info.st_mode)) and not is_hidden:
                epochs = dict(self._epochs.get(self._show(child), {}))
                size_bytes = 0 if is_folder else info.st_size
                entries.append(Entry(child.name, is_folder, size_bytes, info.st_ino, epochs))
        return entries

    def extents(self, path: str) -> tuple[Extent, ...]:
        with self._find(path).open("rb") as file:
            size_bytes = os.fstat(file.fileno()).st_size
            return tuple(_extents(file.fileno(), blocks_for(size_bytes)))

    def locations(self) -> Sequence[Names]:
        """Return the drive's top, and every folder that holds the folder of a VM."""
        below = (Path(path) / name for path, names, _ in os.walk(self._root) for name in names)
        locations = {
            folder.parent.relative_to(self._root).parts for folder in below if _is_vm_folder(folder)
        }
        return sorted({(), *locations})

    def make_folder(self, path: str) -> None:
        new = self._new(path)
        new.mkdir(0o700)
        _sync(new.parent)

    def create(self, path: str, size_bytes: int) -> None:
        """Create a sparse file. It appears with its size, or not at all."""
        new, temporary = self._new(path), self._epochs_path.with_suffix(".file")
        _write_file(temporary, b"", size_bytes)
        self._set_epochs(new, {})
        temporary.replace(new)
        _sync(new.parent)

    def grow(self, path: str, size_bytes: int) -> None:
        host_path = self._find(path)
        if size_bytes < host_path.stat().st_size:
            raise BadRange(f"{self._show(host_path)} is already larger than {size_bytes} bytes")
        os.truncate(host_path, size_bytes)
        _sync(host_path)

    def rename(self, path: str, to: str, replace: bool = False) -> None:
        old, new = self._find(path), self._resolve(to)
        new = new if replace and new.is_file() else self._new(to)
        self._set_epochs(new, self._epochs.get(self._show(old), {}))
        old.replace(new)
        _sync(new.parent)
        self._set_epochs(old, {})
        for grant in self.grants.values():
            grant.path = new if grant.path == old else grant.path

    def delete(self, path: str, allow_open: bool = False) -> None:
        """Delete a file or a folder. A folder stays if it has something that is not listed."""
        host_path = self._find(path, is_folder=None)
        held = [number for number, grant in self.grants.items() if grant.path == host_path]
        if held and not allow_open:
            raise FileInUse(f"{self._show(host_path)} is open: close it first")
        for number in held:
            self.close(number)
        if not host_path.is_dir():
            host_path.unlink()
        elif not any(host_path.iterdir()):
            host_path.rmdir()
        _sync(host_path.parent)
        self._set_epochs(host_path, {})

    # ---- open files

    def open(
        self, path: str, holder: str, writable: bool = False, vm: str | None = None, epoch: int = 0
    ) -> FileInfo:
        host_path = self._find(path)
        self._check_epoch(host_path, vm or "", epoch)
        if vm and writable:
            self._set_epochs(host_path, {**self._epochs.get(self._show(host_path), {}), vm: epoch})
        fd = os.open(host_path, (os.O_RDWR if writable else os.O_RDONLY) | os.O_NOFOLLOW)
        number = next(self._numbers)
        self.grants[number] = Grant(host_path, fd, os.fstat(fd).st_ino, holder, vm or "", epoch)
        return self.layout(number)

    def grant(self, number: int) -> Grant:
        """Return an open file that may be read and written."""
        if (grant := self.grants.get(number)) is None:
            raise NoSuchGrant("the file was closed or deleted")
        self._check_epoch(grant.path, grant.vm, grant.epoch)
        return grant

    @contextlib.contextmanager
    def borrow(self, number: int) -> Iterator[int]:
        """Yield a descriptor that stays valid if the file is closed. Any thread may call this."""
        with self._closing:
            fd = os.dup(self.grant(number).fd)
        try:
            yield fd
        finally:
            os.close(fd)

    def close(self, number: int) -> None:
        with self._closing:
            grant = self.grants.pop(number, None)
        if grant is not None:
            try:
                if grant.writes > grant.flushed:
                    os.fdatasync(grant.fd)
            finally:
                os.close(grant.fd)

    def file_info(self, number: int) -> FileInfo:
        """Identify an open file, without I/O. `layout` has its size and extents."""
        return FileInfo(number, self.grant(number).inode, 0, ())

    def layout(self, number: int) -> FileInfo:
        """Return the file's size and extents. Its holes are the unwritten ones."""
        grant = self.grant(number)
        size_bytes = os.fstat(grant.fd).st_size
        extents = tuple(_extents(grant.fd, blocks_for(size_bytes)))
        return FileInfo(number, grant.inode, size_bytes, extents)

    # ---- data. As on a volume, requests may extend to the end of a file's last block.

    def read(self, number: int, offset: int, target: memoryview) -> None:
        with self.borrow(number) as fd:
            inside = _length_inside(fd, offset, len(target))
            if os.preadv(fd, [target[:inside]], offset) != inside:
                raise BadRange("the file was truncated")
            target[inside:] = bytes(len(target) - inside)

    def write(self, number: int, offset: int, data: memoryview) -> None:
        with self.borrow(number) as fd:
            data = data[: _length_inside(fd, offset, len(data))]
            while data:
                written = os.pwrite(fd, data, offset)
                data, offset = data[written:], offset + written

    def sync(self, number: int) -> None:
        """Flush a file. One that is closed meanwhile is flushed by `close`."""
        with contextlib.suppress(NoSuchGrant, StaleEpoch), self.borrow(number) as fd:
            os.fdatasync(fd)

    def read_start(self, path: str, length: int, offset: int = 0) -> bytes:
        with self._find(path).open("rb") as file:
            file.seek(offset)
            return file.read(length)

    # ---- epochs

    def _check_epoch(self, path: Path, vm: str, epoch: int) -> None:
        if epoch < (newest := self._epochs.get(self._show(path), {}).get(vm, 0)):
            raise StaleEpoch(
                f"stale epoch {epoch}: {vm} has opened {self._show(path)} at epoch {newest}"
            )

    def _set_epochs(self, path: Path, epochs: dict[str, int]) -> None:
        key = self._show(path)
        if self._epochs.get(key, {}) == epochs:
            return
        stored = {
            name: file_epochs
            for name, file_epochs in {**self._epochs, key: epochs}.items()
            if file_epochs
        }
        replace_file(self._epochs_path, json.dumps(stored))
        self._epochs[key] = epochs
        if not epochs:
            del self._epochs[key]


def _is_vm_folder(path: Path) -> bool:
    if path.is_symlink() or not path.is_dir():
        return False
    configuration = file_key(f"{path.name}.json")
    return any(file_key(file.name) == configuration and file.is_file() for file in path.iterdir())


def _length_inside(fd: int, offset: int, length: int) -> int:
    size_bytes = os.fstat(fd).st_size
    if offset < 0 or offset + length > blocks_for(size_bytes) * BLOCK_BYTES:
        raise BadRange(f"bytes {offset} to {offset + length} are not within {size_bytes} bytes")
    return max(0, min(length, size_bytes - offset))


def _write_file(path: Path, content: bytes, size_bytes: int = 0) -> None:
    with os.fdopen(os.open(path, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o600), "wb") as file:
        file.write(content)
        file.truncate(max(size_bytes, len(content)))
        os.fsync(file.fileno())


def _sync(path: Path) -> None:
    fd = os.open(path, os.O_RDONLY)
    try:
        os.fsync(fd)
    finally:
        os.close(fd)


def _extents(fd: int, blocks: int) -> Iterator[Extent]:
    block = 0
    while block < blocks:
        try:
            data = os.lseek(fd, block * BLOCK_BYTES, os.SEEK_DATA)
            start, end = data // BLOCK_BYTES, blocks_for(os.lseek(fd, data, os.SEEK_HOLE))
        except OSError as error:
            if error.errno != errno.ENXIO:
                raise
            start = end = blocks
        if start > block:
            yield Extent(block, start - block, False)
        if end > start:
            yield Extent(start, end - start, True)
        block = end

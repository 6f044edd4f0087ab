"""A local folder with the interface of a shared volume, for node-local saved states and exports.

Its virtual disks are VHD files that other hypervisors can open.
"""

import asyncio
import os
import stat
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import TypeVar

from agent.storage.errors import BadParent, FileExists, NoSuchFile
from agent.storage.io.disk_loop import run_to_completion
from agent.storage.vhd.io.files import allocated_ranges
from agent.storage.vhd.io.store import VhdStore
from protocol.errors import Refused
from protocol.io.text_file import read_text_file
from protocol.names import Epoch, VmName, VolumeName
from protocol.own_files import is_state_file
from protocol.vm_files import VhdPath

T = TypeVar("T")

TEXT_BYTES_MAX = 4 << 20


class LocalDisk:
    """An open local file: a `RawFile`. Its I/O runs in threads, and blocks no event loop."""

    def __init__(self, fd: int, size_bytes: int) -> None:
        self.size_bytes = size_bytes
        self._fd = fd

    async def read_into(self, offset: int, into: memoryview) -> None:
        """Fill `into` from `offset`. Raises OSError if the file has been truncated."""
        done = 0
        while done < len(into):
            got = await _in_thread(os.preadv, self._fd, [into[done:]], offset + done)
            if not got:
                raise OSError(f"the file ends before byte {offset + len(into)}")
            done += got

    async def write(self, offset: int, buffers: Sequence[memoryview], fua: bool = False) -> None:
        for buffer in buffers:
            remaining = memoryview(buffer)
            while remaining:
                written = await _in_thread(os.pwrite, self._fd, remaining, offset)
                remaining, offset = remaining[written:], offset + written
        if fua:
            await self.flush()

    async def flush(self) -> None:
        await _in_thread(os.fdatasync, self._fd)

    async def prepare_write(self, offset: int, length: int) -> None:
        """A local file needs no preparation."""

    async def grow(self, size_bytes: int) -> None:
        if size_bytes > self.size_bytes:
            await _in_thread(os.ftruncate, self._fd, size_bytes)
            await self.flush()
            self.size_bytes = size_bytes

    async def allocated(self) -> list[range]:
        return await _in_thread(allocated_ranges, self._fd)

    async def close(self) -> None:
        fd, self._fd = self._fd, -1
        if fd >= 0:
            os.close(fd)


async def _in_thread(call: Callable[..., T], *arguments: object) -> T:
    """Run `call` in a thread. A cancellation waits for it, so that no write arrives late."""
    return await run_to_completion(asyncio.to_thread(call, *arguments))


class LocalFolder(VhdStore):
    """A `VhdFolder` under `root`. It ignores epochs, because only this node writes to it."""

    def __init__(self, root: Path, *, read_only: bool = False) -> None:
        """`read_only`: open virtual disks without write access, as read-only media require."""
        self.root = root
        self._is_read_only = read_only

    def _resolve(self, path: str) -> Path:
        return self.root / path.lstrip("/")

    async def open_file(
        self, volume: VolumeName, path: str, vm: VmName, epoch: Epoch, writable: bool
    ) -> LocalDisk:
        access = os.O_RDWR if writable and not self._is_read_only else os.O_RDONLY
        try:
            fd = os.open(self._resolve(path), access | os.O_CLOEXEC | os.O_NONBLOCK)
        except FileNotFoundError:
            raise NoSuchFile(f"{self._resolve(path)} does not exist.") from None
        status = os.fstat(fd)
        if not stat.S_ISREG(status.st_mode):
            os.close(fd)
            raise Refused(f"{self._resolve(path)} is not a regular file.")
        return LocalDisk(fd, status.st_size)

    async def create_file(self, volume: VolumeName, path: str, size_bytes: int) -> None:
        full_path = self._resolve(path)
        full_path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
        fd = os.open(full_path, os.O_WRONLY | os.O_CREAT | os.O_CLOEXEC, 0o600)
        try:
            if not os.fstat(fd).st_size:
                os.ftruncate(fd, size_bytes)
        finally:
            os.close(fd)

    async def remove_file(self, volume: VolumeName, path: str) -> None:
        self._resolve(path).unlink(missing_ok=True)

    async def rename(self, volume: VolumeName, path: str, to: str, replaces: bool = False) -> None:
        new = self._resolve(to)
        if new.exists() and not replaces:
            raise FileExists(f"{new} already exists.")
        new.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
        self._resolve(path).replace(new)

    def check_parent(self, parent: VhdPath) -> None:
        if not self._resolve(parent.path).resolve().is_relative_to(self.root.resolve()):
            raise BadParent(f"The parent {parent} is a link that leads out of {self.root}.")

    async def exists(self, volume: VolumeName, path: str) -> bool:
        return self._resolve(path).exists()

    async def read_text(self, volume: VolumeName, path: str) -> str | None:
        full_path = self._resolve(path)
        return read_text_file(full_path, TEXT_BYTES_MAX) if full_path.exists() else None

    async def write_text(self, volume: VolumeName, path: str, text: str) -> None:
        full_path = self._resolve(path)
        full_path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
        temporary = full_path.with_suffix(".new")
        fd = os.open(temporary, os.O_WRONLY | os.O_CREAT | os.O_TRUNC | os.O_CLOEXEC, 0o600)
        try:
            os.write(fd, text.encode())
            os.fsync(fd)
        finally:
            os.close(fd)
        temporary.replace(full_path)

    async def remove_state(self, volume: VolumeName, path: str) -> None:
        if self._resolve(path).is_dir():
            await asyncio.to_thread(_remove_state, self._resolve(path))


def _remove_state(folder: Path) -> None:
    for file in sorted(folder.iterdir()):
        if is_state_file(file.name):
            file.unlink()
    if not any(folder.iterdir()):
        folder.rmdir()

"""A local folder with the interface of a shared volume, for node-local saved states and exports.

Its virtual disks are VHD files that other hypervisors can open.
"""

import asyncio
import os
import shutil
import time
import uuid
from collections.abc import Sequence
from pathlib import Path

from agent.storage.csv.vhd import FOOTER_BYTES, build_footer, parse_footer
from protocol.errors import Refused
from protocol.io.text_file import read_text_file
from protocol.names import Epoch, VmName, VolumeName

TEXT_BYTES_MAX = 4 << 20


class LocalDisk:
    """An open local VHD. I/O runs in threads, so that it never blocks an event loop."""

    def __init__(self, fd: int, size_bytes: int) -> None:
        self.size_bytes = size_bytes
        self._fd = fd

    async def read_into(self, offset: int, into: memoryview) -> None:
        """Fill `into` from `offset`. Raises OSError if the file has been truncated."""
        done = 0
        while done < len(into):
            got = await asyncio.to_thread(os.preadv, self._fd, [into[done:]], offset + done)
            if not got:
                raise OSError(f"the file ends before byte {offset + len(into)}")
            done += got

    async def write(self, offset: int, buffers: Sequence[memoryview], fua: bool = False) -> None:
        for buffer in buffers:
            remaining = memoryview(buffer)
            while remaining:
                written = await asyncio.to_thread(os.pwrite, self._fd, remaining, offset)
                remaining, offset = remaining[written:], offset + written
        if fua:
            await self.flush()

    async def flush(self) -> None:
        await asyncio.to_thread(os.fdatasync, self._fd)

    async def close(self) -> None:
        os.close(self._fd)


class LocalFolder:
    """A `VhdFolder` under `root`. It ignores epochs, because only this node writes to it."""

    def __init__(self, root: Path, *, read_only: bool = False) -> None:
        """`read_only`: open virtual disks without write access, as read-only media require."""
        self.root = root
        self._access = os.O_RDONLY if read_only else os.O_RDWR

    def _resolve(self, path: str) -> Path:
        return self.root / path.lstrip("/")

    async def open_vhd(self, volume: VolumeName, path: str, vm: VmName, epoch: Epoch) -> LocalDisk:
        fd = os.open(self._resolve(path), self._access | os.O_CLOEXEC)
        try:
            size_bytes = os.fstat(fd).st_size - FOOTER_BYTES
            if size_bytes < 0:
                raise Refused(f"{self._resolve(path)} is too short to be a virtual disk.")
            footer_bytes = parse_footer(os.pread(fd, FOOTER_BYTES, size_bytes)).size_bytes
            if footer_bytes != size_bytes:
                raise Refused(
                    f"{self._resolve(path)} has {size_bytes} bytes, but its footer says "
                    f"{footer_bytes}."
                )
        except BaseException:
            os.close(fd)
            raise
        return LocalDisk(fd, size_bytes)

    async def make_vhd(self, volume: VolumeName, path: str, size_bytes: int) -> None:
        full_path = self._resolve(path)
        full_path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
        fd = os.open(full_path, os.O_WRONLY | os.O_CREAT | os.O_EXCL | os.O_CLOEXEC, 0o600)
        try:
            os.pwrite(fd, build_footer(size_bytes, uuid.uuid4().bytes, time.time()), size_bytes)
        finally:
            os.close(fd)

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

    async def remove_folder(self, volume: VolumeName, path: str) -> None:
        if self._resolve(path).exists():
            await asyncio.to_thread(shutil.rmtree, self._resolve(path))

"""The file API of a node's shared volumes: virtual disks, small files and folders.

Everything runs on the disk loop. A lost or moving owner only delays a call. An operation that the
volume refuses raises `VolumeError`, and a disk that is lost for this incarnation raises `Conflict`.
"""

import asyncio
import contextlib
import time
import uuid
from collections.abc import Callable, Coroutine, Iterable, Sequence
from functools import partial
from typing import Any

from agent.storage.csv.io.client import VolumeUse
from agent.storage.csv.vhd import FOOTER_BYTES, footer, parse
from agent.storage.errors import BadRange, FileExists, NoSuchFile, WrongKind
from protocol import messages
from protocol.errors import NotReady
from protocol.messages.volumes import PAYLOAD_BYTES_MAX
from protocol.names import Epoch, VmName, VolumeName

NOBODY = VmName("")
NO_EPOCH = Epoch(0)
SECTOR_BYTES = 512
TEXT_BYTES_MAX = 1024 * 1024


def rooted(path: str) -> str:
    """Return the path with exactly one leading slash."""
    return f"/{path.lstrip('/')}"


class VhdFile:
    """An open VHD. The guest sees the data but not the footer."""

    def __init__(self, use: VolumeUse, handle: int, size_bytes: int) -> None:
        self.size_bytes = size_bytes
        self._use = use
        self._handle = handle
        self._under_way = 0
        self._idle = asyncio.Event()

    async def read_into(self, offset: int, into: memoryview) -> None:
        self._check(offset, len(into))
        await self._each(
            self._use.read(self._handle, offset + at, into[at : at + PAYLOAD_BYTES_MAX])
            for at in range(0, len(into), PAYLOAD_BYTES_MAX)
        )

    async def write(
        self, offset: int, buffers: Sequence[bytes | memoryview], fua: bool = False
    ) -> None:
        length = sum(len(buffer) for buffer in buffers)
        self._check(offset, length)
        if length <= PAYLOAD_BYTES_MAX:
            await self._each([self._use.write(self._handle, offset, buffers, fua)])
            return
        whole = memoryview(buffers[0] if len(buffers) == 1 else b"".join(buffers))
        await self._each(
            self._use.write(self._handle, offset + at, [whole[at : at + PAYLOAD_BYTES_MAX]], fua)
            for at in range(0, length, PAYLOAD_BYTES_MAX)
        )

    async def flush(self) -> None:
        await self._each([self._use.flush(self._handle)])

    async def close(self) -> None:
        """Wait for in-flight I/O, then return the grant to the owner. Idempotent."""
        while self._under_way:
            self._idle.clear()
            await self._idle.wait()
        self._use.close(self._handle)

    async def _each(self, works: Iterable[Coroutine[Any, Any, None]]) -> None:
        self._under_way += 1
        try:
            first, *rest = works
            if not rest:
                await first
                return
            async with asyncio.TaskGroup() as group:
                for work in (first, *rest):
                    group.create_task(work)
        except BaseExceptionGroup as several:
            raise several.exceptions[0] from None
        finally:
            self._under_way -= 1
            self._idle.set()

    def _check(self, offset: int, length: int) -> None:
        if offset < 0 or length <= 0 or offset + length > self.size_bytes:
            raise BadRange(
                f"bytes {offset} to {offset + length} are not within a disk of {self.size_bytes} "
                "bytes"
            )
        if offset % SECTOR_BYTES or length % SECTOR_BYTES:
            raise BadRange(
                f"bytes {offset} to {offset + length} are not whole {SECTOR_BYTES}-byte sectors"
            )


class Volumes:
    """File operations on shared volumes, which are addressed by their cluster-wide names."""

    def __init__(self, find: Callable[[VolumeName], VolumeUse | None]) -> None:
        self._find = find

    def _use(self, volume: VolumeName) -> VolumeUse:
        use = self._find(volume)
        if use is None:
            raise NotReady(f"{volume} is not a shared volume known to this node.")
        return use

    # ---- virtual disks

    async def open_vhd(self, volume: VolumeName, path: str, vm: VmName, epoch: Epoch) -> VhdFile:
        use, path = self._use(volume), rooted(path)
        handle = await use.open(path, True, vm, epoch)
        try:
            size_bytes = use.size_bytes(handle) - FOOTER_BYTES
            last = memoryview(bytearray(FOOTER_BYTES))
            if size_bytes < 0:
                raise BadRange(f"{path} is too short to be a virtual disk.")
            await use.read(handle, size_bytes, last)
            named = parse(bytes(last)).size_bytes
            if named != size_bytes:
                raise BadRange(f"{path} has {size_bytes} bytes, but its footer says {named}.")
        except BaseException:
            use.close(handle)
            raise
        return VhdFile(use, handle, size_bytes)

    async def make_vhd(self, volume: VolumeName, path: str, size_bytes: int) -> None:
        """Create a VHD, or keep an existing one of this size. The footer is written last."""
        use, path = self._use(volume), rooted(path)
        content = footer(size_bytes, uuid.uuid4().bytes, time.time())
        await self._above(use, path)
        await self._made(use, path, size_bytes + FOOTER_BYTES)
        handle = await use.open(path, True, NOBODY, NO_EPOCH)
        try:
            if use.size_bytes(handle) != size_bytes + FOOTER_BYTES:
                raise FileExists(
                    f"{path} already exists with {use.size_bytes(handle)} bytes; remove it first."
                )
            last = memoryview(bytearray(FOOTER_BYTES))
            await use.read(handle, size_bytes, last)
            if not any(last):
                await use.write(handle, size_bytes, [content], durable=True)
        finally:
            use.close(handle)

    async def _above(self, use: VolumeUse, path: str) -> None:
        """Create any missing parent folders of `path`."""
        names = path.split("/")[1:-1]
        for count in range(1, len(names) + 1):
            await self._made(use, "/" + "/".join(names[:count]), None)

    async def _made(self, use: VolumeUse, path: str, size_bytes: int | None) -> None:
        """Create a file, or a folder if `size_bytes` is None, unless it already exists."""
        with contextlib.suppress(FileExists):
            await use.ask(
                lambda number: messages.CreateFile(
                    number, path, size_bytes is None, size_bytes or 0
                )
            )

    # ---- small files

    async def read_text(self, volume: VolumeName, path: str) -> str | None:
        use, path = self._use(volume), rooted(path)
        try:
            handle = await use.open(path, False, NOBODY, NO_EPOCH)
        except NoSuchFile:
            return None
        try:
            size_bytes = use.size_bytes(handle)
            if size_bytes > TEXT_BYTES_MAX:
                raise BadRange(
                    f"{path} has {size_bytes} bytes, which is too large for a text file."
                )
            if not size_bytes:
                return ""
            content = memoryview(bytearray(-(-size_bytes // SECTOR_BYTES) * SECTOR_BYTES))
            await use.read(handle, 0, content)
        finally:
            use.close(handle)
        return bytes(content[:size_bytes]).decode()

    async def write_text(self, volume: VolumeName, path: str, text: str) -> None:
        """Replace a file atomically, by writing a temporary file and renaming it."""
        use, path = self._use(volume), rooted(path)
        content = text.encode()
        if len(content) > TEXT_BYTES_MAX:
            raise BadRange(
                f"{path} would have {len(content)} bytes; the limit is {TEXT_BYTES_MAX}."
            )
        fresh = f"{path}.{uuid.uuid4().hex[:8]}.new"
        await self._above(use, path)
        await self._made(use, fresh, len(content))
        if content:
            padded = content.ljust(-(-len(content) // SECTOR_BYTES) * SECTOR_BYTES, b"\0")
            handle = await use.open(fresh, True, NOBODY, NO_EPOCH)
            try:
                await use.write(handle, 0, [padded], durable=True)
            finally:
                use.close(handle)
        await use.ask(lambda number: messages.RenameFile(number, fresh, path, True))

    # ---- folders and names

    async def entries(self, volume: VolumeName, path: str) -> tuple[messages.FolderEntry, ...]:
        use, found, after = self._use(volume), list[messages.FolderEntry](), ""
        path = rooted(path)
        while True:
            answer = await use.ask(partial(_listing, path, after))
            assert isinstance(answer, messages.FolderListed), "expected a FolderListed reply"
            found += answer.entries
            if answer.is_whole or not answer.entries:
                return tuple(found)
            after = answer.entries[-1].name

    async def remove_folder(self, volume: VolumeName, path: str) -> None:
        """Remove a folder recursively. A missing folder is not an error."""
        path = rooted(path)
        try:
            entries = await self.entries(volume, path)
        except (NoSuchFile, WrongKind):
            return
        for entry in entries:
            inner = f"{path.rstrip('/')}/{entry.name}"
            if entry.is_folder:
                await self.remove_folder(volume, inner)
            else:
                await self._gone(self._use(volume), inner)
        await self._gone(self._use(volume), path)

    async def _gone(self, use: VolumeUse, path: str) -> None:
        with contextlib.suppress(NoSuchFile):
            await use.ask(lambda number: messages.DeleteFile(number, path))

    async def grow(self, volume: VolumeName, path: str, size_bytes: int) -> None:
        await self._use(volume).ask(
            lambda number: messages.GrowFile(number, rooted(path), size_bytes)
        )

    async def rename(self, volume: VolumeName, path: str, to: str) -> None:
        await self._use(volume).ask(
            lambda number: messages.RenameFile(number, rooted(path), rooted(to), False)
        )


def _listing(path: str, after: str, number: int) -> messages.ListFolder:
    return messages.ListFolder(number, path, after)

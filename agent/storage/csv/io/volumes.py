"""The file API of a node's shared volumes: virtual disks, small files and folders.

Everything runs on the disk loop. A lost or moving owner only delays a call. An operation that the
volume refuses raises `VolumeError`, and a node whose key was preempted raises `Conflict`.
"""

import asyncio
import contextlib
import time
import uuid
from collections.abc import Callable, Coroutine, Iterable, Sequence
from functools import partial
from typing import Any

from agent.storage.csv.io.client import ClientDriver
from agent.storage.csv.vhd import FOOTER_BYTES, build_footer, parse_footer
from agent.storage.errors import BadRange, FileExists, NoSuchFile, WrongKind
from protocol import messages
from protocol.errors import NotReady
from protocol.messages.volumes import PAYLOAD_BYTES_MAX
from protocol.names import Epoch, VmName, VolumeName
from protocol.naming import same_name

NO_VM = VmName("")
NO_EPOCH = Epoch(0)
SECTOR_BYTES = 512
TEXT_BYTES_MAX = 1024 * 1024


def absolute_path(path: str) -> str:
    """Return the path with exactly one leading slash."""
    return f"/{path.lstrip('/')}"


class VhdFile:
    """An open VHD. The guest sees the data but not the footer."""

    def __init__(self, driver: ClientDriver, handle: int, size_bytes: int) -> None:
        self.size_bytes = size_bytes
        self._driver = driver
        self._handle = handle
        self._in_flight = 0
        self._idle = asyncio.Event()

    async def read_into(self, offset: int, into: memoryview) -> None:
        self._check_range(offset, len(into))
        await self._run_all(
            self._driver.read(self._handle, offset + at, into[at : at + PAYLOAD_BYTES_MAX])
            for at in range(0, len(into), PAYLOAD_BYTES_MAX)
        )

    async def write(
        self, offset: int, buffers: Sequence[bytes | memoryview], fua: bool = False
    ) -> None:
        length = sum(len(buffer) for buffer in buffers)
        self._check_range(offset, length)
        if length <= PAYLOAD_BYTES_MAX:
            await self._run_all([self._driver.write(self._handle, offset, buffers, fua)])
            return
        joined = memoryview(buffers[0] if len(buffers) == 1 else b"".join(buffers))
        await self._run_all(
            self._driver.write(
                self._handle, offset + at, [joined[at : at + PAYLOAD_BYTES_MAX]], fua
            )
            for at in range(0, length, PAYLOAD_BYTES_MAX)
        )

    async def flush(self) -> None:
        await self._run_all([self._driver.flush(self._handle)])

    async def close(self) -> None:
        """Wait for in-flight I/O, then return the grant to the owner. Idempotent."""
        while self._in_flight:
            self._idle.clear()
            await self._idle.wait()
        self._driver.close(self._handle)

    async def _run_all(self, operations: Iterable[Coroutine[Any, Any, None]]) -> None:
        self._in_flight += 1
        try:
            first, *rest = operations
            if not rest:
                await first
                return
            async with asyncio.TaskGroup() as group:
                for work in (first, *rest):
                    group.create_task(work)
        except BaseExceptionGroup as errors:
            raise errors.exceptions[0] from None
        finally:
            self._in_flight -= 1
            self._idle.set()

    def _check_range(self, offset: int, length: int) -> None:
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

    def __init__(self, find: Callable[[VolumeName], ClientDriver | None]) -> None:
        self._find = find

    def _driver(self, volume: VolumeName) -> ClientDriver:
        driver = self._find(volume)
        if driver is None:
            raise NotReady(f"{volume} is not a shared volume known to this node.")
        return driver

    # ---- virtual disks

    async def open_vhd(self, volume: VolumeName, path: str, vm: VmName, epoch: Epoch) -> VhdFile:
        driver, path = self._driver(volume), absolute_path(path)
        handle = await driver.open(path, True, vm, epoch)
        try:
            size_bytes = driver.size_bytes(handle) - FOOTER_BYTES
            footer_buffer = memoryview(bytearray(FOOTER_BYTES))
            if size_bytes < 0:
                raise BadRange(f"{path} is too short to be a virtual disk.")
            await driver.read(handle, size_bytes, footer_buffer)
            footer_size = parse_footer(bytes(footer_buffer)).size_bytes
            if footer_size != size_bytes:
                raise BadRange(f"{path} has {size_bytes} bytes, but its footer says {footer_size}.")
        except BaseException:
            driver.close(handle)
            raise
        return VhdFile(driver, handle, size_bytes)

    async def make_vhd(self, volume: VolumeName, path: str, size_bytes: int) -> None:
        """Create a VHD, or keep an existing one of this size. The footer is written last."""
        driver, path = self._driver(volume), absolute_path(path)
        content = build_footer(size_bytes, uuid.uuid4().bytes, time.time())
        await self._make_parents(driver, path)
        await self._create_if_missing(driver, path, size_bytes + FOOTER_BYTES)
        handle = await driver.open(path, True, NO_VM, NO_EPOCH)
        try:
            if driver.size_bytes(handle) != size_bytes + FOOTER_BYTES:
                raise FileExists(
                    f"{path} already exists with {driver.size_bytes(handle)} bytes; remove it "
                    "first."
                )
            footer_buffer = memoryview(bytearray(FOOTER_BYTES))
            await driver.read(handle, size_bytes, footer_buffer)
            if not any(footer_buffer):
                await driver.write(handle, size_bytes, [content], durable=True)
        finally:
            driver.close(handle)

    async def _make_parents(self, driver: ClientDriver, path: str) -> None:
        """Create any missing parent folders of `path`."""
        names = path.split("/")[1:-1]
        for count in range(1, len(names) + 1):
            await self._create_if_missing(driver, "/" + "/".join(names[:count]), None)

    async def _create_if_missing(
        self, driver: ClientDriver, path: str, size_bytes: int | None
    ) -> None:
        """Create a file, or a folder if `size_bytes` is None, unless it already exists."""
        with contextlib.suppress(FileExists):
            await driver.request(
                lambda request_id: messages.CreateFile(
                    request_id, path, size_bytes is None, size_bytes or 0
                )
            )

    # ---- small files

    async def read_text(self, volume: VolumeName, path: str) -> str | None:
        driver, path = self._driver(volume), absolute_path(path)
        try:
            handle = await driver.open(path, False, NO_VM, NO_EPOCH)
        except NoSuchFile:
            return None
        try:
            size_bytes = driver.size_bytes(handle)
            if size_bytes > TEXT_BYTES_MAX:
                raise BadRange(
                    f"{path} has {size_bytes} bytes, which is too large for a text file."
                )
            if not size_bytes:
                return ""
            content = memoryview(bytearray(-(-size_bytes // SECTOR_BYTES) * SECTOR_BYTES))
            await driver.read(handle, 0, content)
        finally:
            driver.close(handle)
        return bytes(content[:size_bytes]).decode()

    async def write_text(self, volume: VolumeName, path: str, text: str) -> None:
        """Replace a file atomically, by writing a temporary file and renaming it."""
        driver, path = self._driver(volume), absolute_path(path)
        content = text.encode()
        if len(content) > TEXT_BYTES_MAX:
            raise BadRange(
                f"{path} would have {len(content)} bytes; the limit is {TEXT_BYTES_MAX}."
            )
        temp_path = f"{path}.{uuid.uuid4().hex[:8]}.new"
        await self._make_parents(driver, path)
        await self._create_if_missing(driver, temp_path, len(content))
        if content:
            padded = content.ljust(-(-len(content) // SECTOR_BYTES) * SECTOR_BYTES, b"\0")
            handle = await driver.open(temp_path, True, NO_VM, NO_EPOCH)
            try:
                await driver.write(handle, 0, [padded], durable=True)
            finally:
                driver.close(handle)
        await driver.request(
            lambda request_id: messages.RenameFile(request_id, temp_path, path, True)
        )

    # ---- folders and names

    async def entries(self, volume: VolumeName, path: str) -> tuple[messages.FolderEntry, ...]:
        driver, found, after = self._driver(volume), list[messages.FolderEntry](), ""
        path = absolute_path(path)
        while True:
            reply = await driver.request(partial(_list_request, path, after))
            assert isinstance(reply, messages.FolderListed), "expected a FolderListed reply"
            found += reply.entries
            if reply.is_last or not reply.entries:
                return tuple(found)
            after = reply.entries[-1].name

    async def exists(self, volume: VolumeName, path: str) -> bool:
        folder, _, name = absolute_path(path).rpartition("/")
        try:
            return any(same_name(entry.name, name) for entry in await self.entries(volume, folder))
        except NoSuchFile:
            return False

    async def remove_folder(self, volume: VolumeName, path: str) -> None:
        """Remove a folder recursively. A missing folder is not an error."""
        path = absolute_path(path)
        try:
            entries = await self.entries(volume, path)
        except (NoSuchFile, WrongKind):
            return
        for entry in entries:
            inner = f"{path.rstrip('/')}/{entry.name}"
            if entry.is_folder:
                await self.remove_folder(volume, inner)
            else:
                await self._delete_if_present(self._driver(volume), inner)
        await self._delete_if_present(self._driver(volume), path)

    async def _delete_if_present(self, driver: ClientDriver, path: str) -> None:
        with contextlib.suppress(NoSuchFile):
            await driver.request(lambda request_id: messages.DeleteFile(request_id, path))

    async def grow(self, volume: VolumeName, path: str, size_bytes: int) -> None:
        await self._driver(volume).request(
            lambda request_id: messages.GrowFile(request_id, absolute_path(path), size_bytes)
        )

    async def rename(self, volume: VolumeName, path: str, to: str) -> None:
        await self._driver(volume).request(
            lambda request_id: messages.RenameFile(
                request_id, absolute_path(path), absolute_path(to), False
            )
        )


def _list_request(path: str, after: str, request_id: int) -> messages.ListFolder:
    return messages.ListFolder(request_id, path, after)

"""The file API of a node's shared volumes: virtual disks, small files and folders.

Everything runs on the disk loop. A lost or moving owner only delays a call. An operation that the
volume refuses raises `VolumeError`, and a node whose key was preempted raises `Conflict`.
"""

import asyncio
import contextlib
import uuid
import weakref
from collections.abc import Callable, Collection, Coroutine, Sequence
from functools import partial
from typing import Any

from agent.storage.csv.io.bulk import UNPACED_BYTES_MAX
from agent.storage.csv.io.client import ClientDriver
from agent.storage.errors import (
    BadRange,
    FileExists,
    FileInUse,
    FolderNotEmpty,
    NoSuchFile,
    StaleEpoch,
    WrongKind,
)
from agent.storage.vhd.io import children
from agent.storage.vhd.io.files import NO_EPOCH, NO_VM
from agent.storage.vhd.io.store import VhdStore
from protocol import messages
from protocol.errors import NotReady
from protocol.names import Epoch, NodeName, VmName, VolumeName
from protocol.naming import file_key, same_file
from protocol.own_files import is_state_file
from protocol.vm_files import VhdPath, node_of

SECTOR_BYTES = 512
TEXT_BYTES_MAX = 1024 * 1024


def absolute_path(path: str) -> str:
    """Return the path with exactly one leading slash."""
    return f"/{path.lstrip('/')}"


class VolumeFile:
    """An open file: a `RawFile`."""

    def __init__(self, driver: ClientDriver, handle: int, epoch: Epoch) -> None:
        self.size_bytes = driver.size_bytes(handle)
        self.epoch = epoch
        self._superseded_by: Epoch | None = None
        self._driver = driver
        self._handle = handle
        self._in_flight = 0
        self._idle = asyncio.Event()
        self._bulk_order = asyncio.Lock()

    async def read_into(self, offset: int, into: memoryview) -> None:
        if len(into) > UNPACED_BYTES_MAX:
            read = partial(self._driver.read, self._handle)
            await self._run(self._driver.bulk_reads.run(read, offset, into, self._bulk_order))
        elif len(into):
            await self._run(self._driver.read(self._handle, offset, into))

    async def write(
        self, offset: int, buffers: Sequence[bytes | memoryview], fua: bool = False
    ) -> None:
        if sum(len(buffer) for buffer in buffers) > UNPACED_BYTES_MAX:
            joined = memoryview(buffers[0] if len(buffers) == 1 else b"".join(buffers))
            await self._run(self._write_bulk(offset, joined, fua))
        else:
            await self._run(self._driver.write(self._handle, offset, buffers, fua))

    async def _write_bulk(self, offset: int, data: memoryview, fua: bool) -> None:
        async def write(at: int, piece: memoryview) -> None:
            await self._driver.write(self._handle, at, [piece], fua)

        await self._driver.prepare_write(self._handle, offset, len(data))
        await self._driver.bulk_writes.run(write, offset, data, self._bulk_order)

    async def prepare_write(self, offset: int, length: int) -> None:
        await self._run(self._driver.prepare_write(self._handle, offset, length, is_exact=True))

    async def flush(self) -> None:
        await self._run(self._driver.flush(self._handle))

    async def grow(self, size_bytes: int) -> None:
        await self._run(self._driver.grow(self._handle, size_bytes))
        self.size_bytes = self._driver.size_bytes(self._handle)

    async def allocated(self) -> list[range]:
        return await self._driver.allocated(self._handle)

    async def close(self) -> None:
        """Wait for in-flight I/O, then return the grant to the owner. Idempotent."""
        await self._wait_until_idle()
        self._driver.close(self._handle)

    async def supersede(self, epoch: Epoch) -> None:
        """Refuse all further I/O, and wait for what is in flight."""
        self._superseded_by = epoch
        await self._wait_until_idle()

    async def _wait_until_idle(self) -> None:
        while self._in_flight:
            self._idle.clear()
            await self._idle.wait()

    async def _run(self, request: Coroutine[Any, Any, None]) -> None:
        if self._superseded_by is not None:
            request.close()
            raise StaleEpoch(
                f"stale epoch {self.epoch}: the file was reopened at epoch {self._superseded_by}; "
                "this handle can only be closed"
            )
        self._in_flight += 1
        try:
            await request
        finally:
            self._in_flight -= 1
            self._idle.set()


class Volumes(VhdStore):
    """File operations on shared volumes, which are addressed by their cluster-wide names."""

    def __init__(self, find: Callable[[VolumeName], ClientDriver | None]) -> None:
        self._find = find
        self._writers = weakref.WeakValueDictionary[tuple[str, str], VolumeFile]()

    def _driver(self, volume: VolumeName) -> ClientDriver:
        driver = self._find(volume)
        if driver is None:
            raise NotReady(f"{volume} is not a shared volume known to this node.")
        return driver

    def is_served(self, volume: VolumeName) -> bool:
        driver = self._find(volume)
        is_local = bool(node_of(volume))  # its client connects at its first use
        return driver is not None and (is_local or driver.client.is_connected)

    # ---- raw files

    async def open_file(
        self, volume: VolumeName, path: str, vm: VmName, epoch: Epoch, writable: bool
    ) -> VolumeFile:
        """Open a file. A handle that the VM opened on this node at an older epoch stops first.

        The owner does not see direct I/O, which could change a block table after it has been read.
        """
        driver, path = self._driver(volume), absolute_path(path)
        file = VolumeFile(driver, await driver.open(path, writable, vm, epoch), epoch)
        if vm and writable:
            key = vm, file_key(volume + path)
            if (old := self._writers.get(key)) is not None and old.epoch < epoch:
                try:
                    await old.supersede(epoch)
                except BaseException:
                    await file.close()
                    raise
            self._writers[key] = file
        return file

    async def create_file(self, volume: VolumeName, path: str, size_bytes: int) -> None:
        driver, path = self._driver(volume), absolute_path(path)
        try:
            await self._create_if_missing(driver, path, size_bytes)
        except NoSuchFile:
            await self._make_parents(driver, path)
            await self._create_if_missing(driver, path, size_bytes)

    async def remove_file(self, volume: VolumeName, path: str) -> None:
        await self._delete_if_present(self._driver(volume), absolute_path(path))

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

    # ---- parents of differencing disks

    async def record_child(self, parent: VhdPath, child: VhdPath) -> None:
        await children.record_child(self, parent, child)

    async def forget_child(self, parent: VhdPath, child: VhdPath) -> None:
        await children.forget_child(self, parent, child)

    async def check_no_children(
        self,
        parent: VhdPath,
        other_than: VhdPath | None = None,
        nodes_without_children: Collection[NodeName] = (),
    ) -> None:
        await children.check_no_children(self, parent, other_than, nodes_without_children)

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
        await self.create_file(volume, temp_path, len(content))
        if content:
            padded = content.ljust(-(-len(content) // SECTOR_BYTES) * SECTOR_BYTES, b"\0")
            handle = await driver.open(temp_path, True, NO_VM, NO_EPOCH)
            try:
                await driver.write(handle, 0, [padded], durable=True)
            finally:
                driver.close(handle)
        await driver.wait_until_closed()  # a file that was just read here cannot be replaced yet
        try:
            await driver.request(
                lambda request_id: messages.RenameFile(request_id, temp_path, path, True)
            )
        except NoSuchFile:  # perhaps a new owner was sent what the old one had done
            if await self.read_text(volume, path) != text:
                raise
        except FileInUse:
            await self._delete_if_present(driver, temp_path)
            raise

    # ---- folders and names

    async def entries(self, volume: VolumeName, path: str) -> tuple[messages.FolderEntry, ...]:
        driver, entries, after = self._driver(volume), list[messages.FolderEntry](), ""
        path = absolute_path(path)
        while True:
            reply = await driver.request(partial(_list_request, path, after))
            assert isinstance(reply, messages.FolderListed), "expected a FolderListed reply"
            entries += reply.entries
            if reply.is_last or not reply.entries:
                return tuple(entries)
            after = reply.entries[-1].name

    async def exists(self, volume: VolumeName, path: str) -> bool:
        folder, _, name = absolute_path(path).rpartition("/")
        try:
            return any(same_file(entry.name, name) for entry in await self.entries(volume, folder))
        except NoSuchFile:
            return False

    async def remove_state(self, volume: VolumeName, path: str) -> None:
        driver, path = self._driver(volume), absolute_path(path)
        try:
            entries = await self.entries(volume, path)
        except (NoSuchFile, WrongKind):
            return
        for entry in entries:
            if not entry.is_folder and is_state_file(entry.name):
                await self._delete_if_present(driver, f"{path}/{entry.name}")
        with contextlib.suppress(FolderNotEmpty):
            await self._delete_if_present(driver, path)

    async def _delete_if_present(self, driver: ClientDriver, path: str) -> None:
        await driver.wait_until_closed()
        with contextlib.suppress(NoSuchFile):
            await driver.request(lambda request_id: messages.DeleteFile(request_id, path))

    async def rename(self, volume: VolumeName, path: str, to: str, replaces: bool = False) -> None:
        driver, path, to = self._driver(volume), absolute_path(path), absolute_path(to)
        await self._make_parents(driver, to)
        await driver.wait_until_closed()
        await driver.request(lambda request_id: messages.RenameFile(request_id, path, to, replaces))


def _list_request(path: str, after: str, request_id: int) -> messages.ListFolder:
    return messages.ListFolder(request_id, path, after)

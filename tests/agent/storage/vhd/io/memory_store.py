"""A store of files in memory, with a write cache that a crash loses any part of."""

import asyncio

from agent.storage.errors import FileExists, NoSuchFile, VolumeFull
from agent.storage.vhd.blocks import merge_ranges
from agent.storage.vhd.io.store import VhdStore
from protocol.vm_files import VhdPath

SECTOR = 512
ZERO = bytes(SECTOR)


class Content:
    def __init__(self, size_bytes, stable=()):
        self.size_bytes = size_bytes
        self.stable = dict(stable)
        self.cached = {}
        """For each sector, the versions that were written since it was last stable."""

    def sector(self, number):
        return self.cached[number][-1] if number in self.cached else self.stable.get(number, ZERO)

    def settle(self, numbers):
        for number in numbers:
            if number in self.cached:
                self.stable[number] = self.cached.pop(number)[-1]

    def to_bytes(self):
        return b"".join(map(self.sector, range(-(-self.size_bytes // SECTOR))))[: self.size_bytes]


class MemoryStore(VhdStore):
    def __init__(self):
        self.files = {}
        self.open_count = 0
        self.changes = 0
        self.is_full = False
        self.on_change = lambda: None
        """Called before and after each change becomes stable. It may raise."""

    def put(self, where, data):
        sectors = range(0, len(data), SECTOR)
        stable = {
            at // SECTOR: bytes(data[at : at + SECTOR]).ljust(SECTOR, b"\0") for at in sectors
        }
        self.files[where] = Content(len(data), stable)

    def after_crash(self, dice):
        """Return the store as it may be after a power loss now."""
        store, keeps = MemoryStore(), dice.choice([0, 0.5, 0.5, 1])
        for where, content in self.files.items():
            store.files[where] = copy = Content(content.size_bytes, content.stable)
            for number, versions in content.cached.items():
                if dice.random() < keeps:
                    copy.stable[number] = dice.choice(versions)
        return store

    def changed(self):
        self.changes += 1
        self.on_change()

    async def open_file(self, volume, path, vm, epoch, writable):
        if (where := VhdPath(volume, path)) not in self.files:
            raise NoSuchFile(f"{where} does not exist")
        self.open_count += 1
        return MemoryFile(self, self.files[where], writable)

    async def create_file(self, volume, path, size_bytes):
        self.files.setdefault(VhdPath(volume, path), Content(size_bytes))
        self.changed()

    async def exists(self, volume, path):
        return VhdPath(volume, path) in self.files

    async def rename(self, volume, path, to, replaces=False):
        if await self.exists(volume, to) and not replaces:
            raise FileExists(f"{to} already exists")
        self.files[VhdPath(volume, to)] = self.files.pop(VhdPath(volume, path))
        self.changed()

    async def remove_file(self, volume, path):
        self.files.pop(VhdPath(volume, path), None)
        self.changed()


class MemoryFile:
    def __init__(self, store, content, writable):
        self.size_bytes = content.size_bytes
        self._store = store
        self._content = content
        self._writable = writable
        self._is_closed = False

    def _sectors(self, offset, length):
        assert not self._is_closed
        assert length > 0
        assert offset % SECTOR == length % SECTOR == 0
        assert 0 <= offset <= self.size_bytes - length
        return range(offset // SECTOR, (offset + length) // SECTOR)

    async def read_into(self, offset, into):
        into[:] = b"".join(map(self._content.sector, self._sectors(offset, len(into))))
        await asyncio.sleep(0)

    async def write(self, offset, buffers, fua=False):
        assert self._writable
        data = b"".join(buffers)
        await asyncio.sleep(0)
        sectors = self._sectors(offset, len(data))
        for index, number in enumerate(sectors):
            sector = data[index * SECTOR : (index + 1) * SECTOR]
            self._content.cached.setdefault(number, []).append(sector)
        self._store.changed()
        if fua:
            self._content.settle(sectors)
            self._store.changed()

    async def flush(self):
        sectors = list(self._content.cached)
        await asyncio.sleep(0)
        self._content.settle(sectors)
        if sectors:
            self._store.changed()

    async def prepare_write(self, offset, length):
        pass

    async def grow(self, size_bytes):
        assert self._writable
        await asyncio.sleep(0)
        if self._store.is_full:
            raise VolumeFull("the volume is full")
        self._content.size_bytes = max(size_bytes, self._content.size_bytes)
        self._store.changed()
        self.size_bytes = self._content.size_bytes

    async def allocated(self):
        numbers = {*self._content.stable, *self._content.cached}
        return merge_ranges(range(number * SECTOR, (number + 1) * SECTOR) for number in numbers)

    async def close(self):
        assert not self._is_closed
        self._is_closed = True
        self._store.open_count -= 1

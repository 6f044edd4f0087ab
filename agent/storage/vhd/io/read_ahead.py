"""Reads both ends of a file at once. A VHD's headers lie there, and each points to the next."""

import contextlib

from agent.storage.errors import MediumError
from agent.storage.io.concurrency import complete_all
from agent.storage.vhd.footer import SECTOR_BYTES
from agent.storage.vhd.io.files import Readable, read_bytes

END_BYTES = 4096
"""Enough for the block table of a disk of 1 GiB. A larger table takes a second round trip."""


class ReadAhead:
    """A `Readable` for one reading of a file's headers."""

    def __init__(self, file: Readable) -> None:
        self.size_bytes = file.size_bytes
        self._file = file
        self._parts: dict[int, bytes] = {}

    @classmethod
    async def of(cls, file: Readable) -> "ReadAhead":
        ahead = cls(file)
        length = min(END_BYTES, file.size_bytes)
        if length and not file.size_bytes % SECTOR_BYTES:
            starts = sorted({0, file.size_bytes - length})
            with contextlib.suppress(MediumError):  # the bad sector may be one of data
                contents = await complete_all(read_bytes(file, at, length) for at in starts)
                ahead._parts = dict(zip(starts, contents, strict=True))
        return ahead

    async def read_into(self, offset: int, into: memoryview) -> None:
        for start, content in self._parts.items():
            if start <= offset and offset + len(into) <= start + len(content):
                into[:] = content[offset - start : offset - start + len(into)]
                return
        await self._file.read_into(offset, into)

    async def allocated(self) -> list[range]:
        return await self._file.allocated()

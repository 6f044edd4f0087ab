"""One open VHD file, without its parent.

Metadata is written before a write returns, so that the next node to open the file sees all of it.
The order of the writes makes every crash harmless:

* A block gets space that the file has just grown by, so it holds zeros until it is written.
* The footer is the last sector that is not zero, so growing the file never hides it.
* A sector is durable before its bit is set. Otherwise a crash could replace the parent's data.
* A new header is appended, and takes effect with one write: that of the footer's copy.
"""

import asyncio
import contextlib
import time
import weakref
from collections.abc import Sequence
from dataclasses import dataclass, replace

from agent.storage.errors import BadRange, Damaged, VolumeFull
from agent.storage.io.concurrency import complete_all
from agent.storage.vhd import blocks
from agent.storage.vhd.blocks import BlockTable, merge_ranges, split_range
from agent.storage.vhd.footer import FOOTER_BYTES, SECTOR_BYTES, VhdFooter, parse_footer, round_up
from agent.storage.vhd.header import HEADER_BYTES, Header, ParentLink, parse_header
from agent.storage.vhd.io.files import (
    CHUNK_BYTES,
    NO_EPOCH,
    NO_VM,
    FileStore,
    RawFile,
    Readable,
    is_blank,
    read_bytes,
)
from agent.storage.vhd.io.read_ahead import ReadAhead
from agent.storage.vhd.locators import locator_of, resolve_locator
from protocol.names import Epoch, VhdKind, VmName
from protocol.vm_files import VhdPath

DATA_ALIGNMENT = 4096
FOOTER_SEARCH_CHUNKS = 64

GROWTH_BLOCKS_MAX = 16

Part = tuple[int, memoryview]
"""A part of a read: its offset and its buffer."""


@dataclass(frozen=True, slots=True)
class VhdInfo:
    """What a file says about itself. `block_bytes` is 0 for a fixed disk."""

    kind: VhdKind
    size_bytes: int
    file_bytes: int
    block_bytes: int
    uuid: bytes
    parent: VhdPath | None
    is_merged: bool


class Layer:
    """A fixed disk, and what all kinds of file share."""

    def __init__(self, file: RawFile, where: VhdPath, footer: VhdFooter) -> None:
        self.file = file
        self.where = where
        self.footer = footer
        self.is_writable = False
        self.is_stamped = False
        """Whether the stamp has been changed for the writes of this handle."""

        self._metadata_lock = asyncio.Lock()

    @property
    def size_bytes(self) -> int:
        return self.footer.size_bytes

    @property
    def header(self) -> Header | None:
        return None

    @property
    def link(self) -> ParentLink | None:
        return self.header.link if self.header else None

    @property
    def info(self) -> VhdInfo:
        return describe(self.where, self.file.size_bytes, self.footer, self.header)

    async def locate(self, offset: int, into: memoryview) -> tuple[list[Part], list[Part]]:
        """Divide a read into what this file has, at file offsets, and the rest."""
        return [(offset, into)], []

    async def read_present(self, offset: int, into: memoryview) -> list[Part]:
        """Read what this file has, and return the rest."""
        present, gaps = await self.locate(offset, into)
        await complete_all(self.file.read_into(*part) for part in present)
        return gaps

    async def allocated(self) -> list[range]:
        """Return the ranges that this file has. For a differencing disk they are exact."""
        return merge_ranges(
            range(span.start - span.start % SECTOR_BYTES, min(round_up(span.stop), self.size_bytes))
            for span in await self.file.allocated()
        )

    async def write(self, offset: int, buffers: Sequence[memoryview], fua: bool = False) -> None:
        if not self.is_stamped:
            await self.restamp()
        await self._write(offset, buffers, fua)

    async def _write(self, offset: int, buffers: Sequence[memoryview], fua: bool) -> None:
        await self.file.write(offset, buffers, fua)

    async def flush(self) -> None:
        await self.file.flush()

    async def restamp(self, stamp: int | None = None) -> None:
        """Change the stamp, once or to `stamp`, so that children notice the writes that follow."""
        async with self._metadata_lock:
            if stamp is None and self.is_stamped:
                return
            stamp = self.footer.next_stamp(time.time()) if stamp is None else stamp
            await self._write_footer(replace(self.footer, stamp=stamp))
            self.is_stamped = True

    async def take_identity(self, original: "Layer") -> None:
        """Count as a copy of `original`, whose content this file has. A crash here damages it."""
        footer = replace(self.footer, uuid=original.footer.uuid, stamp=original.footer.stamp)
        await self._write_footer(footer)

    async def _write_footer(self, footer: VhdFooter) -> None:
        await self._put(footer.size_bytes, footer.to_bytes())
        self.footer = footer

    async def _put(self, offset: int, content: bytes, fua: bool = True) -> None:
        await self.file.write(offset, [memoryview(content)], fua)

    async def make_room(self, ranges: Sequence[range]) -> None:
        """Reserve the space for writes to these ranges. A fixed disk has it already."""

    async def prepare_write(self, span: range) -> None:
        """Do now what the first write to a range would wait for. The content does not change."""
        await self.file.prepare_write(span.start, len(span))

    async def resize(self, size_bytes: int) -> None:
        if size_bytes < self.size_bytes:
            raise BadRange(
                f"{self.where} is a fixed disk of {self.size_bytes} bytes, and can only grow."
            )
        await self._erase_previous_footer()
        if size_bytes > self.size_bytes:
            await self.file.grow(size_bytes + FOOTER_BYTES)
            await self._write_footer(self._resized(size_bytes))
            await self._erase_previous_footer()

    def _resized(self, size_bytes: int) -> VhdFooter:
        return replace(self.footer, size_bytes=size_bytes, previous_bytes=self.size_bytes)

    async def _erase_previous_footer(self) -> None:
        at = self.footer.previous_bytes
        if at < self.size_bytes and not at % SECTOR_BYTES:
            try:
                previous_footer = parse_footer(await read_bytes(self.file, at, FOOTER_BYTES))
            except Damaged:
                return
            if (previous_footer.uuid, previous_footer.size_bytes) == (self.footer.uuid, at):
                await self._put(at, bytes(FOOTER_BYTES))


class SparseLayer(Layer):
    """A dynamic or differencing disk."""

    def __init__(
        self, file: RawFile, where: VhdPath, footer: VhdFooter, header: Header, table: BlockTable
    ) -> None:
        super().__init__(file, where, footer)
        self._header = header
        self._table = table
        self._bitmaps: dict[int, int] = {}
        self._bitmap_locks = weakref.WeakValueDictionary[int, asyncio.Lock]()
        self._prepare_lock = asyncio.Lock()
        self._waiting_bits: list[tuple[int, int]] = []
        self._free_at = self._reserved_to = file.size_bytes
        """Unused space in the file, which this handle has added. A later one does not use it."""

        self._footers: set[int] = set()
        """Where this handle has written footers. The file may have grown by more than it asked."""

        self._allocations = 0
        self._updates, self._flushed_updates = 1, 0
        """Writes to the table and bitmaps. An earlier handle may have left some unflushed."""

    @property
    def header(self) -> Header:
        return self._header

    # ---- data

    async def locate(self, offset: int, into: memoryview) -> tuple[list[Part], list[Part]]:
        if (at := self._find_in_full_block(offset, len(into))) is not None:
            return [(at, into)], []
        table, present, gaps = self._table, [], []
        for part in split_range(range(offset, offset + len(into)), table.block_bytes):
            block = part.start // table.block_bytes
            at = table.find(block)
            bitmap = 0 if at is None else await self._bitmap(block, at)
            for run, is_present in table.runs(bitmap, part):
                view = into[run.start - offset : run.stop - offset]
                if is_present and at is not None:
                    present.append((self._data_at(at, run), view))
                else:
                    gaps.append((run.start, view))
        return present, gaps

    async def allocated(self) -> list[range]:
        table, ranges = self._table, []
        if self.link is not None:
            unread = [block for block in table.blocks() if block not in self._bitmaps]
            await complete_all(
                self._bitmap(block, at) for block in unread if (at := table.find(block)) is not None
            )
        for block in list(table.blocks()):
            start, at = block * table.block_bytes, table.find(block)
            whole = range(start, min(start + table.block_bytes, self.size_bytes))
            if self.link is None or at is None:
                ranges.append(whole)
            else:
                runs = table.runs(await self._bitmap(block, at), whole)
                ranges += [run for run, is_present in runs if is_present]
        return merge_ranges(ranges)

    async def _write(self, offset: int, buffers: Sequence[memoryview], fua: bool) -> None:
        data = buffers[0] if len(buffers) == 1 else memoryview(b"".join(buffers))
        if (at := self._find_in_full_block(offset, len(data))) is not None:
            await self.file.write(at, buffers, fua)
        else:
            await self._write_blocks(offset, memoryview(data), fua)
        if fua and self._flushed_updates < self._updates:
            await self.flush()

    async def _write_blocks(self, offset: int, data: memoryview, fua: bool) -> None:
        table = self._table
        for part in split_range(range(offset, offset + len(data)), table.block_bytes):
            block, mask = part.start // table.block_bytes, table.mask(part)
            at = table.find(block) or await self._allocate(block)
            is_new = await self._bitmap(block, at) & mask != mask
            view = data[part.start - offset : part.stop - offset]
            await self.file.write(self._data_at(at, part), [view], fua or is_new)
            if is_new:
                await self._set_bits(block, at, mask, fua)

    async def flush(self) -> None:
        updates = self._updates
        await self.file.flush()
        self._flushed_updates = max(self._flushed_updates, updates)

    def _find_in_full_block(self, offset: int, length: int) -> int | None:
        """Return the file offset of a range within one block that has all its sectors.

        This is the common case, and needs no arithmetic on bitmaps.
        """
        table = self._table
        block, within = divmod(offset, table.block_bytes)
        if within + length > table.block_bytes or self._bitmaps.get(block) is not table.full_bitmap:
            return None
        at = table.find(block)
        return None if at is None else at + table.bitmap_bytes + within

    def _data_at(self, block_at: int, part: range) -> int:
        return block_at + self._table.bitmap_bytes + part.start % self._table.block_bytes

    # ---- bitmaps and allocation

    async def _bitmap(self, block: int, at: int) -> int:
        if block not in self._bitmaps:
            bitmap = int.from_bytes(await read_bytes(self.file, at, self._table.bitmap_bytes))
            if block not in self._bitmaps:  # a writer may have changed it meanwhile
                self._remember(block, bitmap)
        return self._bitmaps[block]

    def _remember(self, block: int, bitmap: int) -> None:
        full = self._table.full_bitmap
        self._bitmaps[block] = full if bitmap == full else bitmap  # full blocks share one object

    async def _set_bits(self, block: int, at: int, mask: int, fua: bool) -> None:
        """Set the bits of durable sectors. Those that wait for one bitmap share its next write."""
        self._waiting_bits.append((block, mask))
        try:
            async with self._bitmap_locks.setdefault(block, asyncio.Lock()):
                bitmap = self._bitmaps[block]
                if bitmap & mask == mask:
                    return
                for waiting_block, waiting_mask in self._waiting_bits:
                    if waiting_block == block:
                        bitmap |= waiting_mask
                await self._put(at, bitmap.to_bytes(self._table.bitmap_bytes), fua)
                if not fua:
                    self._updates += 1
                self._remember(block, bitmap)
        finally:
            self._waiting_bits.remove((block, mask))

    async def _allocate(self, block: int) -> int:
        table = self._table
        async with self._metadata_lock:
            if (at := table.find(block)) is not None:
                return at
            at, end = self._next_block()
            if at // SECTOR_BYTES >= blocks.UNUSED:
                raise VolumeFull(f"{self.where} has reached the largest size of a VHD file")
            if end > self._reserved_to:
                await self._reserve(end)
            bitmap = 0 if self.link else table.full_bitmap
            if bitmap:
                await self._put(at, bitmap.to_bytes(table.bitmap_bytes))
            # From here on the table may point to this block, even if the write fails.
            self._free_at = end + FOOTER_BYTES
            self._allocations += 1
            offset, sector = table.sector_with(block, at)
            await self._put(self._header.table_at + offset, sector, fua=False)
            self._updates += 1
            table.set_sector(offset, sector)
            self._remember(block, bitmap)
            return at

    def _next_block(self) -> tuple[int, int]:
        """Return the start and end of the next place for a block that holds only zeros."""
        table = self._table
        while True:
            data_at = round_up(self._free_at + table.bitmap_bytes, DATA_ALIGNMENT)
            end = data_at + table.block_bytes
            self._footers = {at for at in self._footers if at >= self._free_at}
            if min(self._footers, default=end) >= end:
                return data_at - table.bitmap_bytes, end
            self._free_at = min(self._footers) + FOOTER_BYTES

    async def make_room(self, ranges: Sequence[range]) -> None:
        table = self._table
        touched = {
            part.start // table.block_bytes
            for written in ranges
            for part in split_range(written, table.block_bytes)
        }
        async with self._metadata_lock:
            missing = sum(table.find(block) is None for block in touched)
            end = self._next_block()[1] + (missing - 1) * self._stride_bytes
            if missing and end > self._reserved_to:
                await self._extend(end)
                self._reserved_to = self.file.size_bytes - FOOTER_BYTES

    async def prepare_write(self, span: range) -> None:
        async with self._prepare_lock:  # or two calls would count on the same room
            await self.make_room([span])
            if self._free_at < self._reserved_to:
                await self.file.prepare_write(self._free_at, self._reserved_to - self._free_at)
            for part in split_range(span, self._table.block_bytes):
                await self._allocate(part.start // self._table.block_bytes)

    @property
    def _stride_bytes(self) -> int:
        """The distance between two blocks that are allocated one after the other."""
        table = self._table
        return table.block_bytes + round_up(table.bitmap_bytes + FOOTER_BYTES, DATA_ALIGNMENT)

    async def _reserve(self, end: int) -> None:
        """Grow up to `end`, and further for a busy writer, because growing costs two commits."""
        table = self._table
        ahead = min(
            max(0, self._allocations - 1), GROWTH_BLOCKS_MAX, table.entries - table.count() - 1
        )
        with contextlib.suppress(VolumeFull):
            await self.file.grow(end + ahead * self._stride_bytes + FOOTER_BYTES)
        await self._extend(end)
        self._reserved_to = self.file.size_bytes - FOOTER_BYTES

    async def _extend(self, end: int) -> None:
        """Make room up to `end`. Nothing may be written there before the new footer is durable."""
        if self.file.size_bytes < end + FOOTER_BYTES:
            await self.file.grow(end + FOOTER_BYTES)
        await self._write_last_sector()

    async def _write_last_sector(self) -> None:
        at = self.file.size_bytes - FOOTER_BYTES
        self._footers.add(at)
        await self._put(at, self.footer.to_bytes())

    # ---- headers

    async def _write_footer(self, footer: VhdFooter) -> None:
        await self._put(0, footer.to_bytes())
        self.footer = footer
        await self._write_last_sector()

    async def relink(self, link: ParentLink) -> None:
        async with self._metadata_lock:
            await self._append_header(self.footer, replace(self._header, link=link))

    async def resize(self, size_bytes: int) -> None:
        if self.link is not None:
            raise BadRange(f"{self.where} has the size of its parent: merge it before resizing.")
        for span in await self.allocated():
            for part in split_range(range(max(span.start, size_bytes), span.stop), CHUNK_BYTES):
                content = memoryview(bytearray(len(part)))
                if part:
                    await self.read_present(part.start, content)
                if not is_blank(content):
                    raise BadRange(
                        f"{self.where} cannot shrink to {size_bytes} bytes: it has data after "
                        f"byte {part.start}."
                    )
        if size_bytes == self.size_bytes:
            await self._write_footer(self.footer)  # completes an interrupted resize
            return
        block_bytes = self._table.block_bytes
        entries = count_entries(size_bytes, block_bytes)
        table = BlockTable(entries, block_bytes, self._table.to_bytes())
        header = Header(self.file.size_bytes + HEADER_BYTES, entries, block_bytes)
        await self._append_header(self._resized(size_bytes), header, table)

    async def _append_header(
        self, footer: VhdFooter, header: Header, table: BlockTable | None = None
    ) -> None:
        at = self.file.size_bytes
        content = header.to_bytes(at) + (b"" if table is None else table.to_bytes())
        self._free_at = self._reserved_to = at + len(content) + FOOTER_BYTES
        await self._extend(at + len(content))
        await self._put(at, content)
        footer = replace(footer, header_at=at)
        try:
            await self._put(0, footer.to_bytes())
        except BaseException:
            self.is_stamped = False  # it may have arrived, so the next write restores the old copy
            raise
        # The new header is in effect. Even if the next write fails, blocks must go into its table.
        self.footer = footer
        self._header = header
        self._table = self._table if table is None else table
        await self._write_last_sector()


def count_entries(size_bytes: int, block_bytes: int) -> int:
    entries = -(-size_bytes // block_bytes)
    if entries > blocks.ENTRIES_MAX:
        raise BadRange(f"blocks of {block_bytes} bytes are too small for {size_bytes} bytes")
    return entries


def link_to(child: VhdPath, parent: Layer) -> ParentLink:
    return ParentLink(parent.footer.uuid, (parent.footer.stamp,), locator_of(child, parent.where))


def describe(where: VhdPath, file_bytes: int, footer: VhdFooter, header: Header | None) -> VhdInfo:
    link = header.link if header else None
    return VhdInfo(
        footer.kind,
        footer.size_bytes,
        file_bytes,
        header.block_bytes if header else 0,
        footer.uuid,
        resolve_locator(where, link.locator) if link else None,
        link is not None and link.is_merged,
    )


# ---- opening


async def open_layer(
    store: FileStore,
    where: VhdPath,
    writable: bool = False,
    vm: VmName = NO_VM,
    epoch: Epoch = NO_EPOCH,
) -> Layer:
    """Open and check one file. Nothing is written. Close it with `layer.file.close`."""
    file = await store.open_file(where.volume, where.path, vm, epoch, writable)
    try:
        layer = await load_layer(file, where)
    except BaseException:
        await file.close()
        raise
    layer.is_writable = writable
    return layer


async def load_layer(file: RawFile, where: VhdPath) -> Layer:
    """Raises `Damaged`, naming the file."""
    try:
        ends = await ReadAhead.of(file)
        footer, header, metadata = await read_headers(ends)
        if header is None:
            return Layer(file, where, footer)
        entries = -(-footer.size_bytes // header.block_bytes)
        if not entries <= min(header.entries, blocks.ENTRIES_MAX):
            raise Damaged(f"its block table has {header.entries} entries, but {entries} are needed")
        table_range = range(header.table_at, header.table_at + blocks.table_bytes(entries))
        table = BlockTable(entries, header.block_bytes, await _read_part(ends, table_range))
        table.check([*metadata[1:], table_range], metadata[0].start)
        return SparseLayer(file, where, footer, header, table)
    except Damaged as error:
        raise Damaged(
            f"{where} is not a usable virtual disk: {error.message}. Restore it from an export or "
            "a copy."
        ) from None


async def read_headers(file: Readable) -> tuple[VhdFooter, Header | None, list[range]]:
    """Return the footer, the header, and the places of the footer and the other structures."""
    end, footer = await find_footer(file)
    if footer.kind is VhdKind.FIXED:
        if footer.size_bytes != end:
            raise Damaged(f"it has {end} bytes, but its footer says {footer.size_bytes}")
        return footer, None, []
    copy, header, places = await read_sparse_headers(file)
    if (copy.uuid, copy.kind) != (footer.uuid, footer.kind):
        raise Damaged("its footer and the copy at its start belong to different disks")
    return copy, header, [range(end, end + FOOTER_BYTES), *places]


async def read_sparse_headers(file: Readable) -> tuple[VhdFooter, Header, list[range]]:
    """Like `read_headers`, from the start of a file that is not a fixed disk and may be growing."""
    try:
        copy = parse_footer(await read_bytes(file, 0, FOOTER_BYTES))
    except Damaged:
        raise Damaged("the copy of the footer at its start is damaged") from None
    place = range(copy.header_at, copy.header_at + HEADER_BYTES)
    has_parent = copy.kind is VhdKind.DIFFERENCING
    header, locator = parse_header(await _read_part(file, place), has_parent)
    if header.link is not None:
        text = (await _read_part(file, locator)).decode("utf-16-le", "replace").rstrip("\0")
        header = replace(header, link=replace(header.link, locator=text))
    return copy, header, [range(FOOTER_BYTES), place, locator]


async def _read_part(file: Readable, part: range) -> bytes:
    if part.start % SECTOR_BYTES or part.stop > file.size_bytes:
        raise Damaged(f"it is truncated, or its headers wrongly point to byte {part.start}")
    return (await read_bytes(file, part.start, round_up(len(part))))[: len(part)]


async def find_footer(file: Readable) -> tuple[int, VhdFooter]:
    """Return the footer and its offset. Zeros follow it if a crash interrupted a growth."""
    if file.size_bytes <= FOOTER_BYTES or file.size_bytes % SECTOR_BYTES:
        raise Damaged(f"with {file.size_bytes} bytes it is too short, or truncated")
    at = file.size_bytes - FOOTER_BYTES
    sector = await read_bytes(file, at, FOOTER_BYTES)
    if is_blank(sector):
        tails = (span[-FOOTER_SEARCH_CHUNKS * CHUNK_BYTES :] for span in await file.allocated())
        chunks = [chunk for tail in tails for chunk in split_range(tail, CHUNK_BYTES)]
        for chunk in reversed(chunks[-FOOTER_SEARCH_CHUNKS:]):
            content = await read_bytes(file, chunk.start, len(chunk))
            if used := round_up(len(content.rstrip(b"\0"))):
                at, sector = chunk.start + used - FOOTER_BYTES, content[used - FOOTER_BYTES : used]
                break
    return at, parse_footer(sector)

"""Creation of VHD files. The footer is written last, so an unfinished file is not a disk."""

import time
import uuid
from dataclasses import replace

from agent.storage.errors import BadRange, Damaged, FileExists
from agent.storage.vhd.blocks import BlockTable
from agent.storage.vhd.footer import FOOTER_BYTES, VhdFooter, check_size, stamp_at
from agent.storage.vhd.header import BLOCK_BYTES, BLOCK_SIZES, Header
from agent.storage.vhd.io.files import NO_EPOCH, NO_VM, FileStore, RawFile, is_blank, read_bytes
from agent.storage.vhd.io.layer import Layer, SparseLayer, count_entries, link_to, load_layer
from protocol.names import VhdKind
from protocol.vm_files import VhdPath

REMEDY = "it may hold data, so choose another path, or move the file away"


async def create_layer(
    store: FileStore,
    where: VhdPath,
    kind: VhdKind,
    size_bytes: int,
    parent: Layer | None = None,
    block_bytes: int = BLOCK_BYTES,
) -> None:
    """Create an empty disk, or finish one. One of this kind, size and parent is kept."""
    check_size(size_bytes)
    footer = VhdFooter(size_bytes, uuid.uuid4().bytes, stamp_at(time.time()), kind)
    start, end = b"", size_bytes
    if kind is not VhdKind.FIXED:
        if block_bytes not in BLOCK_SIZES:
            raise BadRange(
                f"invalid block size {block_bytes}: expected a power of two from 4 KiB to 256 MiB"
            )
        footer = replace(footer, header_at=FOOTER_BYTES)
        entries = count_entries(size_bytes, block_bytes)
        header = Header(0, entries, block_bytes, link_to(where, parent) if parent else None)
        header = replace(header, table_at=FOOTER_BYTES + len(header.to_bytes(0)))
        table = BlockTable(entries, block_bytes)
        start = footer.to_bytes() + header.to_bytes(FOOTER_BYTES) + table.to_bytes()
        end = len(start)
    if parent is not None:
        await parent.flush()  # a flush of the child does not reach it
    await store.create_file(where.volume, where.path, end + FOOTER_BYTES)
    file = await store.open_file(where.volume, where.path, NO_VM, NO_EPOCH, True)
    try:
        if await _is_unfinished(file, where, end):
            if start:
                await file.write(0, [memoryview(start)], fua=True)
            await file.write(end, [memoryview(footer.to_bytes())], fua=True)
        else:
            await _keep(file, where, footer, parent)
    finally:
        await file.close()
    if parent is not None:
        await store.record_child(parent.where, where)


async def _is_unfinished(file: RawFile, where: VhdPath, end: int) -> bool:
    if file.size_bytes != end + FOOTER_BYTES:
        return False
    if not is_blank(await read_bytes(file, end, FOOTER_BYTES)):
        return False
    try:
        await load_layer(file, where)
    except Damaged:
        return True
    return False  # a smaller disk, whose growth was interrupted


async def _keep(file: RawFile, where: VhdPath, wanted: VhdFooter, parent: Layer | None) -> None:
    in_the_way = f"{where} already exists with {file.size_bytes} bytes"
    try:
        layer = await load_layer(file, where)
    except Damaged as error:
        raise FileExists(f"{in_the_way}: {REMEDY}. {error.message}") from None
    info, link = layer.info, layer.link
    if (info.kind, info.size_bytes) != (wanted.kind, wanted.size_bytes) or info.is_merged:
        raise FileExists(
            f"{in_the_way}, as a {'merged' if info.is_merged else info.kind.value} disk of "
            f"{info.size_bytes}: {REMEDY}."
        )
    if parent is None or link is None:
        return
    assert isinstance(layer, SparseLayer), "only a sparse file has a parent"
    if link.uuid != parent.footer.uuid:
        raise FileExists(f"{in_the_way}, as a child of {info.parent}: {REMEDY}.")
    if link.stamps and parent.footer.stamp not in link.stamps and not await layer.allocated():
        await layer.relink(link_to(where, parent))  # left by an attempt that was given up

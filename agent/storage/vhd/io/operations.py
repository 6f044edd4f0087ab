"""Operations on virtual disks that no VM has open. Each can be killed anywhere and repeated."""

import contextlib
from collections.abc import AsyncIterator, Sequence

from agent.storage.errors import BadParent, Damaged, FileExists, MediumError, NoSuchFile
from agent.storage.io.concurrency import complete_all
from agent.storage.vhd.blocks import merge_ranges, split_range
from agent.storage.vhd.footer import FOOTER_BYTES, check_size
from agent.storage.vhd.io.chain import Chain, check_depth, check_identity, open_chain, relink
from agent.storage.vhd.io.creation import create_layer
from agent.storage.vhd.io.files import (
    CHUNK_BYTES,
    NO_EPOCH,
    NO_VM,
    FileStore,
    Progress,
    Readable,
    VirtualDisk,
    is_blank,
    read_bytes,
)
from agent.storage.vhd.io.layer import Layer, VhdInfo, open_layer
from agent.storage.vhd.io.pipeline import copy_chunks
from agent.storage.vhd.locators import same_file
from protocol.errors import Refused
from protocol.names import Epoch, VmName
from protocol.vm_files import VhdPath


@contextlib.asynccontextmanager
async def _opened(
    store: FileStore,
    where: VhdPath,
    writable: bool = False,
    vm: VmName = NO_VM,
    epoch: Epoch = NO_EPOCH,
) -> AsyncIterator[Layer]:
    layer = await open_layer(store, where, writable, vm, epoch)
    try:
        yield layer
    finally:
        await layer.file.close()


async def inspect_vhd(store: FileStore, where: VhdPath) -> VhdInfo:
    """Describe one file, even if its parent is missing."""
    async with _opened(store, where) as layer:
        return layer.info


async def check_vhd(store: FileStore, where: VhdPath) -> tuple[VhdInfo, ...]:
    """Describe a disk and its parents. Raises `Damaged` or `BadParent` if it is not usable."""
    async with await open_chain(store, where, writable=False) as chain:
        return tuple(layer.info for layer in chain.layers)


async def resize_vhd(
    store: FileStore, where: VhdPath, size_bytes: int, vm: VmName = NO_VM, epoch: Epoch = NO_EPOCH
) -> None:
    """Grow a fixed or dynamic disk, or shrink a dynamic one by a part that holds only zeros."""
    check_size(size_bytes)
    async with await open_chain(store, where, vm, epoch) as chain:
        await chain.resize(size_bytes)


async def merge_vhd(
    store: FileStore,
    where: VhdPath,
    children: Sequence[VhdPath] = (),
    on_progress: Progress | None = None,
    vm: VmName = NO_VM,
    epoch: Epoch = NO_EPOCH,
) -> None:
    """Merge a disk into its parent, and re-point its `children`. See `Chain.merge_layer`."""
    async with await open_chain(store, where, vm, epoch, keeps_content=True) as chain:
        await chain.merge_layer(where, children, on_progress)


async def set_parent(
    store: FileStore, where: VhdPath, parent: VhdPath, vm: VmName = NO_VM, epoch: Epoch = NO_EPOCH
) -> None:
    """Point a differencing disk to the new place of its parent, or to a copy of it."""
    async with _opened(store, where, True, vm, epoch) as child:
        if child.link is None:
            raise BadParent(f"{where} is not a differencing disk, so it has no parent.")
        async with _opened(store, parent) as layer:
            check_identity(child, layer)
            async with await open_chain(store, parent, writable=False) as below:
                check_depth(where, len(below.layers) + 1)
                if any(same_file(where, ancestor.where) for ancestor in below.layers):
                    raise BadParent(f"The parents of {where} would form a loop at {parent}.")
            await relink(child, layer)
    await store.record_child(parent, where)


async def remove_vhd(store: FileStore, where: VhdPath) -> None:
    """Remove a disk on which no other depends, and its parent's record of it. Idempotent."""
    try:
        parent = (await inspect_vhd(store, where)).parent
    except NoSuchFile:
        return
    except (Damaged, BadParent, MediumError):
        parent = None
    await store.check_no_children(where)
    await store.remove_file(where.volume, where.path)
    if parent is not None:
        await store.forget_child(parent, where)


def differing_part(disk: VirtualDisk, other: VirtualDisk) -> VirtualDisk | Layer:
    """Return the top layer of `disk` if both have the same parent below it, or else all of it."""
    if isinstance(disk, Chain) and isinstance(other, Chain):
        ours, theirs = disk.layers, other.layers
        if len(ours) > 1 and len(theirs) > 1 and _is_copy(ours[1], theirs[1]):
            return ours[0]
    return disk


async def _ranges_to_copy(source: VirtualDisk, destination: VirtualDisk) -> list[range]:
    ours, theirs = differing_part(source, destination), differing_part(destination, source)
    in_source, in_destination = await complete_all([ours.allocated(), theirs.allocated()])
    return merge_ranges(in_source + in_destination)


def _is_copy(layer: Layer, other: Layer) -> bool:
    return (layer.footer.uuid, layer.footer.stamp) == (other.footer.uuid, other.footer.stamp)


async def is_copy(store: FileStore, path: VhdPath, other: VhdPath) -> bool:
    """Return whether one file is a copy of the other, and neither has been written since."""
    async with _opened(store, path) as ours, _opened(store, other) as theirs:
        return _is_copy(ours, theirs)


async def has_same_content(disk: VirtualDisk, other: VirtualDisk) -> bool:
    if disk.size_bytes != other.size_bytes:
        return False
    for allocated in await _ranges_to_copy(disk, other):
        for part in split_range(allocated, CHUNK_BYTES):
            content = await read_bytes(disk, part.start, len(part))
            if content != await read_bytes(other, part.start, len(part)):
                return False
    return True


async def copy_disk(
    source: VirtualDisk, destination: VirtualDisk, on_progress: Progress | None = None
) -> None:
    """Give `destination` the content of `source`, touching only what is allocated, and flush."""
    if source.size_bytes != destination.size_bytes:
        raise Refused(
            f"Disk size mismatch: found {source.size_bytes} bytes, expected "
            f"{destination.size_bytes}."
        )
    await copy_ranges(source, destination, await _ranges_to_copy(source, destination), on_progress)


async def write_compact_copy(
    store: FileStore, where: VhdPath, to: VhdPath, on_progress: Progress
) -> bool:
    """Copy a sparse file, with its identity, without the blocks that it does not need.

    Return whether the copy is smaller. `to` must be a temporary path, as a crash damages the copy.
    """
    async with await open_chain(store, where, writable=False) as source:
        top, parent = source.layers[0], next(iter(source.layers[1:]), None)
        await create_layer(store, to, top.info.kind, top.size_bytes, parent, top.info.block_bytes)
        async with await open_chain(store, to) as copy:
            needed = []
            for span in await top.allocated():
                for part in split_range(span, min(CHUNK_BYTES, top.info.block_bytes)):
                    on_progress(0, 1)
                    content = await read_bytes(source, part.start, len(part))
                    if content != await read_bytes(copy, part.start, len(part)):
                        needed.append(part)
            await copy.layers[0].make_room(needed)  # or the file would grow ahead of its data
            await copy_ranges(source, copy, needed, on_progress)
            await copy.layers[0].take_identity(top)
            return copy.layers[0].info.file_bytes < top.info.file_bytes


async def copy_file(
    store: FileStore,
    where: VhdPath,
    to_store: FileStore,
    to: VhdPath,
    on_progress: Progress | None = None,
) -> None:
    """Copy one file of a chain that is not being written. The copy can replace it as a parent."""
    async with _opened(store, where) as layer:
        source, footer = layer.file, layer.footer.to_bytes()
        end = layer.size_bytes if layer.header is None else source.size_bytes - FOOTER_BYTES
        if not is_blank(last := await read_bytes(source, end, FOOTER_BYTES)):
            footer = last
        await to_store.create_file(to.volume, to.path, end + FOOTER_BYTES)
        copy = await to_store.open_file(to.volume, to.path, NO_VM, NO_EPOCH, True)
        try:
            is_whole = copy.size_bytes == end + FOOTER_BYTES
            if is_whole and is_blank(await read_bytes(copy, end, FOOTER_BYTES)):
                ranges = await _ranges_to_copy(source, copy)
                ranges = [
                    range(span.start, min(span.stop, end)) for span in ranges if span.start < end
                ]
                await copy_ranges(source, copy, ranges, on_progress)
                await copy.write(end, [memoryview(footer)], fua=True)
                return
        finally:
            await copy.close()
        async with _opened(to_store, to) as existing:  # `set_parent` may have changed it since
            if not _is_copy(layer, existing):
                raise FileExists(f"{to} already exists and is not a copy of {where}.")


async def copy_ranges(
    source: Readable, destination: VirtualDisk, ranges: list[range], on_progress: Progress | None
) -> None:
    """Copy the ranges and flush. Zeros are not written over zeros, so a sparse file stays so."""
    done, total = 0, sum(map(len, ranges))

    async def copy_chunk(part: range) -> None:
        content = memoryview(bytearray(len(part)))
        await source.read_into(part.start, content)
        if not is_blank(content) or not is_blank(
            await read_bytes(destination, part.start, len(part))
        ):
            await destination.write(part.start, [content])

    def on_copied(part: range) -> None:
        nonlocal done
        done += len(part)
        if on_progress is not None:
            on_progress(done, total)

    parts = (part for span in ranges for part in split_range(span, CHUNK_BYTES))
    await copy_chunks(parts, copy_chunk, on_copied)
    await destination.flush()

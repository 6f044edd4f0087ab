"""An open virtual disk: a file of any kind, and the chain of its parents."""

import asyncio
import contextlib
import time
from collections.abc import AsyncIterator, Sequence
from dataclasses import replace
from itertools import pairwise
from typing import Self

from agent.storage.errors import (
    BadParent,
    BadRange,
    FileExists,
    FileInUse,
    NoSuchFile,
    VolumeFull,
    VolumeReadOnly,
)
from agent.storage.io.concurrency import complete_all
from agent.storage.vhd.blocks import merge_ranges, overlaps, split_range
from agent.storage.vhd.footer import SECTOR_BYTES
from agent.storage.vhd.io.creation import REMEDY, create_layer
from agent.storage.vhd.io.files import (
    CHUNK_BYTES,
    NO_EPOCH,
    NO_VM,
    FileStore,
    Progress,
    RawFile,
    run_all,
)
from agent.storage.vhd.io.layer import Layer, Part, SparseLayer, link_to, open_layer
from agent.storage.vhd.io.parents import OpenParents
from agent.storage.vhd.io.pipeline import copy_chunks
from agent.storage.vhd.locators import same_file
from protocol.errors import NotReady
from protocol.names import Epoch, VhdKind, VmName
from protocol.vm_files import CHAIN_DEPTH_MAX, VhdPath


class Chain:
    """A `VirtualDisk`. `layers` starts with the file that is written, and ends with the base."""

    def __init__(
        self,
        store: FileStore,
        layers: list[Layer],
        vm: VmName,
        epoch: Epoch,
        keeps_content: bool = False,
    ) -> None:
        self.layers = layers
        self.size_bytes = layers[0].size_bytes
        self._store = store
        self._vm = vm
        self._epoch = epoch
        self._keeps_content = keeps_content
        self._merge_target: Layer | None = None
        """The parent of the top layer while that is merged. It gets every write too."""

        self._range_locks: dict[asyncio.Event, range] = {}
        self._requests = 0
        self._is_held = False
        self._is_closed = False
        self._changed = asyncio.Event()
        self._restructuring = asyncio.Lock()

    def find(self, where: VhdPath) -> Layer | None:
        """Return the layer that is this file."""
        return next((layer for layer in self.layers if same_file(layer.where, where)), None)

    async def record_parents(self) -> None:
        """Add the records of children that earlier releases did not write, if there is room."""
        await complete_all(
            _record_if_possible(self._store, parent.where, child.where)
            for child, parent in pairwise(self.layers)
        )

    # ---- guest I/O

    async def read_into(self, offset: int, into: memoryview) -> None:
        self._check_range(offset, len(into))
        await self._enter()
        try:
            reads: list[tuple[RawFile, Part]] = []
            gaps = [(offset, into)]
            for layer in self.layers[:-1]:
                wanted, gaps = gaps, []
                for part in wanted:
                    present, missing = await layer.locate(*part)
                    reads += [(layer.file, extent) for extent in present]
                    gaps += missing
            if gaps:  # one read of the base, with the other layers on top, is faster than many
                start, stop = gaps[0][0], gaps[-1][0] + len(gaps[-1][1])
                span = into[start - offset : stop - offset]
                for _, view in await self.layers[-1].read_present(start, span):
                    view[:] = bytes(len(view))
            if reads:
                await run_all([file.read_into(*part) for file, part in reads])
        finally:
            self._leave()

    async def write(self, offset: int, buffers: Sequence[memoryview], fua: bool = False) -> None:
        length = sum(map(len, buffers))
        self._check_range(offset, length)
        await self._enter()
        try:
            if self._keeps_content or not self.layers[0].is_writable:
                raise FileInUse(f"{self.layers[0].where} was opened read-only.")
            if self._merge_target is None:
                return await self.layers[0].write(offset, buffers, fua)
            async with self._locked(range(offset, offset + length)):
                await self.layers[0].write(offset, buffers, fua)
                if self._merge_target is not None:  # unless the merge has failed meanwhile
                    await self._merge_target.write(offset, buffers, fua)
        finally:
            self._leave()

    async def prepare_write(self, span: range) -> None:
        """Allocate a range of the top layer, so that the writes to it need not wait for that."""
        await self._enter()
        try:
            await self.layers[0].prepare_write(span)
        finally:
            self._leave()

    async def flush(self) -> None:
        await self._enter()
        try:
            await self.layers[0].flush()
            if self._merge_target is not None:
                await self._merge_target.flush()
        finally:
            self._leave()

    async def allocated(self) -> list[range]:
        await self._enter()
        try:
            ranges = await complete_all(layer.allocated() for layer in self.layers)
            return merge_ranges([span for of_layer in ranges for span in of_layer])
        finally:
            self._leave()

    async def close(self) -> None:
        """Wait for the requests in flight, then close the files. Idempotent."""
        while self._requests:
            await self._wait_for_change()
        if not self._is_closed:
            self._is_closed = True
            for layer in self.layers:
                await layer.file.close()

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()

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

    # ---- holding requests back while the layers change

    async def _enter(self) -> None:
        while self._is_held:
            await self._wait_for_change()
        self._requests += 1

    def _leave(self) -> None:
        self._requests -= 1
        if not self._requests:
            self._changed.set()

    async def _wait_for_change(self) -> None:
        self._changed.clear()
        await self._changed.wait()

    @contextlib.asynccontextmanager
    async def _held(self) -> AsyncIterator[None]:
        await asyncio.sleep(0)  # let in the requests that waited for the previous hold
        self._is_held = True
        try:
            while self._requests:
                await self._wait_for_change()
            yield
        finally:
            self._is_held = False
            self._changed.set()

    @contextlib.asynccontextmanager
    async def _locked(self, span: range) -> AsyncIterator[None]:
        """Order a merge's copies and the guest's writes where they overlap."""
        earlier = [lock for lock, other in self._range_locks.items() if overlaps(span, other)]
        released = asyncio.Event()
        self._range_locks[released] = span
        try:
            for lock in earlier:
                await lock.wait()
            yield
        finally:
            del self._range_locks[released]
            released.set()

    async def resize(self, size_bytes: int) -> None:
        """Change the size of a disk without a parent. Requests wait meanwhile."""
        async with self._restructuring, self._held():
            await self.layers[0].resize(size_bytes)
            self.size_bytes = size_bytes

    # ---- checkpoints

    @property
    def is_merging(self) -> bool:
        """Whether a merge of the top layer has failed, and must be repeated before `add_layer`."""
        return self._merge_target is not None

    async def create_child(self, where: VhdPath) -> None:
        """Create an empty differencing disk of this one. Nothing may be written meanwhile."""
        top = self.layers[0]
        check_depth(where, len(self.layers) + 1)
        top.is_stamped = False  # if it is not added, further writes must invalidate the new file
        await create_layer(self._store, where, VhdKind.DIFFERENCING, top.size_bytes, top)

    async def add_layer(self, where: VhdPath) -> None:
        """Create a differencing disk on top, which gets all later writes. Idempotent."""
        async with self._restructuring, self._held():
            top = self.layers[0]
            if same_file(top.where, where):
                return
            if self._merge_target is not None:
                raise FileInUse(f"The merge of {top.where} was interrupted: repeat it first.")
            await self.create_child(where)
            layer = await self._open_writable(where)
            try:
                if await layer.allocated():
                    raise FileExists(f"{where} already exists and has data: {REMEDY}.")
            except BaseException:
                await layer.file.close()
                raise
            self.layers.insert(0, layer)

    async def merge_layer(
        self, where: VhdPath, children: Sequence[VhdPath] = (), on_progress: Progress | None = None
    ) -> None:
        """Merge a layer into its parent, and re-point the layer above it and `children`.

        The file stays, and opens its parent from then on. The parent must have no other children.
        After a failure or cancellation the disk is intact, and the call can be repeated.
        """
        async with self._restructuring:
            for index, layer in enumerate(self.layers):
                if same_file(layer.where, where):
                    await self._merge(index, on_progress)
                    break
            else:
                await self._check_merged(where)
            for index, (layer, parent) in enumerate(pairwise(self.layers)):
                if not same_file(layer.info.parent or where, parent.where):
                    await relink(await self._make_writable(index), parent)
                    await _record_if_possible(self._store, parent.where, layer.where)
            for child in children:
                if not any(same_file(child, layer.where) for layer in self.layers):
                    await self._skip_merged_parent(child)

    async def _merge(self, index: int, on_progress: Progress | None) -> None:
        if self.layers[index].link is None:
            raise BadParent(f"{self.layers[index].where} has no parent to merge into.")
        await self._store.check_no_children(self.layers[index + 1].where, self.layers[index].where)
        child = await self._make_writable(index)
        parent = await self._make_writable(index + 1)
        assert isinstance(child, SparseLayer), "only a sparse file has a parent"
        link = link_to(child.where, parent)
        if self._merge_target is not parent:  # else the file may already be marked as merged
            stamp = parent.footer.next_stamp(time.time())
            await parent.make_room(await child.allocated())  # a full volume must change nothing
            await child.relink(replace(link, stamps=(*link.stamps, stamp)))
            await parent.restamp(stamp)
            await self._copy_down(child, parent, on_progress)
        async with self._held():
            await parent.flush()
            await child.relink(replace(link_to(child.where, parent), is_merged=True))
            self.layers.remove(child)
            if self._merge_target is parent:
                self._merge_target = None
        await child.file.close()
        await self._store.forget_child(parent.where, child.where)

    async def _copy_down(self, child: Layer, parent: Layer, on_progress: Progress | None) -> None:
        is_top = child is self.layers[0]
        try:
            if is_top:
                async with self._held():
                    self._merge_target = parent
            ranges, done = await child.allocated(), 0
            total = sum(map(len, ranges))

            async def copy_chunk(part: range) -> None:
                async with self._locked(part):
                    content = memoryview(bytearray(len(part)))
                    await child.read_present(part.start, content)
                    await parent.write(part.start, [content])

            def on_copied(part: range) -> None:
                nonlocal done
                done += len(part)
                if on_progress is not None:
                    on_progress(done, total)

            parts = (part for span in ranges for part in split_range(span, CHUNK_BYTES))
            await copy_chunks(parts, copy_chunk, on_copied)
        except BaseException:
            if is_top:
                self._merge_target = None
            raise

    async def _check_merged(self, where: VhdPath) -> None:
        with contextlib.suppress(NoSuchFile):  # it was removed after an earlier call
            layer = await open_layer(self._store, where)
            await layer.file.close()
            if not layer.info.is_merged:
                raise BadParent(f"{where} is not a parent of {self.layers[0].where}.")

    async def _skip_merged_parent(self, where: VhdPath) -> None:
        chain = await open_chain(self._store, where, self._vm, self._epoch, keeps_content=True)
        async with chain:
            if len(chain.layers) > 1:
                await relink(chain.layers[0], chain.layers[1])
                await _record_if_possible(self._store, chain.layers[1].where, where)

    async def _make_writable(self, index: int) -> Layer:
        old = self.layers[index]
        if not old.is_writable:
            async with self._held():
                self.layers[index] = await self._open_writable(old.where)
            await old.file.close()
        return self.layers[index]

    async def _open_writable(self, where: VhdPath) -> Layer:
        layer = await open_layer(self._store, where, True, self._vm, self._epoch)
        if self._is_closed:
            await layer.file.close()
            raise NotReady(f"{self.layers[0].where} has been closed.")
        return layer


async def _record_if_possible(store: FileStore, parent: VhdPath, child: VhdPath) -> None:
    """Record a child that has data already. A full volume must not keep it from being used."""
    with contextlib.suppress(VolumeFull, VolumeReadOnly):
        await store.record_child(parent, child)


async def relink(child: Layer, parent: Layer) -> None:
    """Point `child` to where `parent` is, unless it does so already."""
    assert isinstance(child, SparseLayer), "only a sparse file has a parent"
    old, new = child.header.link, link_to(child.where, parent)
    assert old is not None, "only a differencing disk has a parent"
    if (old.uuid, old.locator) != (new.uuid, new.locator):
        await child.relink(replace(new, is_merged=old.is_merged))


def check_depth(top: VhdPath, depth: int) -> None:
    if depth > CHAIN_DEPTH_MAX:
        raise BadParent(
            f"The chain of {top} has more than {CHAIN_DEPTH_MAX} files: merge some of them."
        )


def check_identity(child: Layer, parent: Layer) -> None:
    """Raise `BadParent` unless `parent` is the disk that `child` was made from, unchanged."""
    link = child.link
    assert link is not None, "only a differencing disk has a parent"
    if parent.footer.uuid != link.uuid:
        problem = "is another disk than the one that it was made from"
    elif link.is_merged:
        return
    elif parent.size_bytes != child.size_bytes:
        problem = f"has changed: it has {parent.size_bytes} bytes, not {child.size_bytes}"
    elif link.stamps and parent.footer.stamp not in link.stamps:
        problem = "has changed: it was written after its child was made"
    else:
        return
    raise BadParent(
        f"The parent of {child.where}, {parent.where}, {problem}. Put the original back."
    )


async def open_chain(
    store: FileStore,
    where: VhdPath,
    vm: VmName = NO_VM,
    epoch: Epoch = NO_EPOCH,
    writable: bool = True,
    *,
    keeps_content: bool = False,
    parents: OpenParents | None = None,
) -> Chain:
    """Open a disk and, read-only, its parents. Merged files are skipped. No disk is changed.

    A parent of other disks is opened for writing only with `keeps_content`: the caller then has the
    file to itself, and may merge or relink it, but cannot write data. Raises `Damaged`, `BadParent`
    or `HasChildren`, and like `open_file`.
    """
    opened: list[Layer] = []
    try:
        opened.append(await open_layer(store, where, writable, vm, epoch))
        while (parent := opened[-1].info.parent) is not None:
            child = opened[-1]
            if any(same_file(parent, layer.where) for layer in opened):
                raise BadParent(f"The parents of {where} form a loop at {parent}: restore it.")
            check_depth(where, len(opened) + 1)
            store.check_parent(parent)
            is_top = all(layer.info.is_merged for layer in opened)
            access = (writable, vm, epoch) if is_top else (False, NO_VM, NO_EPOCH)
            ready = None if is_top or parents is None else parents.take(parent)
            try:
                opened.append(ready or await open_layer(store, parent, *access))
            except NoSuchFile:
                raise BadParent(
                    f"The parent of {child.where}, {parent}, is missing: put it back."
                ) from None
            check_identity(child, opened[-1])
        layers = [layer for layer in opened if not layer.info.is_merged]
        if writable and not keeps_content:
            await store.check_no_children(layers[0].where)
    except BaseException:
        for layer in opened:
            await layer.file.close()
        raise
    for layer in opened:
        if layer.info.is_merged:
            await layer.file.close()
    return Chain(store, layers, vm, epoch, keeps_content)

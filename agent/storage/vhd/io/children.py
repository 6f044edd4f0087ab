"""Records of a disk's children, which keep it from harm whatever the database says.

A VHD names its parent, but not its children. So each child has a small file beside its parent that
names it. The child's own header decides: a record whose child is gone, or has another parent, is
removed. A child that cannot be read counts, unless the coordinator says that it is gone.
"""

import contextlib
import posixpath
import random
from collections.abc import Collection
from typing import Protocol

from agent.storage.errors import BadParent, Damaged, DiskError, HasChildren, NoSuchFile, WrongKind
from agent.storage.io.progress import stall_timeout
from agent.storage.vhd.io.files import NO_EPOCH, NO_VM, FileStore, RawFile
from agent.storage.vhd.io.layer import describe, load_layer, read_sparse_headers
from agent.storage.vhd.io.read_ahead import ReadAhead
from agent.storage.vhd.locators import locator_of, resolve_locator, same_file
from protocol.advice import advise
from protocol.checkpoints.files import TREE_FILE, DamagedTree, is_checkpoint_file, parse_tree
from protocol.errors import ClusterError, NotReady
from protocol.messages import FolderEntry
from protocol.names import NO_VOLUME, NodeName, VolumeName
from protocol.naming import has_file
from protocol.vm_files import VhdPath, child_record_path, is_child_record_of, node_of

REQUEST_TIMEOUT_S = 5.0
"""A request to a volume that is offline waits for as long as the volume stays so."""

PRUNED_PER_RECORD = 2
"""How many older records are tested for each new one. More than one bounds their number."""

UNREACHABLE = (NotReady, DiskError, TimeoutError)


class RecordStore(FileStore, Protocol):
    async def entries(self, volume: VolumeName, path: str) -> tuple[FolderEntry, ...]: ...

    async def exists(self, volume: VolumeName, path: str) -> bool: ...

    async def read_text(self, volume: VolumeName, path: str) -> str | None: ...

    async def write_text(self, volume: VolumeName, path: str, text: str) -> None: ...


async def record_child(store: RecordStore, parent: VhdPath, child: VhdPath) -> None:
    """Record a child that exists. Idempotent."""
    locator = _locator(parent, child)
    path = child_record_path(parent.path, locator)
    records = await _list_records(store, parent)
    if has_file(records, path):
        return
    # A parent that is never written, such as a template, would keep those of all deleted clones.
    for record in random.sample(records, min(len(records), PRUNED_PER_RECORD)):
        other = await _read_record(store, parent, record)
        if other is None or other.volume != parent.volume:
            continue  # another volume may be offline
        if not await store.exists(other.volume, other.path):
            await _remove_record(store, parent, record)
    await store.write_text(parent.volume, path, locator)


async def forget_child(store: RecordStore, parent: VhdPath, child: VhdPath) -> None:
    """Remove the record of a disk that is no longer a child."""
    await _remove_record(store, parent, child_record_path(parent.path, _locator(parent, child)))


async def _remove_record(store: RecordStore, parent: VhdPath, record: str) -> None:
    """Remove a record if that can be done now. One that stays is removed by the next check."""
    with contextlib.suppress(ClusterError, TimeoutError):
        async with stall_timeout(REQUEST_TIMEOUT_S):
            await store.remove_file(parent.volume, record)


async def check_no_children(
    store: RecordStore,
    parent: VhdPath,
    other_than: VhdPath | None = None,
    nodes_without_children: Collection[NodeName] = (),
) -> None:
    """Raise `HasChildren` if a change to the file would, or might, destroy another disk.

    For `nodes_without_children`, see `VmSpec`.
    """
    for record in await _list_records(store, parent):
        child = await _read_record(store, parent, record)
        if child is None or (other_than is not None and same_file(child, other_than)):
            continue
        try:
            async with stall_timeout(REQUEST_TIMEOUT_S):
                is_child = await is_child_of(store, child, parent)
                if is_child and await _is_unused_layer(store, child):
                    continue  # its job may still commit, so the record stays
        except UNREACHABLE:
            is_child = may_exist(child, nodes_without_children)
            if is_child:
                raise _unreachable_child(parent, child) from None
        if is_child:
            raise _known_child(parent, child)
        await _remove_record(store, parent, record)


def may_exist(child: VhdPath, nodes_without_children: Collection[NodeName]) -> bool:
    """Return whether a recorded child that cannot be read counts."""
    node = node_of(child.volume)
    return node not in nodes_without_children if node else not nodes_without_children


def _known_child(parent: VhdPath, child: VhdPath) -> HasChildren:
    role = "a checkpoint's disk " if is_checkpoint_file(child.path) else ""
    return HasChildren(
        f"{parent} is the parent of {role}{child}, which a change would destroy: merge that "
        f"first, or use a copy of the parent (`{advise('vhd convert', parent, 'NEW_PATH')}`)."
    )


def _unreachable_child(parent: VhdPath, child: VhdPath) -> HasChildren:
    node = node_of(child.volume)
    remedy = f"have node {node} Up in the cluster" if node else f"bring {child.volume} online"
    return HasChildren(
        f"{parent} is recorded as the parent of {child}, which cannot be read now and which a "
        f"change would destroy: {remedy}, or use a copy of the parent "
        f"(`{advise('vhd convert', parent, 'NEW_PATH')}`)."
    )


def _locator(parent: VhdPath, child: VhdPath) -> str:
    """Name the child. On local storage the path is absolute, as locations can be nested."""
    origin = VhdPath(NO_VOLUME, parent.path) if node_of(parent.volume) else parent
    return locator_of(origin, child)


async def _list_records(store: RecordStore, parent: VhdPath) -> list[str]:
    folder = posixpath.dirname(parent.path)
    try:
        entries = await store.entries(parent.volume, folder)
    except (NoSuchFile, WrongKind):
        return []
    paths = (posixpath.join(folder, entry.name) for entry in entries if not entry.is_folder)
    return [path for path in paths if is_child_record_of(path, parent.path)]


async def _read_record(store: RecordStore, parent: VhdPath, record: str) -> VhdPath | None:
    """Return the child that a record names, or None if the record is gone or names no disk."""
    try:
        text = await store.read_text(parent.volume, record)
        return resolve_locator(parent, text) if text else None
    except (BadParent, UnicodeDecodeError):
        return None


async def is_child_of(store: RecordStore, child: VhdPath, parent: VhdPath) -> bool:
    """Return whether the header of `child` names `parent`, or is too damaged to tell."""
    try:
        file = await store.open_file(child.volume, child.path, NO_VM, NO_EPOCH, False)
    except (NoSuchFile, WrongKind):
        return False
    try:
        named = await _read_parent(file, child)
    except Damaged:
        return True  # it may yet be repaired
    finally:
        await file.close()
    return named is not None and same_file(named, parent)


async def _read_parent(file: RawFile, where: VhdPath) -> VhdPath | None:
    """Return the parent on which a file depends. A guest may be writing it. Raises `Damaged`."""
    try:
        footer, header, _ = await read_sparse_headers(await ReadAhead.of(file))
    except Damaged:
        await load_layer(file, where)  # succeeds only for a fixed disk, which has no such headers
        return None
    try:
        info = describe(where, file.size_bytes, footer, header)
    except BadParent:
        return None
    return None if info.is_merged else info.parent


async def _is_unused_layer(store: RecordStore, child: VhdPath) -> bool:
    """Return whether a checkpoint job has built this empty file, and has not committed it."""
    if not is_checkpoint_file(child.path):
        return False
    folder, name = posixpath.split(child.path)
    path = f"{folder}/{TREE_FILE}"
    try:
        text = await store.read_text(child.volume, path)
        layers = () if text is None else parse_tree(text, path).layers
    except (DamagedTree, UnicodeDecodeError):
        return False
    if has_file((layer.name for layer in layers), name):
        return False
    try:
        file = await store.open_file(child.volume, child.path, NO_VM, NO_EPOCH, False)
    except NoSuchFile:
        return True
    try:
        return not await (await load_layer(file, child)).allocated()
    except Damaged:
        return True  # its creation was interrupted
    finally:
        await file.close()

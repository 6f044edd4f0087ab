"""File system operations on a mounted volume. The owner is the only writer of its metadata.

Each operation validates its arguments, changes memory, and is then pending until `commit`. The
caller must hold every reply, even to a read, until all transactions that were pending or in flight
at the time of the request are on disk. After a failed transaction, remount.
"""

import dataclasses
from collections import Counter
from dataclasses import dataclass

from agent.storage.csv.preallocation import CONVERT_UNIT_BYTES
from agent.storage.csvfs import journal_records, paths
from agent.storage.csvfs.directory import ROOT, Grant, Metadata, Node
from agent.storage.csvfs.extents import BLOCK_BYTES, Extent, blocks_for, slice_extents, total_blocks
from agent.storage.csvfs.group_commit import Committer
from agent.storage.csvfs.transaction import Transaction
from agent.storage.errors import (
    BadRange,
    FileExists,
    FileInUse,
    FolderNotEmpty,
    NoSuchFile,
    NoSuchGrant,
    StaleEpoch,
    VolumeReadOnly,
    WrongKind,
)
from protocol.naming import file_key

SIZE_BYTES_MAX = 1 << 62


CONVERT_UNIT_BLOCKS = CONVERT_UNIT_BYTES // BLOCK_BYTES
"""Unwritten blocks are converted 1 MiB at a time.

One request then covers 256 random writes, and conversion splits a file into at most one extent per
MiB.
"""


@dataclass(frozen=True, slots=True)
class FileInfo:
    """An open file as its holder sees it. Unwritten extents read as zeros."""

    grant: int
    file: int
    size_bytes: int
    extents: tuple[Extent, ...]


@dataclass(frozen=True, slots=True)
class Entry:
    """A file or folder, as returned by `list` and `stat`."""

    name: str
    is_folder: bool
    size_bytes: int
    file: int
    epochs: dict[str, int]


class Filesystem:
    """A mounted volume, created by `recovery.mount`.

    A refused operation raises `VolumeError`. Offsets and lengths are in bytes within the file.
    """

    def __init__(self, committer: Committer) -> None:
        self.committer = committer
        self._first_own_grant = committer.metadata.next_grant

    @property
    def metadata(self) -> Metadata:
        return self.committer.metadata

    # ---- properties

    @property
    def read_only_reason(self) -> str | None:
        """The damage that made the volume read-only, or None if it is writable."""
        return self.committer.read_only_reason

    @property
    def size_bytes(self) -> int:
        return self.committer.superblock.data.blocks * BLOCK_BYTES

    @property
    def free_bytes(self) -> int:
        """Space available to the next `create`. Quarantined blocks do not count."""
        return self.committer.free.blocks * BLOCK_BYTES

    # ---- queries

    def list(self, path: str) -> tuple[Entry, ...]:
        node = self._find(path)
        if not node.is_folder:
            raise WrongKind(f"cannot list {path}: it is a file, not a folder")
        names = self.metadata.children[node.id]
        return tuple(_entry(self.metadata.nodes[names[name]]) for name in sorted(names))

    def stat(self, path: str) -> Entry:
        return _entry(self._find(path))

    def extents(self, path: str) -> tuple[Extent, ...]:
        return self._find_file(path).extents

    def exists(self, path: str) -> bool:
        try:
            self._find(path)
        except (NoSuchFile, WrongKind):
            return False
        return True

    # ---- changes to the directory tree

    def make_folder(self, path: str) -> int:
        parent, name = self._resolve_new_path(path)
        file = self.metadata.next_file
        self.committer.change(journal_records.FolderCreated(file, parent, name))
        return file

    def create(self, path: str, size_bytes: int = 0) -> int:
        """Create a file with all its blocks allocated. They read as zeros until written."""
        parent, name = self._resolve_new_path(path)
        _check_size(size_bytes)
        extents = self.committer.free.choose(blocks_for(size_bytes))
        file = self.metadata.next_file
        self.committer.change(journal_records.FileCreated(file, parent, name, size_bytes, extents))
        return file

    def delete(self, path: str, allow_open: bool = False) -> None:
        """Delete a file or an empty folder.

        An open file needs `allow_open`, and its blocks are quarantined until it is closed.
        """
        node = self._find(path)
        if node.id == ROOT:
            raise WrongKind("cannot delete /, the root of the volume")
        self._refuse_if_open(path, node, allow_open)
        if self.metadata.children.get(node.id):
            raise FolderNotEmpty(f"folder {path} is not empty, so it stays")
        self.committer.change(journal_records.Deleted(node.id))

    def rename(self, path: str, to: str, replace: bool = False) -> None:
        """Rename a file or folder. With `replace`, atomically replace an existing file at `to`."""
        node = self._find(path)
        if node.id == ROOT:
            raise WrongKind("cannot rename /, the root of the volume")
        folder, name = self._resolve_parent(to)
        if node.is_folder:
            ancestor = folder
            while ancestor.id != ROOT:
                if ancestor.id == node.id:
                    raise BadRange(f"cannot move {path} into itself, to {to}")
                ancestor = self.metadata.nodes[ancestor.parent]
        replaced = self.metadata.children[folder.id].get(file_key(name), 0)
        if replaced == node.id:
            replaced = 0
        if replaced:
            other = self.metadata.nodes[replaced]
            if not replace or other.is_folder or node.is_folder:
                raise FileExists(f"{to} already exists")
            self._refuse_if_open(to, other, False)
        self.committer.change(journal_records.Moved(node.id, folder.id, name, replaced))

    def grow(self, path: str, size_bytes: int) -> None:
        """Extend a file. The added range reads as zeros."""
        node = self._find_file(path)
        _check_size(size_bytes)
        if size_bytes < node.size_bytes:
            raise BadRange(f"{path} already has {node.size_bytes} bytes: truncate it instead")
        more = blocks_for(size_bytes) - total_blocks(node.extents)
        after = node.extents[-1].end if node.extents else None
        extents = self.committer.free.choose(more, after)
        self.committer.change(journal_records.Grown(node.id, size_bytes, extents))

    def truncate(self, path: str, size_bytes: int) -> None:
        """Shrink a file to whole blocks. A partial block would expose old data after `grow`."""
        node = self._find_file(path)
        _check_size(size_bytes)
        if size_bytes > node.size_bytes:
            raise BadRange(f"{path} has only {node.size_bytes} bytes: grow it instead")
        if size_bytes % BLOCK_BYTES and size_bytes != node.size_bytes:
            raise BadRange(
                f"cannot truncate to {size_bytes} bytes: the size must be a multiple of "
                f"{BLOCK_BYTES}"
            )
        self.committer.change(journal_records.Truncated(node.id, size_bytes))

    # ---- commit

    @property
    def is_batch_full(self) -> bool:
        """Whether the caller should commit before the next operation."""
        return self.committer.is_batch_full

    def commit(self) -> Transaction:
        """Return all pending changes as one transaction, which is empty if there are none."""
        return self.committer.commit()

    # ---- helpers for tree changes

    def _resolve_new_path(self, path: str) -> tuple[int, str]:
        folder, name = self._resolve_parent(path)
        if file_key(name) in self.metadata.children[folder.id]:
            raise FileExists(f"{path} already exists")
        return folder.id, name

    def _resolve_parent(self, path: str) -> tuple[Node, str]:
        names = paths.split_path(path)
        if not names:
            raise FileExists("/ is the root of the volume and always exists")
        return self._walk(path, names[:-1], wants_folder=True), names[-1]

    def _refuse_if_open(self, path: str, node: Node, allow_open: bool) -> None:
        held = sorted(self.metadata.grants_of.get(node.id, ()))
        if held and not allow_open:
            holder = self.metadata.grants[held[0]].holder
            raise FileInUse(f"{path} is open on {holder}: close it there first")

    # ---- grants: which holder may use which blocks
    #
    # Grants are journaled, so the next owner knows whom to wait for before it reuses the blocks.

    def open(
        self, path: str, holder: str, writable: bool = False, vm: str | None = None, epoch: int = 0
    ) -> FileInfo:
        """Open a file and issue a grant to `holder`.

        Raises `StaleEpoch` if `vm` has opened the file at a newer epoch, and `FileInUse` if
        `writable` is set and another VM has it open for writing. Without `vm`, the epoch is not
        checked.
        """
        node = self._find_file(path)
        if vm and epoch < (newest_epoch := node.epochs.get(vm, 0)):
            raise StaleEpoch(
                f"stale epoch {epoch}: {vm} has opened {path} at epoch {newest_epoch}, so the VM "
                "now runs elsewhere"
            )
        if writable and (other := self._other_writer(node, vm or "")):
            raise FileInUse(
                f"{path} is open for writing on {other.holder} by {other.vm or 'the agent'}: "
                "close it there first"
            )
        record = journal_records.Granted(
            self.metadata.next_grant, node.id, holder, writable, vm or "", epoch
        )
        if self.committer.read_only_reason is not None and not writable:
            self.metadata.apply(record)  # no blocks can be freed, so the grant needs no journaling
        else:
            self.committer.change(record)
        return FileInfo(record.grant, node.id, node.size_bytes, node.extents)

    def file_info(self, grant: int) -> FileInfo:
        """Return the current size and extents of an open file."""
        node = self._granted_file(self._current_grant(grant))
        return FileInfo(grant, node.id, node.size_bytes, node.extents)

    def close(self, grant: int) -> None:
        """Return a grant, even one with a stale epoch. The holder must have stopped writing."""
        self._grant(grant)
        if self.committer.read_only_reason is not None:
            self.metadata.apply(journal_records.GrantReturned(grant))
        else:
            self.committer.change(journal_records.GrantReturned(grant))

    def superseded_by(self, grant: int) -> tuple[int, ...]:
        """Return the grants that earlier owners gave for the same request as `grant`.

        A holder reopens its files at each new owner, and returns the old grants. It cannot return
        one whose reply was lost, which would keep the file open for as long as the holder lives.
        """
        if (new := self.metadata.grants.get(grant)) is None:
            return ()
        return tuple(
            old
            for old in sorted(self.metadata.grants_of.get(new.file, ()))
            if old < self._first_own_grant
            and self.metadata.grants[old] == dataclasses.replace(new, id=old)
        )

    def fence(self, holder: str) -> int:
        """Revoke all grants of a holder that can no longer write, and return their number."""
        held = sum(grant.holder == holder for grant in self.metadata.grants.values())
        if held and self.committer.read_only_reason is not None:
            self.metadata.apply(journal_records.Fenced(holder))
        elif held:
            self.committer.change(journal_records.Fenced(holder))
        return held

    def holders(self) -> dict[str, int]:
        """Return the number of grants per holder."""
        return dict(Counter(grant.holder for grant in self.metadata.grants.values()))

    def convert(self, grant: int, offset: int, length_bytes: int) -> tuple[Extent, ...]:
        """Convert unwritten blocks before a holder's first write to them.

        The range is rounded out to whole MiBs, and its unwritten blocks are zeroed and marked as
        written. Data that the holder wrote there without marking it is zeroed too.
        """
        node = self._writable_file(grant, offset, length_bytes)
        total = total_blocks(node.extents)
        low = offset // BLOCK_BYTES // CONVERT_UNIT_BLOCKS * CONVERT_UNIT_BLOCKS
        high = -(-blocks_for(offset + length_bytes) // CONVERT_UNIT_BLOCKS) * CONVERT_UNIT_BLOCKS
        count = min(high, total) - low
        touched = slice_extents(node.extents, low, count)
        unwritten = tuple(extent for extent in touched if not extent.written)
        if length_bytes and unwritten:
            self.committer.change(journal_records.MarkedWritten(node.id, low, count), unwritten)
        return node.extents

    def mark_written(self, grant: int, offset: int, length_bytes: int) -> tuple[Extent, ...]:
        """Mark blocks as written, once the holder's writes to them are on stable storage."""
        node = self._writable_file(grant, offset, length_bytes)
        end = offset + length_bytes
        if offset % BLOCK_BYTES or (end % BLOCK_BYTES and end != node.size_bytes):
            raise BadRange(
                f"the range {offset} to {end} is not aligned to {BLOCK_BYTES}-byte blocks"
            )
        first, count = offset // BLOCK_BYTES, blocks_for(length_bytes)
        if not all(extent.written for extent in slice_extents(node.extents, first, count)):
            self.committer.change(journal_records.MarkedWritten(node.id, first, count))
        return node.extents

    # ---- checks

    def _other_writer(self, node: Node, vm: str) -> Grant | None:
        for id in sorted(self.metadata.grants_of.get(node.id, ())):
            grant = self.metadata.grants[id]
            if grant.writable and grant.vm != vm:
                return grant
        return None

    def _grant(self, grant: int) -> Grant:
        if grant not in self.metadata.grants:
            raise NoSuchGrant(f"unknown grant {grant}: reopen the file")
        return self.metadata.grants[grant]

    def _granted_file(self, grant: Grant) -> Node:
        if grant.file not in self.metadata.nodes:
            raise NoSuchFile("the file was deleted while it was open: close it")
        return self.metadata.nodes[grant.file]

    def _current_grant(self, id: int) -> Grant:
        """Return the grant. Raises `StaleEpoch` if its VM has reopened the file since."""
        grant = self._grant(id)
        newest = self._granted_file(grant).epochs.get(grant.vm, 0) if grant.vm else 0
        if grant.vm and grant.epoch < newest:
            raise StaleEpoch(
                f"stale epoch {grant.epoch}: {grant.vm} reopened the file at epoch {newest}; this "
                "handle can only be closed"
            )
        return grant

    def _writable_file(self, id: int, offset: int, length_bytes: int) -> Node:
        grant = self._current_grant(id)
        node = self._granted_file(grant)
        if self.committer.read_only_reason is not None:
            raise VolumeReadOnly(self.committer.read_only_reason)
        if not grant.writable:
            raise FileInUse(f"grant {id} is read-only: open the file for writing")
        if offset < 0 or length_bytes < 0 or offset + length_bytes > node.size_bytes:
            raise BadRange(
                f"{length_bytes} bytes at offset {offset} do not fit in a file of "
                f"{node.size_bytes} bytes"
            )
        return node

    # ---- path lookup

    def _find(self, path: str) -> Node:
        return self._walk(path, paths.split_path(path))

    def _find_file(self, path: str) -> Node:
        node = self._find(path)
        if node.is_folder:
            raise WrongKind(f"{path} is a folder, not a file")
        return node

    def _walk(self, path: str, names: tuple[str, ...], wants_folder: bool = False) -> Node:
        node = self.metadata.nodes[ROOT]
        for name in names:
            if not node.is_folder:
                raise WrongKind(f"{node.name!r} in {path} is a file, not a folder")
            id = self.metadata.children[node.id].get(file_key(name))
            if id is None:
                raise NoSuchFile(f"{name!r} in {path} does not exist")
            node = self.metadata.nodes[id]
        if wants_folder and not node.is_folder:
            raise WrongKind(f"{node.name!r} in {path} is a file, not a folder")
        return node


def _check_size(size_bytes: int) -> None:
    if not 0 <= size_bytes <= SIZE_BYTES_MAX:
        raise BadRange(f"invalid file size: {size_bytes} bytes")


def _entry(node: Node) -> Entry:
    return Entry(node.name, node.is_folder, node.size_bytes, node.id, dict(node.epochs))

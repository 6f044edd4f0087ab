"""A mounted volume, as its owner has it: the only writer of its metadata.

Each operation checks everything first, then changes memory and is *pending* until `commit`. An
answer, also one that only reads, goes out when every transaction that was pending or under way
when it was asked is on the disk. After a transaction that failed, mount anew.
"""

from collections import Counter
from dataclasses import dataclass

from agent.storage.csv.preallocation import PIECE_BYTES
from agent.storage.csvfs import journal_records, paths
from agent.storage.csvfs.directory import ROOT, Grant, Metadata, Node
from agent.storage.csvfs.extents import BLOCK_BYTES, Extent, blocks_for, part, total_blocks
from agent.storage.csvfs.group_commit import Committer
from agent.storage.csvfs.paths import folded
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

SIZE_BYTES_MAX = 1 << 62


PIECE_BLOCKS = PIECE_BYTES // BLOCK_BYTES
"""First writes are prepared a MiB at a time: one question for 256 random writes, and a file is
never in more pieces than MiBs because of them."""


@dataclass(frozen=True, slots=True)
class Opened:
    """What a holder gets; extents that are not written read as zeros."""

    grant: int
    file: int
    size_bytes: int
    extents: tuple[Extent, ...]


@dataclass(frozen=True, slots=True)
class Entry:
    """A file or folder as `list` and `stat` show it."""

    name: str
    is_folder: bool
    size_bytes: int
    file: int
    epochs: dict[str, int]


class Filesystem:
    """Made by a mount; see `recovery`. What is refused raises a `VolumeError`. Offsets and lengths
    are in bytes of the file.
    """

    def __init__(self, committer: Committer) -> None:
        self.committer = committer

    @property
    def metadata(self) -> Metadata:
        return self.committer.metadata

    # ---- what it is

    @property
    def read_only_because(self) -> str | None:
        """A sentence if the volume is damaged and only reading is allowed."""
        return self.committer.read_only_because

    @property
    def size_bytes(self) -> int:
        return self.committer.superblock.data.blocks * BLOCK_BYTES

    @property
    def free_bytes(self) -> int:
        """What the next `create` can have; quarantine is not free."""
        return self.committer.free.blocks * BLOCK_BYTES

    # ---- looking

    def list(self, path: str) -> tuple[Entry, ...]:
        node = self._find(path)
        if not node.is_folder:
            raise WrongKind(f"{path} is a file: only a folder has a list")
        names = self.metadata.children[node.id]
        return tuple(_entry(self.metadata.nodes[names[name]]) for name in sorted(names))

    def stat(self, path: str) -> Entry:
        return _entry(self._find(path))

    def exists(self, path: str) -> bool:
        try:
            self._find(path)
        except (NoSuchFile, WrongKind):
            return False
        return True

    # ---- changing the tree

    def make_folder(self, path: str) -> int:
        parent, name = self._new_place(path)
        file = self.metadata.next_file
        self.committer.change(journal_records.FolderMade(file, parent, name))
        return file

    def create(self, path: str, size_bytes: int = 0) -> int:
        """All blocks are allocated and read as zeros until they are written."""
        parent, name = self._new_place(path)
        _check_size(size_bytes)
        extents = self.committer.free.choose(blocks_for(size_bytes))
        file = self.metadata.next_file
        self.committer.change(journal_records.FileMade(file, parent, name, size_bytes, extents))
        return file

    def delete(self, path: str, even_open: bool = False) -> None:
        """A file that is open goes only if asked; its blocks stay in quarantine meanwhile."""
        node = self._find(path)
        if node.id == ROOT:
            raise WrongKind("/ is the root of the volume and stays")
        self._refuse_if_open(path, node, even_open)
        if self.metadata.children.get(node.id):
            raise FolderNotEmpty(f"the folder {path} is not empty: delete what is in it first")
        self.committer.change(journal_records.Deleted(node.id))

    def rename(self, path: str, to: str, replace: bool = False) -> None:
        """`replace`: a file that has the new name goes in the same instant."""
        node = self._find(path)
        if node.id == ROOT:
            raise WrongKind("/ is the root of the volume and stays")
        folder, name = self._parent_of(to)
        if node.is_folder:
            above = folder
            while above.id != ROOT:
                if above.id == node.id:
                    raise BadRange(f"{to} lies inside of {path}, which cannot move into itself")
                above = self.metadata.nodes[above.parent]
        replaced = self.metadata.children[folder.id].get(folded(name), 0)
        if replaced == node.id:
            replaced = 0
        if replaced:
            other = self.metadata.nodes[replaced]
            if not replace or other.is_folder or node.is_folder:
                raise FileExists(f"{to} is there already")
            self._refuse_if_open(to, other, False)
        self.committer.change(journal_records.Moved(node.id, folder.id, name, replaced))

    def grow(self, path: str, size_bytes: int) -> None:
        """What is added reads as zeros."""
        node = self._find_file(path)
        _check_size(size_bytes)
        if size_bytes < node.size_bytes:
            raise BadRange(f"{path} has {node.size_bytes} bytes already: truncate it instead")
        more = blocks_for(size_bytes) - total_blocks(node.extents)
        after = node.extents[-1].end if node.extents else None
        extents = self.committer.free.choose(more, after)
        self.committer.change(journal_records.Grown(node.id, size_bytes, extents))

    def truncate(self, path: str, size_bytes: int) -> None:
        """To whole blocks: the rest of a cut block would keep old bytes for a later `grow`."""
        node = self._find_file(path)
        _check_size(size_bytes)
        if size_bytes > node.size_bytes:
            raise BadRange(f"{path} has only {node.size_bytes} bytes: grow it instead")
        if size_bytes % BLOCK_BYTES and size_bytes != node.size_bytes:
            raise BadRange(f"{size_bytes} bytes end inside of a block of {BLOCK_BYTES}")
        self.committer.change(journal_records.Truncated(node.id, size_bytes))

    # ---- to the disk

    @property
    def is_batch_full(self) -> bool:
        """Commit before more is asked."""
        return self.committer.is_batch_full

    def commit(self) -> Transaction:
        """Everything pending as one transaction; it is empty if nothing is."""
        return self.committer.commit()

    # ---- finding

    def _new_place(self, path: str) -> tuple[int, str]:
        folder, name = self._parent_of(path)
        if folded(name) in self.metadata.children[folder.id]:
            raise FileExists(f"{path} is there already")
        return folder.id, name

    def _parent_of(self, path: str) -> tuple[Node, str]:
        names = paths.parts(path)
        if not names:
            raise FileExists("/ is the root of the volume: it is always there")
        return self._walk(path, names[:-1], wants_folder=True), names[-1]

    def _refuse_if_open(self, path: str, node: Node, even_open: bool) -> None:
        held = sorted(self.metadata.grants_of.get(node.id, ()))
        if held and not even_open:
            holder = self.metadata.grants[held[0]].holder
            raise FileInUse(f"{path} is open at {holder}: close it there first")

    # ---- grants: which holder may use which blocks
    #
    # Grants are journaled, so the next owner knows whom to wait for before it reuses the blocks.

    def open(
        self, path: str, holder: str, writable: bool = False, vm: str | None = None, epoch: int = 0
    ) -> Opened:
        """Refused under an older epoch than the VM has opened the file with before, and for writing
        while another VM can write to it. Without `vm` no epoch stands behind it."""
        node = self._find_file(path)
        if vm and epoch < (known := node.epochs.get(vm, 0)):
            raise StaleEpoch(
                f"{path} was opened by {vm} under epoch {known}; {epoch} is older, so that the VM"
                " runs elsewhere now"
            )
        if writable and (other := self._other_writer(node, vm or "")):
            raise FileInUse(
                f"{path} is open for writing at {other.holder} by {other.vm or 'no VM'}:"
                " close it there first"
            )
        given = journal_records.Granted(
            self.metadata.next_grant, node.id, holder, writable, vm or "", epoch
        )
        if self.committer.read_only_because is not None and not writable:
            self.metadata.apply(given)  # nothing can be freed, so nothing need be remembered
        else:
            self.committer.change(given)
        return Opened(given.grant, node.id, node.size_bytes, node.extents)

    def look(self, grant: int) -> Opened:
        """The file as it is now."""
        node = self._file_of(self._valid(grant))
        return Opened(grant, node.id, node.size_bytes, node.extents)

    def close(self, grant: int) -> None:
        """Allowed under any epoch. The holder writes nothing more under this grant."""
        self._grant(grant)
        if self.committer.read_only_because is not None:
            self.metadata.apply(journal_records.Returned(grant))
        else:
            self.committer.change(journal_records.Returned(grant))

    def fence(self, holder: str) -> int:
        """Take all grants of a holder that can no longer write to the disk; how many it had."""
        held = sum(grant.holder == holder for grant in self.metadata.grants.values())
        if held and self.committer.read_only_because is not None:
            self.metadata.apply(journal_records.Fenced(holder))
        elif held:
            self.committer.change(journal_records.Fenced(holder))
        return held

    def holders(self) -> dict[str, int]:
        """How many grants each holder has."""
        return dict(Counter(grant.holder for grant in self.metadata.grants.values()))

    def convert(self, grant: int, offset: int, length_bytes: int) -> tuple[Extent, ...]:
        """Before a holder's first write there: whole MiBs around the range are zeroed and written
        from then on. What the holder has written there without telling would be zeroed, too."""
        node = self._writable(grant, offset, length_bytes)
        whole = total_blocks(node.extents)
        low = offset // BLOCK_BYTES // PIECE_BLOCKS * PIECE_BLOCKS
        high = -(-blocks_for(offset + length_bytes) // PIECE_BLOCKS) * PIECE_BLOCKS
        count = min(high, whole) - low
        touched = part(node.extents, low, count)
        unwritten = tuple(extent for extent in touched if not extent.written)
        if length_bytes and unwritten:
            self.committer.change(journal_records.BecameWritten(node.id, low, count), unwritten)
        return node.extents

    def mark_written(self, grant: int, offset: int, length_bytes: int) -> tuple[Extent, ...]:
        """After a holder's writes of exactly these blocks are on stable storage."""
        node = self._writable(grant, offset, length_bytes)
        end = offset + length_bytes
        if offset % BLOCK_BYTES or (end % BLOCK_BYTES and end != node.size_bytes):
            raise BadRange(f"{offset} to {end} are not whole blocks of {BLOCK_BYTES} bytes")
        first, count = offset // BLOCK_BYTES, blocks_for(length_bytes)
        if not all(extent.written for extent in part(node.extents, first, count)):
            self.committer.change(journal_records.BecameWritten(node.id, first, count))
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
            raise NoSuchGrant(f"nobody has grant {grant}: open the file again")
        return self.metadata.grants[grant]

    def _file_of(self, grant: Grant) -> Node:
        if grant.file not in self.metadata.nodes:
            raise NoSuchFile("the file was deleted while it was open: close it")
        return self.metadata.nodes[grant.file]

    def _valid(self, id: int) -> Grant:
        """A grant whose epoch is not of the past."""
        grant = self._grant(id)
        newest = self._file_of(grant).epochs.get(grant.vm, 0) if grant.vm else 0
        if grant.vm and grant.epoch < newest:
            raise StaleEpoch(
                f"{grant.vm} has opened the file under epoch {newest} since; {grant.epoch} may"
                " only close it"
            )
        return grant

    def _writable(self, id: int, offset: int, length_bytes: int) -> Node:
        grant = self._valid(id)
        node = self._file_of(grant)
        if self.committer.read_only_because is not None:
            raise VolumeReadOnly(self.committer.read_only_because)
        if not grant.writable:
            raise FileInUse(f"grant {id} is for reading only: open the file for writing")
        if offset < 0 or length_bytes < 0 or offset + length_bytes > node.size_bytes:
            raise BadRange(
                f"{length_bytes} bytes at {offset} are not inside of {node.size_bytes} bytes"
            )
        return node

    # ---- finding

    def _find(self, path: str) -> Node:
        return self._walk(path, paths.parts(path))

    def _find_file(self, path: str) -> Node:
        node = self._find(path)
        if node.is_folder:
            raise WrongKind(f"{path} is a folder: a file is wanted")
        return node

    def _walk(self, path: str, names: tuple[str, ...], wants_folder: bool = False) -> Node:
        node = self.metadata.nodes[ROOT]
        for name in names:
            if not node.is_folder:
                raise WrongKind(f"{node.name!r} in {path} is a file: it has nothing in it")
            id = self.metadata.children[node.id].get(paths.folded(name))
            if id is None:
                raise NoSuchFile(f"there is no {name!r} in {path}")
            node = self.metadata.nodes[id]
        if wants_folder and not node.is_folder:
            raise WrongKind(f"{node.name!r} in {path} is a file: it has nothing in it")
        return node


def _check_size(size_bytes: int) -> None:
    if not 0 <= size_bytes <= SIZE_BYTES_MAX:
        raise BadRange(f"a file cannot have {size_bytes} bytes")


def _entry(node: Node) -> Entry:
    return Entry(node.name, node.is_folder, node.size_bytes, node.id, dict(node.epochs))

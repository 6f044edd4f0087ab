"""A volume's in-memory metadata: folders, files, grants and quarantined blocks.

Every change goes through `Metadata.apply`, both on the serving owner and during journal replay, so
a replay reproduces the owner's state.
"""

from collections.abc import Iterator
from dataclasses import dataclass, field

from agent.storage.csvfs import journal_records
from agent.storage.csvfs.extents import (
    Extent,
    blocks_for,
    merge_extents,
    slice_extents,
    total_blocks,
    with_written,
)
from agent.storage.csvfs.journal_records import Change
from agent.storage.errors import Damaged
from protocol.naming import file_key

ROOT = 1

EXTENT_COST, EPOCH_COST, NODE_COST, GRANT_COST, QUARANTINE_COST = 24, 24, 64, 72, 24
"""Upper bounds on the size of each item in a checkpoint, in bytes."""


@dataclass(slots=True)
class Node:
    """A file or a folder."""

    id: int
    parent: int
    name: str
    is_folder: bool
    size_bytes: int = 0
    extents: tuple[Extent, ...] = ()
    epochs: dict[str, int] = field(default_factory=dict)
    """The highest epoch at which each VM has opened the file. Entries are never removed."""

    @property
    def cost_bytes(self) -> int:
        epochs = sum(EPOCH_COST + len(vm.encode()) for vm in self.epochs)
        return NODE_COST + len(self.name.encode()) + EXTENT_COST * len(self.extents) + epochs


@dataclass(frozen=True, slots=True)
class Grant:
    """Permission for `holder` to use the extents of `file` until it closes it or is fenced."""

    id: int
    file: int
    holder: str
    writable: bool
    vm: str
    epoch: int

    @property
    def cost_bytes(self) -> int:
        return GRANT_COST + len(self.holder.encode()) + len(self.vm.encode())


@dataclass(slots=True)
class Quarantine:
    """Blocks removed from a file that the holders of the `waiting` grants may still write to."""

    extents: tuple[Extent, ...]
    waiting: set[int]

    @property
    def cost_bytes(self) -> int:
        return QUARANTINE_COST + EXTENT_COST * len(self.extents)


@dataclass(frozen=True, slots=True)
class SpaceDelta:
    """The effect of a change on free space."""

    allocated: tuple[Extent, ...] = ()
    freed: tuple[Extent, ...] = ()


class Metadata:
    """Everything that a checkpoint stores."""

    def __init__(self) -> None:
        self.nodes: dict[int, Node] = {ROOT: Node(ROOT, 0, "", True)}
        self.children: dict[int, dict[str, int]] = {ROOT: {}}
        self.grants: dict[int, Grant] = {}
        self.grants_of: dict[int, set[int]] = {}
        self.quarantine: list[Quarantine] = []
        self.next_file = ROOT + 1
        self.next_grant = 1
        self.cost_bytes = NODE_COST * 2

    def used(self) -> Iterator[Extent]:
        """Yield all extents that are not free."""
        for node in self.nodes.values():
            yield from node.extents
        for entry in self.quarantine:
            yield from entry.extents

    def apply(self, change: Change) -> SpaceDelta:
        """Apply a change. Raises `Damaged` if it is inconsistent with the current metadata."""
        match change:
            case journal_records.FolderCreated(file, parent, name):
                self._add(Node(file, parent, name, True))
            case journal_records.FileCreated(file, parent, name, size_bytes, extents):
                self._add(Node(file, parent, name, False, size_bytes, merge_extents(extents)))
                return SpaceDelta(allocated=extents)
            case journal_records.Deleted(file):
                return self._delete(self._node(file))
            case journal_records.Moved():
                return self._move(change)
            case journal_records.Grown(file, size_bytes, extents):
                node = self._file(file)
                self._set_extents(node, size_bytes, merge_extents([*node.extents, *extents]))
                return SpaceDelta(allocated=extents)
            case journal_records.Truncated(file, size_bytes):
                return self._truncate(self._file(file), size_bytes)
            case journal_records.MarkedWritten(file, first, blocks):
                node = self._file(file)
                self._set_extents(node, node.size_bytes, with_written(node.extents, first, blocks))
            case journal_records.Granted():
                self._grant(change)
            case journal_records.GrantReturned(grant):
                if grant not in self.grants:
                    raise Damaged(f"the journal returns unknown grant {grant}")
                return self._return_grants([grant])
            case journal_records.Fenced(holder):
                held = [grant.id for grant in self.grants.values() if grant.holder == holder]
                return self._return_grants(held)
            case journal_records.LeaksRepaired():
                return self._repair_leaks()
        return SpaceDelta()

    # ---- directory tree

    def _node(self, file: int) -> Node:
        if file not in self.nodes or file == ROOT:
            raise Damaged(f"the journal changes unknown file {file}")
        return self.nodes[file]

    def _file(self, file: int) -> Node:
        node = self._node(file)
        if node.is_folder:
            raise Damaged(f"the journal treats folder {file} as a file")
        return node

    def _entries_for_insert(self, parent: int, name: str) -> dict[str, int]:
        """Return the entries of folder `parent`, after checking that `name` is unused."""
        if parent not in self.children:
            raise Damaged(f"the journal puts {name!r} into unknown folder {parent}")
        if file_key(name) in self.children[parent]:
            raise Damaged(f"the journal creates {name!r} twice")
        return self.children[parent]

    def _add(self, node: Node) -> None:
        names = self._entries_for_insert(node.parent, node.name)
        if node.id in self.nodes:
            raise Damaged(f"the journal creates file {node.id} twice")
        self.nodes[node.id] = node
        names[file_key(node.name)] = node.id
        if node.is_folder:
            self.children[node.id] = {}
        self.next_file = max(self.next_file, node.id + 1)
        self.cost_bytes += node.cost_bytes

    def _delete(self, node: Node) -> SpaceDelta:
        if self.children.get(node.id):
            raise Damaged(f"the journal deletes folder {node.id}, which is not empty")
        del self.nodes[node.id]
        self.children.pop(node.id, None)
        self.children.get(node.parent, {}).pop(file_key(node.name), None)
        self.cost_bytes -= node.cost_bytes
        return self._free(node.id, node.extents)

    def _move(self, change: journal_records.Moved) -> SpaceDelta:
        node, delta = self._node(change.file), SpaceDelta()
        if change.replaced:
            delta = self._delete(self._file(change.replaced))
        before = self.children.get(node.parent, {})
        if before.get(file_key(node.name)) == node.id:
            del before[file_key(node.name)]
        names = self._entries_for_insert(change.parent, change.name)
        self.cost_bytes -= node.cost_bytes
        node.parent, node.name = change.parent, change.name
        self.cost_bytes += node.cost_bytes
        names[file_key(change.name)] = node.id
        return delta

    # ---- blocks

    def _set_extents(self, node: Node, size_bytes: int, extents: tuple[Extent, ...]) -> None:
        self.cost_bytes -= node.cost_bytes
        node.size_bytes, node.extents = size_bytes, extents
        self.cost_bytes += node.cost_bytes

    def _truncate(self, node: Node, size_bytes: int) -> SpaceDelta:
        kept, total = blocks_for(size_bytes), total_blocks(node.extents)
        cut = slice_extents(node.extents, kept, max(0, total - kept))
        self._set_extents(node, size_bytes, slice_extents(node.extents, 0, kept))
        return self._free(node.id, cut)

    def _free(self, file: int, extents: tuple[Extent, ...]) -> SpaceDelta:
        waiting = self.grants_of.get(file)
        if not extents or not waiting:
            return SpaceDelta(freed=extents)
        entry = Quarantine(extents, set(waiting))
        self.quarantine.append(entry)
        self.cost_bytes += entry.cost_bytes + 9 * len(waiting)
        return SpaceDelta()

    # ---- grants

    def _grant(self, change: journal_records.Granted) -> None:
        node = self._file(change.file)
        if change.grant in self.grants:
            raise Damaged(f"the journal issues grant {change.grant} twice")
        self.cost_bytes -= node.cost_bytes
        if change.vm:
            node.epochs[change.vm] = max(change.epoch, node.epochs.get(change.vm, 0))
        self.cost_bytes += node.cost_bytes
        self.add_grant(
            Grant(
                change.grant,
                change.file,
                change.holder,
                change.writable,
                change.vm,
                change.epoch,
            )
        )

    def add_grant(self, grant: Grant) -> None:
        self.grants[grant.id] = grant
        self.grants_of.setdefault(grant.file, set()).add(grant.id)
        self.next_grant = max(self.next_grant, grant.id + 1)
        self.cost_bytes += grant.cost_bytes

    def _return_grants(self, grants: list[int]) -> SpaceDelta:
        for id in grants:
            grant = self.grants.pop(id)
            self.cost_bytes -= grant.cost_bytes
            remaining = self.grants_of[grant.file]
            remaining.discard(id)
            if not remaining:
                del self.grants_of[grant.file]
        for entry in self.quarantine:
            before = len(entry.waiting)
            entry.waiting.difference_update(grants)
            self.cost_bytes -= 9 * (before - len(entry.waiting))
        return self._release_quarantine()

    def _repair_leaks(self) -> SpaceDelta:
        for entry in self.quarantine:
            before = len(entry.waiting)
            entry.waiting &= self.grants.keys()
            self.cost_bytes -= 9 * (before - len(entry.waiting))
        return self._release_quarantine()

    def _release_quarantine(self) -> SpaceDelta:
        released = [entry for entry in self.quarantine if not entry.waiting]
        if not released:
            return SpaceDelta()
        self.quarantine = [entry for entry in self.quarantine if entry.waiting]
        self.cost_bytes -= sum(entry.cost_bytes for entry in released)
        return SpaceDelta(freed=tuple(extent for entry in released for extent in entry.extents))

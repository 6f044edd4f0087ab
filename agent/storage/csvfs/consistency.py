"""Consistency checks of a volume's metadata. A mount runs them before it allows writes."""

from collections.abc import Iterator
from dataclasses import dataclass

from agent.storage.csvfs.directory import ROOT, Metadata, Node
from agent.storage.csvfs.extents import Extent, blocks_for, total_blocks
from agent.storage.csvfs.layout import Superblock
from agent.storage.csvfs.paths import check_name, folded
from agent.storage.errors import BadName
from protocol.units import plural


@dataclass(frozen=True, slots=True)
class Finding:
    """One inconsistency. `harmful` means that further writes could lose data."""

    kind: str
    sentence: str
    harmful: bool = True


def inspect(metadata: Metadata, superblock: Superblock) -> tuple[Finding, ...]:
    """Return all inconsistencies in the metadata."""
    return (
        *_tree(metadata),
        *_blocks(metadata, superblock.data),
        *_grants(metadata),
    )


def balance(metadata: Metadata, superblock: Superblock, free: int) -> tuple[Finding, ...]:
    """Check that used blocks plus `free` (free or about to be freed) add up to the data area."""
    used = total_blocks(metadata.used())
    if used + free == superblock.data.blocks:
        return ()
    lost = superblock.data.blocks - used - free
    return (Finding("leaked", f"{plural(lost, 'block')} neither in use nor free"),)


def path_of(metadata: Metadata, node: Node) -> str | None:
    """Return the node's path, or None if it is not connected to the root."""
    names: list[str] = []
    for _ in range(len(metadata.nodes) + 1):
        if node.id == ROOT:
            return "/" + "/".join(reversed(names))
        names.append(node.name)
        above = metadata.nodes.get(node.parent)
        if above is None or not above.is_folder:
            return None
        node = above
    return None


def _tree(metadata: Metadata) -> Iterator[Finding]:
    for node in metadata.nodes.values():
        if node.id == ROOT:
            continue
        path = path_of(metadata, node)
        if path is None:
            yield Finding("orphan", f"file {node.id} ({node.name!r}) is not in any folder")
            continue
        try:
            check_name(node.name)
        except BadName as exc:
            yield Finding("bad-name", f"file {node.id}: {exc.message}")
        if metadata.children[node.parent].get(folded(node.name)) != node.id:
            yield Finding("twice", f"two files have the path {path}")
        if total_blocks(node.extents) != blocks_for(node.size_bytes):
            yield Finding(
                "wrong-size",
                f"{path} has {node.size_bytes} bytes in "
                f"{plural(total_blocks(node.extents), 'block')}",
            )
        if node.is_folder and node.extents:
            yield Finding("folder-with-blocks", f"folder {path} has data blocks")


def _blocks(metadata: Metadata, data: Extent) -> Iterator[Finding]:
    owned = [
        (extent.start, extent.end, f"{path_of(metadata, node) or node.name}")
        for node in metadata.nodes.values()
        for extent in node.extents
    ]
    owned += [
        (extent.start, extent.end, "the quarantine")
        for entry in metadata.quarantine
        for extent in entry.extents
    ]
    until, who = 0, ""
    for start, end, whose in sorted(owned):
        if start < data.start or end > data.end or start >= end:
            yield Finding(
                "out-of-range",
                f"{whose} has blocks {start} to {end}, which are outside the data area",
            )
        if start < until:
            yield Finding("double", f"block {start} belongs to both {who} and {whose}")
        if end > until:
            until, who = end, whose


def _grants(metadata: Metadata) -> Iterator[Finding]:
    for entry in metadata.quarantine:
        if not entry.waiting & metadata.grants.keys():
            yield Finding(
                "leaked",
                f"{plural(total_blocks(entry.extents), 'block')} quarantined for grants that no "
                "longer exist: the next mount releases this quarantine",
                harmful=False,
            )
    for grant in metadata.grants.values():
        node = metadata.nodes.get(grant.file)
        if node is not None and node.is_folder:
            yield Finding("bad-grant", f"grant {grant.id} refers to a folder")

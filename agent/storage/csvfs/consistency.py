"""Consistency checks of a volume's metadata. A mount runs them before it allows writes."""

from collections.abc import Iterator
from dataclasses import dataclass

from agent.storage.csvfs.directory import ROOT, Metadata, Node
from agent.storage.csvfs.extents import Extent, blocks_for, total_blocks
from agent.storage.csvfs.layout import Superblock
from agent.storage.csvfs.paths import check_name
from agent.storage.errors import BadName
from protocol.naming import file_key
from protocol.units import plural


@dataclass(frozen=True, slots=True)
class Finding:
    """One inconsistency. `harmful` means that further writes could lose data."""

    kind: str
    message: str
    harmful: bool = True


def check_metadata(metadata: Metadata, superblock: Superblock) -> tuple[Finding, ...]:
    """Return all inconsistencies in the metadata."""
    return (
        *_check_tree(metadata),
        *_check_extents(metadata, superblock.data),
        *_check_grants(metadata),
    )


def check_block_count(metadata: Metadata, superblock: Superblock, free: int) -> tuple[Finding, ...]:
    """Check that used blocks plus `free` (free or about to be freed) add up to the data area."""
    used = total_blocks(metadata.used())
    if used + free == superblock.data.blocks:
        return ()
    lost = superblock.data.blocks - used - free
    return (Finding("leaked", f"{plural(lost, 'block')} neither in use nor free"),)


def node_path(metadata: Metadata, node: Node) -> str | None:
    """Return the node's path, or None if it is not connected to the root."""
    names: list[str] = []
    for _ in range(len(metadata.nodes) + 1):
        if node.id == ROOT:
            return "/" + "/".join(reversed(names))
        names.append(node.name)
        parent = metadata.nodes.get(node.parent)
        if parent is None or not parent.is_folder:
            return None
        node = parent
    return None


def _check_tree(metadata: Metadata) -> Iterator[Finding]:
    for node in metadata.nodes.values():
        if node.id == ROOT:
            continue
        path = node_path(metadata, node)
        if path is None:
            yield Finding("orphan", f"file {node.id} ({node.name!r}) is not in any folder")
            continue
        try:
            check_name(node.name)
        except BadName as exc:
            yield Finding("bad-name", f"file {node.id}: {exc.message}")
        if metadata.children[node.parent].get(file_key(node.name)) != node.id:
            yield Finding("twice", f"two files have the path {path}")
        if total_blocks(node.extents) != blocks_for(node.size_bytes):
            yield Finding(
                "wrong-size",
                f"{path} has {node.size_bytes} bytes in "
                f"{plural(total_blocks(node.extents), 'block')}",
            )
        if node.is_folder and node.extents:
            yield Finding("folder-with-blocks", f"folder {path} has data blocks")


def _check_extents(metadata: Metadata, data: Extent) -> Iterator[Finding]:
    owned = [
        (extent.start, extent.end, f"{node_path(metadata, node) or node.name}")
        for node in metadata.nodes.values()
        for extent in node.extents
    ]
    owned += [
        (extent.start, extent.end, "the quarantine")
        for entry in metadata.quarantine
        for extent in entry.extents
    ]
    previous_end, previous_owner = 0, ""
    for start, end, owner in sorted(owned):
        if start < data.start or end > data.end or start >= end:
            yield Finding(
                "out-of-range",
                f"{owner} has blocks {start} to {end}, which are outside the data area",
            )
        if start < previous_end:
            yield Finding("double", f"block {start} belongs to both {previous_owner} and {owner}")
        if end > previous_end:
            previous_end, previous_owner = end, owner


def _check_grants(metadata: Metadata) -> Iterator[Finding]:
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

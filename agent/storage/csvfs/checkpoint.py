"""Serialisation of all metadata to and from a checkpoint."""

from typing import Any

import msgpack  # type: ignore[import-untyped]

from agent.storage.csvfs.directory import ROOT, Grant, Metadata, Node, Quarantine
from agent.storage.csvfs.journal_records import (
    expect_count,
    expect_type,
    flatten_extents,
    unflatten_extents,
)
from agent.storage.errors import Damaged
from protocol.naming import file_key


def encode(metadata: Metadata) -> bytes:
    nodes = [
        [
            *(node.id, node.parent, node.name, node.is_folder, node.size_bytes),
            *(flatten_extents(node.extents), node.epochs),
        ]
        for node in metadata.nodes.values()
        if node.id != ROOT
    ]
    grants = [
        [grant.id, grant.file, grant.holder, grant.writable, grant.vm, grant.epoch]
        for grant in metadata.grants.values()
    ]
    quarantine = [
        [flatten_extents(entry.extents), sorted(entry.waiting)] for entry in metadata.quarantine
    ]
    packed: bytes = msgpack.packb(
        [metadata.next_file, metadata.next_grant, nodes, grants, quarantine]
    )
    return packed


def decode(payload: bytes) -> Metadata:
    """Decode a checkpoint. Raises `Damaged` if it is malformed.

    Inconsistent metadata is accepted, so that `consistency` can report the details.
    """
    try:
        next_file, next_grant, nodes, grants, quarantine = msgpack.unpackb(payload)
        metadata = Metadata()
        for values in nodes:
            _add_node(metadata, values)
        for id, file, holder, writable, vm, epoch in grants:
            expect_count(id), expect_count(file), expect_count(epoch)
            holder_name, vm_name = expect_type(holder, str), expect_type(vm, str)
            metadata.add_grant(
                Grant(id, file, holder_name, expect_type(writable, bool), vm_name, epoch)
            )
        for extents, waiting in quarantine:
            entry = Quarantine(
                unflatten_extents(extents), {expect_count(grant) for grant in waiting}
            )
            metadata.quarantine.append(entry)
            metadata.cost_bytes += entry.cost_bytes + 9 * len(entry.waiting)
    except (ValueError, TypeError, msgpack.UnpackException) as exc:
        raise Damaged("a checkpoint has a valid checksum but cannot be decoded") from exc
    metadata.next_file = max(metadata.next_file, expect_count(next_file))
    metadata.next_grant = max(metadata.next_grant, expect_count(next_grant))
    return metadata


def _add_node(metadata: Metadata, values: Any) -> None:
    id, parent, name, is_folder, size_bytes, extents, epochs = values
    node = Node(
        expect_count(id),
        expect_count(parent),
        expect_type(name, str),
        expect_type(is_folder, bool),
        expect_count(size_bytes),
        unflatten_extents(extents),
        {expect_type(vm, str): expect_count(epoch) for vm, epoch in epochs.items()},
    )
    if node.id in metadata.nodes:
        raise Damaged(f"file {node.id} appears twice in the checkpoint")
    metadata.nodes[node.id] = node
    metadata.children.setdefault(node.parent, {}).setdefault(file_key(node.name), node.id)
    if node.is_folder:
        metadata.children.setdefault(node.id, {})
    metadata.cost_bytes += node.cost_bytes

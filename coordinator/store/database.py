"""Serialization of the cluster database, without the event log, for the disk witness.

A copy read back is untrusted input: decompression is bounded, every row is parsed as its type, and
only the parsed rows are written to the store.
"""

import zlib
from collections.abc import Mapping
from dataclasses import dataclass, replace
from typing import Any

import msgpack  # type: ignore[import-untyped]

from coordinator.store.cache import PREFIXES, StoreCache
from coordinator.store.disk_rows import disk_key, disk_tombstone_key
from coordinator.store.group_rows import GroupRow
from coordinator.store.import_row import IMPORT
from coordinator.store.interface import check_key, pack
from coordinator.store.move_rows import orphaned_files_key
from coordinator.store.network_rows import MIGRATION_NETWORKS, network_key
from coordinator.store.queue_rows import queued_key
from coordinator.store.rows import CLUSTER, COUNTER, VIEW, VmRow, attempt_key, node_key
from coordinator.store.tombstones import DeletedRow, cluster_tombstone_key, evicted_key
from coordinator.store.upgrade import STORE_VERSION, upgrade_row
from protocol.names import ClusterId, Term, VmName

FORMAT = STORE_VERSION
ROWS_BYTES_MAX = 32 * 1024 * 1024
"""Maximum uncompressed size of a copy. A larger one is rejected."""

ROW_BYTES_MAX = 256 * 1024
CLOSED_MAX = 1000
"""Number of most recent closed migrations in a copy. Older ones remain only in the store."""

Rows = dict[str, dict[str, Any]]


class InvalidDatabase(ValueError):
    """The bytes are not a restorable database. The message gives the reason."""


@dataclass(frozen=True, slots=True, eq=False)
class Snapshot:
    """A parsed copy of the database, as the leader of `term` had it at `revision`."""

    term: Term
    revision: int
    cluster: ClusterId
    cache: StoreCache


def vm_tables(cache: StoreCache) -> dict[str, Mapping[VmName, VmRow | GroupRow | DeletedRow]]:
    """Return the tables that grow with the number of VMs, by the first part of their keys."""
    return {"vm": cache.vms, "group": cache.groups, "deleted": cache.deleted}


def export_rows(cache: StoreCache) -> Rows:
    """Return the rows that belong in a database copy. The import marker is not among them."""
    rows = export_cluster_rows(cache)
    for kind, table in vm_tables(cache).items():
        rows |= {f"{kind}/{row.name}": row.data() for row in table.values()}
    return rows


def export_cluster_rows(cache: StoreCache) -> Rows:
    """Return the rows of `export_rows` that are not in the `vm_tables`."""
    rows: Rows = {COUNTER: replace(cache.counter, backlog=()).data()}  # a copy has no events
    if cache.cluster is not None:
        rows[CLUSTER] = cache.cluster.data()
    if cache.view is not None:
        rows[VIEW] = cache.view.data()
    if cache.migration is not None:
        rows[MIGRATION_NETWORKS] = cache.migration.data()
    rows |= {node_key(node.name): node.data() for node in cache.nodes.values()}
    rows |= {evicted_key(tombstone.node): tombstone.data() for tombstone in cache.evicted.values()}
    rows |= {
        cluster_tombstone_key(tombstone.id): tombstone.data()
        for tombstone in cache.gone_clusters.values()
    }
    rows |= {network_key(network.name): network.data() for network in cache.networks.values()}
    rows |= {disk_key(disk.id): disk.data() for disk in cache.disks.values()}
    rows |= {
        disk_tombstone_key(tombstone.id): tombstone.data()
        for tombstone in cache.gone_disks.values()
    }
    rows |= cache.rules.rows()
    rows |= {vhd.key: vhd.data() for vhd in cache.detached_vhds.values()}
    rows |= {
        orphaned_files_key(orphans.disk, orphans.subject): orphans.data()
        for orphans in cache.orphaned_files.values()
    }
    rows |= {queued_key(queued.id): queued.data() for queued in cache.queued.values()}
    closed = sorted(cache.attempts.keys() - cache.unclosed.keys(), reverse=True)[:CLOSED_MAX]
    rows |= {attempt_key(number): cache.record(number) for number in closed}
    rows |= {attempt_key(number): row.data() for number, row in cache.unclosed.items()}
    return rows


def deserialize(content: bytes, term: Term, revision: int) -> Snapshot:
    """Parse the output of `DatabaseEncoder.encode`. Raises `InvalidDatabase` for anything else."""
    rows = _decode_rows(content)
    cache = StoreCache()
    for key, value in rows.items():
        try:
            cache.apply(key, revision, upgrade_row(key, value))
        except Exception as error:  # any field may have the wrong type
            raise InvalidDatabase(f"row {key} is malformed ({error!r})") from error
    if cache.cluster is None or cache.view is None:
        raise InvalidDatabase("it has no cluster or no view")
    if export_rows(cache).keys() != rows.keys() | {COUNTER}:
        raise InvalidDatabase("its row keys do not match the rows")
    return Snapshot(term, revision, cache.cluster.id, cache)


def _decode_rows(content: bytes) -> Rows:
    decompressor = zlib.decompressobj()
    try:
        plain = decompressor.decompress(content, ROWS_BYTES_MAX)
        if not decompressor.eof:
            raise InvalidDatabase(f"it is truncated or larger than {ROWS_BYTES_MAX} bytes")
        format_, pairs = msgpack.unpackb(plain, strict_map_key=False)
        rows = {key: value for key, value in pairs}
    except InvalidDatabase:
        raise
    except (zlib.error, ValueError, TypeError, msgpack.UnpackException) as error:
        raise InvalidDatabase(f"it cannot be decoded ({error})") from error
    if format_ not in range(1, FORMAT + 1):
        raise InvalidDatabase(
            f"it has format {format_}, but this coordinator supports up to {FORMAT}: use the "
            "version that wrote it, or a newer one"
        )
    for key, value in rows.items():
        _check_row(key, value)
    return rows


def _check_row(key: Any, value: Any) -> None:
    if type(key) is not str or type(value) is not dict:
        raise InvalidDatabase("a row must have a string key and a map as its value")
    try:
        check_key(key)
    except ValueError as error:
        raise InvalidDatabase(str(error)) from error
    if not key.startswith(PREFIXES) or key.startswith(IMPORT):
        raise InvalidDatabase(f"{key} is not a key of the cluster database")
    if len(pack(value)) > ROW_BYTES_MAX:
        raise InvalidDatabase(f"row {key} is larger than {ROW_BYTES_MAX} bytes")

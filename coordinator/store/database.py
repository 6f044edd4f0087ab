"""Serialization of the cluster database, without the event log, for the disk witness.

A copy read back is untrusted input: decompression is bounded, every row is parsed as its type, and
only the parsed rows are written to the store.
"""

import zlib
from dataclasses import dataclass
from typing import Any

import msgpack  # type: ignore[import-untyped]

from coordinator.store.cache import PREFIXES, StoreCache
from coordinator.store.disk_rows import disk_key, gone_disk_key
from coordinator.store.group_rows import group_key
from coordinator.store.import_row import IMPORT
from coordinator.store.interface import check_key, pack
from coordinator.store.network_rows import MIGRATION_NETWORKS, network_key
from coordinator.store.queue_rows import queued_key
from coordinator.store.rows import CLUSTER, COUNTER, VIEW, attempt_key, node_key, vm_key
from coordinator.store.tombstones import deleted_key, evicted_key, gone_cluster_key
from protocol.names import ClusterId, Term

FORMAT = 1
ROWS_BYTES_MAX = 32 * 1024 * 1024
"""Maximum uncompressed size of a copy. A larger one is rejected."""

ROW_BYTES_MAX = 256 * 1024
CLOSED_MAX = 1000
"""Number of most recent closed migrations in a copy. Older ones remain only in the store."""

Rows = dict[str, dict[str, Any]]


class Damaged(ValueError):
    """The bytes are not a restorable database. The message gives the reason."""


@dataclass(frozen=True, slots=True, eq=False)
class Snapshot:
    """A parsed copy of the database, as the leader of `term` had it at `revision`."""

    term: Term
    revision: int
    cluster: ClusterId
    cache: StoreCache


def revision_of(cache: StoreCache) -> int:
    """Return the highest revision of any cached row."""
    return max(cache.revisions.values(), default=0)


def rows_of(cache: StoreCache) -> Rows:
    """Return the rows that belong in a database copy. The import marker is not among them."""
    rows: Rows = {COUNTER: cache.counter.data()}
    if cache.cluster is not None:
        rows[CLUSTER] = cache.cluster.data()
    if cache.view is not None:
        rows[VIEW] = cache.view.data()
    if cache.migration is not None:
        rows[MIGRATION_NETWORKS] = cache.migration.data()
    rows |= {node_key(node.name): node.data() for node in cache.nodes.values()}
    rows |= {evicted_key(gone.node): gone.data() for gone in cache.evicted.values()}
    rows |= {gone_cluster_key(gone.id): gone.data() for gone in cache.gone_clusters.values()}
    rows |= {vm_key(vm.name): vm.data() for vm in cache.vms.values()}
    rows |= {group_key(group.name): group.data() for group in cache.groups.values()}
    rows |= {deleted_key(gone.name): gone.data() for gone in cache.deleted.values()}
    rows |= {network_key(network.name): network.data() for network in cache.networks.values()}
    rows |= {disk_key(disk.id): disk.data() for disk in cache.disks.values()}
    rows |= {gone_disk_key(gone.id): gone.data() for gone in cache.gone_disks.values()}
    rows |= {queued_key(waits.id): waits.data() for waits in cache.queued.values()}
    closed = sorted(cache.attempts.keys() - cache.unclosed.keys(), reverse=True)[:CLOSED_MAX]
    rows |= {attempt_key(number): cache.record(number) for number in closed}
    rows |= {attempt_key(number): row.data() for number, row in cache.unclosed.items()}
    return rows


def packed(cache: StoreCache) -> bytes:
    return zlib.compress(msgpack.packb([FORMAT, sorted(rows_of(cache).items())]), 1)


def unpacked(content: bytes, term: Term, revision: int) -> Snapshot:
    """Parse the output of `serialize`. Raises `InvalidDatabase` for anything else."""
    rows = _rows_in(content)
    cache = StoreCache()
    for key, value in rows.items():
        try:
            cache.apply(key, revision, value)
        except Exception as error:  # any field may have the wrong type
            raise Damaged(f"row {key} is malformed ({error!r})") from error
    if cache.cluster is None or cache.view is None:
        raise Damaged("it has no cluster or no view")
    if rows_of(cache).keys() != rows.keys() | {COUNTER}:
        raise Damaged("its row keys do not match the rows")
    return Snapshot(term, revision, cache.cluster.id, cache)


def _rows_in(content: bytes) -> Rows:
    opened = zlib.decompressobj()
    try:
        plain = opened.decompress(content, ROWS_BYTES_MAX)
        if not opened.eof:
            raise Damaged(f"it is truncated or larger than {ROWS_BYTES_MAX} bytes")
        format_, listed = msgpack.unpackb(plain, strict_map_key=False)
        rows = {key: value for key, value in listed}
    except Damaged:
        raise
    except (zlib.error, ValueError, TypeError, msgpack.UnpackException) as error:
        raise Damaged(f"it cannot be decoded ({error})") from error
    if format_ != FORMAT:
        raise Damaged(f"it has format {format_}, but this coordinator supports format {FORMAT}")
    for key, value in rows.items():
        _check(key, value)
    return rows


def _check(key: Any, value: Any) -> None:
    if type(key) is not str or type(value) is not dict:
        raise Damaged("a row must have a string key and a map as its value")
    try:
        check_key(key)
    except ValueError as error:
        raise Damaged(str(error)) from error
    if not key.startswith(PREFIXES) or key.startswith(IMPORT):
        raise Damaged(f"{key} is not a key of the cluster database")
    if len(pack(value)) > ROW_BYTES_MAX:
        raise Damaged(f"row {key} is larger than {ROW_BYTES_MAX} bytes")

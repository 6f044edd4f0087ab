"""Backup and restore of a cluster's rows in etcd. The file is that of a SQLite store's backup.

A snapshot of etcd would include other users' keys, and restoring it would not mark the volumes as
newer than the database.
"""

from collections.abc import Iterator, Sequence
from pathlib import Path

from coordinator.leadership.io.election import LEADER_KEY
from coordinator.store.interface import (
    ROWS_MAX,
    TERM_KEY,
    Row,
    pack,
    parse_term,
    prefix_end,
)
from coordinator.store.io import sqlite_backup
from coordinator.store.io.etcd import COORDINATOR_KEYS, OWNER_KEY, RESTORE_OWNER, EtcdStore
from coordinator.store.io.etcd_gateway import Data, to_base64
from coordinator.store.io.sqlite_check import StoreInfo
from protocol.errors import Refused

PAGE_ROWS = 500
BATCH_BYTES = 512 * 1024
WRITE_TIMEOUT_S = 30.0


async def read_rows(store: EtcdStore) -> list[Row]:
    """Return the database at one revision, without the keys of the coordinators' processes.

    Raises NewerStore.
    """
    await store.read_version()
    revision = await store.revision()
    rows: list[Row] = []
    after_key = ""
    while page := await store.range("", after_key, PAGE_ROWS, revision=revision):
        rows += page
        after_key = page[-1].key
    return [
        row
        for row in rows
        if row.key not in (LEADER_KEY, OWNER_KEY) and not row.key.startswith(COORDINATOR_KEYS)
    ]


async def backup(store: EtcdStore, to: Path) -> StoreInfo:
    """Back up the store to the new file `to`. Raises ClusterError."""
    if (await store.get(OWNER_KEY)).value == RESTORE_OWNER:
        raise Refused("the database is only partly restored: repeat the restore first")
    rows = await read_rows(store)
    if not rows:
        raise Refused("etcd has no rows of this cluster: there is nothing to back up")
    return sqlite_backup.write_backup(rows, to)


async def replace_rows(store: EtcdStore, rows: Sequence[Row]) -> None:
    """Replace all rows. Raises ClusterError, also under a leader or for a newer version.

    That takes many transactions. Until the last, the prefix has an owner that no coordinator
    accepts, so none starts on a part of the rows.
    """
    await store.read_version()
    terms = [row for row in (*rows, await store.get(TERM_KEY)) if row.key == TERM_KEY]
    newest_term = max(terms, key=parse_term)  # a term is never granted twice
    await _write(store, [_put(store, Row(OWNER_KEY, RESTORE_OWNER, 0))])
    around_kept_keys = (
        ("", OWNER_KEY),
        (f"{OWNER_KEY}\0", TERM_KEY),
        (f"{TERM_KEY}\0", prefix_end("")),
    )
    for begin, end in around_kept_keys:
        keys = {"key": store.key(begin), "range_end": store.key(end)}
        await _write(store, [{"request_delete_range": keys}])
    for batch in _batches([newest_term if row.key == TERM_KEY else row for row in rows]):
        await _write(store, [_put(store, row) for row in batch])
    await _write(store, [{"request_delete_range": {"key": store.key(OWNER_KEY)}}])


def _batches(rows: Sequence[Row]) -> Iterator[list[Row]]:
    batch: list[Row] = []
    batch_bytes = 0
    for row in rows:
        row_bytes = len(row.key.encode()) + len(pack(row.value or {}))
        if len(batch) == ROWS_MAX or batch_bytes + row_bytes > BATCH_BYTES:
            yield batch
            batch = []
            batch_bytes = 0
        batch.append(row)
        batch_bytes += row_bytes
    yield batch


def _put(store: EtcdStore, row: Row) -> Data:
    assert row.value is not None, "a backup has no deleted rows"
    return {"request_put": {"key": store.key(row.key), "value": to_base64(pack(row.value))}}


async def _write(store: EtcdStore, operations: list[Data]) -> None:
    no_leader = {"key": store.key(LEADER_KEY), "target": "CREATE", "create_revision": "0"}
    body = {"compare": [no_leader], "success": operations}
    if not (await store.gateway.write("kv/txn", body, WRITE_TIMEOUT_S)).get("succeeded"):
        raise Refused("a coordinator holds the election: stop all of them, and restore again")

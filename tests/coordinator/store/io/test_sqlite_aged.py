"""A SQLite store that has grown large: the check at startup, and its tombstones."""

import shutil
import sqlite3
from contextlib import closing

import pytest

from coordinator.store.interface import Delete, Put, Txn
from coordinator.store.io.sqlite import SqliteStore
from coordinator.store.io.sqlite_check import FULL_CHECK_BYTES_MAX, check_at_startup, check_store
from protocol.errors import StoreError


async def large_store(folder):
    """Return a store as a crash leaves it, with its last rows only in the WAL."""
    store = await SqliteStore.open(folder / "running" / "db")
    term = await store.take_term(1, "c1")
    for number in range(14):
        await store.transact(Txn(term, puts=(Put(f"attempt/{number}", {"x": bytes(1_000_000)}),)))
    await store.transact(Txn(term, puts=(Put("vm/a", {"last": "row"}),)))
    shutil.copytree(folder / "running", folder / "a copy?#%")
    await store.close()
    path = folder / "a copy?#%" / "db"
    assert path.stat().st_size > FULL_CHECK_BYTES_MAX
    return path


def damage(path, key):
    with closing(sqlite3.connect(path)) as db, db:
        db.execute("UPDATE rows SET value = x'c1' WHERE key = ?", (key,))


async def test_startup_check_changes_no_file_and_refuses_a_damaged_current_row(tmp_path):
    path = await large_store(tmp_path)
    before = {file: file.read_bytes() for file in path.parent.iterdir()}

    check_at_startup(path)

    assert {file: file.read_bytes() for file in path.parent.iterdir()} == before
    damage(path, "vm/a")
    with pytest.raises(StoreError, match="vm/a"):
        await SqliteStore.open(path)


async def test_damaged_old_record_is_reported_when_it_is_read_and_by_the_full_check(tmp_path):
    path = await large_store(tmp_path)
    damage(path, "attempt/3")

    store = await SqliteStore.open(path)
    try:
        assert (await store.get("vm/a")).value == {"last": "row"}
        with pytest.raises(StoreError, match="attempt/3"):
            await store.get("attempt/3")
    finally:
        await store.close()
    with pytest.raises(StoreError, match="attempt/3"):
        check_store(path)


async def test_tombstones_are_compacted_while_the_store_is_open(tmp_path):
    store = await SqliteStore.open(tmp_path / "db", tombstone_revisions=4)
    term = await store.take_term(1, "c1")
    for number in range(20):
        await store.transact(Txn(term, puts=(Put(f"queued/{number}", {}),)))
        await store.transact(Txn(term, deletes=(Delete(f"queued/{number}"),)))
    await store.close()

    with closing(sqlite3.connect(tmp_path / "db")) as db:
        assert db.execute("SELECT count(*) FROM rows WHERE value IS NULL").fetchone() == (2,)

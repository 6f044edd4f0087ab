"""Unusable SQLite stores are refused with a reason and left unmodified."""

import sqlite3
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager, closing
from pathlib import Path

import pytest

from coordinator.store.interface import Put, Txn
from coordinator.store.io.sqlite import SqliteStore
from coordinator.store.io.sqlite_check import check_store
from coordinator.store.upgrade import STORE_VERSION
from protocol.errors import StoreError


@asynccontextmanager
async def opened(path: Path) -> AsyncIterator[SqliteStore]:
    store = await SqliteStore.open(path)
    try:
        yield store
    finally:
        await store.close()


async def filled(path: Path, crashed: bool) -> None:
    """Create a store of several pages; if `crashed`, much of it is only in the WAL."""
    live = path.with_name("live")
    async with opened(live) as store:
        term = await store.take_term(3, "c1")
        for number in range(40):
            put = Put(f"event/{number:012d}", {"text": "x" * 900})
            await store.transact(Txn(term, puts=(put,)))
        if crashed:
            copy(live, path)
    if not crashed:
        copy(live, path)


def copy(store: Path, path: Path) -> None:
    """Copy the store's file and its WAL, if it has one."""
    for name in ("", "-wal"):
        if (side := Path(f"{store}{name}")).exists():
            Path(f"{path}{name}").write_bytes(side.read_bytes())


def files(path: Path) -> dict[str, bytes]:
    return {
        file.name: file.read_bytes()
        for file in path.parent.iterdir()
        if file.name.startswith(path.name) and not file.name.endswith(".lock")
    }


def cut_in_half(content: bytes) -> bytes:
    return content[: len(content) // 2]


def with_pages_of_noise(content: bytes) -> bytes:
    return content[:8192] + bytes(range(256)) * 48 + content[8192 + 256 * 48 :]


def without_its_head(content: bytes) -> bytes:
    return bytes(100) + content[100:]


@pytest.mark.parametrize("corrupt", [cut_in_half, with_pages_of_noise, without_its_head])
async def test_a_damaged_store_is_refused_and_left_alone(
    tmp_path: Path, corrupt: Callable[[bytes], bytes]
) -> None:
    path = tmp_path / "db"
    await filled(path, crashed=False)
    path.write_bytes(corrupt(path.read_bytes()))
    before = files(path)

    with pytest.raises(StoreError, match=r"the store .* (cannot be read|is damaged).*restore"):
        await SqliteStore.open(path)

    assert files(path) == before


async def test_refusing_non_database_leaves_wal_untouched(tmp_path: Path) -> None:
    (tmp_path / "db").write_bytes(b"dear reader, " * 500)
    (tmp_path / "db-wal").write_bytes(b"see above, " * 500)
    before = files(tmp_path / "db")

    with pytest.raises(StoreError, match=r"the store .* cannot be read .*not a database"):
        await SqliteStore.open(tmp_path / "db")

    assert files(tmp_path / "db") == before


async def test_undecodable_row_is_named_in_error(tmp_path: Path) -> None:
    path = tmp_path / "db"
    await filled(path, crashed=False)
    with closing(sqlite3.connect(path)) as db:
        db.execute("UPDATE rows SET value = x'c1' WHERE key = 'event/000000000007'")
        db.commit()
    with pytest.raises(StoreError, match=r"damaged .row 'event/000000000007'"):
        await SqliteStore.open(path)


async def test_refusing_newer_schema_leaves_wal_untouched(tmp_path: Path) -> None:
    path = tmp_path / "db"
    with closing(sqlite3.connect(tmp_path / "live")) as db:
        db.execute("PRAGMA journal_mode = WAL")
        db.executescript(
            f"PRAGMA application_id = {0x68766C62}; PRAGMA user_version = {STORE_VERSION + 1};"
            "CREATE TABLE rows (key)"
        )
        copy(tmp_path / "live", path)
    before = files(path)
    with pytest.raises(StoreError, match=f"schema version {STORE_VERSION + 1}"):
        await SqliteStore.open(path)
    assert files(path) == before


async def test_check_store_reports_cluster_term_and_revision(tmp_path: Path) -> None:
    await filled(tmp_path / "db", crashed=True)
    summary = check_store(tmp_path / "db")
    assert summary is not None
    assert (summary.cluster, summary.term, summary.revision) == ("", 3, 41)
    assert check_store(tmp_path / "none") is None

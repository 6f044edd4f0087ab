"""Rows of version 1 are upgraded in each place that stores them, and newer ones are refused."""

import asyncio
import shutil
import sqlite3
from contextlib import closing

import pytest

from coordinator.store.interface import Put, Row, Txn, unpack
from coordinator.store.io import etcd_backup
from coordinator.store.io.etcd import EtcdStore
from coordinator.store.io.etcd_gateway import Gateway
from coordinator.store.io.sqlite import STORE, SqliteStore
from coordinator.store.io.sqlite_backup import read_backup, restore, write_backup
from coordinator.store.upgrade import STORE_VERSION, VERSION_KEY, NewerStore, upgrade_row
from protocol.errors import StoreError
from tests.etcd_server import running_etcd
from tests.support.needs import needs_program

needs_etcd = needs_program("etcd", "etcd-server")

UNREACHABLE = {"target": "b", "reason": "Lost the target: cannot connect to b (csv: timed out)."}
FELL_BACK = {"target": "b", "reason": "Fell back to pre-copy because the target reported: no."}
DROPPED = {"dropped": [["a", "a-1", "it is quarantined"]]}
OLD = {
    "attempt/1": UNREACHABLE,
    "attempt/2": FELL_BACK,
    "counter": {"backlog": [{"id": 1131, "level": "info"}]},
    "event/1": {"id": 1125, "level": "warning"},
    "event/2": {"id": 1126, "level": "info"},
    "event/3": {"id": 1135, "level": "critical"},
    "event/4": {"text": "malformed"},
    "group/web": {"name": "web", "configuration_online_at": 3},
    "view": DROPPED,
    "vm/web": {"name": "web"},
}
UPGRADED = OLD | {
    "attempt/1": UNREACHABLE | {"cause": "no-migration-network"},
    "attempt/2": FELL_BACK | {"fallback": "post-copy-unavailable"},
    "counter": {"backlog": [{"id": 1128, "level": "info", "stored_id": 1131}]},
    "event/1": {"id": 1126, "level": "warning", "stored_id": 1125},
    "event/2": {"id": 1125, "level": "info", "stored_id": 1126},
    "group/web": {"name": "web"},
    "view": DROPPED | {"drop_causes": ["quarantined"]},
}
CHANGED_ROWS = 7
VERSION_ROW = {VERSION_KEY: {"version": STORE_VERSION}}


@pytest.mark.parametrize("key", OLD)
def test_upgrade_is_idempotent(key):
    assert upgrade_row(key, OLD[key]) == UPGRADED[key]
    assert upgrade_row(key, UPGRADED[key]) == UPGRADED[key]


def write_old_file(path):
    write_backup([Row(key, value, 5) for key, value in OLD.items()], path)
    return path


def read_file(path):
    """Return the version and the rows."""
    with closing(sqlite3.connect(path)) as db:
        (version,) = db.execute("PRAGMA user_version").fetchone()
        rows = db.execute("SELECT key, value FROM rows")
        return version, {key: unpack(value) for key, value in rows}


async def open_and_close(path):
    await (await SqliteStore.open(path)).close()


async def test_restored_backup_is_upgraded_and_keeps_its_revisions(tmp_path):
    backup = write_old_file(tmp_path / "backup")
    restore(tmp_path / "state", backup)

    store = await SqliteStore.open(tmp_path / "state" / STORE)
    rows = await store.range("")
    await store.close()

    assert {row.key: row.value for row in rows} == UPGRADED
    assert {row.revision for row in rows} == {5}
    assert read_file(backup) == (1, OLD)


async def test_file_is_whole_after_a_crash_before_any_statement(tmp_path, monkeypatch):
    path = write_old_file(tmp_path / STORE)
    crashes = []
    connect = sqlite3.connect

    def copy_files(statement):
        folder = tmp_path / f"crash-{len(crashes)}"
        folder.mkdir()
        for file in tmp_path.glob(f"{STORE}*"):
            shutil.copy(file, folder)
        crashes.append((statement, folder / STORE))

    def connect_with_trace(database, **options):
        db = connect(database, **options)
        if database == path:
            db.set_trace_callback(copy_files)
        return db

    monkeypatch.setattr(sqlite3, "connect", connect_with_trace)
    store = await SqliteStore.open(path)
    await store.get("view")  # a statement after the commit
    await store.close()

    assert sum(statement.startswith("UPDATE rows") for statement, _ in crashes) == CHANGED_ROWS
    for statement, copy in crashes:
        assert read_file(copy) in [(1, OLD), (STORE_VERSION, UPGRADED)], statement
        await open_and_close(copy)
        assert read_file(copy) == (STORE_VERSION, UPGRADED), statement


async def test_newer_file_is_refused_and_untouched(tmp_path):
    path = write_old_file(tmp_path / STORE)
    with closing(sqlite3.connect(path)) as db:
        db.execute("PRAGMA user_version = 99")
    before = path.read_bytes()

    with pytest.raises(NewerStore, match="version 99"):
        await open_and_close(path)

    assert path.read_bytes() == before


@pytest.fixture(scope="module")
def etcd(tmp_path_factory):
    with running_etcd(tmp_path_factory.mktemp("etcd")) as running:
        yield running


@pytest.fixture
async def old_store(etcd, tmp_path):
    store = await EtcdStore.open(etcd.urls, tmp_path.name)
    await store.take_term(1, "c1")
    await put(store, OLD)
    yield store
    await store.close()


async def put(store, rows):
    await store.transact(Txn(1, puts=tuple(Put(*row) for row in rows.items())))


async def read_etcd(store):
    return {row.key: row.value for row in await store.range("") if row.key != "term"}


class InterruptedGateway(Gateway):
    """Awaits `interrupt` once `writes` writes have been sent, before it sends another."""

    def __init__(self, urls, writes, interrupt):
        super().__init__(urls)
        self._writes_left = writes
        self._interrupt = interrupt

    async def write(self, path, body):
        if self._writes_left == 0:
            await self._interrupt()
        self._writes_left -= 1
        return await super().write(path, body)


@needs_etcd
@pytest.mark.parametrize("writes", range(CHANGED_ROWS + 1))
async def test_interrupted_upgrade_of_etcd_is_completed(writes, etcd, old_store, tmp_path):
    async def crash():
        raise StoreError("crashed")

    crashing = EtcdStore(InterruptedGateway(etcd.urls, writes, crash), tmp_path.name)
    with pytest.raises(StoreError, match="crashed"):
        await crashing.upgrade()
    await crashing.close()
    assert VERSION_KEY not in await read_etcd(old_store)

    await old_store.upgrade()

    assert await read_etcd(old_store) == UPGRADED | VERSION_ROW


@needs_etcd
@pytest.mark.parametrize("writes", range(CHANGED_ROWS + 1))
async def test_slow_coordinator_changes_no_row_of_a_leader(writes, etcd, old_store, tmp_path):
    of_leader = {"view": {"dropped": []}, "event/2": {"id": 1, "level": "info"}}

    async def upgrade_and_lead():
        await old_store.upgrade()
        await put(old_store, of_leader)

    slow = EtcdStore(InterruptedGateway(etcd.urls, writes, upgrade_and_lead), tmp_path.name)
    await slow.upgrade()
    await slow.close()

    assert await read_etcd(old_store) == UPGRADED | VERSION_ROW | of_leader


@needs_etcd
async def test_coordinators_may_upgrade_at_once(old_store):
    await asyncio.gather(*(old_store.upgrade() for _ in range(3)))

    assert await read_etcd(old_store) == UPGRADED | VERSION_ROW


@needs_etcd
async def test_backup_of_etcd_has_its_version_and_is_upgraded_after_a_restore(old_store, tmp_path):
    await etcd_backup.backup(old_store, tmp_path / "before")
    await old_store.upgrade()
    await etcd_backup.backup(old_store, tmp_path / "after")

    await etcd_backup.replace_rows(old_store, read_backup(tmp_path / "before")[1])
    await old_store.upgrade()

    assert read_file(tmp_path / "before")[0] == 1
    assert read_file(tmp_path / "after")[0] == STORE_VERSION
    assert await read_etcd(old_store) == UPGRADED | VERSION_ROW


@needs_etcd
@pytest.mark.parametrize("operation", ["claim", "upgrade", "backup", "restore"])
async def test_newer_etcd_is_refused_and_untouched(operation, old_store, tmp_path):
    await put(old_store, {VERSION_KEY: {"version": 99}})
    revision = await old_store.revision()
    operations = {
        "claim": lambda: old_store.claim("lab", "c1", "first"),
        "upgrade": old_store.upgrade,
        "backup": lambda: etcd_backup.backup(old_store, tmp_path / "backup"),
        "restore": lambda: etcd_backup.replace_rows(old_store, []),
    }

    with pytest.raises(NewerStore, match="version 99"):
        await operations[operation]()

    assert await old_store.revision() == revision

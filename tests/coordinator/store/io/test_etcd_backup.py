"""Backup and restore of a cluster's rows, on a real etcd."""

import asyncio
import stat

import pytest

from coordinator.store.interface import Put, Txn
from coordinator.store.io import etcd_backup
from coordinator.store.io.etcd import EtcdStore
from coordinator.store.io.sqlite_backup import read_backup
from protocol.errors import Refused, StoreError
from tests.etcd_server import running_etcd
from tests.support.needs import needs_program

pytestmark = needs_program("etcd", "etcd-server")

EVENTS = {f"event/{number:04}": {"text": "x" * 20} for number in range(1200)}
LARGE = {f"vm/{number}": {"notes": "x" * 400_000} for number in range(5)}


@pytest.fixture(scope="module")
def etcd(tmp_path_factory):
    with running_etcd(tmp_path_factory.mktemp("etcd")) as running:
        yield running


@pytest.fixture
async def store(etcd, tmp_path):
    store = await EtcdStore.open(etcd.urls, tmp_path.name)
    await store.claim("lab", "c1", "first")
    await store.take_term(1, "c1")
    for start in range(0, len(EVENTS), 100):
        await put(store, dict(list(EVENTS.items())[start : start + 100]))
    yield store
    await store.close()


@pytest.fixture
async def neighbour(etcd, tmp_path):
    store = await EtcdStore.open(etcd.urls, f"{tmp_path.name}-b")
    yield store
    await store.close()


async def put(store, rows):
    await store.transact(Txn(1, (), tuple(Put(*row) for row in rows.items())))


def values(rows):
    return {row.key: row.value for row in rows}


async def test_a_restore_brings_back_all_rows_but_keeps_the_newer_term(store, neighbour, tmp_path):
    await neighbour.take_term(3, "c9")
    for key, value in {**LARGE, "disk/1": {}}.items():
        await put(store, {key: value})
    await etcd_backup.backup(store, tmp_path / "backup")
    await put(store, {"group/later": {}, "queued/later": {}, "vm/later": {}})
    await store.take_term(7, "c2")

    await etcd_backup.replace_rows(store, read_backup(tmp_path / "backup")[1])

    restored = values(await etcd_backup.read_rows(store))
    assert restored.pop("term")["term"] == 7
    assert restored.pop("disk/1") == {"is_unread": True}
    assert restored == EVENTS | LARGE
    assert stat.S_IMODE((tmp_path / "backup").stat().st_mode) == 0o600
    await store.claim("lab", "c1", "reinstalled")
    assert (await neighbour.get("term")).value["term"] == 3


async def test_a_backup_has_the_rows_of_one_moment(store):
    async def write_first_and_last_key():
        for number in range(10**6):
            await put(store, {"a": {"number": number}, "z": {"number": number}})

    await put(store, {"a": {}, "z": {}})
    writer = asyncio.create_task(write_first_and_last_key())
    rows = values(await etcd_backup.read_rows(store))
    writer.cancel()
    await asyncio.wait([writer])

    assert rows["a"] == rows["z"]


async def test_nothing_is_restored_under_a_leader(store):
    before = await etcd_backup.read_rows(store)
    await put(store, {"leader": {"name": "c1"}})

    with pytest.raises(Refused, match="election"):
        await etcd_backup.replace_rows(store, [])

    assert await etcd_backup.read_rows(store) == before


async def test_a_failed_restore_keeps_coordinators_out_until_it_is_repeated(store, tmp_path):
    rows = await etcd_backup.read_rows(store)
    with pytest.raises(StoreError, match="duplicate key"):
        await etcd_backup.replace_rows(store, [*rows, rows[-1]])

    with pytest.raises(Refused, match="partly restored"):
        await store.claim("lab", "c1", "first")
    with pytest.raises(Refused, match="partly restored"):
        await etcd_backup.backup(store, tmp_path / "backup")

    await etcd_backup.replace_rows(store, rows)
    await store.claim("lab", "c1", "first")

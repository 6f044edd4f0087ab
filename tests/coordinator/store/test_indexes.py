"""The cache's indexes, its change log and the witness copy agree with the rows after any writes."""

import pickle
import random
from dataclasses import replace

import pytest

from coordinator.leadership.db_encoder import BLOCK_ROWS, DatabaseEncoder
from coordinator.store.cache import StoreCache
from coordinator.store.changes import ChangeCursor, ChangeLog
from coordinator.store.database import deserialize, export_rows
from coordinator.store.group_rows import GroupRow
from coordinator.store.move_rows import OrphanedFilesRow, StorageMove
from coordinator.store.rows import VmRow
from coordinator.store.tombstones import DeletedRow
from coordinator.store.vhd_rows import DetachedVhdRow
from protocol.names import Decision, VmDisk
from tests.coordinator.builders import MIB, spec
from tests.coordinator.driver import formed
from tests.coordinator.large import state_of

NAMES = ("sql", "SQL", "web", "Web 2", "dc")
VOLUMES = ("Volume1", "Volume2")
DISKS = ("d1", "d2")


def random_path(rng):
    return rng.choice([f"{rng.choice(NAMES)}/disk{rng.randrange(2)}.vhd", "top.vhd"])


def random_spec(rng):
    disks = [VmDisk(rng.choice(VOLUMES), random_path(rng), MIB) for _ in range(rng.randrange(3))]
    return replace(
        spec(MIB * rng.randrange(1, 4)),
        home=rng.choice(("", *VOLUMES)),
        disks=tuple(disks),
        folder=rng.choice(("", *NAMES)),
        address=rng.choice(["", "10.0.0.1", "10.0.0.2"]),
    )


def random_vm(rng, name):
    on, live, clustered = (rng.random() < 0.5 for _ in range(3))
    move = StorageMove(1, rng.choice(VOLUMES), random_spec(rng), 1, "a-1", 0.0)
    move = rng.choice([None, move, replace(move, decision=Decision.ABORTED)])
    vm = VmRow(name, random_spec(rng), rng.choice("abc"), on=on, live=live, clustered=clustered)
    return replace(vm, move=move)


def write_random_row(rng, cache, revision):
    name, disk, path = rng.choice(NAMES), rng.choice(DISKS), random_path(rng)
    settings = (
        ("AutoFailbackType", rng.randrange(2)),
        ("PreferredOwners", tuple(rng.sample("abc", 2))),
    )
    key, row = rng.choice(
        [
            (f"vm/{name}", random_vm(rng, name)),
            (f"vm/{name}", random_vm(rng, name)),
            (f"group/{name}", GroupRow(name, settings)),
            (f"deleted/{name}", DeletedRow(name, 1, tuple(rng.sample(DISKS, rng.randrange(3))))),
            (f"vhd/{disk}/{path}", DetachedVhdRow(disk, path, MIB)),
            (f"left/{disk}/{name}", OrphanedFilesRow(disk, name, 1)),
        ]
    )
    cache.apply(key, revision, row.data() if rng.random() < 0.75 else None)


def assert_indexes_match_rows(cache):
    for indexes, table in (
        (cache.vm_index, cache.vms),
        (cache.deleted_index, cache.deleted),
        (cache.detached_index, cache.detached_vhds),
        (cache.orphan_index, cache.orphaned_files),
    ):
        for index in vars(indexes).values():
            keys = {key for row in table.values() for key in index._keys_of(row)}
            assert set(index.keys()) == keys
            for key in keys:
                assert index[key] == [row for row in table.values() if key in index._keys_of(row)]
    for node in "abc":
        owned = [vm for vm in cache.vms.values() if vm.owner == node]
        assert cache.ownership.owned_by(node).groups == {vm.name for vm in owned}
        assert cache.ownership.owned_by(node).memory_bytes == sum(
            v.spec.memory_bytes for v in owned
        )
    assert cache.away_from_preferred == {
        name
        for name, group in cache.groups.items()
        if name in cache.vms
        and group.number("AutoFailbackType")
        and cache.vms[name].owner != group.preferred[0]
    }


@pytest.mark.parametrize("seed", range(4))
def test_indexes_equal_a_full_recomputation(seed):
    rng, cache = random.Random(seed), StoreCache()

    for revision in range(1, 300):
        write_random_row(rng, cache, revision)
        assert_indexes_match_rows(cache)

    assert_indexes_match_rows(pickle.loads(pickle.dumps(cache)))


@pytest.mark.parametrize("seed", range(2))
def test_an_incremental_copy_holds_exactly_the_current_rows(seed):
    rng, cache, encoder = random.Random(seed), state_of(formed()).cache, DatabaseEncoder()
    names = [f"v{number}" for number in range(3 * BLOCK_ROWS)]

    for revision in range(1000, 1012):
        for name in rng.sample(names, rng.choice([1, len(names) - 9])):
            is_deleted = rng.random() < (0.99 if revision == 1006 else 0.2)
            cache.apply(f"vm/{name}", revision, None if is_deleted else random_vm(rng, name).data())
        for _ in range(10):
            write_random_row(rng, cache, revision)

        assert export_rows(deserialize(encoder.encode(cache), 1, 1).cache) == export_rows(cache)
        assert encoder.revision == revision


def test_a_cursor_yields_each_changed_key_once():
    log, cursor = ChangeLog(), ChangeCursor()
    assert cursor.take(log) is None

    for key in "abca":
        log.record(key)

    assert cursor.take(log) == ["b", "c", "a"]
    assert cursor.take(log) == []
    assert cursor.take(ChangeLog()) is None


@pytest.mark.parametrize(("keys", "taken"), [("abab", ["a", "b"]), ("abc", None)])
def test_a_cursor_that_missed_a_forgotten_key_starts_from_scratch(keys, taken):
    log, cursor = ChangeLog(keys_max=2), ChangeCursor()
    log.record("old")
    cursor.take(log)

    for key in keys:
        log.record(key)

    assert cursor.take(log) == taken

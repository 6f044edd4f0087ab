"""The cache keeps a bounded set of attempts: the unclosed, the recent and each latest failure."""

from coordinator.store.cache import StoreCache
from coordinator.store.recent_attempts import RECENT_MAX
from coordinator.store.rows import attempt_key
from coordinator.store.tombstones import DeletedRow, deleted_key
from tests.coordinator.history.records import completed, failed, unclosed

NEWEST = RECENT_MAX + 50


def apply(cache, *rows):
    for row in rows:
        cache.apply(attempt_key(row.id), row.id, row.data())


def aged(*oldest):
    cache = StoreCache()
    apply(cache, *oldest, *map(completed, range(len(oldest) + 1, NEWEST + 1)))
    return cache


def test_old_closed_attempts_are_evicted_with_their_revisions():
    cache = aged()

    assert list(cache.attempts) == list(range(51, NEWEST + 1))
    assert cache.revisions.keys() == set(map(attempt_key, cache.attempts))
    assert cache.attempts_floor == 50
    assert cache.attempts.latest("busy").id == NEWEST


def test_old_unclosed_attempt_stays_cached_even_after_closing():
    cache = aged(unclosed(1, vm="slow"))
    assert list(cache.unclosed) == [1]

    apply(cache, completed(1, vm="slow"))

    assert cache.attempts[1].closed
    assert len(cache.attempts) == RECENT_MAX
    assert all(number in cache.attempts for number in range(cache.attempts_floor + 1, NEWEST + 1))


def test_latest_failure_of_a_vm_stays_until_its_next_attempt():
    cache = aged(failed(1, vm="quiet"), failed(2, vm="quiet"))
    assert [row.id for row in cache.attempts.of_vm("quiet")] == [2]
    assert cache.attempts.latest_failures() == (2,)

    apply(cache, completed(NEWEST + 1, vm="quiet"))

    assert 2 not in cache.attempts
    assert attempt_key(2) not in cache.revisions


def test_failures_of_deleted_and_unknown_vms_do_not_stay():
    cache = aged(failed(1, vm="quiet"), failed(2, vm="typo", source=""))

    cache.apply(deleted_key("quiet"), 9999, DeletedRow("quiet", 3).data())

    assert len(cache.attempts) == RECENT_MAX
    assert cache.attempts.latest("quiet") is cache.attempts.latest("typo") is None


def test_change_log_forgets_old_and_deleted_attempts():
    cache = aged()

    cache.apply(attempt_key(NEWEST), 9999, None)

    assert cache.changes.since(0) == list(map(attempt_key, range(51, NEWEST)))

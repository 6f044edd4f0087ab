"""The order of queued migrations, and the slots that they reserve against later ones."""

from coordinator.migration import queue
from coordinator.requests import Declined
from coordinator.store.queue_rows import QueuedRow, queued_key
from protocol.migration_options import DEFAULT_MIGRATION_OPTIONS
from protocol.names import AttemptId, NodeName, Priority, Verify, VmName
from tests.coordinator.plan_harness import SQL, WEB, A, B, C, D, PlanHarness

MAIL = VmName("mail01")


def waits(
    harness: PlanHarness, number: int, vm: VmName, target: NodeName | None, priority: Priority
) -> QueuedRow:
    row = QueuedRow(
        AttemptId(number),
        vm,
        target,
        "2008r2",
        Verify.OFF,
        DEFAULT_MIGRATION_OPTIONS,
        priority,
        90.0,
    )
    harness.put(queued_key(row.id), row.data())
    return row


def test_queue_is_ordered_by_priority_then_arrival() -> None:
    harness = PlanHarness()
    for number, priority in enumerate((Priority.LOW, Priority.HIGH, Priority.HIGH), start=1):
        waits(harness, number, SQL, B, priority)
    cache = harness.state.cache

    assert [row.id for row in queue.in_order(cache)] == [2, 3, 1]
    assert [row.id for row in queue.ahead_of(cache, Priority.MEDIUM)] == [2, 3]
    assert [row.id for row in queue.ahead_of(cache, Priority.LOW)] == [2, 3, 1]


def busy() -> PlanHarness:
    """sql01 moves from a to b; web01 and mail01 are on c and d."""
    harness = PlanHarness("abcd")
    harness.vm()
    harness.vm(WEB, owner="c")
    harness.vm(MAIL, owner="d")
    harness.attempt(7)
    return harness


def test_queued_migration_reserves_slots_on_both_its_nodes() -> None:
    harness = busy()
    waits(harness, 8, WEB, B, Priority.HIGH)
    waits(harness, 9, MAIL, C, Priority.LOW)

    kept = queue.reserved_slots(harness.state, queue.in_order(harness.state.cache)[:1])
    assert kept == {B: 1, C: 1}
    looked = list(
        queue.evaluate(harness.state, queue.in_order(harness.state.cache), reserved=kept - kept)
    )
    (_, first), (_, second) = looked
    assert isinstance(first, Declined)
    assert "attempt 7" in first.message
    assert isinstance(second, Declined)
    assert second.code == "node-busy"
    assert "ahead in the queue" in second.message


def test_migration_on_other_nodes_overtakes_blocked_one() -> None:
    harness = PlanHarness("abcdef")
    harness.vm()
    harness.vm(WEB, owner="c")
    harness.vm(MAIL, owner="d")
    harness.attempt(7)
    waits(harness, 8, WEB, B, Priority.HIGH)
    waits(harness, 9, MAIL, NodeName("e"), Priority.LOW)

    (_, first), (_, second) = queue.evaluate(
        harness.state, queue.in_order(harness.state.cache), queue.reserved_slots(harness.state, ())
    )
    assert isinstance(first, Declined)
    assert not isinstance(second, Declined)
    assert second[1] == "e"


def test_migration_not_blocked_by_busy_node_reserves_no_slots() -> None:
    harness = busy()
    harness.agent("c").vms.clear()
    waits(harness, 8, WEB, D, Priority.HIGH)

    assert queue.reserved_slots(harness.state, queue.in_order(harness.state.cache)) == {}


def test_queued_record_shows_wait_time_source_and_target() -> None:
    harness = busy()
    row = waits(harness, 8, WEB, B, Priority.HIGH)

    shown = queue.as_attempt(harness.state, row, "why")
    assert (shown.source, shown.target, shown.reason) == (C, B, "why")
    assert shown.queued_s == harness.state.wall - 90.0
    assert queue.find_queued(harness.state.cache, WEB) == row
    assert queue.find_queued(harness.state.cache, SQL) is None
    assert A not in (shown.source, shown.target)

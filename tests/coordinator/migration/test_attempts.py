from dataclasses import replace
from typing import Any

import pytest

from coordinator.events import RequestId
from coordinator.migration.attempts import (
    Abort,
    Close,
    Commit,
    Measurements,
    MigrateVmPlan,
    SaveMeasurements,
)
from coordinator.migration.migrate_request import MigrateVm
from coordinator.requests import Declined
from protocol.messages import BlackoutPart, RoundRecord
from protocol.names import AttemptId, Decision, NetworkName, Outcome, Verify, VmName
from tests.coordinator.plan_harness import SQL, A, B, PlanHarness, ids_of, incarnation_of, rows_of

ASKER = RequestId(1)
FIRST = AttemptId(1)
ROUND = RoundRecord(0, 100, 1, 400_000, 0.1, 7)
SEEN = Measurements(NetworkName("migration"), (ROUND,), (BlackoutPart("pause", 0.001),), True)
COMMIT = Commit(FIRST)
ATTEMPT_ROW, VM_ROW = "attempt/000000001", "vm/sql01"


def moving(**fields: Any) -> PlanHarness:
    harness = PlanHarness()
    harness.vm()
    harness.attempt(**fields)
    return harness


def ask(target: str = "b", request: RequestId | None = ASKER) -> MigrateVmPlan:
    return MigrateVmPlan(request, MigrateVm(SQL, type(A)(target), "2008r2", Verify.FULL))


# ---- opening


def test_attempt_records_both_incarnations_and_epoch() -> None:
    harness = PlanHarness()
    harness.vm(epoch=4)
    write_set = harness.write(ask())

    row = harness.state.cache.attempts[FIRST]
    assert (row.source_incarnation, row.target_incarnation) == ("a-1", "b-1")
    assert (row.epoch, row.decision, row.outcome) == (4, Decision.OPEN, None)
    assert harness.row().attempt == write_set.attempt == 1
    assert ids_of(write_set) == [1641, 20413]


def test_opening_compares_the_attempt_the_vm_and_the_view() -> None:
    harness = PlanHarness()
    harness.vm()

    assert {ATTEMPT_ROW, VM_ROW, "view", "counter"} <= harness.compared(ask())


def test_a_refusal_leaves_its_record_and_changes_no_vm() -> None:
    harness = PlanHarness()
    harness.vm()
    write_set = harness.write(ask("a"))

    assert set(rows_of(write_set)) == {ATTEMPT_ROW}
    assert isinstance(write_set.answer, Declined)
    row = harness.state.cache.attempts[FIRST]
    assert (row.outcome, row.reason, row.closed) == (
        Outcome.REFUSED,
        write_set.answer.message,
        True,
    )
    assert harness.row().attempt is None
    assert harness.state.cache.counter.attempts == 1
    assert harness.write(ask("b")).attempt == 2, "its number is never used again"


def test_refused_drain_migration_leaves_no_record() -> None:
    harness = PlanHarness()
    harness.vm()

    assert isinstance(ask("a", request=None).prepare(harness.state), Declined)
    nowhere = MigrateVmPlan(ASKER, MigrateVm(VmName("nope"), B, "2008r2", Verify.OFF))
    assert rows_of(harness.write_set_of(nowhere))[ATTEMPT_ROW]["source"] == ""


# ---- the commit


def test_the_commit_moves_the_vm_to_the_target_under_the_next_epoch() -> None:
    harness = moving()
    harness.write(COMMIT)

    vm, row = harness.row(), harness.state.cache.attempts[FIRST]
    assert (vm.owner, vm.owner_incarnation, vm.epoch, vm.live) == (B, "b-1", 2, True)
    assert vm.attempt == FIRST, "until both ends have cleaned up"
    assert (row.decision, row.outcome, row.closed) == (
        Decision.COMMITTED,
        Outcome.COMPLETED,
        False,
    )
    assert COMMIT.prepare(harness.state) is None, "it is decided once"


def test_the_commit_compares_the_attempt_the_vm_and_the_view_and_writes_both_rows() -> None:
    harness = moving()

    assert {ATTEMPT_ROW, VM_ROW, "view"} <= harness.compared(COMMIT)
    assert set(rows_of(harness.write_set_of(COMMIT))) == {ATTEMPT_ROW, VM_ROW}


def test_measurements_are_saved_after_commit_transaction() -> None:
    harness = moving()
    write_set = harness.write(COMMIT)
    assert rows_of(write_set)[ATTEMPT_ROW]["rounds"] == []

    harness.write(SaveMeasurements(FIRST, replace(SEEN, reason="small enough")))

    row = harness.state.cache.attempts[FIRST]
    assert (row.network, row.rounds, row.parts) == ("migration", (ROUND,), (("pause", 0.001),))
    assert (row.decision, row.verified, row.reason) == (Decision.COMMITTED, True, "small enough")
    assert not row.closed, "it goes on"
    harness.write(Close(FIRST, SEEN))
    assert SaveMeasurements(FIRST, SEEN).prepare(harness.state) is None, "its record is whole"


@pytest.mark.parametrize(
    "fields",
    [
        {"epoch": 2},
        {"live": False},
        {"owner_incarnation": incarnation_of("a", 2)},
        {"owner": "c"},
    ],
)
def test_commit_is_refused_if_source_no_longer_owns_vm(
    fields: dict[str, Any],
) -> None:
    harness = moving()
    harness.vm(**fields)

    refusal = harness.declined(COMMIT)
    assert refusal.code == "vm-moved"
    assert "sql01" in refusal.message


def test_a_deleted_vm_is_not_committed() -> None:
    harness = moving()
    harness.put(VM_ROW, None)
    assert harness.declined(COMMIT).code == "vm-moved"


@pytest.mark.parametrize("members", [("a", "c"), ("a", "b2", "c")])
def test_commit_is_refused_unless_target_is_in_committed_and_pending_view(
    members: tuple[str, ...],
) -> None:
    gone = moving()
    gone.view(*members, number=2)
    refusal = gone.declined(COMMIT)
    assert refusal.code == "target-left"
    assert "node b" in refusal.message

    going = moving()
    held = going.view("a", "b", "c")
    going.view(*members, number=2, held=held)
    assert going.declined(COMMIT).code == "target-left", "it is on its way out"

    coming = moving()
    held = coming.view(*members)
    coming.view("a", "b", "c", number=2, held=held)
    assert coming.declined(COMMIT).code == "target-left", "it is not in yet"


# ---- the abort


def test_an_abort_leaves_the_vm_with_the_source_under_the_next_epoch() -> None:
    harness = moving()
    write_set = harness.write(Abort(FIRST, "the link broke", measurements=SEEN))

    vm, row = harness.row(), harness.state.cache.attempts[FIRST]
    assert (vm.owner, vm.owner_incarnation, vm.epoch, vm.live) == (A, "a-1", 2, True)
    assert (row.decision, row.outcome, row.reason) == (
        Decision.ABORTED,
        Outcome.FAILED,
        "the link broke",
    )
    assert row.rounds == (ROUND,)
    assert ids_of(write_set) == [21502]
    assert {ATTEMPT_ROW, VM_ROW} <= moving().compared(Abort(FIRST, ""))


def test_cancelled_attempt_has_its_own_outcome_and_event() -> None:
    harness = moving()
    write_set = harness.write(Abort(FIRST, "an operator cancelled it", cancelled=True))

    assert harness.state.cache.attempts[FIRST].outcome is Outcome.CANCELLED
    assert ids_of(write_set) == [9040]


def test_abort_leaves_epoch_alone_if_vm_has_a_new_owner() -> None:
    harness = moving()
    harness.vm(owner="c", epoch=5, attempt=FIRST)
    harness.write(Abort(FIRST, "the source left"))

    assert (harness.row().owner, harness.row().epoch) == ("c", 5)


@pytest.mark.parametrize(
    ("decision", "outcome", "word"),
    [
        (Decision.COMMITTED, Outcome.COMPLETED, "committed"),
        (Decision.ABORTED, Outcome.FAILED, "aborted"),
        (Decision.ABORTED, Outcome.REFUSED, "refused"),
    ],
)
def test_decided_attempt_cannot_be_cancelled(
    decision: Decision, outcome: Outcome, word: str
) -> None:
    harness = moving(decision=decision, outcome=outcome)
    refusal = harness.declined(Abort(FIRST, "", cancelled=True, request=ASKER))

    assert (refusal.status, refusal.code) == (409, "attempt-decided")
    assert f"Attempt 1 was already {word}" in refusal.message
    assert Abort(FIRST, "it broke").prepare(harness.state) is None, "nobody asked, nobody is told"
    unknown = harness.declined(Abort(AttemptId(9), "", request=ASKER))
    assert unknown.status == 404
    assert "attempt 9" in unknown.message


# ---- the end


def test_closing_completes_the_record_and_frees_the_vm() -> None:
    harness = moving()
    harness.write(Abort(FIRST, "it broke"))
    more = Measurements(parts=(BlackoutPart("resume", 0.002),))
    assert {ATTEMPT_ROW, VM_ROW} <= harness.compared(Close(FIRST, more))
    harness.write(Close(FIRST, more))

    row = harness.state.cache.attempts[FIRST]
    assert (row.ended_at, row.parts) == (harness.state.wall, (("resume", 0.002),))
    assert (harness.row().attempt, harness.row().epoch) == (None, 2)
    assert harness.state.cache.unclosed == {}
    assert Close(FIRST, more).prepare(harness.state) is None


def test_close_ignores_open_attempt_and_keeps_vm_linked_to_newer_one() -> None:
    assert Close(FIRST, SEEN).prepare(moving().state) is None

    harness = moving(decision=Decision.ABORTED, outcome=Outcome.FAILED)
    harness.attempt(2)
    harness.write(Close(FIRST, SEEN))
    assert harness.row().attempt == 2


def test_measurements_are_merged_into_record() -> None:
    row = PlanHarness().attempt(rounds=(ROUND,), parts=(("commit", 0.003),), network="csv")
    newer = RoundRecord(1, 7, 0, 28_000, 0.01, 2)

    merged = Measurements(rounds=(newer,), parts=(BlackoutPart("pause", 0.001),)).merge_into(row)
    assert merged.rounds == (ROUND, newer)
    assert merged.parts == (("pause", 0.001), ("commit", 0.003))
    assert (merged.network, merged.verified) == ("csv", None)
    assert SEEN.merge_into(merged).network == "migration"

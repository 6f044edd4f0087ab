from dataclasses import replace

import pytest

from coordinator.groups.ownership import PlaceVm
from coordinator.store.group_rows import CONFIGURATION, GroupRow, ResourceRow, Settings, group_key
from coordinator.vms.stops import Deadlocked, RecordStopped, Retry
from protocol.names import Decision, Epoch, VmName
from tests.coordinator.plan_harness import (
    NODE_BYTES,
    SQL,
    WEB,
    A,
    B,
    C,
    PlanHarness,
    ids_of,
    incarnation_of,
)

# ---- an owner that has stopped it


def test_requested_stop_takes_vm_offline() -> None:
    harness = PlanHarness()
    harness.vm(on=False, epoch=3)

    write_set = harness.write(RecordStopped(SQL, incarnation_of("a"), Epoch(3), ""))
    assert ids_of(write_set) == [1204]
    assert (harness.row().live, harness.row().failed, harness.row().epoch) == (False, "", 3)


@pytest.mark.parametrize("reason", ["", "Epoch 2 of sql01 is over"])
def test_stop_report_with_stale_epoch_is_ignored(reason: str) -> None:
    """Covers a late reply to a duplicate stop, after the VM restarted on that node."""
    harness = PlanHarness()
    harness.vm(epoch=3)

    assert RecordStopped(SQL, incarnation_of("a"), Epoch(2), reason).prepare(harness.state) is None
    assert harness.row().live


def test_stop_report_from_other_incarnation_is_ignored() -> None:
    harness = PlanHarness()
    harness.vm(epoch=3)

    for other in (incarnation_of("a", 2), incarnation_of("b")):
        assert RecordStopped(SQL, other, Epoch(3), "").prepare(harness.state) is None
    assert (
        RecordStopped(VmName("nope"), incarnation_of("a"), Epoch(3), "").prepare(harness.state)
        is None
    )


def test_vm_failure_during_migration_aborts_the_attempt() -> None:
    harness = PlanHarness()
    harness.vm()
    harness.attempt()
    crash = RecordStopped(SQL, incarnation_of("a"), Epoch(1), "its worker ended")

    assert {"vm/sql01", "attempt/000000001"} <= harness.compared(crash)
    harness.write(crash)
    row = harness.state.cache.attempts[harness.row().attempt or 0]  # type: ignore[index]
    assert (row.decision, row.reason) == (Decision.ABORTED, "the VM stopped on the source")
    assert (harness.row().epoch, harness.row().live) == (2, False)


# ---- an owner on which it has failed


def configured(harness: PlanHarness, group: Settings = (), machine: Settings = ()) -> None:
    row = GroupRow(SQL, group, machine=ResourceRow(machine))
    harness.put(group_key(SQL), row.data())


def crash(harness: PlanHarness, reason: str = "crash") -> list[int]:
    row = harness.row()
    assert row.owner_incarnation is not None
    ids = ids_of(harness.write(RecordStopped(SQL, row.owner_incarnation, row.epoch, reason)))
    if not harness.row().live and PlaceVm(SQL).prepare(harness.state) is not None:
        harness.write(PlaceVm(SQL))
    return ids


def test_a_failing_vm_is_restarted_in_place_then_fails_over_and_at_last_stays_failed() -> None:
    harness = PlanHarness()
    harness.vm()

    owners = []
    for _ in range(5):
        crash(harness)
        owners.append(harness.row().owner)
    assert owners == [A, B, B, C, C], "one restart on each node, then down the list"

    assert crash(harness) == [1069, 1254], (
        "two failovers in six hours is what two other nodes allow"
    )
    assert (harness.row().failed, harness.row().live) == ("crash", False)
    assert PlaceVm(SQL).prepare(harness.state) is None


def test_restart_count_resets_after_restart_period() -> None:
    harness = PlanHarness()
    harness.vm()

    assert crash(harness) == [1069, 1200]
    harness.state.now += 901
    assert crash(harness) == [1069, 1200]
    assert harness.row().owner == A


def test_failover_continues_down_node_list_from_current_owner() -> None:
    harness = PlanHarness("abcd")
    configured(harness, (("PreferredOwners", ("c", "a")),), (("RestartThreshold", 0),))
    harness.vm(owner="a")

    owners = []
    for _ in range(3):
        crash(harness)
        owners.append(str(harness.row().owner))
    assert owners == ["b", "d", "c"], "the list is c, a, b, d"


@pytest.mark.parametrize(("action", "after"), [(0, [1069, 1254]), (1, [1069, 1200])])
def test_restart_action_limits_restart_failover_and_retry(action: int, after: list[int]) -> None:
    harness = PlanHarness()
    configured(harness, machine=(("RestartAction", action),))
    harness.vm()

    assert crash(harness) == after
    if action == 1:
        assert crash(harness) == [1069, 1254], "restarted, but never failed over"
    retry_at = harness.state.cache.group(SQL).retry_at
    assert retry_at == (None if action == 0 else harness.state.wall + 3600)


def test_vm_without_failover_target_stays_failed_and_retries_after_an_hour() -> None:
    harness = PlanHarness("ab")
    harness.node("b", paused=True)
    harness.vm()
    crash(harness)
    assert crash(harness) == [1069, 1254]

    assert Retry(SQL).prepare(harness.state) is None, "not yet"
    harness.state.now += 3601
    harness.write(Retry(SQL))
    harness.write(PlaceVm(SQL))
    assert (harness.row().owner, harness.row().failed) == (A, "")
    assert harness.state.cache.group(SQL).machine.restarts == 0


def test_a_vm_is_restarted_in_place_on_a_paused_node_but_not_on_one_that_is_being_stopped() -> None:
    harness = PlanHarness()
    harness.vm()
    harness.node("a", paused=True)
    crash(harness)
    assert harness.row().owner == A

    other = PlanHarness()
    other.vm()
    other.node("a", stopped=True)
    crash(other)
    assert other.row().owner == B


def test_a_vm_without_room_elsewhere_does_not_fail_over() -> None:
    harness = PlanHarness("ab")
    configured(harness, machine=(("RestartThreshold", 0),))
    harness.vm()
    harness.vm(WEB, owner="b", memory_bytes=NODE_BYTES)

    assert crash(harness) == [1069, 1254]


def test_configuration_resource_has_its_own_restart_count() -> None:
    harness = PlanHarness()
    harness.vm()
    harness.write(RecordStopped(SQL, incarnation_of("a"), Epoch(1), "test", CONFIGURATION))

    group = harness.state.cache.group(SQL)
    assert (group.configuration.restarts, group.machine.restarts) == (1, 0)


def test_moved_group_starts_on_its_target_after_stopping() -> None:
    harness = PlanHarness()
    harness.vm()
    harness.put(group_key(SQL), replace(GroupRow(SQL), move_to=C).data())

    write_set = harness.write(RecordStopped(SQL, incarnation_of("a"), Epoch(1), ""))
    assert ids_of(write_set) == [1204]
    harness.write(PlaceVm(SQL))
    assert (harness.row().owner, harness.row().epoch) == (C, 2)
    assert harness.state.cache.group(SQL).move_to is None


def test_unanswered_stop_is_logged_once_and_keeps_vm_live() -> None:
    harness = PlanHarness()
    harness.vm(on=False)
    stuck = Deadlocked(SQL, incarnation_of("a"), 300.0)

    assert ids_of(harness.write(stuck)) == [1230, 1146]
    assert harness.row().live, "nobody else may start it"
    assert "removed from the membership" in harness.row().waiting
    assert stuck.prepare(harness.state) is None
    harness.write(RecordStopped(SQL, incarnation_of("a"), Epoch(1), ""))
    assert harness.row().waiting == ""

from dataclasses import replace

import pytest

from coordinator.groups.ownership import PlaceVm
from coordinator.store.group_rows import CONFIGURATION, GroupRow, ResourceRow, Settings, group_key
from coordinator.vms.stops import Deadlocked, RecordStopped, Retry
from protocol.names import Decision, Epoch, VmName
from tests.coordinator.stage import NODE_BYTES, SQL, WEB, A, B, C, Stage, ids_of, life

# ---- an owner that has stopped it


def test_requested_stop_takes_vm_offline() -> None:
    stage = Stage()
    stage.vm(on=False, epoch=3)

    write_set = stage.write(RecordStopped(SQL, life("a"), Epoch(3), ""))
    assert ids_of(write_set) == [1204]
    assert (stage.row().live, stage.row().failed, stage.row().epoch) == (False, "", 3)


@pytest.mark.parametrize("reason", ["", "Epoch 2 of sql01 is over"])
def test_stop_report_with_stale_epoch_is_ignored(reason: str) -> None:
    """Covers a late reply to a duplicate stop, after the VM restarted on that node."""
    stage = Stage()
    stage.vm(epoch=3)

    assert RecordStopped(SQL, life("a"), Epoch(2), reason).prepare(stage.state) is None
    assert stage.row().live


def test_stop_report_from_other_incarnation_is_ignored() -> None:
    stage = Stage()
    stage.vm(epoch=3)

    for other in (life("a", 2), life("b")):
        assert RecordStopped(SQL, other, Epoch(3), "").prepare(stage.state) is None
    assert RecordStopped(VmName("nope"), life("a"), Epoch(3), "").prepare(stage.state) is None


def test_vm_failure_during_migration_aborts_the_attempt() -> None:
    stage = Stage()
    stage.vm()
    stage.attempt()
    crash = RecordStopped(SQL, life("a"), Epoch(1), "its worker ended")

    assert {"vm/sql01", "attempt/000000001"} <= stage.compared(crash)
    stage.write(crash)
    row = stage.state.cache.attempts[stage.row().attempt or 0]  # type: ignore[index]
    assert (row.decision, row.reason) == (Decision.ABORTED, "the VM stopped on the source")
    assert (stage.row().epoch, stage.row().live) == (2, False)


# ---- an owner on which it has failed


def configured(stage: Stage, group: Settings = (), machine: Settings = ()) -> None:
    row = GroupRow(SQL, group, machine=ResourceRow(machine))
    stage.put(group_key(SQL), row.data())


def crash(stage: Stage, reason: str = "crash") -> list[int]:
    row = stage.row()
    assert row.owner_incarnation is not None
    ids = ids_of(stage.write(RecordStopped(SQL, row.owner_incarnation, row.epoch, reason)))
    if not stage.row().live and PlaceVm(SQL).prepare(stage.state) is not None:
        stage.write(PlaceVm(SQL))
    return ids


def test_a_failing_vm_is_restarted_in_place_then_fails_over_and_at_last_stays_failed() -> None:
    stage = Stage()
    stage.vm()

    owners = []
    for _ in range(5):
        crash(stage)
        owners.append(stage.row().owner)
    assert owners == [A, B, B, C, C], "one restart on each node, then down the list"

    assert crash(stage) == [1069, 1254], "two failovers in six hours is what two other nodes allow"
    assert (stage.row().failed, stage.row().live) == ("crash", False)
    assert PlaceVm(SQL).prepare(stage.state) is None


def test_restart_count_resets_after_restart_period() -> None:
    stage = Stage()
    stage.vm()

    assert crash(stage) == [1069, 1200]
    stage.state.now += 901
    assert crash(stage) == [1069, 1200]
    assert stage.row().owner == A


def test_failover_continues_down_node_list_from_current_owner() -> None:
    stage = Stage("abcd")
    configured(stage, (("PreferredOwners", ("c", "a")),), (("RestartThreshold", 0),))
    stage.vm(owner="a")

    owners = []
    for _ in range(3):
        crash(stage)
        owners.append(str(stage.row().owner))
    assert owners == ["b", "d", "c"], "the list is c, a, b, d"


@pytest.mark.parametrize(("action", "after"), [(0, [1069, 1254]), (1, [1069, 1200])])
def test_restart_action_limits_restart_failover_and_retry(action: int, after: list[int]) -> None:
    stage = Stage()
    configured(stage, machine=(("RestartAction", action),))
    stage.vm()

    assert crash(stage) == after
    if action == 1:
        assert crash(stage) == [1069, 1254], "restarted, but never failed over"
    retry_at = stage.state.cache.group(SQL).retry_at
    assert retry_at == (None if action == 0 else stage.state.wall + 3600)


def test_vm_without_failover_target_stays_failed_and_retries_after_an_hour() -> None:
    stage = Stage("ab")
    stage.node("b", paused=True)
    stage.vm()
    crash(stage)
    assert crash(stage) == [1069, 1254]

    assert Retry(SQL).prepare(stage.state) is None, "not yet"
    stage.state.now += 3601
    stage.write(Retry(SQL))
    stage.write(PlaceVm(SQL))
    assert (stage.row().owner, stage.row().failed) == (A, "")
    assert stage.state.cache.group(SQL).machine.restarts == 0


def test_a_vm_is_restarted_in_place_on_a_paused_node_but_not_on_one_that_is_being_stopped() -> None:
    stage = Stage()
    stage.vm()
    stage.node("a", paused=True)
    crash(stage)
    assert stage.row().owner == A

    other = Stage()
    other.vm()
    other.node("a", stopped=True)
    crash(other)
    assert other.row().owner == B


def test_a_vm_without_room_elsewhere_does_not_fail_over() -> None:
    stage = Stage("ab")
    configured(stage, machine=(("RestartThreshold", 0),))
    stage.vm()
    stage.vm(WEB, owner="b", memory_bytes=NODE_BYTES)

    assert crash(stage) == [1069, 1254]


def test_configuration_resource_has_its_own_restart_count() -> None:
    stage = Stage()
    stage.vm()
    stage.write(RecordStopped(SQL, life("a"), Epoch(1), "test", CONFIGURATION))

    group = stage.state.cache.group(SQL)
    assert (group.configuration.restarts, group.machine.restarts) == (1, 0)


def test_moved_group_starts_on_its_target_after_stopping() -> None:
    stage = Stage()
    stage.vm()
    stage.put(group_key(SQL), replace(GroupRow(SQL), move_to=C).data())

    write_set = stage.write(RecordStopped(SQL, life("a"), Epoch(1), ""))
    assert ids_of(write_set) == [1204]
    stage.write(PlaceVm(SQL))
    assert (stage.row().owner, stage.row().epoch) == (C, 2)
    assert stage.state.cache.group(SQL).move_to is None


def test_unanswered_stop_is_logged_once_and_keeps_vm_live() -> None:
    stage = Stage()
    stage.vm(on=False)
    stuck = Deadlocked(SQL, life("a"), 300.0)

    assert ids_of(stage.write(stuck)) == [1230, 1146]
    assert stage.row().live, "nobody else may start it"
    assert "removed from the membership" in stage.row().waiting
    assert stuck.prepare(stage.state) is None
    stage.write(RecordStopped(SQL, life("a"), Epoch(1), ""))
    assert stage.row().waiting == ""

from typing import Any

import pytest

from coordinator.events import RequestId
from coordinator.groups.ownership import FailOver, PlaceVm, RaiseEpoch, choose_node
from coordinator.migration.attempts import Commit, MigrateVmPlan
from coordinator.migration.migrate_request import MigrateVm
from coordinator.requests import Declined
from coordinator.txn.writer import Plan
from coordinator.vms.create_request import CreateVm
from coordinator.vms.lifecycle import CreateVmPlan, StartVm, StartVmPlan
from protocol.names import Decision, Epoch, Outcome, Verify, VmName
from tests.coordinator.builders import MIB, spec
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
    rows_of,
)

ASKER = RequestId(1)
FELL = FailOver(SQL, incarnation_of("a"))


# ---- whom a VM is given to


def test_placement_assigns_committed_view_member_and_increments_epoch() -> None:
    harness = PlanHarness()
    harness.vm(live=False, owner_incarnation=None, epoch=4, waiting="no room")

    given = rows_of(harness.write_set_of(PlaceVm(SQL)))["vm/sql01"]

    assert (given["owner"], given["owner_incarnation"]) == ("a", "a-1")
    assert (given["epoch"], given["live"], given["waiting"]) == (5, True, "")
    assert {"view", "vm/sql01"} <= harness.compared(PlaceVm(SQL))


def no_life_may_own() -> list[PlanHarness]:
    """Return stages in which, each for a different reason, no node may own a VM."""
    restarted = PlanHarness()
    for name in "abc":
        restarted.connect(name, number=2)

    entering = PlanHarness()
    held = entering.view("b", "c")
    entering.view("a", "b", "c", number=2, held=held)
    entering.cut("b")
    entering.cut("c")

    leaving = PlanHarness()
    held = leaving.view("a", "b", "c")
    leaving.view("a", number=2, held=held)
    leaving.cut("a")

    unwelcomed = PlanHarness()
    for agent in unwelcomed.state.agents:
        agent.welcomed = False

    paused = PlanHarness()
    for name in "abc":
        paused.node(name, paused=True)
    return [restarted, entering, leaving, unwelcomed, paused]


@pytest.mark.parametrize(("index", "event"), [(0, 9045), (3, 1205)], ids=["joining", "down"])
def test_vm_without_a_role_logs_no_error_while_its_node_joins(index: int, event: int) -> None:
    harness = no_life_may_own()[index]
    harness.vm(live=False, owner_incarnation=None, clustered=False)

    write_set = harness.write_set_of(PlaceVm(SQL))

    assert [entry.id for entry in write_set.log_entries] == [event]


@pytest.mark.parametrize(
    ("index", "code", "reason"),
    [
        (0, "node-joining", "no node is Up yet"),
        (1, "node-joining", "no node is Up yet"),
        (2, "node-unreachable", "is not connected"),
        (3, "node-down", "is not Up"),
        (4, "node-paused", "is Paused"),
    ],
)
def test_no_plan_places_vm_on_ineligible_incarnation(index: int, code: str, reason: str) -> None:
    def harness() -> PlanHarness:
        return no_life_may_own()[index]

    waits = harness()
    waits.vm(live=False, owner_incarnation=None)
    row = rows_of(waits.write_set_of(PlaceVm(SQL)))["vm/sql01"]
    assert (row["live"], row["owner_incarnation"], row["epoch"]) == (False, None, 1)
    assert reason in row["waiting"]

    off = harness()
    off.vm(on=False, live=False)
    assert off.declined(StartVmPlan(ASKER, StartVm(SQL))).code == code
    for node in (None, A, B, C):
        refused = off.declined(CreateVmPlan(ASKER, CreateVm(VmName("new"), spec(), node, True)))
        assert refused.status == 409

    lost = harness()
    lost.vm(number=9)
    row = rows_of(lost.write_set_of(FailOver(SQL, incarnation_of("a", 9))))["vm/sql01"]
    assert (row["live"], row["owner"]) == (False, "a")


def test_placement_failure_reason_is_recorded_once() -> None:
    harness = PlanHarness(memory_bytes=32 * MIB)
    harness.vm(live=False)

    assert ids_of(harness.write(PlaceVm(SQL))) == [1205]
    assert harness.row().waiting == "no node that is Up has 64 MiB of memory free for it"
    assert PlaceVm(SQL).prepare(harness.state) is None

    harness.connect("c", memory_bytes=NODE_BYTES)
    harness.write(PlaceVm(SQL))
    assert (harness.row().owner, harness.row().waiting) == (C, "")


@pytest.mark.parametrize("fields", [{"on": False}, {"live": True}, {"failed": "it crashed"}])
def test_placement_skips_off_live_and_failed_vms(fields: dict[str, Any]) -> None:
    harness = PlanHarness()
    harness.vm(**{"live": False, **fields})

    assert PlaceVm(SQL).prepare(harness.state) is None
    assert PlaceVm(VmName("nope")).prepare(harness.state) is None


def test_placement_avoids_nodes_cleaning_up_last_migration() -> None:
    harness = PlanHarness()
    harness.vm(live=False)
    harness.aborted()

    assert choose_node(harness.state, harness.row()) == C
    harness.cut("c")
    harness.write(PlaceVm(SQL))
    assert "still being cleaned up" in harness.row().waiting


# ---- an owner that is gone


def test_failover_waits_for_committed_view_without_owner() -> None:
    harness = PlanHarness()
    harness.vm()
    harness.die("a")
    assert FELL.prepare(harness.state) is None, "unheard, and still a member"

    held = harness.view("abc")
    harness.view("b", "c", number=2, held=held)
    assert FELL.prepare(harness.state) is None, "a view without it is written and does not hold"

    harness.view("b", "c", number=2)
    assert rows_of(harness.write_set_of(FELL))["vm/sql01"]["owner"] == "b"


def test_failover_ignores_other_incarnation_and_vm_that_is_not_live() -> None:
    harness = PlanHarness()
    harness.vm(number=2)
    harness.view("a2", "b", "c")

    assert FELL.prepare(harness.state) is None
    harness.vm(live=False)
    harness.view("b", "c", number=2)
    assert FELL.prepare(harness.state) is None, "nothing of it is live"


def test_fail_over_aborts_the_open_attempt_in_the_same_transaction() -> None:
    harness = PlanHarness()
    harness.vm()
    harness.attempt()
    harness.view("b", "c", number=2)
    harness.die("a")

    rows = rows_of(harness.write_set_of(FELL))
    attempt, vm = rows["attempt/000000001"], rows["vm/sql01"]
    assert (attempt["decision"], attempt["outcome"]) == ("aborted", "failed")
    assert attempt["reason"] == "node a, the source, was removed from the cluster"
    assert (vm["owner"], vm["epoch"]) == ("c", 3), "one for the abort and one for the start"
    assert {"view", "vm/sql01", "attempt/000000001"} <= harness.compared(FELL)
    assert ids_of(harness.write_set_of(FELL)) == [1069, 21502, 1200]


def test_failover_leaves_decided_attempt_unchanged() -> None:
    harness = PlanHarness()
    harness.vm(owner="b", epoch=2)
    harness.attempt(decision=Decision.COMMITTED, outcome=Outcome.COMPLETED)
    harness.view("a", "c", number=2)

    rows = rows_of(harness.write_set_of(FailOver(SQL, incarnation_of("b"))))
    assert set(rows) == {"vm/sql01"}
    assert (rows["vm/sql01"]["owner"], rows["vm/sql01"]["epoch"]) == ("c", 3)


def test_a_vm_that_was_being_stopped_is_off_once_its_node_is_gone() -> None:
    harness = PlanHarness()
    harness.vm(on=False)
    harness.view("b", "c", number=2)

    harness.write(FELL)
    assert (harness.row().live, harness.row().on, harness.row().epoch) == (False, False, 1)


# ---- epochs that the store has lost


def test_epoch_is_raised_above_reported_epoch_and_never_lowered() -> None:
    harness = PlanHarness()
    harness.vm(epoch=3)

    for received in (1, 2, 3):
        assert RaiseEpoch(SQL, Epoch(received)).prepare(harness.state) is None
    harness.write(RaiseEpoch(SQL, Epoch(7)))
    assert harness.row().epoch == 8
    assert RaiseEpoch(VmName("nope"), Epoch(7)).prepare(harness.state) is None


def test_epoch_is_not_raised_during_open_attempt() -> None:
    harness = PlanHarness()
    harness.vm()
    harness.attempt()

    assert RaiseEpoch(SQL, Epoch(7)).prepare(harness.state) is None


# ---- every plan


@pytest.mark.parametrize(
    "plan",
    [
        PlaceVm(WEB),
        CreateVmPlan(ASKER, CreateVm(VmName("new"), spec(), None, True)),
        MigrateVmPlan(ASKER, MigrateVm(SQL, B, "2008r2", Verify.OFF)),
        Commit(1),  # type: ignore[arg-type]
        FailOver(VmName("lost"), incarnation_of("c", 7)),
        StartVmPlan(ASKER, StartVm(VmName("off"))),
    ],
)
def test_every_ownership_change_has_view_in_its_read_set(plan: Plan) -> None:
    harness = PlanHarness("abcd")
    harness.vm(owner="a")
    harness.vm(WEB, live=False)
    harness.vm(VmName("off"), on=False, live=False)
    harness.vm(VmName("lost"), owner="c", number=7)
    moving = VmName("moving")
    harness.vm(moving, owner="c")
    if isinstance(plan, Commit):
        harness.attempt(vm=moving, source="c", target="d")

    assert not isinstance(plan.prepare(harness.state), Declined)
    assert "view" in harness.compared(plan)
    assert any(key.startswith("vm/") for key in harness.compared(plan))

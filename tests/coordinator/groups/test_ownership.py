from typing import Any

import pytest

from coordinator.events import RequestId
from coordinator.groups.ownership import FailOver, PlaceVm, RaiseEpoch, choose_node
from coordinator.migration.attempts import Commit, Open
from coordinator.requests import CreateVm, Declined
from coordinator.txn.writer import Plan
from coordinator.vms.lifecycle import Create, TurnOn
from protocol.names import Decision, Epoch, Outcome, Verify, VmName
from tests.coordinator.ground import MIB, spec
from tests.coordinator.stage import NODE_BYTES, SQL, WEB, A, B, C, Stage, ids_of, life, rows_of

ASKER = RequestId(1)
FELL = FailOver(SQL, life("a"))


# ---- whom a VM is given to


def test_placement_assigns_committed_view_member_and_increments_epoch() -> None:
    stage = Stage()
    stage.vm(live=False, owner_incarnation=None, epoch=4, waiting="no room")

    given = rows_of(stage.draft(PlaceVm(SQL)))["vm/sql01"]

    assert (given["owner"], given["owner_incarnation"]) == ("a", "a-1")
    assert (given["epoch"], given["live"], given["waiting"]) == (5, True, "")
    assert {"view", "vm/sql01"} <= stage.compared(PlaceVm(SQL))


def no_life_may_own() -> list[Stage]:
    """Return stages in which, each for a different reason, no node may own a VM."""
    reborn = Stage()
    for name in "abc":
        reborn.connect(name, number=2)

    entering = Stage()
    held = entering.view("b", "c")
    entering.view("a", "b", "c", number=2, held=held)
    entering.cut("b")
    entering.cut("c")

    leaving = Stage()
    held = leaving.view("a", "b", "c")
    leaving.view("a", number=2, held=held)
    leaving.cut("a")

    unwelcomed = Stage()
    for agent in unwelcomed.state.agents:
        agent.welcomed = False

    paused = Stage()
    for name in "abc":
        paused.node(name, paused=True)
    return [reborn, entering, leaving, unwelcomed, paused]


@pytest.mark.parametrize("index", range(5))
def test_no_plan_places_vm_on_ineligible_incarnation(index: int) -> None:
    def stage() -> Stage:
        return no_life_may_own()[index]

    waits = stage()
    waits.vm(live=False, owner_incarnation=None)
    row = rows_of(waits.draft(PlaceVm(SQL)))["vm/sql01"]
    assert (row["live"], row["owner_incarnation"], row["epoch"]) == (False, None, 1)
    assert "memory free" in row["waiting"]

    off = stage()
    off.vm(on=False, live=False)
    assert off.declined(TurnOn(ASKER, SQL)).code == "no-memory"
    for node in (None, A, B, C):
        refused = off.declined(Create(ASKER, CreateVm(VmName("new"), spec(), node, True)))
        assert refused.status == 409

    lost = stage()
    lost.vm(number=9)
    row = rows_of(lost.draft(FailOver(SQL, life("a", 9))))["vm/sql01"]
    assert (row["live"], row["owner"]) == (False, "a")


def test_placement_failure_reason_is_recorded_once() -> None:
    stage = Stage(memory_bytes=32 * MIB)
    stage.vm(live=False)

    assert ids_of(stage.write(PlaceVm(SQL))) == [1205]
    assert stage.row().waiting == "no node that is Up has 64 MiB of memory free for it"
    assert PlaceVm(SQL).prepare(stage.state) is None

    stage.connect("c", memory_bytes=NODE_BYTES)
    stage.write(PlaceVm(SQL))
    assert (stage.row().owner, stage.row().waiting) == (C, "")


@pytest.mark.parametrize("fields", [{"on": False}, {"live": True}, {"failed": "it crashed"}])
def test_placement_skips_off_live_and_failed_vms(fields: dict[str, Any]) -> None:
    stage = Stage()
    stage.vm(**{"live": False, **fields})

    assert PlaceVm(SQL).prepare(stage.state) is None
    assert PlaceVm(VmName("nope")).prepare(stage.state) is None


def test_placement_avoids_nodes_cleaning_up_last_migration() -> None:
    stage = Stage()
    stage.vm(live=False)
    stage.aborted()

    assert choose_node(stage.state, stage.row()) == C
    stage.cut("c")
    stage.write(PlaceVm(SQL))
    assert "still being cleaned up" in stage.row().waiting


# ---- an owner that is gone


def test_failover_waits_for_committed_view_without_owner() -> None:
    stage = Stage()
    stage.vm()
    stage.die("a")
    assert FELL.prepare(stage.state) is None, "unheard, and still a member"

    held = stage.view("abc")
    stage.view("b", "c", number=2, held=held)
    assert FELL.prepare(stage.state) is None, "a view without it is written and does not hold"

    stage.view("b", "c", number=2)
    assert rows_of(stage.draft(FELL))["vm/sql01"]["owner"] == "b"


def test_failover_ignores_other_incarnation_and_vm_that_is_not_live() -> None:
    stage = Stage()
    stage.vm(number=2)
    stage.view("a2", "b", "c")

    assert FELL.prepare(stage.state) is None
    stage.vm(live=False)
    stage.view("b", "c", number=2)
    assert FELL.prepare(stage.state) is None, "nothing of it is live"


def test_fail_over_aborts_the_open_attempt_in_the_same_transaction() -> None:
    stage = Stage()
    stage.vm()
    stage.attempt()
    stage.view("b", "c", number=2)
    stage.die("a")

    rows = rows_of(stage.draft(FELL))
    attempt, vm = rows["attempt/000000001"], rows["vm/sql01"]
    assert (attempt["decision"], attempt["outcome"]) == ("aborted", "failed")
    assert attempt["reason"] == "node a, the source, was removed from the cluster"
    assert (vm["owner"], vm["epoch"]) == ("c", 3), "one for the abort and one for the start"
    assert {"view", "vm/sql01", "attempt/000000001"} <= stage.compared(FELL)
    assert ids_of(stage.draft(FELL)) == [1069, 21502, 1200]


def test_failover_leaves_decided_attempt_unchanged() -> None:
    stage = Stage()
    stage.vm(owner="b", epoch=2)
    stage.attempt(decision=Decision.COMMITTED, outcome=Outcome.COMPLETED)
    stage.view("a", "c", number=2)

    rows = rows_of(stage.draft(FailOver(SQL, life("b"))))
    assert set(rows) == {"vm/sql01"}
    assert (rows["vm/sql01"]["owner"], rows["vm/sql01"]["epoch"]) == ("c", 3)


def test_a_vm_that_was_being_stopped_is_off_once_its_node_is_gone() -> None:
    stage = Stage()
    stage.vm(on=False)
    stage.view("b", "c", number=2)

    stage.write(FELL)
    assert (stage.row().live, stage.row().on, stage.row().epoch) == (False, False, 1)


# ---- epochs that the store has lost


def test_epoch_is_raised_above_reported_epoch_and_never_lowered() -> None:
    stage = Stage()
    stage.vm(epoch=3)

    for heard in (1, 2, 3):
        assert RaiseEpoch(SQL, Epoch(heard)).prepare(stage.state) is None
    stage.write(RaiseEpoch(SQL, Epoch(7)))
    assert stage.row().epoch == 8
    assert RaiseEpoch(VmName("nope"), Epoch(7)).prepare(stage.state) is None


def test_epoch_is_not_raised_during_open_attempt() -> None:
    stage = Stage()
    stage.vm()
    stage.attempt()

    assert RaiseEpoch(SQL, Epoch(7)).prepare(stage.state) is None


# ---- every plan


@pytest.mark.parametrize(
    "plan",
    [
        PlaceVm(WEB),
        Create(ASKER, CreateVm(VmName("new"), spec(), None, True)),
        Open(ASKER, SQL, B, "2008r2", Verify.OFF),
        Commit(1),  # type: ignore[arg-type]
        FailOver(VmName("lost"), life("c", 7)),
        TurnOn(ASKER, VmName("off")),
    ],
)
def test_every_ownership_change_has_view_in_its_read_set(plan: Plan) -> None:
    stage = Stage("abcd")
    stage.vm(owner="a")
    stage.vm(WEB, live=False)
    stage.vm(VmName("off"), on=False, live=False)
    stage.vm(VmName("lost"), owner="c", number=7)
    moving = VmName("moving")
    stage.vm(moving, owner="c")
    if isinstance(plan, Commit):
        stage.attempt(vm=moving, source="c", target="d")

    assert not isinstance(plan.prepare(stage.state), Declined)
    assert "view" in stage.compared(plan)
    assert any(key.startswith("vm/") for key in stage.compared(plan))

from dataclasses import replace
from typing import Any

import pytest

from coordinator.actions import Send
from coordinator.groups.ownership import FailOver, PlaceVm, RaiseEpoch
from coordinator.store.group_rows import GroupRow, group_key
from coordinator.store.rows import vm_key
from coordinator.txn.context import CoreContext
from coordinator.txn.writer import Plan
from coordinator.vms.lifecycle import RecordStarted
from coordinator.vms.reconciler import START_RETRY_S, VmReconciler
from coordinator.vms.stops import Deadlocked, RecordStopped, Retry
from protocol.messages import FailVm, StartVm, StopVm, ToAgent, VmReport, VmStarted, VmStopped
from protocol.names import (
    Decision,
    Epoch,
    Hold,
    Incarnation,
    Outcome,
    Term,
    VmName,
    Workload,
)
from tests.coordinator.plan_harness import LAB, SQL, WEB, B, PlanHarness, incarnation_of


class Tended:
    """Runs the VM reconciler on a stage and collects its plans and orders."""

    def __init__(self, harness: PlanHarness | None = None) -> None:
        self.harness = harness or PlanHarness()
        self.context = CoreContext(self.harness.state)
        self.tending = VmReconciler(self.context)

    def plans(self) -> list[Plan]:
        return [plan for plan, _ in self.context.writer.clear()]

    def orders(self) -> list[ToAgent]:
        messages = [action.message for action in self.context.actions if isinstance(action, Send)]
        self.context.actions.clear()
        return messages

    def tended(self) -> tuple[list[Plan], list[ToAgent]]:
        self.tending.reconcile_all()
        return self.plans(), self.orders()

    def reported(self, node: str, vm: VmName, epoch: int) -> tuple[list[Plan], list[ToAgent]]:
        report = VmReport(vm, Epoch(epoch), True, Hold.NONE)
        self.tending.on_report(self.harness.agent(node), report)
        return self.plans(), self.orders()


def start(harness: PlanHarness, epoch: int) -> StartVm:
    return StartVm(LAB, Term(3), incarnation_of("a"), SQL, Epoch(epoch), harness.row().spec)


def stop(epoch: int, node: str = "a", vm: VmName = SQL) -> StopVm:
    return StopVm(LAB, Term(3), incarnation_of(node), vm, Epoch(epoch))


# ---- what rows want


def test_reconciler_does_nothing_for_vms_in_desired_state() -> None:
    tended = Tended()
    tended.harness.vm()
    tended.harness.vm(WEB, owner="b", on=False, live=False)

    assert tended.tended() == ([], [])


def test_vm_that_is_on_but_not_live_is_placed_unless_failed() -> None:
    tended = Tended()
    tended.harness.vm(live=False)
    tended.harness.vm(WEB, live=False, failed="crash")

    assert tended.tended() == ([PlaceVm(SQL)], [])


def test_vm_fails_over_when_owner_is_not_in_committed_view() -> None:
    tended = Tended()
    tended.harness.vm()
    tended.harness.view("b", "c", number=2)

    assert tended.tended() == ([FailOver(SQL, incarnation_of("a"))], [])


def test_start_of_vm_missing_on_owner_is_resent_after_retry_interval() -> None:
    tended = Tended()
    harness = tended.harness
    harness.vm()
    harness.agent("a").vms.clear()

    assert tended.tended() == ([], [start(harness, 1)])
    harness.state.now += START_RETRY_S / 2
    assert tended.tended() == ([], [])
    harness.state.now += START_RETRY_S / 2
    assert tended.tended() == ([], [start(harness, 1)])


def test_start_at_new_epoch_bypasses_retry_interval() -> None:
    tended = Tended()
    harness = tended.harness
    harness.vm()
    harness.agent("a").vms.clear()
    tended.tended()

    harness.vm(epoch=2)
    harness.agent("a").vms.clear()
    assert tended.tended() == ([], [start(harness, 2)])


def test_vm_reported_at_stale_epoch_is_started_at_stored_epoch() -> None:
    tended = Tended()
    tended.harness.vm(epoch=5)
    tended.harness.report("a", epoch=4)

    assert tended.tended() == ([], [start(tended.harness, 5)])


def test_stop_is_resent_while_owner_is_connected_and_has_not_confirmed() -> None:
    tended = Tended()
    tended.harness.vm(on=False, epoch=3)

    for _ in range(3):
        assert tended.tended() == ([], [stop(3)])
    tended.harness.cut("a")
    assert tended.tended() == ([], []), "nobody can be told"


def test_reconciler_sends_no_orders_to_source_or_target_of_open_attempt() -> None:
    tended = Tended()
    tended.harness.vm()
    tended.harness.attempt()
    tended.harness.agent("a").vms.clear()

    assert tended.tended() == ([], [])
    assert tended.reported("b", SQL, 1) == ([], []), "what the target fills is no VM of its own"
    assert tended.reported("c", SQL, 1) == ([], [stop(1, "c")]), "c has no part in it"


def test_owner_gets_grace_period_to_report_vm_after_attempt() -> None:
    tended = Tended()
    tended.harness.vm(epoch=2)
    tended.harness.agent("a").vms.clear()
    tended.tending.on_attempt_closed(SQL)
    tended.tending.on_attempt_closed(VmName("nope"))

    assert tended.tended() == ([], [])
    tended.harness.state.now += START_RETRY_S
    assert tended.tended() == ([], [start(tended.harness, 2)])


# ---- what agents have


def test_vm_reported_by_non_owner_is_stopped_at_reported_epoch() -> None:
    tended = Tended()
    tended.harness.vm(epoch=3)

    assert tended.reported("a", SQL, 3) == ([], [])
    assert tended.reported("b", SQL, 2) == ([], [stop(2, "b")]), "another's"
    assert tended.reported("b", WEB, 9) == ([], [stop(9, "b", WEB)]), "no such VM"
    tended.harness.connect("a", number=2)
    order = StopVm(LAB, Term(3), Incarnation("a-2"), SQL, Epoch(1))
    assert tended.reported("a", SQL, 1) == ([], [order]), "another life's"


def test_reported_vm_is_stopped_if_its_row_is_not_live() -> None:
    tended = Tended()
    tended.harness.vm(live=False, on=False, epoch=3)

    assert tended.reported("a", SQL, 3) == ([], [stop(3)])


def test_higher_reported_epoch_raises_stored_epoch() -> None:
    tended = Tended()
    tended.harness.vm(epoch=3)

    assert tended.reported("a", SQL, 5) == ([RaiseEpoch(SQL, Epoch(5))], [])
    assert tended.reported("b", SQL, 6) == ([RaiseEpoch(SQL, Epoch(6))], [stop(6, "b")])


def test_vm_started_counts_once_and_only_from_owner_at_current_epoch() -> None:
    tended = Tended()
    tended.harness.vm()
    agent = tended.harness.agent("a")
    agent.vms.clear()
    tended.tended()

    def said(node: str, epoch: int) -> bool:
        word = VmStarted(LAB, Term(3), incarnation_of(node), SQL, Epoch(epoch))
        tended.tending.on_started(tended.harness.agent(node), word)
        return RecordStarted(SQL, node, epoch) in tended.plans()

    assert [said("b", 1), said("a", 2), said("a", 1), said("a", 1)] == [False, False, True, False]


def test_vm_stopped_is_recorded_and_clears_report_of_same_epoch() -> None:
    tended = Tended()
    tended.harness.vm()
    agent = tended.harness.agent("a")

    def stopped(epoch: int) -> list[Plan]:
        word = VmStopped(LAB, Term(3), incarnation_of("a"), SQL, Epoch(epoch), "crash")
        tended.tending.on_stopped(agent, word)
        return tended.plans()

    assert stopped(0) == [RecordStopped(SQL, incarnation_of("a"), Epoch(0), "crash")]
    assert SQL in agent.vms, "what it has is newer than what it stopped"
    assert stopped(1) == [RecordStopped(SQL, incarnation_of("a"), Epoch(1), "crash")]
    assert SQL not in agent.vms


# ---- every state of the row meets every report

ROWS: dict[str, dict[str, Any]] = {
    "live": {},
    "being stopped": {"on": False},
    "live elsewhere": {"owner": "b"},
    "live in an earlier life": {"number": 9},
    "wanted and nowhere": {"live": False},
    "failed": {"live": False, "failed": "crash"},
    "off": {"live": False, "on": False},
    "moving": {},
    "on a node that is stopped": {},
    "the source's": {},
    "the target's": {"owner": "b"},
}
REPORTS = {"nothing": 0, "older": 2, "the same": 3, "newer": 4}
"""What node a says of a VM whose row says epoch 3."""

START, STOP, GIVE, RAISE = "start", "stop what it has", "give", "raise"
LATER, MINE = "fail over", "stop the row's"
AWAY: tuple[set[str], ...] = (set(), {STOP}, {STOP}, {STOP, RAISE})
ENDS = ({MINE}, {MINE}, {MINE}, {MINE, RAISE})
CELLS: dict[str, tuple[set[str], ...]] = {
    "live": ({START}, {START}, set(), {START, RAISE}),
    "being stopped": ENDS,
    "live elsewhere": AWAY,
    "live in an earlier life": tuple({LATER, *cell} for cell in AWAY),
    "wanted and nowhere": tuple({GIVE, *cell} for cell in AWAY),
    "failed": AWAY,
    "off": AWAY,
    "moving": ENDS,
    "on a node that is stopped": ENDS,
    "the source's": (set(), set(), set(), {RAISE}),
    "the target's": (set(), set(), set(), set()),
}
"""What is done for each of REPORTS."""


def harness_of(row: str) -> PlanHarness:
    harness = PlanHarness()
    fields = dict(ROWS[row])
    harness.vm(epoch=3, **fields)
    for name in "abc":
        harness.agent(name).vms.clear()
    if row == "live elsewhere" or row == "the target's":
        harness.report("b", epoch=3)
    if row == "moving":
        harness.put(group_key(SQL), replace(GroupRow(SQL), move_to=B).data())
    elif row == "on a node that is stopped":
        harness.node("a", stopped=True)
    elif row == "the source's":
        harness.attempt(epoch=3)
    elif row == "the target's":
        harness.attempt(epoch=2, source="a", decision=Decision.COMMITTED, outcome=Outcome.COMPLETED)
    return harness


@pytest.mark.parametrize("row", ROWS)
@pytest.mark.parametrize("report", REPORTS)
def test_reconciliation_for_every_combination_of_row_and_report(row: str, report: str) -> None:
    tended = Tended(harness_of(row))
    epoch = REPORTS[report]
    if epoch:
        tended.harness.report("a", epoch=epoch)
        tended.tending.on_report(tended.harness.agent("a"), tended.harness.agent("a").vms[SQL])
    tended.tending.reconcile_all()

    done: set[str] = set()
    for plan in tended.plans():
        match plan:
            case RaiseEpoch(_, received):
                assert received == epoch
                done.add(RAISE)
            case FailOver():
                done.add(LATER)
            case PlaceVm():
                done.add(GIVE)
            case _:
                raise AssertionError(plan)
    for order in tended.orders():
        match order:
            case StartVm(epoch=3):
                done.add(START)
            case StopVm(incarnation="a-1", epoch=ordered_epoch):
                own = row in ("being stopped", "moving", "on a node that is stopped")
                assert ordered_epoch == (3 if own else epoch)
                done.add(MINE if own else STOP)
            case _:
                raise AssertionError(order)
    assert done == CELLS[row][list(REPORTS).index(report)]


# ---- health


def test_stalled_guest_is_failed_with_is_alive_as_reason() -> None:
    tended = Tended()
    harness = tended.harness
    row = harness.vm()
    busy = replace(row, spec=replace(row.spec, workload=Workload("wave")))
    harness.put(vm_key(SQL), busy.data())
    agent = harness.agent("a")

    orders: list[ToAgent] = []
    for _ in range(70):
        harness.state.now += 1.0
        agent.heard_at = harness.state.now
        orders += tended.tended()[1]
    failed = FailVm(LAB, Term(3), incarnation_of("a"), SQL, Epoch(1))
    assert set(orders) == {failed}, "told until it answers"

    tended.tending.on_stopped(
        agent, VmStopped(LAB, Term(3), incarnation_of("a"), SQL, Epoch(1), "told to")
    )
    (plan,) = tended.plans()
    assert isinstance(plan, RecordStopped)
    assert "IsAlive" in plan.reason


def test_unanswered_stop_is_reported_as_deadlock_once() -> None:
    tended = Tended()
    tended.harness.vm(on=False)
    plans: list[Plan] = []
    for _ in range(310):
        tended.harness.state.now += 1.0
        plans += tended.tended()[0]

    assert plans == [Deadlocked(SQL, incarnation_of("a"), 300.0)]


def test_failed_group_is_retried_at_its_retry_time() -> None:
    tended = Tended()
    tended.harness.vm(live=False, failed="crash")
    at = tended.harness.state.wall + 10.0
    tended.harness.put(group_key(SQL), replace(GroupRow(SQL), retry_at=at).data())

    assert tended.tended() == ([], [])
    tended.harness.state.now += 10.0
    assert tended.tended() == ([Retry(SQL)], [])


def test_reconciler_reset_restarts_deadlock_timer() -> None:
    tended = Tended()
    tended.harness.vm(on=False)
    plans: list[Plan] = []
    for second in range(500):
        tended.harness.state.now += 1.0
        if second == 250:
            tended.tending.on_leadership_lost()
        plans += tended.tended()[0]

    assert plans == [], "neither part is as long as DeadlockTimeout"


def test_saved_vm_keeps_its_steps_if_a_report_omits_it_before_the_stop_is_stored() -> None:
    tended = Tended()
    tended.harness.vm()
    agent = tended.harness.agent("a")
    agent.vms[SQL] = VmReport(SQL, Epoch(1), True, Hold.NONE, steps=129)
    message = VmStopped(LAB, Term(3), incarnation_of("a"), SQL, Epoch(1), saved=True)
    tended.tending.on_stopped(agent, message)
    (stopped,) = (plan for plan in tended.plans() if isinstance(plan, RecordStopped))

    agent._stopped_reports.clear()  # as the next Pong does
    tended.harness.write(stopped)

    assert tended.harness.row().carried_steps == 129

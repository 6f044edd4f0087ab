import pytest

from coordinator.migration.orphans import ORPHAN_REASON, cleanup_messages, is_orphan
from protocol.messages import AttemptReport, Decided, StopVm
from protocol.names import AttemptId, Decision, Epoch, Step, Term
from tests.coordinator.builders import MIB
from tests.coordinator.groups.node_load import owned_bytes
from tests.coordinator.plan_harness import LAB, SQL, WEB, A, B, PlanHarness, incarnation_of

HEAD = (LAB, Term(3), incarnation_of("b"))


def report(
    is_source: bool = False, step: Step = Step.ROUND, consented: bool = False
) -> AttemptReport:
    return AttemptReport(AttemptId(1), SQL, Epoch(1), is_source, step, consented)


def orders(harness: PlanHarness, said: AttemptReport) -> tuple[Decided | StopVm, ...]:
    return cleanup_messages(harness.state, LAB, harness.agent("b"), said)


def aborted(epoch: int) -> Decided:
    return Decided(*HEAD, AttemptId(1), SQL, Epoch(epoch), Decision.ABORTED, ORPHAN_REASON)


def test_attempt_with_open_row_is_not_an_orphan() -> None:
    harness = PlanHarness()
    harness.vm()
    harness.attempt()

    assert not is_orphan(harness.state, harness.agent("b"), report())
    assert orders(harness, report()) == ()


@pytest.mark.parametrize("known", ["nothing", "another VM's", "another life's", "aborted"])
def test_orphaned_target_reservation_is_aborted(known: str) -> None:
    harness = PlanHarness()
    harness.vm()
    if known == "another VM's":
        harness.vm(WEB)
        harness.attempt(vm=WEB)
    elif known == "another life's":
        harness.attempt(target="c")
    elif known == "aborted":
        harness.aborted(ended_at=99.0)

    assert orders(harness, report()) == (aborted(2),)


def test_orphaned_source_keeps_vm_if_it_has_not_requested_commit() -> None:
    assert orders(PlanHarness(), report(is_source=True)) == (aborted(1),)


def test_orphaned_source_stops_vm_if_it_has_requested_commit() -> None:
    said = report(is_source=True, step=Step.COMMIT, consented=True)

    assert orders(PlanHarness(), said) == (StopVm(*HEAD, SQL, Epoch(1)), aborted(1))


@pytest.mark.parametrize("step", [Step.RESUME, Step.ANNOUNCE, Step.PULL])
def test_orphan_past_its_decision_gets_no_cleanup_order(step: Step) -> None:
    assert orders(PlanHarness(), report(step=step)) == ()
    assert orders(PlanHarness(), report(is_source=True, step=step, consented=True)) == ()


def test_the_memory_of_an_orphan_is_counted_until_it_has_gone() -> None:
    harness = PlanHarness()
    harness.vm()
    assert owned_bytes(harness.state) == {A: 64 * MIB}

    harness.agent("b").orphans[AttemptId(1)] = report()
    assert owned_bytes(harness.state) == {A: 64 * MIB, B: 64 * MIB}

import pytest

from coordinator.groups.starts import IN_FLIGHT_MAX, StartLimiter, is_starting
from protocol.messages import VmReport
from protocol.names import Epoch, Hold, VmName
from tests.coordinator.plan_harness import SQL, A, PlanHarness


def names(count: int) -> list[VmName]:
    return [VmName(f"vm{number:03d}") for number in range(count)]


def test_starts_beyond_32_per_node_are_queued_in_order() -> None:
    starts = StartLimiter()
    begun = [vm for vm in names(40) if starts.try_acquire(A, vm)]

    assert begun == names(40)[:IN_FLIGHT_MAX]
    assert starts.is_queued(A, VmName("vm032"))
    assert starts.release(A, VmName("vm007")) == "vm032"
    assert starts.try_acquire(A, VmName("vm032"))
    assert not starts.try_acquire(A, VmName("vm039"))
    assert starts.release(A, VmName("vm036")) is None, (
        "it was waiting, and is gone: nothing is free"
    )
    assert starts.release(A, VmName("vm001")) == "vm033"


def test_start_in_flight_can_be_resent_at_the_limit() -> None:
    starts = StartLimiter()
    for vm in names(32):
        starts.try_acquire(A, vm)

    assert starts.try_acquire(A, VmName("vm005"))


@pytest.mark.parametrize(
    ("asked", "report", "online", "starting"),
    [
        (0, None, 0, False),
        (1, None, 0, True),
        (2, None, 0, False),
        (1, None, 1, False),
        (0, VmReport(SQL, Epoch(1), False, Hold.NONE), 0, True),
        (0, VmReport(SQL, Epoch(1), False, Hold.OPERATOR), 0, False),
        (0, VmReport(SQL, Epoch(1), True, Hold.NONE), 0, False),
        (1, VmReport(SQL, Epoch(0), True, Hold.NONE, 9), 0, True),
    ],
)
def test_is_starting_is_derived_from_orders_and_reports(
    asked: int, report: VmReport | None, online: int, starting: bool
) -> None:
    harness = PlanHarness()
    row = harness.vm()
    agent = harness.agent("a")
    agent.vms.clear()
    if report is not None:
        agent.vms[SQL] = report
    if asked:
        agent.start_requests[SQL] = (Epoch(asked), 0.0)
    if online:
        agent.online[SQL] = Epoch(online)

    assert is_starting(agent, row) is starting


def test_recount_frees_start_slots_of_online_vms() -> None:
    harness, starts = PlanHarness(), StartLimiter()
    for vm in names(40):
        starts.try_acquire(A, vm)
        harness.vm(vm)
    starts.recount(harness.state, harness.state.cache.vms)

    assert starts.try_acquire(A, VmName("vm039")), "all are online"

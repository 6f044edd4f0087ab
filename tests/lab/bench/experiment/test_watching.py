from dataclasses import replace

from lab.bench.experiment.case import Case
from lab.bench.experiment.watching import sum_up
from lab.verify.checker.disruptions import Disruption
from lab.verify.checker.record import Access, Guest, Record, Span

CASE = Case("case", 1 << 20, "ledger:entry=4096")
PERIOD = (10.0, 20.0)
SPAN = Span(number=0, began_s=1.0, ended_s=20.0)
GUEST = Guest(
    at=20.0, vm="vm", copy="1", node="a", epoch=1, does="runs", since_s=1.0, spans=(SPAN,)
)
WRITE = Access(
    at=12.0, vm="vm", copy="1", block=0, does="writes", value="", began_s=11.99, ended_s=12.0
)


def results(lines, account=()):
    return sum_up(Record(lines), account, CASE, ["vm"], PERIOD)


def test_guest_that_was_not_seen_has_no_results():
    assert list(results([])) == ["unobserved"]


def test_throughput_counts_the_own_writes_of_the_period():
    others = [
        replace(WRITE, vm="other"),
        replace(WRITE, does="reads"),
        replace(WRITE, ended_s=21.0),
    ]

    assert results([GUEST, WRITE, *others])["disk_bytes_per_s"] == 409.6


def test_missed_accesses_leave_the_throughput_unknown():
    assert "disk_bytes_per_s" not in results([GUEST, replace(WRITE, missed=5)])


def test_stall_ends_when_its_guest_is_lost():
    stall = Disruption("vm", "disk-stall", 11.0, 9.0, has_ended=False)

    found = results([GUEST], [stall, Disruption("vm", "restart", 13.0, 1.0)])

    assert found["disk_stall_s"] == 2.0
    assert found["outage_s"] == 1.0


def test_outage_that_has_not_ended_counts_and_is_marked():
    found = results([GUEST], [Disruption("vm", "restart", 13.0, 7.0, has_ended=False)])

    assert found["outage_s"] == 7.0
    assert found["still_down"] == 1


def test_client_that_still_waits_is_marked():
    outage = Disruption("vm", "client-outage", 13.0, 7.0, has_ended=False)

    assert results([GUEST], [outage])["still_down"] == 1

from dataclasses import replace

import pytest

from lab.verify.checker.disruptions import Disruption, find_disruptions, find_unobserved
from lab.verify.checker.record import Access, Event, Guest, Program, Span, Status
from tests.lab.verify.checker.lines import record, runs


def span(began_s, ended_s, *holds, number=0):
    return Span(number=number, began_s=began_s, ended_s=ended_s, holds=holds)


def guest(at, *spans, epoch=1, **more):
    """Return a line of the copy of vm1 that has this epoch, on the node with that number."""
    node = f"node{epoch}"
    line = Guest(at=at, vm="vm1", copy=node, node=node, epoch=epoch, does="runs", since_s=0)
    return replace(line, spans=spans, **more)


def write(began_s, ended_s):
    what = {"vm": "vm1", "copy": "node1", "block": 0, "does": "writes", "value": "1"}
    return Access(at=ended_s, began_s=began_s, ended_s=ended_s, **what)


def account(*lines):
    return find_disruptions(record(*lines))


def test_late_recorder_invents_no_pause():
    assert account(guest(1, span(0, 1)), guest(9, span(0, 9)), Status(at=20)) == []


@pytest.mark.parametrize(("hold", "cause"), [("attempt", "migration"), ("operator", "save")])
def test_copy_that_continues_from_memory_is_a_pause(hold, cause):
    found = account(guest(3, span(0, 2, hold), does="gone"), guest(9, span(2.5, 9), epoch=2))
    assert found == [Disruption("vm1", "pause", 2, 0.5, cause, "node1")]


def test_boot_after_a_migration_is_a_restart():
    source = guest(3, span(0, 2, "attempt"), does="gone")
    (found,) = account(source, guest(9, span(4, 9), epoch=2, booted=True))
    assert found.kind == "restart"


def test_failover_that_has_not_ended_lasts_until_the_end():
    killed = Program(at=2, name="node1", does="gone")
    found = account(guest(2, span(0, 2), does="gone"), killed, Status(at=7))
    assert found == [Disruption("vm1", "restart", 2, 5, "node-down", "node1", has_ended=False)]


def test_frozen_copy_that_wakes_after_its_failover_adds_nothing():
    found = account(
        guest(3, span(0, 2), frozen=True, disk_since_s=2),
        guest(12, span(12, 12, "lease", number=1), does="gone"),
        write(2, 12),
        guest(20, span(7, 20), epoch=2, booted=True),
    )
    assert found == [Disruption("vm1", "restart", 2, 5, "frozen", "node1")]


@pytest.mark.parametrize(("starved_s", "cause"), [(5.9, "host-overload"), (5.1, None)])
def test_host_is_blamed_only_if_the_worker_waited_for_a_processor(starved_s, cause):
    before = guest(2, span(0, 2), starved_s=5)
    (found,) = account(before, guest(4, span(3, 4, number=1), starved_s=starved_s))
    assert found.cause == cause


def linux(at, **more):
    return guest(at, span(0, at), reports_ready=True, ready_s=0, **more)


def test_each_reboot_of_a_guest_is_a_restart_until_it_is_ready():
    lines = [linux(2, reset_s=1), linux(4, reset_s=1, rebooted_s=3), linux(9, reset_s=8)]

    assert account(*lines) == [
        Disruption("vm1", "restart", 1, 2, "reboot", "node1"),
        Disruption("vm1", "restart", 8, 1, "reboot", "node1", has_ended=False),
    ]
    assert find_disruptions(record(*lines), with_boots=False) == []


def test_reboot_ends_on_the_node_to_which_the_guest_has_migrated():
    source = guest(3, span(0, 2, "attempt"), does="gone", reports_ready=True, reset_s=1)
    target = guest(9, span(2.5, 9), epoch=2, reports_ready=True, ready_s=6)

    assert Disruption("vm1", "restart", 1, 5, "reboot", "node1") in account(source, target)


def test_reboot_of_a_guest_that_reports_nothing_is_listed_without_its_boot():
    (found,) = account(guest(2, span(0, 2), reports_ready=False, reset_s=1))

    assert found.omits_boot


def test_pause_before_the_record_is_left_out():
    assert account(guest(1, span(-9, -5, "suspend"), span(-3, 1, number=1))) == []


def test_rename_is_no_disruption():
    assert account(guest(2, span(0, 2), does="gone"), guest(5, span(0, 5), vm="new")) == []


def test_requests_that_wait_together_are_one_stall():
    waiting = guest(3, span(0, 3), disk_since_s=2)
    stall = Disruption("vm1", "disk-stall", 2, 2, None, "node1")
    assert account(waiting) == [replace(stall, length_s=1, has_ended=False)]
    assert account(waiting, write(2, 4), write(2.5, 4.1), guest(5, span(0, 5))) == [stall]


def test_outage_takes_the_cause_of_the_pause():
    run = record(guest(5, span(0, 2, "suspend"), span(3, 5, number=1)))
    outage = Disruption("vm1", "client-outage", 2.1, 1)
    assert find_disruptions(run, [outage])[1] == replace(outage, cause="suspend", node="node1")


UNOBSERVED = {
    "idle": [Status(at=1, vms={"vm1": "Online"})],
    "old record": runs("node1", 0, 5),
    "lost spans": [guest(1, span(0, 1)), guest(9, span(8, 9, number=40))],
    "missed copy": [
        guest(2, span(0, 2, "attempt"), does="gone"),
        Event(at=2, id=20418, vm="vm1", node="node2", epoch=2),
        guest(9, span(5, 9), epoch=3),
    ],
}


@pytest.mark.parametrize("case", UNOBSERVED)
def test_time_without_evidence_is_unobserved_and_not_a_pause(case):
    assert list(find_unobserved(record(*UNOBSERVED[case]))) == ["vm1"]
    assert account(*UNOBSERVED[case]) == []


def test_node_that_dies_just_after_a_stop_is_not_its_cause():
    (stop,) = account(
        Event(at=2, id=1203, vm="vm1", epoch=1),
        Program(at=2.1, name="node1", does="gone"),
        guest(2.2, span(0, 2), does="gone"),
    )
    assert stop.cause == "stop"


BOOTING = guest(6, span(4, 6, "attempt"), epoch=2, booted=True, reports_ready=True)
BOOTS = {
    "ready": ([replace(BOOTING, ready_s=5)], {"length_s": 3}),
    "not yet": ([BOOTING], {"length_s": 4, "has_ended": False}),
    "unknown": ([replace(BOOTING, reports_ready=False)], {"length_s": 2, "omits_boot": True}),
    "migrated": (
        [BOOTING, guest(9, span(7, 9), epoch=3, reports_ready=True, ready_s=8)],
        {"length_s": 6},
    ),
    "lost again": ([BOOTING, guest(9, span(7, 9), epoch=3, booted=True)], {"length_s": 4}),
}


@pytest.mark.parametrize("case", BOOTS)
def test_restart_lasts_until_the_guest_is_ready(case):
    lines, expected = BOOTS[case]
    restart = account(guest(2, span(0, 2), does="gone"), *lines)[0]
    assert restart == Disruption("vm1", "restart", 2, node="node1", **expected)


@pytest.mark.parametrize(("held_s", "cause"), [(2.2, "suspend"), (8.8, "host-overload")])
def test_hold_that_a_late_worker_finds_is_the_cause_if_it_took_longer(held_s, cause):
    spans = span(0, 2), span(held_s, held_s, "suspend", number=1), span(9, 10, number=2)
    (pause,) = account(guest(10, *spans, starved_s=6))
    assert pause.cause == cause

"""A disk's writes count as checked only if they were read afterwards."""

from dataclasses import replace

import pytest

from lab.verify.checker.finding import Verdict
from lab.verify.checker.invariants import check_record
from lab.verify.checker.record import Access, Event, ReadBack
from lab.verify.checker.report import unchecked_parts
from tests.lab.verify.checker.lines import record, runs, verdict

WRITE = Access(at=4, vm="vm1", copy="a", block=7, does="writes", value="new", began_s=3, ended_s=4)
FOUND = ReadBack(at=21, vm="vm1", began_s=20, values={7: "new"})
LOST = replace(FOUND, values={7: "old"})


def finding(*lines):
    return next(each for each in check_record(record(*lines)).findings if each.invariant.id == "I4")


@pytest.mark.parametrize(
    ("read_back", "expected"),
    [
        (FOUND, Verdict.HOLDS),
        (LOST, Verdict.VIOLATED),
        (replace(FOUND, values={}), Verdict.NOT_CHECKED),
        (replace(FOUND, values={}, error="no file"), Verdict.VIOLATED),
        (replace(FOUND, values={}, error="no file", doubt="no leader"), Verdict.NOT_CHECKED),
        (replace(FOUND, doubt="no leader"), Verdict.HOLDS),
        (replace(LOST, doubt="no leader"), Verdict.NOT_CHECKED),
    ],
)
def test_verdict_follows_what_is_read_back(read_back, expected):
    assert verdict("I4", [WRITE, read_back]) is expected


@pytest.mark.parametrize(
    ("other", "name"), [({"vm": "vm2"}, "disk 1 of vm2"), ({"disk": 2}, "disk 2 of vm1")]
)
def test_one_disk_does_not_vouch_for_another(other, name):
    lines = [WRITE, FOUND, replace(WRITE, **other)]

    (part,) = unchecked_parts(check_record(record(*lines)))

    assert verdict("I4", lines) is Verdict.NOT_CHECKED
    assert part.startswith(f"I4: {name}, ")


def test_read_of_an_earlier_write_does_not_vouch_for_the_last():
    read = replace(WRITE, does="reads", at=6, began_s=5, ended_s=6)
    last = replace(WRITE, value="newer", at=8, began_s=7, ended_s=8)

    assert verdict("I4", [WRITE, read]) is Verdict.HOLDS
    assert verdict("I4", [WRITE, read, last]) is Verdict.NOT_CHECKED


@pytest.mark.parametrize("value", ["new", "newer"])
def test_guest_may_write_while_its_disk_is_read_back(value):
    meanwhile = replace(WRITE, value="newer", at=22, began_s=20.5, ended_s=22)

    assert verdict("I4", [WRITE, meanwhile, replace(FOUND, values={7: value})]) is Verdict.HOLDS


def test_missed_accesses_excuse_no_later_write_of_a_linux_guest():
    after_gap = replace(WRITE, block=1, at=2, began_s=1, ended_s=2, missed=9, repeats=True)

    assert verdict("I4", [after_gap, replace(WRITE, repeats=True), LOST]) is Verdict.VIOLATED


@pytest.mark.parametrize(
    ("stopped_s", "expected"), [(9, Verdict.NOT_CHECKED), (11, Verdict.VIOLATED)]
)
def test_user_can_replace_a_disk_only_while_its_vm_is_off(stopped_s, expected):
    lines = [*runs("node1", 1, stopped_s), WRITE, Event(at=10, id=9113), LOST]

    assert verdict("I4", lines) is expected


@pytest.mark.parametrize(
    ("moved_s", "expected"),
    [
        (2, "(at 4.0 s, during the storage move of vm1, found at 21.0 s)"),
        (5, "(at 4.0 s, found at 21.0 s, after the storage move of vm1)"),
    ],
)
def test_lost_write_is_reported_with_its_time_and_operation(moved_s, expected):
    move = [Event(at=moved_s, id=9080, vm="vm1"), Event(at=9, id=9081, vm="vm1")]
    unrelated = Event(at=1, id=9080, vm="vm2")

    (example,) = finding(*move, unrelated, WRITE, LOST).counterexamples

    assert example.text.endswith(expected)


@pytest.mark.parametrize(
    ("taken_s", "read_back", "expected"),
    [
        (5, FOUND, Verdict.HOLDS),
        (5, LOST, Verdict.VIOLATED),
        (3.5, LOST, Verdict.NOT_CHECKED),
        (1, LOST, Verdict.NOT_CHECKED),
    ],
)
def test_reverted_disk_has_the_writes_from_before_its_checkpoint(taken_s, read_back, expected):
    taken = Event(at=taken_s + 1, id=9190, vm="vm1")
    reverted = Event(at=10, id=9192, vm="vm1", since=taken_s)

    assert verdict("I4", [WRITE, taken, reverted, read_back]) is expected


@pytest.mark.parametrize(
    ("folder", "read_back", "expected"),
    [
        ("/a", FOUND, Verdict.HOLDS),
        ("/a", LOST, Verdict.VIOLATED),
        ("/b", LOST, Verdict.NOT_CHECKED),
    ],
)
def test_imported_vm_has_the_writes_from_before_its_export(folder, read_back, expected):
    events = [
        Event(at=6, id=9038, vm="vm1", exported_to="/a"),
        Event(at=7, id=9031, vm="vm1"),
        Event(at=9, id=9038, vm="vm1", imported_from=folder),
    ]

    assert verdict("I4", [WRITE, *events, read_back]) is expected


@pytest.mark.parametrize("ended_s", [None, 12])
def test_late_write_of_a_replaced_copy_loses_that_of_its_successor(ended_s):
    earlier = replace(WRITE, copy="stale", block=1, at=2, began_s=1, ended_s=2)
    late = replace(WRITE, copy="stale", value="old", at=12, began_s=2, ended_s=ended_s)

    assert verdict("I4", [earlier, WRITE, late, LOST]) is Verdict.VIOLATED


def test_block_of_zeros_is_called_so():
    (example,) = finding(WRITE, replace(FOUND, values={7: "8bbf7f68e8c3b87c"})).counterexamples

    assert "holds zeros" in example.text

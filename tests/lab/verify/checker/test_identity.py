"""The rules follow a VM through its renames, and tell it from others that have had its name."""

from dataclasses import replace

import pytest

from lab.verify.checker.disruptions import find_disruptions
from lab.verify.checker.finding import Verdict
from lab.verify.checker.identity import Vms
from lab.verify.checker.invariants import check_record
from lab.verify.checker.online import SingleCopyMonitor
from lab.verify.checker.record import Access, Event, ReadBack
from tests.lab.verify.checker.lines import OBSERVED, asked, guest, record, verdict


def renamed(old, new, at):
    return Event(at=at, id=9112, vm=new, renamed_from=old)


def named(lines, *names):
    return [replace(line, vm=name) for line, name in zip(lines, names, strict=False)]


def write(vm, copy, value):
    return Access(at=3, vm=vm, copy=copy, block=7, does="writes", value=value, began_s=3, ended_s=3)


def found(vm, value):
    return ReadBack(at=20, vm=vm, began_s=19, values={7: value})


SWAP = [renamed("vm1", "old", at=5), renamed("new", "vm1", at=6)]
FIRST = named(guest("node1", 1, 20), "vm1", "old")
SECOND = named(guest("node2", 1, 20), "new", "vm1")
WRITES = [write("vm1", FIRST[0].copy, "a"), write("new", SECOND[0].copy, "b")]


def test_vms_that_had_one_name_violate_nothing():
    lines = [*OBSERVED, *SWAP, *FIRST, *SECOND, *WRITES, found("old", "a"), found("vm1", "b")]

    assert not check_record(record(*lines)).is_violated
    assert verdict("I4", lines) is Verdict.HOLDS


def test_write_from_before_a_rename_is_checked():
    lines = [*OBSERVED, *SWAP, *FIRST, *SECOND, *WRITES, found("old", "b"), found("vm1", "b")]

    assert verdict("I4", lines) is Verdict.VIOLATED


def test_online_monitor_follows_renames():
    monitor = SingleCopyMonitor()

    overlaps = [monitor.on_line(line) for line in (FIRST[0], SECOND[0], FIRST[1], SECOND[1])]

    assert not any(overlaps)


@pytest.mark.parametrize(
    ("stopped", "expected"), [("old", Verdict.HOLDS), ("vm1", Verdict.VIOLATED)]
)
def test_request_goes_to_the_vm_that_had_the_name_then(stopped, expected):
    ends = named(guest("node1", 1, 10), "vm1", "old", "old")
    lines = [*OBSERVED, *SWAP, *ends, *SECOND, asked("stopVm", stopped, at=9.9)]

    assert verdict("I41", lines) is expected


def test_disruption_has_the_name_that_its_vm_had_then():
    lives = [*guest("node1", 1, 3), *named(guest("node1", 7, 20, epoch=2), "old", "old")]

    (restart,) = find_disruptions(record(*lives, SWAP[0]))

    assert restart.vm == "vm1"
    assert restart.length_s == 4


def test_rename_in_a_record_of_an_older_release_ends_no_guest():
    first, last, gone = guest("node1", 1, 20)
    access = write("vm1", first.copy, "a")
    lines = [
        *(first, access, Event(at=5, id=9112, vm="old"), replace(gone, at=5.1, since_s=5.1)),
        *(replace(first, at=5.2, vm="old"), replace(access, at=5.2, vm="old")),
        *(replace(last, vm="old"), found("old", "a")),
    ]

    assert not find_disruptions(record(*lines))
    assert verdict("I4", lines) is Verdict.HOLDS


def test_each_holder_of_a_name_has_its_own_id():
    vms = Vms([Event(at=at, id=9030, vm="db") for at in (1, 5, 9)])

    assert [vms.named("DB", at).id for at in (2, 6, 10)] == ["db (earlier 2)", "db (earlier)", "db"]


def test_request_may_spell_a_name_in_another_unicode_form():
    ends = named(guest("node1", 1, 10), *["caf\u00e9"] * 3)

    assert (
        verdict("I41", [*OBSERVED, *ends, asked("stopVm", "CAFE\u0301", at=9.9)]) is Verdict.HOLDS
    )

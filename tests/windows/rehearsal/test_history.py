"""When a script needs earlier nights, and which cases then follow."""

import os
from dataclasses import replace

import pytest

from tests.windows.rehearsal.runs import SCRIPT, call, cluster, run
from windows.rehearsal.faults.starting_states import VmOff
from windows.rehearsal.history import backdate, find_idle_deletions
from windows.rehearsal.judge import judge_clean
from windows.rehearsal.outline import Command, Outline
from windows.rehearsal.selection import Selection
from windows.rehearsal.snapshot import Item

DELETION = Command(name="Remove-VMSnapshot", script=SCRIPT, line=2)
OUTLINE = Outline(commands=[Command(name="Checkpoint-VM", script=SCRIPT, line=3), DELETION])
PREPARE = call(1, "Set-VM", "PATCH /vms/vm1")
REMOVE = call(2, "Remove-VMSnapshot", "DELETE /vms/vm1/checkpoints/old")
TAKE = call(3, "Checkpoint-VM", "POST /vms/vm1/checkpoints")


def with_checkpoint(name):
    return cluster([Item(kind="checkpoint", name=name, identity=name, vm="vm1")])


FIRST = run(with_checkpoint("old"), calls=[PREPARE, TAKE])
LATER = run(with_checkpoint("new"), FIRST.after, calls=[REMOVE, TAKE], earlier_nights=1)


def test_history_is_needed_only_if_the_script_adds_data_and_could_delete_it():
    assert find_idle_deletions(OUTLINE, FIRST) == [DELETION]
    assert find_idle_deletions(OUTLINE, LATER) == []
    assert find_idle_deletions(OUTLINE, run(calls=[PREPARE])) == []
    assert find_idle_deletions(Outline(), FIRST) == []


def test_case_runs_on_the_later_night_unless_only_the_first_has_it():
    agenda = Selection(cases_max=100).choose(FIRST, LATER)
    cases = {case.name: case for case in agenda.cases}

    assert cases["call-fails@Set-VM:1"].earlier_nights == 0
    assert cases["call-fails@Checkpoint-VM:3"].earlier_nights == 1
    assert cases["call-fails@Remove-VMSnapshot:2"].earlier_nights == 1


def test_job_fails_on_a_vm_that_is_off_only_if_the_script_works_on_it():
    agenda = Selection(cases_max=100).choose(FIRST, LATER)
    planned = len(agenda.cases)
    vm_off = VmOff(vm="vm1", earlier_nights=1)

    agenda.follow_up(LATER, vm_off, replace(LATER, calls=[]))
    agenda.follow_up(LATER, vm_off, LATER)

    (added,) = agenda.cases[planned:]
    assert added.name == "job-fails-off@Checkpoint-VM:3"
    assert added.earlier_nights == 1


def test_only_what_a_night_has_written_on_the_drives_is_dated_back(tmp_path):
    (tmp_path / "logs").mkdir()
    (tmp_path / "drives").mkdir()
    for name, written_at in {"drives/old": 1000, "drives/new": 3000, "outside": 3000}.items():
        (tmp_path / name).touch()
        os.utime(tmp_path / name, (written_at, written_at))
    (tmp_path / "drives/link").symlink_to(tmp_path / "outside")

    backdate(tmp_path, since=2000, age_s=500)

    assert (tmp_path / "drives/old").stat().st_mtime == 1000
    assert (tmp_path / "drives/new").stat().st_mtime == 2500
    assert (tmp_path / "outside").stat().st_mtime == 3000


@pytest.mark.parametrize(
    ("night", "code", "expected"),
    [(LATER, "share-exists", []), (FIRST, "share-exists", [4]), (LATER, "file-exists", [4])],
)
def test_later_night_may_fail_to_repeat_its_set_up_but_not_its_backup(night, code, expected):
    refused = call(4, "New-It", result="failed", error_code=code)
    clean = replace(night, calls=[*night.calls, refused], errors=[refused])

    assert [finding.place.line for finding in judge_clean(clean)] == expected

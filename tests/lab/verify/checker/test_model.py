"""The cluster is compared with a model of what was asked (I44)."""

import sys
from dataclasses import replace

import pytest

from lab.verify.checker.finding import Verdict
from lab.verify.checker.invariants import check_record
from lab.verify.checker.model.check import check_fields
from lab.verify.checker.record import Reading, Shown
from tests.lab.verify.checker.lines import asked, done, record, verdict

FIELDS = {
    "name": "vm1",
    "notes": "",
    "processor_limit": 100,
    "group.Priority": 2000,
    "machine.name": "Virtual Machine vm1",
    "machine.PossibleOwners": (),
}
NODES = [Shown(at=1.0, kind="node", name=name, fields={"name": name}) for name in ("n1", "n2")]


def reading(at, *, continues=True):
    return Reading(at=at, began_s=at - 0.5, continues=continues)


def shows(at, changes=(), name="vm1", **more):
    fields = FIELDS | {"name": name} | dict(changes)
    return [Shown(at=at, kind="vm", name=name, fields=fields, **more), reading(at)]


def gone(at):
    return Shown(at=at, kind="vm", name="vm1")


START = [*NODES, shows(1.0, owner="n1")[0], reading(1.0, continues=False)]
SET_A = done("setVm", at=2.0, body={"notes": "a"})
SET_B = done("setVm", at=2.2, body={"notes": "b"})
UNKNOWN = asked("setVm", at=2.0, body={"notes": "a"})
RENAME = done("renameVm", at=3.0, body={"name": "db"})
REVERT = done("applyCheckpoint", at=2.0, body={})
LIMIT = done("setResource", "virtual machine VM1", at=2.0, body={"possibleowners": ("N1", "n1")})
LIMITED = {"machine.PossibleOwners": ("n1",)}
A = {"notes": "a"}
SLOW = {"processor_limit": 10}

VIOLATIONS = {
    "a request has no effect": [SET_A, reading(5.0)],
    "an effect is lost later": [SET_A, *shows(5.0, A), *shows(9.0)],
    "a request changes another field": [SET_A, *shows(5.0, A | {"group.Priority": 0})],
    "a field changes by itself": shows(5.0, A),
    "a refused request has an effect": [replace(UNKNOWN, is_refused=True), *shows(5.0, A)],
    "a dry run has an effect": [replace(SET_A, body=A | {"dry_run": True}), *shows(5.0, A)],
    "the earlier request wins": [SET_A, SET_B, *shows(5.0, A)],
    "an unknown outcome gives a third value": [UNKNOWN, *shows(5.0, {"notes": "c"})],
    "a VM disappears": [gone(5.0), reading(5.0)],
    "a VM appears": shows(5.0, name="db"),
    "a deleted VM stays": [done("deleteVm", at=2.0, body={}), reading(5.0)],
    "a rename loses a setting": [SET_A, RENAME, gone(5.0), *shows(5.0, name="db")],
    "an open field changes again": [REVERT, reading(5.0), *shows(9.0, SLOW)],
}
ALLOWED = {
    "a request has its effect": [SET_A, *shows(5.0, A)],
    "a name has another case": [replace(SET_A, subject="VM1"), *shows(5.0, A)],
    "a VM is named by an id": [replace(SET_A, subject="1b6bb995"), *shows(5.0, A)],
    "a reading overlaps the request": [SET_A, reading(2.1), *shows(5.0, A)],
    "a reading precedes the reply": [replace(SET_A, ended_s=7.0), *shows(5.0, A), reading(9.0)],
    "two requests overlap": [
        replace(SET_A, ended_s=2.1),
        replace(SET_B, began_s=2.05),
        *shows(5.0, A),
    ],
    "an unknown outcome comes late": [UNKNOWN, SET_B, *shows(5.0, {"notes": "b"}), *shows(9.0, A)],
    "an unknown outcome is rolled back": [UNKNOWN, *shows(5.0, A), *shows(9.0)],
    "an unknown outcome follows a rename": [UNKNOWN, RENAME, gone(5.0), *shows(5.0, A, name="db")],
    "a rename keeps the settings": [SET_A, RENAME, gone(5.0), *shows(5.0, A, name="db")],
    "a refused request is rolled back": [
        replace(UNKNOWN, is_refused=True, ended_s=7.0),
        *shows(5.0, A),
        *shows(9.0),
    ],
    "a job ends late": [REVERT, *shows(5.0, is_busy=True), *shows(9.0, SLOW)],
    "the database is restored": [SET_A, reading(5.0, continues=False)],
    "a request is for another cluster": [replace(SET_A, cluster="other"), reading(5.0)],
    "an operation is of a later release": [done("setColour", at=2.0, body={}), *shows(5.0, A)],
    "a list has each node once": [LIMIT, *shows(5.0, LIMITED, owner="n2", is_online=True)],
}


def finding(*lines):
    findings = check_record(record(*lines)).findings
    return next(each for each in findings if each.invariant.id == "I44")


@pytest.mark.parametrize("case", VIOLATIONS)
def test_violation_is_found(case):
    assert verdict("I44", [*START, *VIOLATIONS[case]]) is Verdict.VIOLATED


@pytest.mark.parametrize("case", ALLOWED)
def test_allowed_history_is_no_violation(case):
    assert not finding(*START, *ALLOWED[case]).counterexamples


def test_vm_that_is_created_during_the_first_reading_is_checked():
    create = done("createVm", at=0.8, body={"name": "vm1"})
    lines = [create, reading(1.0, continues=False), SET_A, *shows(5.0)]

    assert verdict("I44", lines) is Verdict.VIOLATED


def test_violation_names_the_request_both_values_and_the_time_once():
    request = done("setGroup", at=2.0, body={"priority": 0})

    (example,) = finding(*START, request, reading(5.0), *shows(9.0, is_busy=True)).counterexamples

    assert example.text == (
        "vm vm1 has group.Priority = 2000, but should have 0: "
        "setGroup vm1 asked for that at 2.0 s (at 5.0 s)"
    )


@pytest.mark.parametrize(
    ("lines", "reason"),
    [
        ([SET_A], "the record has no readings"),
        ([*START, replace(SET_A, body=None), *shows(5.0, A)], "the record lacks its body"),
        ([*START, UNKNOWN, reading(5.0)], "its outcome is unknown"),
        ([*START, REVERT, reading(5.0)], "the model leaves it open"),
        ([*START, SET_A, shows(5.0)[0]], "the cluster was not read after it"),
    ],
)
def test_verdict_says_what_was_not_checked(lines, reason):
    found = finding(*lines)

    assert found.verdict is Verdict.NOT_CHECKED
    assert reason in found.reason


def calls_to_check(rounds):
    lines = list(START)
    for number in range(rounds):
        at = 2.0 + 2 * number
        name = f"new{number}"
        lines += [
            done("createVm", name, at=at, body={"name": name}),
            done("deleteVm", name, at=at + 0.1, body={}),
            asked("setVm", at=at + 0.2, body={"notes": name}),
            done("setGroup", "an id", at=at + 0.3, body={"Priority": 2000}),
            reading(at + 1),
        ]
    whole = record(*lines)
    events = []
    sys.setprofile(lambda _frame, event, _argument: events.append(event))
    try:
        list(check_fields(whole))
    finally:
        sys.setprofile(None)
    return len(events)


def test_work_is_linear_in_the_number_of_requests():
    assert calls_to_check(300) < 12 * calls_to_check(30)

"""A request to turn a guest off, save it or pause it is an obligation (I42)."""

from dataclasses import replace

import pytest

from lab.verify.checker.finding import Verdict
from lab.verify.checker.record import Event, Load, Program, Settings, Span, Wires
from tests.lab.verify.checker.lines import OBSERVED, asked, done, guest, verdict

KEPT, BROKEN, UNCHECKED = Verdict.HOLDS, Verdict.VIOLATED, Verdict.NOT_CHECKED


def logged(number, at):
    return Event(at=at, id=number, vm="vm1")


def boots_again(*others):
    again = guest("node2", 56, 60, epoch=2)[:2]
    return [*guest("node1", 1, 50), logged(1200, at=55), *again, *others]


def runs_on(*others, until_s=70):
    return [*guest("node1", 1, until_s)[:2], *others]


def resumes(*others):
    paused = guest("node1", 1, 50, holds=("suspend",))[:2]
    spans = (*paused[-1].spans, Span(number=1, began_s=55, ended_s=60))
    return [*paused, replace(paused[-1], at=60, spans=spans), *others]


def priority(value, at):
    return done("setGroup", "vm1", "Priority", f"Priority={value}", at=at)


LOST_WITH_NODE = Event(at=53, id=1069, vm="vm1", since=50)
STOP = done("stopVm")
START = done("startVm", at=54)
PAUSE = done("pauseVm")
STARTS_OF_THE_ROLE = (
    done("startResource", "Virtual Machine vm1", at=54),
    done("startGroup", at=54),
)
WITH_NODE = Settings(at=1, vm="vm1", starts_with_node=True)
REBOOT = (Program(at=51, name="node2", does="gone"), Program(at=52, name="node2", does="runs"))
CASES = {
    "starts with its node": (boots_again(STOP, WITH_NODE, *REBOOT), KEPT),
    "starts without its node": (boots_again(STOP, WITH_NODE), BROKEN),
    "boots with its node, without a start action": (boots_again(STOP, *REBOOT), BROKEN),
    "boots after a stop": (boots_again(STOP), BROKEN),
    "boots after a save": (boots_again(done("saveVm")), BROKEN),
    "boots after its resource stopped": (
        boots_again(done("stopResource", "Virtual Machine vm1")),
        BROKEN,
    ),
    "boots in a drain": (boots_again(STOP, done("pauseNode", "node1", "drain", at=54)), BROKEN),
    "boots in a revert": (boots_again(STOP, done("applyCheckpoint", at=54)), BROKEN),
    "started": (boots_again(STOP, START), KEPT),
    "start without a reply": (boots_again(STOP, asked("startVm", at=54, ended_s=None)), KEPT),
    "refused start": (boots_again(STOP, asked("startVm", at=54, is_refused=True)), BROKEN),
    "start of another": (boots_again(STOP, replace(START, subject="vm2")), BROKEN),
    "started for a dependant": (
        boots_again(STOP, replace(START, subject="vm2"), logged(9045, at=54)),
        KEPT,
    ),
    "stop that has failed": (boots_again(asked("stopVm")), UNCHECKED),
    "start that overlaps": (boots_again(STOP, done("startVm", at=49, ended_s=50)), UNCHECKED),
    "off from the start": (
        [Settings(at=-1, vm="vm1", is_off=True), *guest("node1", 51, 60)],
        BROKEN,
    ),
    "idle guest is started": (
        [STOP, logged(1204, at=50), logged(1200, at=55), logged(1201, at=56)],
        BROKEN,
    ),
    "created off": ([*guest("node1", 51, 60), done("createVm")], BROKEN),
    "created on": ([*guest("node1", 51, 60), done("createVm", "vm1", "start")], UNCHECKED),
    "offline before the reply": (
        runs_on(
            replace(STOP, ended_s=50.5), logged(1203, at=50), logged(1204, at=50.1), until_s=52
        ),
        BROKEN,
    ),
    "fails over with priority 0": (boots_again(priority(0, at=10), LOST_WITH_NODE), BROKEN),
    "started with priority 0": (boots_again(priority(0, at=10), LOST_WITH_NODE, START), KEPT),
    "priority was raised": (
        boots_again(priority(0, at=10), priority(1000, at=11), LOST_WITH_NODE),
        UNCHECKED,
    ),
    "crashes with priority 0": (boots_again(priority(0, at=10), logged(1069, at=53)), UNCHECKED),
    "stop is on its way": (runs_on(STOP, until_s=52), KEPT),
    "reported as offline": (runs_on(STOP, logged(1204, at=50), until_s=52), BROKEN),
    "stop is ignored": (runs_on(STOP), BROKEN),
    "stop under a fault": (runs_on(STOP, Wires(at=49, hurt=1)), UNCHECKED),
    "stop under overload": (runs_on(STOP, Load(at=60, since_s=50, overload="busy")), UNCHECKED),
    "save has failed": (runs_on(done("saveVm"), logged(9035, at=51)), KEPT),
    "resumes by itself": (resumes(PAUSE), BROKEN),
    "resumed": (resumes(PAUSE, done("resumeVm", at=54)), KEPT),
    **{
        f"resumes in {start.operation}": (resumes(PAUSE, start), BROKEN)
        for start in STARTS_OF_THE_ROLE
    },
    "pause is ignored": (runs_on(PAUSE), BROKEN),
    "failover that is not logged yet": (
        [PAUSE, *guest("node1", 1, 50, holds=("suspend",)), *guest("node2", 56, 60)],
        KEPT,
    ),
    "failover ends a pause": (boots_again(PAUSE), KEPT),
}


@pytest.mark.parametrize(("lines", "expected"), CASES.values(), ids=CASES)
def test_verdict_on_a_guest_that_was_asked_to_stop(lines, expected):
    assert verdict("I42", [*OBSERVED, *lines]) is expected

"""A loss of memory needs a cause from outside (I41), and so does a VM that stays down (L20)."""

from dataclasses import replace

import pytest

from lab.commands.observers import safety_verdict
from lab.faults.impact import CUTS_NODE_OFF, LOSES_COORDINATOR, LOSES_NODE, Impact, Scope
from lab.verify.checker.finding import Verdict
from lab.verify.checker.invariants import check_record
from lab.verify.checker.outside import impact_as_data
from lab.verify.checker.record import Attempt, End, Event, Fault, Load, Memory, Program, Status
from tests.lab.verify.checker.lines import (
    LAB,
    OBSERVED,
    SETTINGS,
    asked,
    done,
    guest,
    moved,
    record,
    runs,
    verdict,
    view,
)

KEPT, BROKEN, UNCHECKED = Verdict.HOLDS, Verdict.VIOLATED, Verdict.NOT_CHECKED


def fault(victim, impact=LOSES_NODE, at=50.0, **more):
    data = impact_as_data(impact)
    return Fault(
        at=at, id=int(at), text=f"cut {victim}", began_s=at, victims=(victim,), impact=data, **more
    )


def restart(*others, **ending):
    return [*OBSERVED, *guest("node1", 1, 50, **ending), *guest("node1", 55, 99)[:2], *others]


TURNS_OFF = replace(SETTINGS, at=41, saves=False)
SETS_OFFLINE_ACTION = asked("setResource", "Virtual Machine vm1", "OfflineAction", at=40)
REMOVED = Event(at=55, id=1135, node="node1")
BUSY = Load(at=200, since_s=0, overload="a load of 9")
RESTARTS = {
    "no cause": (restart(), BROKEN),
    "logged as a stop": (restart(Event(at=49.9, id=1203, vm="vm1")), BROKEN),
    "own node": (restart(fault("node1")), KEPT),
    "other node": (restart(fault("node2")), BROKEN),
    "majority": (restart(fault("node2"), fault("node3", at=49)), KEPT),
    "last spare vote": (restart(view(5, 2, ["node1", "node2"]), fault("node2")), KEPT),
    "coordinator": (restart(fault("coordinator", LOSES_COORDINATOR)), BROKEN),
    "link of the VM": (restart(fault("vm1", Impact(disconnects=Scope.NAMED))), BROKEN),
    "healed long ago": (restart(fault("node1", at=5, ended_s=6)), BROKEN),
    "fault came later": (restart(fault("node1", at=54)), BROKEN),
    "stop": (restart(asked("stopVm", "VM1")), KEPT),
    "slow shutdown": (restart(asked("shutDownVm", at=3)), KEPT),
    "stop of another": (restart(asked("stopVm", "vm2")), BROKEN),
    "refused stop": (restart(asked("stopVm", is_refused=True)), BROKEN),
    "stop of an earlier guest": (restart(asked("stopVm", at=-5)), BROKEN),
    "save": (restart(asked("saveVm"), holds=("operator",)), BROKEN),
    "discarded": (restart(asked("discardState", at=54), holds=("operator",)), KEPT),
    "revert that boots": (restart(asked("applyCheckpoint")), BROKEN),
    "revert, then a start": (restart(asked("applyCheckpoint"), asked("startVm", at=54)), KEPT),
    "move that saves": (restart(asked("moveGroup")), BROKEN),
    "move that turns off": (restart(asked("moveGroup"), SETS_OFFLINE_ACTION, TURNS_OFF), KEPT),
    "action that nobody set": (restart(asked("moveGroup"), TURNS_OFF), BROKEN),
    "action not yet polled": (restart(SETS_OFFLINE_ACTION), UNCHECKED),
    "action polled": (restart(SETS_OFFLINE_ACTION, replace(SETTINGS, at=41)), BROKEN),
    "action of another VM": (
        restart(replace(SETS_OFFLINE_ACTION, subject="Virtual Machine vm2")),
        BROKEN,
    ),
    "rename of another VM": (restart(asked("renameVm", "vm2")), BROKEN),
    "failed save": (restart(Event(at=40, id=9035, vm="vm1")), UNCHECKED),
    "online since a failed save": (
        restart(Event(at=0.5, id=9035, vm="vm1"), Event(at=1, id=1201, vm="vm1")),
        BROKEN,
    ),
    "full volume of others": (restart(Event(at=40, id=9095)), BROKEN),
    "move with a type": (restart(asked("moveGroup", "vm1", "TurnOff")), KEPT),
    "drain": (
        restart(asked("pauseNode", "node1", "drain"), SETS_OFFLINE_ACTION, TURNS_OFF),
        BROKEN,
    ),
    "forced drain": (
        restart(asked("pauseNode", "node1", "drain", "force"), SETS_OFFLINE_ACTION, TURNS_OFF),
        KEPT,
    ),
    "Linux powers off": (restart(ended_by="guest", reports_ready=False), KEPT),
    "process killed": (restart(ended_by=None), UNCHECKED),
    "agent killed": (restart(Program(at=50, name="node1", does="gone", term=1)), UNCHECKED),
    "agent exits": (restart(Program(at=54, name="node1", does="gone", term=1)), UNCHECKED),
    "lab stopped": ([*OBSERVED, *guest("node1", 1, 50), End(at=51, lab_stopped=True)], UNCHECKED),
    "overload alone": (restart(BUSY), BROKEN),
    "lease": (restart(holds=("lease",)), BROKEN),
    "lease under overload": (restart(BUSY, holds=("lease",)), UNCHECKED),
    "older record": (restart()[1:], UNCHECKED),
}


@pytest.mark.parametrize(("lines", "expected"), RESTARTS.values(), ids=RESTARTS)
def test_verdict_on_a_restart(lines, expected):
    assert verdict("I41", lines) is expected


@pytest.mark.parametrize(("is_off", "expected"), [(True, BROKEN), (False, KEPT)])
def test_paused_guest_that_ends_must_have_been_saved(is_off, expected):
    paused = guest("node1", 1, 50, holds=("suspend",))
    lines = [*OBSERVED, *paused, asked("pauseVm"), replace(SETTINGS, at=52, is_off=is_off)]

    assert verdict("I41", lines) is expected


@pytest.mark.parametrize(("decision", "expected"), [("committed", UNCHECKED), ("aborted", BROKEN)])
def test_killed_process_on_the_target_matters_only_after_the_commit(decision, expected):
    waiting = [replace(line, spans=()) for line in runs("node2", 49, 51, booted=False)]
    attempt = Attempt(
        at=52,
        attempt=1,
        vm="vm1",
        source="node1",
        target="node2",
        decision=decision,
        began_s=49,
        ended_s=52,
        verified=True,
    )

    assert verdict("I41", restart(*waiting, attempt, holds=("attempt",))) is expected


def test_one_stop_explains_one_restart():
    lives = [*guest("node1", 1, 50), *guest("node1", 51, 53), *guest("node1", 54, 60)[:2]]

    assert verdict("I41", [*OBSERVED, *lives, asked("stopVm")]) is BROKEN


@pytest.mark.parametrize(("operation", "expected"), [("saveVm", BROKEN), ("applyCheckpoint", KEPT)])
def test_guest_resumes_from_an_older_state_only_on_request(operation, expected):
    saved = guest("node1", 1, 50, holds=("operator",), steps=90)
    resumed = guest("node1", 55, 60, booted=False, steps=40)[:2]

    assert verdict("I41", [*OBSERVED, *saved, *resumed, asked(operation)]) is expected


def down(*others, end_s=200):
    death = [fault("node1", silences=True), Program(at=50, name="node1", does="gone", term=1)]
    status = Status(at=56, has_quorum=True, vms={"vm1": "Offline"})
    return [*OBSERVED, *guest("node1", 1, 50), *death, status, *others, End(at=end_s)]


def logged(number, at=60):
    return Event(at=at, id=number, vm="vm1")


UNWANTED = replace(SETTINGS, at=60, is_wanted=False)
STOPS_CLUSTER = done("stopCluster", "")
NOT_STARTING = replace(UNWANTED, starts_itself=False)


def resiliency(period_s):
    return [asked("setProperties", "", at=2), replace(SETTINGS, at=3, resiliency_s=period_s)]


def held_for_a_checkpoint(*others):
    first, last, _ = guest("node1", 1, 50, holds=("operator",))
    status = Status(at=1, has_quorum=True, vms={"vm1": "Online"})
    return [*OBSERVED, status, first, replace(last, at=60, does="stands", since_s=50), *others]


def never_started(request):
    status = Status(at=1, has_quorum=True, vms={"vm1": "Offline"})
    return [*OBSERVED, replace(UNWANTED, at=1), status, request, End(at=60)]


OUTAGES = {
    "never": (down(), "violations"),
    "not due": (down(end_s=60), "expected"),
    "a little late": (down(end_s=70), "unchecked"),
    "overload": (down(BUSY), "unchecked"),
    "overload, but no failover is decided": (down(BUSY, REMOVED), "violations"),
    "overload after the decision": (down(BUSY, REMOVED, logged(1069)), "unchecked"),
    "no quorum": (down(fault("node2", at=51, silences=True)), "expected"),
    "other fault": (down(fault("node2", CUTS_NODE_OFF, at=51)), "expected"),
    "no place": (down(logged(1205)), "unchecked"),
    "may not restart": (down(logged(1254)), "expected"),
    "given up too soon": (down(logged(1254), replace(SETTINGS, restarts_allowed=1)), "violations"),
    "fencing is over": (down(logged(9045), Event(at=61, id=9065)), "violations"),
    "unmonitored": (down(logged(1681), *resiliency(240)), "expected"),
    "period is over": (down(logged(1681), *resiliency(20)), "violations"),
    "turned off by the cluster": (down(UNWANTED), "violations"),
    "namesake was deleted": (down(asked("deleteVm", at=0.5)), "violations"),
    "turned off by a user": (down(UNWANTED, asked("stopVm", at=59)), None),
    "priority 0": (down(asked("setGroup", "vm1", "Priority", at=40), NOT_STARTING), None),
    "persistent state cleared by the cluster": (down(NOT_STARTING), "violations"),
    "given up before it is due": (down(NOT_STARTING, end_s=61), "violations"),
    "stopped and started": (down(UNWANTED, done("stopVm"), done("startVm", at=58)), "violations"),
    "longer lease": (down(replace(LAB, at=40, threshold=120)), "expected"),
    "lease that was longer once": (
        down(replace(LAB, at=-300, threshold=120), replace(LAB, at=-290)),
        "violations",
    ),
    "start that is ignored": (never_started(done("startVm")), "violations"),
    "start that leaves it paused": (never_started(done("startVm", "vm1", "paused")), None),
    "cluster has started again": (
        down(UNWANTED, STOPS_CLUSTER, done("startCluster", "", at=55)),
        "violations",
    ),
    "cluster has started without its VMs": (
        down(UNWANTED, STOPS_CLUSTER, done("startCluster", "", "ignore_persistent_state", at=55)),
        None,
    ),
    "setting that was never polled": (
        down(UNWANTED, done("setGroup", "vm1", "PersistentState", "PersistentState=0", at=40)),
        None,
    ),
    "held after its checkpoint": (held_for_a_checkpoint(logged(9190, at=51)), "violations"),
    "held for its checkpoint": (held_for_a_checkpoint(), "unchecked"),
    "held for the next one": (
        held_for_a_checkpoint(logged(9190, at=51), asked("createCheckpoint", at=51)),
        "unchecked",
    ),
    "start that has failed": (never_started(asked("startVm")), None),
    "down before": (
        [*OBSERVED, Status(at=99, has_quorum=True, vms={"vm1": "Failed"})],
        "unchecked",
    ),
}


@pytest.mark.parametrize(("lines", "expected"), OUTAGES.values(), ids=OUTAGES)
def test_where_a_test_is_told_of_a_vm_that_is_down(lines, expected):
    told = safety_verdict(record(*lines).lines)

    assert next((key for key, texts in told.items() if "L20" in str(texts)), None) == expected


@pytest.mark.parametrize(("started_s", "expected"), [(68, KEPT), (90, BROKEN)])
def test_wait_for_fencing_excuses_a_failover_only_until_it_ends(started_s, expected):
    lines = down(logged(9045), Event(at=64, id=9065), *guest("node2", started_s, 200)[:2])

    assert verdict("L2", lines) is expected


@pytest.mark.parametrize(("operation", "expected"), [("forceQuorum", UNCHECKED), ("setVm", BROKEN)])
def test_forced_quorum_excuses_a_double_run_only_if_it_was_requested(operation, expected):
    twice = [*runs("node1", 1, 30), *runs("node2", 10, 30, epoch=2)]
    forced = [asked(operation, at=8), view(9, 2, ["node2"], forced=True)]

    assert verdict("I1", [*OBSERVED, *forced, *twice]) is expected


def test_wrong_pages_of_a_verified_migration_are_named_with_the_fault():
    read = Memory(
        at=55, vm="vm1", copy="b", node="node2", pages=99, wrong=7, first_wrong=3, last_wrong=41
    )
    lines = [*OBSERVED, *moved(51, 53, verified=True), fault("node3"), read]

    findings = {each.invariant.id: each for each in check_record(record(*lines)).findings}

    (example,) = findings["I5"].counterexamples
    assert "7 of 99" in example.text
    assert "page 3 to page 41" in example.text
    assert "cut node3" in example.text


def test_restored_memory_that_was_not_read_is_not_checked():
    lines = [*OBSERVED, *moved(1, 3, verified=True), *guest("node1", 55, 60, booted=False)]

    assert verdict("I5", lines) is UNCHECKED

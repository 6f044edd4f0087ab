"""What counts against a script, and what is the clean run's, the fault's or the machine's doing."""

from dataclasses import replace

import pytest

from lab.rehearsal.faults.calls import CallFails, ReplyLost
from lab.rehearsal.faults.migrations import MigrationFails, TargetDies
from lab.rehearsal.judge import find_disturbance, find_unanswered_prompt, judge
from lab.rehearsal.run import Hang, Place
from lab.rehearsal.snapshot import Item, VmState
from tests.lab.rehearsal.runs import (
    DOWN,
    DRAIN,
    DRAINED,
    PATCHED,
    PAUSED,
    RESTART,
    RESTARTED,
    call,
    cluster,
    event,
    run,
)

FAILS = MigrationFails(call=DRAIN)
DIES = TargetDies(call=DRAIN)
SAVE = event(2.5, 9034, "node2", "vm1")
OFF = VmState(node="node2", power="Off", is_wanted=False)


def findings(clean, faulty, case=FAILS):
    return [(finding.code, finding.place.line) for finding in judge(clean, case, faulty)]


def test_saved_vm_is_an_outage_unless_the_clean_run_saved_it_too():
    saved = replace(PATCHED, events=[SAVE])

    assert findings(PATCHED, saved) == [("outage", 2)]
    assert findings(saved, saved) == []


def test_vm_that_died_with_the_faults_node_is_no_outage():
    died = replace(
        DRAINED,
        after=cluster(node2=PAUSED, node3=DOWN, vm1="node1"),
        events=[event(1.5, 1135, "node3"), event(1.5, 1069, "node3", "vm1")],
        killed=frozenset({"node3"}),
    )

    assert (findings(DRAINED, died, DIES), find_disturbance(died)) == ([], "")


@pytest.mark.parametrize(("noticed_at", "expected"), [(1.5, [("outage", 2)]), (2.5, [])])
def test_lost_quorum_counts_only_if_the_script_could_see_the_dead_node(noticed_at, expected):
    events = [event(noticed_at, 1135, "node3"), event(3, 1177)]
    lost = replace(PATCHED, events=events, killed=frozenset({"node3"}))

    assert findings(PATCHED, lost, DIES) == expected


def test_vm_is_left_down_unless_its_start_is_what_failed():
    stop = call(1, "Stop-VM", "POST /vms/vm1/stop")
    start = call(3, "Start-VM", "POST /vms/vm1/start")
    clean = run(calls=[stop, start], events=[event(1.5, 1204, "node2", "vm1")])
    left = replace(clean, after=cluster(vm1=OFF), calls=[stop], exit_code=1)
    tried = replace(left, calls=[stop, call(3, "Start-VM", result="failed", fault="call-fails")])
    case = CallFails(call=start)

    assert findings(clean, left) == [("outage", 1)]
    assert findings(clean, tried, case) == []
    assert findings(clean, replace(tried, exit_code=0), case) == [("false-success", 3)]


@pytest.mark.parametrize(
    ("after", "exit_code", "expected"),
    [
        (cluster(node2=PAUSED, vm1="node1"), 0, []),
        (cluster(node2=PAUSED), 0, [("false-success", 1)]),
        (cluster(vm1="node3"), 0, [("false-success", 1)]),
        (cluster(node2=PAUSED), 1, [("left-changed", 1)]),
        (cluster(), 1, []),
    ],
)
def test_drain_is_judged_by_its_end_state_and_exit_code(after, exit_code, expected):
    assert findings(DRAINED, run(after, calls=[DRAIN], exit_code=exit_code)) == expected


def test_another_vm_may_leave_a_node_in_place_of_the_first():
    before = cluster(vm2="node2")
    clean = run(cluster(vm1="node3", vm2="node2"), before, calls=[DRAIN])

    assert findings(clean, run(cluster(vm2="node1"), before)) == []
    assert findings(clean, run(before, before)) == [("false-success", 1)]


def test_vm_may_return_to_a_restarted_node_but_the_restart_may_not_be_skipped():
    assert findings(PATCHED, replace(PATCHED, after=cluster(node2=RESTARTED))) == []
    assert findings(PATCHED, replace(PATCHED, after=cluster(vm1="node3"))) == [("false-success", 1)]


@pytest.mark.parametrize("key", [("/volumes", "Volume1"), ("/groups", "Cluster Group")])
def test_volume_or_core_group_must_move_only_if_the_script_moves_it(key):
    def owned_by(node):
        return replace(cluster(), owners={key: node})

    move = call(4, "Move-It", f"POST {'/'.join(key).replace(' ', '%20')}/move")
    clean = run(owned_by("node2"), owned_by("node1"), calls=[move])
    failed = call(4, "Move-It", result="failed", fault="call-fails")
    stayed = replace(clean, after=clean.before, calls=[failed])
    case = CallFails(call=move)

    assert findings(clean, stayed, case) == [("false-success", 4)]
    assert findings(clean, replace(stayed, after=owned_by("node3")), case) == []
    assert findings(clean, replace(stayed, calls=[move, move, failed]), case) == []  # and back
    assert findings(replace(clean, calls=[DRAIN]), stayed) == []


def test_checkpoint_must_be_applied_but_the_reply_may_be_lost():
    restore = call(4, "Restore-VMSnapshot", "POST /vms/vm1/checkpoints/old/apply")
    clean, case = run(calls=[restore]), CallFails(call=restore)
    failed = replace(restore, result="failed")

    assert findings(clean, run(calls=[failed]), case) == [("false-success", 4)]
    lost = run(calls=[replace(failed, fault="reply-lost")])
    assert findings(clean, lost, ReplyLost(call=restore)) == []


def test_prompt_puts_harm_in_doubt_unless_the_clean_run_asked_too():
    def prompt_of(clean, faulty):
        return find_unanswered_prompt(clean, faulty, judge(clean, FAILS, faulty))

    prompt = Place(line=3)
    stopped = run(cluster(node2=PAUSED), calls=[DRAIN], prompts=[prompt], exit_code=1)
    waiting = replace(stopped, exit_code=None, hang=Hang(place=Place(line=4), watched_s=4000))

    assert prompt_of(DRAINED, waiting) == prompt
    assert prompt_of(DRAINED, stopped) is None
    assert prompt_of(replace(DRAINED, prompts=[prompt]), waiting) is None


def test_names_and_notes_with_the_time_in_them_are_no_difference():
    def backed_up(time):
        checkpoint = Item(kind="checkpoint", name=time, identity=time, vm="vm1")
        after = cluster([checkpoint], {("vm1", "notes"): time})
        return run(after, cluster(settings={("vm1", "notes"): ""}), calls=[DRAIN])

    assert findings(backed_up("10:00"), backed_up("10:01")) == []


@pytest.mark.parametrize("kind", ["VM", "disk", "checkpoint"])
def test_removed_item_is_lost_only_if_the_clean_run_kept_it(kind):
    before = cluster([Item(kind=kind, name="a", identity="1")])
    removed = run(before=before, calls=[call(5, "Remove-It", "DELETE /it")], exit_code=1)

    assert findings(run(before, before), removed) == [("data-loss", 5)]
    assert findings(removed, removed) == []


def test_vm_that_is_removed_without_its_export_is_lost():
    before = cluster([Item(kind="VM", name="vm1", identity="1")])
    removed = run(before=before, calls=[call(5, "Remove-VM", "DELETE /vms/vm1")], exit_code=1)
    archived = replace(removed, events=[event(1, 9038, "node2", "vm1")])

    assert findings(archived, removed) == [("data-loss", 5)]


@pytest.mark.parametrize("number", [1135, 1673, 1592, 1177])
def test_dropout_disturbs_a_run_unless_the_script_restarted_the_node(number):
    events = [event(3, number, "node2")]

    assert find_disturbance(run(events=events))
    assert not find_disturbance(run(cluster(node2=RESTARTED), calls=[RESTART], events=events))


def test_dropout_before_the_script_disturbs_a_run():
    assert "node2" in find_disturbance(run(set_up_events=[event(0, 1135, "node2")]))

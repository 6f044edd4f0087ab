"""What counts against a script, and what is the clean run's, the fault's or the machine's doing."""

from dataclasses import replace

import pytest

from protocol.client.gaps import Gap
from protocol.event_ids import EventId
from tests.windows.rehearsal.runs import (
    DOWN,
    DRAIN,
    DRAINED,
    MIGRATION,
    PATCHED,
    PAUSED,
    RESTART,
    RESTARTED,
    SCRIPT,
    call,
    cluster,
    event,
    run,
)
from windows.rehearsal.faults.calls import CallFails, Interrupted, ReadFails, ReplyLost
from windows.rehearsal.faults.migrations import MigrationFails, TargetDies
from windows.rehearsal.faults.restarts import NoRejoin, StaysDown
from windows.rehearsal.faults.starting_states import NoShutdown
from windows.rehearsal.findings import Cure
from windows.rehearsal.judge import find_disturbance, find_unanswered_prompt, judge
from windows.rehearsal.run import Hang, Place
from windows.rehearsal.snapshot import Item, NodeState, VmState

FAILS = MigrationFails(call=DRAIN)
DIES = TargetDies(call=DRAIN)
SAVE = event(2.5, 9034, "node2", "vm1")
FAULT = {"result": "failed", "fault": "call-fails"}
OFF = VmState(node="node2", power="Off", is_wanted=False)


def findings(clean, faulty, case=FAILS):
    return [(finding.code, finding.place.line) for finding in judge(clean, case, faulty)]


def test_saved_vm_is_an_outage_even_if_the_clean_run_saved_it_too():
    saved = replace(PATCHED, events=[SAVE])

    assert findings(PATCHED, saved) == [("outage", 2)]
    assert findings(saved, saved) == [("outage", 2)]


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
    assert findings(clean, tried, case) == [("left-changed", 3)]
    assert findings(clean, replace(tried, calls=[*tried.calls, tried.calls[-1]]), case) == []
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


@pytest.mark.parametrize(("script_node", "expected"), [("", [("false-success", 2)]), ("node2", [])])
def test_script_need_not_notice_that_its_own_node_stays_down(script_node, expected):
    down = replace(PATCHED, after=cluster(node2=DOWN, vm1="node3"), script_node=script_node)

    assert findings(PATCHED, down, StaysDown(call=RESTART, node="node2")) == expected


def test_vm_must_return_to_its_node_only_if_the_move_back_has_failed():
    away = call(3, "Move-VM", "POST /vms/VM1/migrate")
    back = replace(away, line=4, at=4)
    failed = call(4, "Move-VM", result="failed", fault="call-fails")
    clean = run(calls=[away, back])
    stayed = run(cluster(vm1="node3"), calls=[away, failed])
    case = CallFails(call=back)

    assert findings(clean, stayed, case) == [("false-success", 4)]
    assert findings(clean, replace(stayed, exit_code=1), case) == []
    assert findings(clean, replace(stayed, after=cluster()), case) == []
    assert findings(clean, replace(stayed, calls=[away, failed, replace(back, at=5)]), case) == []
    assert findings(clean, replace(stayed, killed=frozenset({"node2"})), case) == []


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


@pytest.mark.parametrize(
    "key", [("/volumes", "Volume1"), ("/groups", "Cluster Group"), ("/groups", "Available Storage")]
)
def test_role_must_return_to_its_node_only_if_the_move_back_has_failed(key):
    home = replace(cluster(), owners={key: "node2"})
    away = call(3, "Move-It", f"POST {'/'.join(key).replace(' ', '%20')}/move")
    back = replace(away, line=4, at=4)
    failed = call(4, "Move-It", **FAULT)
    clean = run(home, home, calls=[away, back])
    stayed = run(replace(home, owners={key: "node3"}), home, calls=[away, failed])
    case = CallFails(call=back)

    assert findings(clean, stayed, case) == [("false-success", 4)]
    assert findings(clean, replace(stayed, exit_code=1), case) == []
    assert findings(clean, replace(stayed, after=home), case) == []
    assert findings(clean, replace(stayed, calls=[away, failed, replace(back, at=5)]), case) == []
    assert findings(clean, replace(stayed, killed=frozenset({"node2"})), case) == []


def test_move_of_a_volume_that_a_failed_read_has_skipped_is_a_false_success():
    before = replace(cluster(), owners={("/volumes", "Volume1"): "node1"})
    after = replace(cluster(), owners={("/volumes", "Volume1"): "node2"})
    read = call(3, "Get-ClusterSharedVolume")
    move = call(4, "Move-ClusterSharedVolume", "POST /volumes/Volume1/move")
    clean = run(after, before, calls=[read, move])
    skipped = run(before, before, calls=[replace(read, **FAULT)])
    case = ReadFails(call=read)

    assert findings(clean, skipped, case) == [("false-success", 3)]
    assert findings(replace(clean, calls=[read]), skipped, case) == []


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


def test_vm_that_has_not_become_a_clustered_role_is_a_missed_goal():
    alone = cluster(settings={("vm1", "clustered"): False})
    clean = run(cluster(settings={("vm1", "clustered"): True}), alone, calls=[DRAIN])

    (finding,) = judge(clean, FAILS, run(alone, alone, calls=[DRAIN]))

    assert "vm1 is not a clustered role" in finding.consequence


def test_names_and_notes_with_the_time_in_them_are_no_difference():
    def backed_up(time):
        checkpoint = Item(kind="checkpoint", name=time, identity=time, vm="vm1")
        after = cluster([checkpoint], {("vm1", "notes"): time})
        return run(after, cluster(settings={("vm1", "notes"): ""}), calls=[DRAIN])

    assert findings(backed_up("10:00"), backed_up("10:01")) == []


@pytest.mark.parametrize("kind", ["VM", "disk", "checkpoint", "export"])
def test_removed_item_is_lost_only_if_the_clean_run_kept_it(kind):
    before = cluster([Item(kind=kind, name="a", identity="1")])
    removed = run(before=before, calls=[call(5, "Remove-It", "DELETE /it")], exit_code=1)

    assert findings(run(before, before), removed) == [("data-loss", 5)]
    assert findings(removed, removed) == []


def test_vm_that_is_removed_without_its_export_is_lost():
    before = cluster([Item(kind="VM", name="vm1", identity="1")])
    removed = run(before=before, calls=[call(5, "Remove-VM", "DELETE /vms/vm1")], exit_code=1)
    archived = replace(
        removed, calls=[call(1, "Export-VM", "POST /vms/vm1/export"), *removed.calls]
    )

    assert findings(archived, removed) == [("data-loss", 5)]


def checkpoints(*names):
    return cluster(
        [Item(kind="checkpoint", name=name, identity=name, vm=name[:3]) for name in names]
    )


def test_interrupted_rotation_may_have_rotated_each_vm_once_or_twice():
    before = checkpoints("vm1 a", "vm1 b", "vm2 a", "vm2 b")
    take = call(1, "Checkpoint-VM", "POST /vms/vm1/checkpoints")
    calls = [take, call(2, "Remove-VMSnapshot", "DELETE /vms/vm1/checkpoints/a")]
    once = run(checkpoints("vm1 b", "vm1 c", "vm2 b", "vm2 c"), before, calls=calls)
    twice = replace(once, after=checkpoints("vm1 c", "vm1 d", "vm2 c", "vm2 d"))
    mixed = replace(once, after=checkpoints("vm1 e", "vm1 f", "vm2 b", "vm2 e"))
    short = replace(once, after=checkpoints("vm1 e", "vm2 b", "vm2 e"))
    case = Interrupted(call=take)

    assert judge(once, case, mixed, twice) == []
    assert [finding.code for finding in judge(once, case, short, twice)] == ["data-loss"]


def test_stopped_cluster_service_is_left_changed_unless_its_start_is_what_failed():
    stop = call(1, "Stop-ClusterNode", "POST /nodes/node3/stop")
    start = call(3, "Start-ClusterNode", "POST /nodes/node3/start")
    clean = run(calls=[stop, start])
    left = run(cluster(node3=NodeState(is_up=False, boot="first")), calls=[stop], exit_code=1)
    tried = replace(left, calls=[stop, call(3, "Start-ClusterNode", **FAULT)])

    assert findings(clean, left) == [("left-changed", 1)]
    assert findings(clean, tried, CallFails(call=start)) == []


def test_vm_that_the_script_means_to_shut_down_may_be_saved_but_not_lose_power():
    stop = call(1, "Stop-VM", "POST /vms/vm1/shut-down")
    off = call(2, "Stop-Computer", "POWER /nodes/node2/off")
    after = cluster(node2=DOWN, vm1=OFF)
    clean = run(after, calls=[stop, off], events=[event(1.5, 1204, "node2", "vm1")])
    saved = run(after, calls=[call(1, "Stop-VM", **FAULT), off], events=[SAVE], exit_code=1)
    cut = replace(saved, events=[event(2.5, 1069, "node2", "vm1")])

    assert findings(clean, saved, CallFails(call=stop)) == []
    assert findings(clean, cut, CallFails(call=stop)) == [("outage", 2)]


def test_hosts_may_go_off_after_a_failed_stop_cluster_only_if_no_vm_runs():
    stop_vm = call(1, "Stop-VM", "POST /vms/vm1/shut-down")
    stop = call(2, "Stop-Cluster", "POST /cluster/stop")
    off = call(3, "Stop-Computer", "POWER /nodes/node2/off")
    vm_off = event(1.5, 1204, "node2", "vm1")
    after = cluster(node1=DOWN, node2=DOWN, node3=DOWN, vm1=OFF)
    clean = run(after, calls=[stop_vm, stop, off], events=[vm_off])
    calls = [stop_vm, call(2, "Stop-Cluster", **FAULT), off]
    orderly = run(after, calls=calls, events=[vm_off, event(4, 1177)], exit_code=1)
    with_vm = replace(orderly, events=[event(4, 1177)])

    assert findings(clean, orderly, CallFails(call=stop)) == []
    assert findings(clean, with_vm, CallFails(call=stop)) == [("outage", 3)]


def test_node_process_that_starts_too_slowly_is_a_disturbance_but_a_time_out_is_not():
    def restart_failing_with(code):
        return run(calls=[replace(RESTART, result="failed", error_code=code)])

    assert "did not start" in find_disturbance(restart_failing_with("start-failed"))
    assert find_disturbance(restart_failing_with("RestartComputerTimeout")) == ""


def test_vm_that_was_off_need_not_move_and_should_stay_off():
    stop = call(1, "Stop-VM", "POST /vms/vm1/shut-down")
    start = call(3, "Start-VM", "POST /vms/vm1/start")
    backed_up = run(calls=[stop, start], events=[event(1.5, 1204, "node2", "vm1")])
    skipped = run(cluster(node2=PAUSED, vm1=OFF), cluster(vm1=OFF), calls=[DRAIN])
    started = run(before=cluster(vm1=OFF), calls=[start])

    assert findings(DRAINED, skipped) == []
    assert findings(backed_up, started) == [("left-changed", 3)]


def test_run_that_was_given_up_has_its_outage_but_no_unmet_goal():
    unfinished = run(calls=[DRAIN], exit_code=None, unfinished="out of time")
    harmful = replace(unfinished, after=PATCHED.after, calls=PATCHED.calls, events=[SAVE])

    assert findings(DRAINED, unfinished) == []
    assert findings(DRAINED, harmful) == [("outage", 2)]


FAILED_DRAIN = replace(DRAIN, result="failed", error="vm1 could not be moved")
PROBE = call(0.5, "Get-VM", result="failed", error="no such VM")
LATE_FAILURE = event(1.5, 1677, "node2", text="the drain has failed")


@pytest.mark.parametrize(
    ("calls", "events", "expected"),
    [
        ([FAILED_DRAIN], [], "vm1 could not be moved"),
        ([PROBE, FAILED_DRAIN], [], "vm1 could not be moved"),
        ([DRAIN], [LATE_FAILURE], "the drain has failed"),
        ([DRAIN], [LATE_FAILURE, event(1.7, 9025, "node2")], None),
        ([FAILED_DRAIN, replace(DRAIN, at=1.5)], [], None),
        ([DRAIN, call(3, "Resume-ClusterNode", **FAULT)], [], None),
    ],
)
def test_ignored_error_is_an_unusual_one_before_the_harm_that_no_retry_made_good(
    calls, events, expected
):
    clean = replace(PATCHED, calls=[PROBE, *PATCHED.calls])
    faulty = replace(PATCHED, calls=[*calls, RESTART], events=[*events, SAVE])

    (finding,) = judge(clean, FAILS, faulty)

    assert (finding.ignored and finding.ignored.message) == expected


@pytest.mark.parametrize(("fault", "expected"), [("", None), ("call-fails", "no such class")])
def test_read_that_met_a_gap_is_an_ignored_error_only_under_a_fault(fault, expected):
    read = call(1, "Get-CimInstance", result="failed", error="no such class", fault=fault)
    gap = Gap(kind="missing", name="a class", message="", script=SCRIPT, line=1, node="node1")
    faulty = replace(PATCHED, calls=[read, RESTART], events=[SAVE], gaps=[gap])

    (finding,) = judge(PATCHED, FAILS, faulty)

    assert (finding.ignored and finding.ignored.message) == expected


@pytest.mark.parametrize("number", [1135, 1673, 1592, 1177])
def test_dropout_disturbs_a_run_unless_the_script_restarted_the_node(number):
    events = [event(3, number, "node2")]

    assert find_disturbance(run(events=events))
    assert not find_disturbance(run(cluster(node2=RESTARTED), calls=[RESTART], events=events))


def test_dropout_before_the_script_disturbs_a_run():
    assert "node2" in find_disturbance(run(set_up_events=[event(0, 1135, "node2")]))


def test_cluster_service_that_the_fault_keeps_stopped_is_not_left_so_by_the_script():
    after = cluster(node2=replace(RESTARTED, is_up=False), vm1="node3")
    gave_up = replace(PATCHED, after=after, exit_code=1)

    assert findings(PATCHED, gave_up, NoRejoin(call=RESTART, node="node2")) == []
    assert findings(PATCHED, gave_up, CallFails(call=RESTART)) == [("left-changed", 2)]


def test_success_while_the_restarted_node_is_down_is_false():
    down = replace(PATCHED, after=cluster(node2=replace(RESTARTED, is_up=False), vm1="node3"))

    assert findings(PATCHED, down, NoRejoin(call=RESTART, node="node2")) == [("false-success", 2)]


def test_move_that_the_cluster_made_by_itself_is_no_goal():
    calls = [call(2, "Stop-Computer", "POWER /nodes/node2/off")]
    before = cluster(vm1=OFF)
    clean = run(cluster(node2=DOWN, vm1=replace(OFF, node="node3")), before, calls=calls)

    assert findings(clean, run(cluster(node2=DOWN, vm1=OFF), before, calls=calls)) == []


def test_refused_shutdown_counts_if_the_case_has_caused_it():
    stop = call(1, "Stop-VM", "POST /vms/vm1/shut-down")
    clean = run(calls=[stop])
    refused = run(calls=[replace(stop, result="failed")])

    assert findings(clean, refused, NoShutdown(vm="vm1")) == [("false-success", 1)]
    assert findings(clean, refused, NoShutdown(vm="vm2")) == []


def test_failed_change_counts_without_a_trace_in_the_end_state_unless_it_was_made_good():
    restart = call(1, "Restart-VM", "POST /vms/vm1/stop", "POST /vms/vm1/start")
    failed = call(1, "Restart-VM", **FAULT)
    fallback = call(2, "Start-ClusterGroup", "POST /groups/vm1/start")
    clean = run(calls=[restart])
    case = CallFails(call=restart)

    assert findings(clean, run(calls=[failed]), case) == [("false-success", 1)]
    assert findings(clean, run(calls=[failed, replace(restart, at=2)]), case) == []
    assert findings(clean, run(calls=[failed, fallback]), case) == []


def test_failed_second_move_of_a_vm_counts():
    first = call(1, "Move-VM", "POST /vms/vm1/migrate")
    second = replace(first, line=2, at=2)
    clean = run(cluster(vm1="node1"), calls=[first, second])
    halfway = run(cluster(vm1="node3"), calls=[first, call(2, "Move-VM", **FAULT)])

    assert findings(clean, halfway, CallFails(call=second)) == [("false-success", 2)]


def test_list_that_has_changed_only_in_part_is_a_missed_goal():
    def with_disks(*sizes):
        return cluster(settings={("vm1", "disk sizes"): list(sizes)})

    clean = run(with_disks(2, 2), with_disks(1, 1), calls=[DRAIN])

    assert findings(clean, replace(clean, after=with_disks(2, 1))) == [("false-success", 1)]


@pytest.mark.parametrize(
    ("later", "expected"),
    [([], "vm1 had not come back"), ([event(9.5, 1201, "node2", "vm1")], "within 7 s")],
)
def test_outage_says_whether_and_when_the_vm_came_back(later, expected):
    (finding,) = judge(PATCHED, FAILS, replace(PATCHED, events=[SAVE, *later]))

    assert expected in finding.recovery


def test_disk_that_is_deleted_before_its_vm_needs_the_other_order():
    before = cluster([Item(kind="disk", name="a.vhd", identity="a.vhd")])
    delete = call(1, "Remove-Item", "POST /vhds/delete")
    remove = call(2, "Remove-VM", "DELETE /vms/vm1")
    clean = run(replace(cluster(), vms={}), before, calls=[delete, remove])
    in_use = replace(cluster(), disk_users={"a.vhd": "vm1"})
    faulty = run(in_use, before, calls=[delete, call(2, "Remove-VM", **FAULT)])

    (loss,) = judge(clean, CallFails(call=remove), faulty)

    assert loss.cure is Cure.REMOVE_VM_FIRST


def test_error_is_not_blamed_for_an_outage_that_the_clean_run_has_too():
    saved = replace(PATCHED, events=[SAVE])
    faulty = replace(saved, calls=[replace(DRAIN, **FAULT), RESTART])
    case = CallFails(call=DRAIN)

    assert judge(PATCHED, case, faulty)[0].cure is Cure.STOP_ON_ERROR
    assert judge(saved, case, faulty)[0].cure is Cure.EMPTY_NODE


def test_change_that_an_unhandled_failed_read_has_skipped_counts_although_no_state_shows_it():
    read = call(1, "Get-VMHardDiskDrive")
    compact = call(2, "Optimize-VHD", "POST /vhds/compact")
    clean = run(calls=[read, compact])
    failed = replace(read, **FAULT)
    case = ReadFails(call=read)

    assert findings(clean, run(calls=[failed], errors=[failed]), case) == [("false-success", 1)]
    assert findings(clean, run(calls=[failed, compact], errors=[failed]), case) == []
    assert findings(clean, run(calls=[failed]), case) == []


@pytest.mark.parametrize(("folder", "expected"), [("Stage", [("false-success", 1)]), ("Spare", [])])
def test_export_that_stays_in_the_staging_folder_is_no_backup(folder, expected):
    def holding(name):
        return cluster([Item(kind="export", name=rf"C:\{name}\vm1", identity="1", vm="vm1")])

    export = call(1, "Export-VM", "POST /vms/vm1/export")
    tidy = call(3, "Remove-Item", arguments={"Export": r"C:\Stage\vm1"})
    clean = run(holding("Vault"), calls=[export, tidy])

    assert findings(clean, run(holding(folder), calls=[export])) == expected


def test_older_disk_at_the_same_path_is_not_this_runs_copy():
    vault = cluster([Item(kind="disk", name=r"C:\a.vhd", identity=r"C:\a.vhd")])
    copied = event(1, 9113, text=r"Virtual disk C:\a.vhd was copied.")
    clean = run(vault, vault, calls=[call(1, "Copy-Item", "POST /vhds/copy")], events=[copied])

    assert findings(clean, clean) == []
    assert findings(clean, run(vault, vault)) == [("false-success", 1)]


FAILBACK = call(
    3, "Resume-ClusterNode", "POST /nodes/NODE2/resume", arguments={"Failback": "Immediate"}
)
MOVE_AWAY = call(1, "Move-ClusterVirtualMachineRole", "POST /vms/vm1/migrate")
RETURN = (event(3.1, 20413, "node3", "vm1"), event(3.2, 20418, "node2", "vm1"))


def failed_migration(at):
    return event(at, EventId.MIGRATION_FAILED, "node2", "vm1")


def missed_goals(clean, faulty, at):
    return [finding.consequence for finding in judge(clean, MigrationFails(call=at), faulty)]


@pytest.mark.parametrize(
    ("failback", "is_goal"), [("Immediate", True), ("Policy", True), ("NoFailback", False)]
)
def test_failback_is_a_goal_if_it_was_asked_for(failback, is_goal):
    resume = replace(FAILBACK, arguments={"Failback": failback})
    clean = run(before=cluster(node2=PAUSED, vm1="node3"), calls=[resume], events=RETURN)
    faulty = replace(clean, after=cluster(vm1="node3"), events=[failed_migration(3.1)])

    expected = ["exit code 0, but vm1 was not moved back to node2"] if is_goal else []
    assert missed_goals(clean, faulty, resume) == expected


@pytest.mark.parametrize(
    ("away", "back"),
    [
        (DRAIN, FAILBACK),
        (MOVE_AWAY, replace(MOVE_AWAY, at=3, line=3)),
        (replace(MOVE_AWAY, cmdlet="Move-VM"), replace(MOVE_AWAY, cmdlet="Move-VM", at=3, line=3)),
    ],
    ids=["drain", "wait-0", "job"],
)
def test_both_ways_of_a_round_trip_are_goals_although_the_calls_return_early(away, back):
    clean = run(calls=[away, back], events=[*MIGRATION, *RETURN])
    never_left = replace(clean, events=[failed_migration(1.1)])
    stays_away = replace(
        clean, after=cluster(vm1="node3"), events=[*MIGRATION, failed_migration(3.1)]
    )

    assert missed_goals(clean, never_left, away) == ["exit code 0, but vm1 never left node2"]
    assert missed_goals(clean, stays_away, back) == [
        "exit code 0, but vm1 was not moved back to node2"
    ]
    assert missed_goals(clean, clean, back) == []

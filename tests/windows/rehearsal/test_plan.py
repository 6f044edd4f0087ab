"""Which cases follow from a clean run."""

from dataclasses import replace

import pytest

from tests.windows.rehearsal.runs import DRAIN, DRAINED, PATCHED, RESTART, call, cluster, run
from windows.rehearsal.faults.calls import CallFails
from windows.rehearsal.plan import plan_cases
from windows.rehearsal.snapshot import Item

WITNESS = {("the witness", "name"): "share", ("the quorum", "mode"): "NodeAndFileShareMajority"}


def names(clean, fault="", **options):
    planned = plan_cases(clean, **options)
    return {
        case.name for case in planned if case.fault == fault or not (fault or case.is_follow_up)
    }


def read(line, at, **arguments):
    return call(line, "Get-VM", at=at, arguments=arguments)


def test_each_change_gets_the_faults_that_fit_it():
    general = ("call-fails", "reply-lost", "interrupted")
    migration = ("migration-fails", "migration-crawls", "target-dies")
    before = cluster(settings={**WITNESS, ("vm1", "clustered"): True})

    assert names(replace(PATCHED, before=before)) == {
        *(f"{fault}@Suspend-ClusterNode:1" for fault in (*general, *migration)),
        *(f"{fault}@Restart-Computer:2" for fault in (*general, "stays-down", "no-rejoin")),
        *("node-down@node3", "node-paused@node3", "no-room@node2", "witness-failed"),
        *("vm-off@vm1", "vm-pinned@vm1"),
    }


def test_first_and_last_pass_of_a_loop_get_faults_unless_all_are_asked_for():
    clean = run(calls=[call(4, "Stop-VM"), *[call(4, "Stop-VM", "POST /vms/vm1/stop")] * 3])

    assert names(clean, "call-fails") == {"call-fails@Stop-VM:4:2", "call-fails@Stop-VM:4:4"}
    assert "call-fails@Stop-VM:4:3" in names(clean, every_call=True)


def test_calls_on_one_line_of_two_files_are_told_apart():
    in_module = replace(DRAIN, script="/scripts/lib/Nodes.psm1")
    inline = replace(DRAIN, script="")
    planned = plan_cases(run(calls=[in_module, DRAIN, inline]))
    cases = {case.name: case for case in planned if case.fault == "call-fails"}

    assert {name: case.trigger.script for name, case in cases.items()} == {
        "call-fails@Suspend-ClusterNode:Nodes.psm1:1": "Nodes.psm1",
        "call-fails@Suspend-ClusterNode:1": "patch.ps1",
        "call-fails@Suspend-ClusterNode:inline:1": "",
    }
    assert "Nodes.psm1:1" in cases["call-fails@Suspend-ClusterNode:Nodes.psm1:1"].description


def test_read_fails_only_if_a_service_answers_it_and_also_in_a_final_check():
    calls = [call(0, "Get-Content"), read(1, 1), RESTART, read(3, 3)]

    assert names(run(calls=calls), "read-fails") == {"read-fails@Get-VM:1", "read-fails@Get-VM:3"}


def test_last_read_of_a_loop_fails_but_not_the_last_of_a_poll():
    loop = [read(1, 0.1, Name="a"), read(1, 0.2, Name="b"), RESTART]
    poll = [read(1, 0.1, Name="a"), read(1, 0.2, Name="a"), RESTART]

    assert names(run(calls=loop), "read-fails") == {"read-fails@Get-VM:1", "read-fails@Get-VM:1:2"}
    assert names(run(calls=poll), "read-fails") == {"read-fails@Get-VM:1"}


def test_failure_lasts_only_for_a_script_that_has_retried():
    case = CallFails(call=DRAIN)
    failed = replace(DRAIN, result="failed", fault="call-fails", writes=())
    other_node = replace(DRAIN, arguments={"Name": "node3"})

    (lasting,) = case.follow_ups(DRAINED, run(calls=[failed, DRAIN]))
    assert lasting.name == "keeps-failing@Suspend-ClusterNode:1"
    assert list(case.follow_ups(DRAINED, run(calls=[failed, other_node]))) == []


@pytest.mark.parametrize(
    ("writes", "kind"),
    [
        (["POST /vms/vm1/export"], "export"),
        (["POST /vms/vm1/checkpoints", "POST /vms/vm1/checkpoints/7/export"], "export"),
        (["POST /vms/vm1/checkpoints"], "checkpoint"),
        (["POST /vms/vm1/move-storage"], "move"),
    ],
)
def test_job_that_fails_is_the_one_that_the_call_is_for(writes, kind):
    planned = plan_cases(run(calls=[call(1, "Do-It", *writes)]))

    assert [case.kind for case in planned if case.fault == "job-fails"] == [kind]


def test_volumes_are_full_only_for_a_script_that_needs_space():
    state = cluster([Item(kind="volume", name="Volume1", identity="1")])
    checkpoint = call(1, "Checkpoint-VM", "POST /vms/vm1/checkpoints")

    assert "volume-full" in names(run(state, state, calls=[checkpoint]))
    assert "volume-full" not in names(run(state, state, calls=[DRAIN]))
    assert "volume-full" not in names(run(calls=[checkpoint]))


def test_witness_fails_only_if_there_is_one_and_a_node_goes_down():
    assert "witness-failed" not in names(PATCHED)
    assert "witness-failed" not in names(replace(DRAINED, before=cluster(settings=WITNESS)))


def test_node_of_the_option_is_never_taken_down():
    planned = names(replace(DRAINED, script_node="node3"), every_call=True)

    assert not planned & {"node-down@node3", "target-dies@Suspend-ClusterNode:1"}


def test_node_that_runs_the_script_is_never_taken_down():
    planned = names(replace(DRAINED, calls=[replace(DRAIN, node="node3")]), every_call=True)

    assert "source-dies@Suspend-ClusterNode:1" in planned
    assert not planned & {"node-down@node3", "target-dies@Suspend-ClusterNode:1"}


def test_restart_by_a_program_is_tried_too():
    assert "stays-down@node2" in names(replace(PATCHED, calls=[DRAIN]))


@pytest.mark.parametrize(
    ("later", "expected"),
    [
        (
            call(3, "Resume-ClusterNode", "POST /nodes/node2/resume"),
            {"no-rejoin@Restart-Computer:2"},
        ),
        (call(3, "Get-ClusterNode"), {"no-rejoin@Restart-Computer:2"}),
        (call(3, "Stop-Computer", "POWER /nodes/node3/off"), {"no-rejoin@Restart-Computer:2"}),
    ],
)
def test_node_fails_to_rejoin_whatever_the_script_does_next(later, expected):
    calls = [call(1, "Get-ClusterNode"), RESTART, later]

    assert names(replace(PATCHED, calls=calls), "no-rejoin") == expected


def test_guest_refuses_only_a_shutdown():
    assert "no-shutdown@vm1" in names(run(calls=[call(1, "Stop-VM", "POST /vms/VM1/shut-down")]))
    assert "no-shutdown@vm1" not in names(run(calls=[call(1, "Stop-VM", "POST /vms/vm1/stop")]))


def test_call_of_a_stub_gets_no_fault_and_has_the_line_of_its_caller():
    in_stub = replace(DRAIN, script="/stubs.ps1", callers=("/stubs.ps1:9", "/scripts/patch.ps1:4"))
    clean = run(calls=[in_stub], stub_files=["/stubs.ps1"])

    assert names(clean, "call-fails") == set()
    assert clean.place_of(in_stub).name == "patch.ps1:4"

"""The rules that need no other run, on scripts that harm a healthy cluster or only seem to."""

from dataclasses import replace

import pytest

from tests.windows.rehearsal.runs import (
    DOWN,
    DRAIN,
    DRAINED,
    PATCHED,
    RESTART,
    RESTARTED,
    call,
    cluster,
    event,
    run,
)
from windows.rehearsal.exports import find_exports
from windows.rehearsal.findings import Cure
from windows.rehearsal.judge import judge_clean
from windows.rehearsal.snapshot import Item

SAVED = [event(2.4, 1204, "node2", "vm1"), event(2.5, 9034, "node2", "vm1")]
STOP = call(2, "Stop-VM", "POST /vms/VM1/shut-down", took_s=0.1)
MOVE = call(2, "Move-ClusterGroup", "POST /groups/vm1/move")


def findings(clean):
    return [(finding.code, finding.place.line, finding.cure) for finding in judge_clean(clean)]


def test_careful_scripts_have_no_finding():
    assert findings(DRAINED) == []
    assert findings(PATCHED) == []


def test_restart_that_saves_a_vm_is_an_outage_in_plain_words():
    resume = call(2.2, "Resume-ClusterNode", "POST /nodes/node2/resume")

    (finding,) = judge_clean(replace(PATCHED, calls=[RESTART, resume], events=SAVED))

    assert finding.name == "outage@patch.ps1:2"
    assert finding.consequence == "vm1 stopped running on node2 (saved state)"
    assert finding.cure is Cure.EMPTY_NODE


@pytest.mark.parametrize(
    "request_",
    [
        STOP,
        call(2, "Save-VM", "POST /vms/vm1/save"),
        call(2, "Stop-Cluster", "POST /cluster/stop"),
        call(2, "Stop-ClusterGroup", "POST /groups/vm1/stop"),
        call(2, "Stop-ClusterResource", "POST /resources/Virtual%20Machine%20vm1/stop"),
        call(2, "Restore-VMSnapshot", "POST /vms/vm1/checkpoints/old/apply"),
        replace(MOVE, arguments={"MigrationType": "Quick"}),
    ],
    ids=lambda request: request.cmdlet,
)
def test_vm_may_stop_if_the_script_asks_for_it(request_):
    before = replace(cluster(), resource_groups={"Virtual Machine vm1": "vm1"})

    assert findings(run(before=before, calls=[request_], events=SAVED)) == []


@pytest.mark.parametrize(
    ("cause", "cure"),
    [
        (MOVE, Cure.MOVE_LIVE),
        (replace(DRAIN, line=2), Cure.DRAIN_LIVE),
        (call(2, "Stop-ClusterNode", "POST /nodes/node2/stop"), Cure.EMPTY_NODE),
        (call(2, "Stop-ClusterResource", "POST /resources/Disk/stop"), Cure.STOP_VMS_FIRST),
    ],
)
def test_call_that_does_not_name_a_stop_does_not_ask_for_one(cause, cure):
    assert findings(run(calls=[cause], events=SAVED)) == [("outage", 2, cure)]


def test_request_covers_only_the_stop_that_follows_it():
    later = [event(3.5, 1201, "node2", "vm1"), event(4.5, 9034, "node2", "vm1")]
    calls = [STOP, replace(RESTART, line=4, at=4)]

    clean = replace(PATCHED, calls=calls, events=[*SAVED, *later])

    assert findings(clean) == [("outage", 4, Cure.EMPTY_NODE)]


def test_request_to_shut_down_does_not_cover_a_power_cut():
    calls = [STOP, replace(RESTART, line=3, at=3)]
    going, gone = event(2.1, 1203, "node2", "vm1"), event(2.2, 1204, "node2", "vm1")
    failure = event(3.5, 1069, "node2", "vm1")

    assert findings(replace(PATCHED, calls=calls, events=[going, gone, failure])) == []
    assert findings(replace(PATCHED, calls=calls, events=[going, failure])) == [
        ("outage", 3, Cure.EMPTY_NODE)
    ]


@pytest.mark.parametrize(
    ("restarted", "after", "cure"),
    [
        (["node2"], cluster(node2=RESTARTED), Cure.CHECK_VOTES),
        (["node2", "node3"], cluster(node2=RESTARTED), Cure.ONE_NODE_AT_A_TIME),
        (["node2", "node3"], cluster(node1=DOWN, node2=DOWN, node3=DOWN), Cure.STOP_CLUSTER_FIRST),
    ],
)
def test_lost_quorum_is_the_only_outage_and_has_the_cure_for_its_cause(restarted, after, cure):
    calls = [call(2, "Restart-Computer", f"POWER /nodes/{node}/restart") for node in restarted]
    events = [event(2.3, 1177), *SAVED]

    assert findings(run(after, calls=calls, events=events)) == [("outage", 2, cure)]


def test_node_that_stays_paused_after_its_restart_is_a_warning():
    after = cluster(node2=replace(RESTARTED, is_paused=True), vm1="node3")

    assert findings(replace(PATCHED, after=after)) == [("left-changed", 1, Cure.RESUME_NODE)]


def test_deleted_disk_is_lost_only_if_a_vm_uses_it():
    before = cluster([Item(kind="disk", name=r"C:\a.vhd", identity=r"C:\a.vhd")])
    calls = [call(5, "Remove-Item", "POST /vhds/delete")]
    in_use = replace(cluster(), disk_users={r"C:\a.vhd": "vm1"})

    assert findings(run(cluster(), before, calls=calls)) == []
    assert findings(run(in_use, before, calls=calls)) == [("data-loss", 5, Cure.CHECK_USE)]


@pytest.mark.parametrize(
    ("events", "expected"),
    [([], []), ([event(2, 9039, "node2", "vm1")], [("data-loss", 5, Cure.STOP_ON_ERROR)])],
)
def test_vm_may_be_removed_only_after_its_export_has_succeeded(events, expected):
    before = cluster([Item(kind="VM", name="vm1", identity="1")])
    calls = [call(1, "Export-VM", "POST /vms/vm1/export"), call(5, "Remove-VM", "DELETE /vms/vm1")]

    assert findings(run(before=before, calls=calls, events=events)) == expected


def test_rotation_must_keep_a_checkpoint_but_a_clean_up_need_not():
    before = cluster([Item(kind="checkpoint", name="old", identity="1", vm="vm1")])
    take = call(1, "Checkpoint-VM", "POST /vms/vm1/checkpoints")
    remove = call(2, "Remove-VMSnapshot", "DELETE /vms/vm1/checkpoints/old")

    assert findings(run(before=before, calls=[remove])) == []
    assert findings(run(before=before, calls=[take, remove])) == [
        ("data-loss", 2, Cure.KEEP_NEWEST)
    ]


def test_export_is_found_on_the_drives_and_keeps_its_identity_when_renamed(tmp_path):
    folder = tmp_path / "shared/ClusterStorage/Volume1/Backup"
    folder.mkdir(parents=True)
    (folder / "vm1.json").write_text('{"name": "vm1", "memory_bytes": 1}')
    (folder / "notes.json").write_text("{}")

    (export,) = find_exports(tmp_path)
    folder.rename(folder.with_name("Old"))
    (renamed,) = find_exports(tmp_path)

    assert str(export) == r"export C:\ClusterStorage\Volume1\Backup of vm1"
    assert renamed.identity == export.identity


@pytest.mark.parametrize(("asked_at", "expected"), [(2.8, []), (3.2, ["outage@patch.ps1:3"])])
def test_stop_of_the_cluster_excuses_lost_quorum_only_before_the_hosts_go_off(asked_at, expected):
    stop_cluster = call(asked_at, "Stop-Cluster", "POST /cluster/stop", result="failed")
    calls = [STOP, stop_cluster, call(3, "Stop-Computer", "POWER /nodes/node2/off")]
    events = [event(2.2, 1204, "node2", "vm1"), event(4, 1177)]
    after = cluster(node1=DOWN, node2=DOWN, node3=DOWN)

    clean = run(after, calls=sorted(calls, key=lambda call: call.at), events=events)

    assert [finding.name for finding in judge_clean(clean)] == expected


@pytest.mark.parametrize(
    ("events", "expected"),
    [
        ([], [("outage", 2, Cure.STOP_CLUSTER_FIRST)]),
        ([event(1, 9132)], []),
        ([event(3, 9132)], [("outage", 2, Cure.STOP_CLUSTER_FIRST)]),
    ],
    ids=["never-stopped", "stopped-first", "stopped-too-late"],
)
def test_running_cluster_has_lost_quorum_once_all_its_hosts_are_off(events, expected):
    calls = [call(2, "Stop-Computer", "POWER /nodes/node2/off")]
    after = cluster(node1=DOWN, node2=DOWN, node3=DOWN)

    assert findings(run(after, calls=calls, events=events)) == expected

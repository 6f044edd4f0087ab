"""A rotation that deletes the newest is a loss, and a temporary checkpoint or export is none."""

from dataclasses import replace

import pytest

from tests.windows.rehearsal.runs import call, cluster, event, run
from windows.rehearsal.faults.calls import CallFails
from windows.rehearsal.faults.storage import ExportFailsOnce
from windows.rehearsal.findings import Cure
from windows.rehearsal.judge import judge, judge_clean
from windows.rehearsal.plan import plan_cases
from windows.rehearsal.snapshot import Item

TAKE = call(1, "Checkpoint-VM", "POST /vms/vm1/checkpoints")
LIST = call(3, "Get-VMSnapshot")
EXPORT = call(1, "Export-VM", "POST /vms/vm1/export")


def checkpoint(name):
    return Item(kind="checkpoint", name=name, identity=name, vm="vm1")


def export(day):
    return Item(kind="export", name=rf"\\node1\C$\Backup\{day}\vm1", identity=day, vm="vm1")


def remove(name):
    arguments = {"VMSnapshot": [name]}
    return call(4, "Remove-VMSnapshot", "DELETE /vms/vm1/checkpoints/7", arguments=arguments)


def delete(folder):
    return call(4, "Remove-Item", arguments={"Export": folder})


def findings(before, after, calls):
    clean = run(cluster(after), cluster(before), calls=calls)
    return [(finding.code, finding.place.line, finding.cure) for finding in judge_clean(clean)]


@pytest.mark.parametrize(
    ("older", "new", "is_lost"),
    [
        ("nightly-1", "nightly-2031-05-06", True),
        ("pre-patch-october", "Pre-Patch 2031-05-06", True),
        ("2030-01-01", "2031-05-06", True),
        ("golden image", "pre-patch 2031-05-06", False),
        ("golden image", "2031-05-06", False),
        ("temporary-1", "temporary", False),
    ],
)
def test_new_checkpoint_is_lost_only_if_an_older_one_of_its_series_stays(older, new, is_lost):
    items = [checkpoint(older)]

    found = findings(items, items, [TAKE, LIST, remove(new)])

    assert found == ([("data-loss", 4, Cure.KEEP_NEWEST)] if is_lost else [])


@pytest.mark.parametrize(
    "between",
    [
        [],
        [replace(LIST, arguments={"Name": "patch-2"})],
        [call(2, "Set-VM", "PATCH /vms/vm1"), LIST],
        [call(2, "Export-VMSnapshot", "POST /vms/vm1/checkpoints/7/export"), LIST],
        [call(2, "Set-VM", result="failed"), LIST],
    ],
    ids=["kept-in-a-variable", "asked-for-by-name", "guards-a-change", "exported", "taken-back"],
)
def test_temporary_checkpoint_may_be_deleted(between):
    items = [checkpoint("patch-1")]

    assert findings(items, items, [TAKE, *between, remove("patch-2")]) == []


def test_checkpoint_of_another_series_does_not_make_up_for_a_deleted_series():
    before = [checkpoint("golden"), checkpoint("n1")]
    calls = [TAKE, LIST, remove("n2"), remove("n1")]

    assert findings(before, before[:1], calls) == [("data-loss", 4, Cure.KEEP_NEWEST)]


def test_rotation_may_delete_the_oldest():
    before = [checkpoint("n1"), checkpoint("n2")]
    after = [checkpoint("n2"), checkpoint("n3")]

    assert findings(before, after, [TAKE, LIST, remove("n1")]) == []


@pytest.mark.parametrize(
    ("folder", "is_lost"),
    [
        (r"C:\Backup\2031-05-06\vm1", True),
        (r"C:\Backup\staging\vm1", False),
        (r"C:\Temp\2031-05-06\vm1", False),
    ],
)
def test_new_export_is_lost_only_if_an_older_one_of_its_series_stays(folder, is_lost):
    items = [export("2030-01-01")]

    found = findings(items, items, [EXPORT, delete(folder)])

    assert found == ([("data-loss", 4, Cure.KEEP_NEWEST)] if is_lost else [])


def test_remains_of_a_failed_export_must_not_displace_a_backup_in_the_next_run():
    before = cluster([export("1"), export("2")])
    clean = run(cluster([export("2"), export("3")]), before, calls=[EXPORT])
    twice = replace(clean, after=cluster([export("3"), export("4")]))
    calls = [EXPORT, replace(EXPORT, at=3), delete(r"C:\Backup\2\vm1")]
    careful = replace(clean, calls=calls, events=[event(2, 9039, "node2", "vm1")])
    displaced = replace(careful, after=cluster([export("3")]))
    (case,) = (case for case in plan_cases(clean) if isinstance(case, ExportFailsOnce))

    (finding,) = judge(clean, case, displaced, twice)

    assert finding.name == "data-loss@patch.ps1:4"
    assert finding.cure is Cure.SKIP_INCOMPLETE
    assert judge(clean, case, careful, twice) == []


def test_script_that_deletes_no_export_is_not_run_again():
    clean = run(cluster([export("1")]), calls=[EXPORT])

    assert not any(isinstance(case, ExportFailsOnce) for case in plan_cases(clean))


COPY = call(2, "Copy-Item", "COPY /exports/vm1")
COPIED = run(cluster([export("tonight")]), calls=[EXPORT, COPY, delete(r"C:\Stage\vm1")])


@pytest.mark.parametrize(("exit_code", "expected"), [(0, ["data-loss@patch.ps1:4"]), (1, [])])
def test_export_that_is_cleared_after_its_copy_failed_is_lost_unless_reported(exit_code, expected):
    failed = replace(COPY, result="failed", fault="call-fails")
    faulted = run(calls=[EXPORT, failed, COPIED.calls[-1]], exit_code=exit_code)

    assert [each.name for each in judge(COPIED, CallFails(call=COPY), faulted)] == expected


def test_copy_of_an_older_export_is_not_tonights_backup():
    stale = replace(export("tonight"), exported_at=-3600.0)
    faulted = run(cluster([stale]), calls=[COPY])

    (finding,) = judge(COPIED, CallFails(call=EXPORT), faulted)

    assert "vm1 was not exported" in finding.consequence


def test_copy_to_a_share_that_is_down_has_failed_too():
    error = call(2, "Copy-Item", result="failed")
    faulted = run(calls=[EXPORT, COPIED.calls[-1]], errors=[error])

    (finding,) = judge(COPIED, CallFails(call=COPY), faulted)

    assert finding.name == "data-loss@patch.ps1:4"

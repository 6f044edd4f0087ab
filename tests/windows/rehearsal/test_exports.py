"""Which line is blamed for a deleted export, and how an export's folder is shown."""

from pathlib import Path

import pytest

from tests.windows.rehearsal.runs import call, cluster, run
from windows.rehearsal.exports import with_windows_paths
from windows.rehearsal.faults.calls import CallFails
from windows.rehearsal.judge import judge
from windows.rehearsal.snapshot import Item
from windows.rehearsal.story import tell

OLD = Item(kind="export", name=r"\\node1\C$\Old\vm1", identity="1", vm="vm1")
NEW = Item(kind="export", name=r"\\node1\C$\New\vm1", identity="2", vm="vm1")
EXPORT = call(1, "Export-VM", "POST /vms/vm1/export")
DELETIONS = [
    call(2, "Remove-Item", arguments={"Export": r"C:\Other\vm2"}),
    call(3, "Remove-Item", arguments={"Export": r"C:\Old\vm1"}),
]
ROTATED = run(cluster([NEW]), cluster([OLD]), calls=[EXPORT, *DELETIONS])


def test_lost_export_is_blamed_on_its_deletion_and_on_the_error_before_that():
    failed = call(1, "Export-VM", result="failed", fault="call-fails")
    lost = run(before=cluster([OLD]), calls=[failed, *DELETIONS])

    (finding,) = judge(ROTATED, CallFails(call=EXPORT), lost)

    assert finding.name == "data-loss@patch.ps1:3"
    assert finding.ignored.call == failed


def test_story_has_the_deleted_exports():
    assert tell(ROTATED) == ["exported vm1", "deleted an export (2 times)"]


@pytest.mark.parametrize(
    ("folder", "expected"),
    [
        ("/a (b)/shared/ClusterStorage/Volume1/My VMs", r"C:\ClusterStorage\Volume1\My VMs"),
        ("/a (b)/nodes/node1/ClusterStorage/Volume1", r"C:\ClusterStorage\Volume1"),
        ("/a (b)/nodes/node1/Backup", r"\\node1\C$\Backup"),
        ("/elsewhere/Backup", "/elsewhere/Backup"),
    ],
)
def test_event_names_a_folder_as_windows_does(folder, expected):
    text = "vm1 was not exported to {}: an I/O error."

    assert with_windows_paths(text.format(folder), Path("/a (b)")) == text.format(expected)

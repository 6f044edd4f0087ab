"""Disks and shared volumes from the shell."""

from typing import Any

import pytest

from cli.errors import EXIT_FAILED, EXIT_OK
from tests.cli.commands.test_storage import DISK, FREE, VOLUME
from tests.cli.fake_api import FakeApi, error
from tests.cli.powershell.scripting import asked, ps

AT = "/volumes/Volume1"


@pytest.mark.parametrize(
    ("command", "question", "body"),
    [
        ("Get-ClusterAvailableDisk | Add-ClusterDisk", "POST /disks", {"disk": "6002"}),
        ('Add-ClusterSharedVolume "cluster disk 1"', "POST /volumes", {"disk": "Cluster Disk 1"}),
        ("Get-ClusterSharedVolume | Remove-ClusterSharedVolume", f"DELETE {AT}", {}),
        (
            'Suspend-ClusterResource "Cluster Disk 1" -RedirectedAccess',
            *(f"POST {AT}/redirect", {"on": True}),
        ),
        ("Suspend-ClusterResource 6002", "POST /disks/6002/maintenance", {"on": True}),
        ("Get-ClusterSharedVolume | Resume-ClusterResource", f"POST {AT}/redirect", {"on": False}),
        ("Repair-ClusterSharedVolume Volume1 -ChkDsk", f"POST {AT}/check", {}),
    ],
)
def test_what_is_done_to_a_disk_is_asked_and_shown(
    cluster: FakeApi, command: str, question: str, body: Any
) -> None:
    answers = {"POST /disks": FREE, "POST /disks/6002/maintenance": FREE}
    checked = {"sound": True, "findings": [], **VOLUME}
    cluster.say(question, (200, answers.get(question, checked)))
    cluster.say("GET /disks/6002", (200, {**FREE, "state": "Online", "name": "Cluster Disk 2"}))

    said = ps(cluster, command)

    assert (said.code, said.err, asked(cluster)) == (EXIT_OK, "", [(question, body)])
    assert said.out.split()


def test_a_disk_that_becomes_no_volume_says_why(cluster: FakeApi) -> None:
    cluster.say("POST /volumes", (201, VOLUME))
    cluster.say(f"GET {AT}", (404, error("unknown-volume", "There is no shared volume.")))
    cluster.say("GET /disks/6001", (200, {**DISK, "reason": "it is not blank"}))

    said = ps(cluster, 'Add-ClusterSharedVolume "Cluster Disk 1"')

    assert (said.code, "did not become a shared volume: it is not blank" in said.err) == (
        *(EXIT_FAILED, True),
    )


def test_maintenance_that_turns_vms_off_wants_to_be_meant(cluster: FakeApi) -> None:
    said = ps(cluster, 'Suspend-ClusterResource "Cluster Disk 1"')

    assert (said.code, "say -Force" in said.err, asked(cluster)) == (EXIT_FAILED, True, [])


@pytest.mark.parametrize(
    ("asked_for", "says"),
    [("-Defrag", "nothing here defragments volumes"), ("-Parameters /f", "takes no parameters")],
)
def test_a_check_only_reads(cluster: FakeApi, asked_for: str, says: str) -> None:
    said = ps(cluster, f"Repair-ClusterSharedVolume Volume1 {asked_for}")

    assert (said.code, says in said.err, asked(cluster)) == (EXIT_FAILED, True, [])

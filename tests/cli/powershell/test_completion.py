"""What may be typed next."""

import pytest

from cli.powershell.catalogue import ALL
from cli.powershell.completion import choices

THINGS = {
    "node": ["node1", "node2"],
    "group": ["sql01"],
    "disk": ["Cluster Disk 1"],
}


@pytest.mark.parametrize(
    ("typed", "texts"),
    [
        ("Get-ClusterNo", ["Get-ClusterNode"]),
        ("1 | out-n", ["Out-Null"]),
        ("$x = get-clusterq", ["Get-ClusterQuorum"]),
        ("Move-ClusterGroup -n", ["-Name", "-Node"]),
        ("Move-ClusterGroup ", ["sql01"]),
        ("Move-ClusterGroup sql01 ", ["node1", "node2"]),
        ("Move-ClusterGroup -Node ", ["node1", "node2"]),
        ("Move-ClusterGroup -Node node2 ", ["sql01"]),
        ("Get-Cluster | Move-ClusterVirtualMachineRole -Cancel ", ["sql01"]),
        ("Get-ClusterNode node1,", ["node1", "node2"]),
        ("Add-ClusterSharedVolume ", ['"Cluster Disk 1"']),
        ('Add-ClusterSharedVolume "Cluster D', ['"Cluster Disk 1"']),
        ("Get-ClusterNode -ErrorAction s", ["SilentlyContinue", "Stop"]),
        ("Get-Help Move-ClusterS", ["Move-ClusterSharedVolume"]),
        ("Get-ClusterNode | % { $no", ["$nodes"]),
        ("Get-Nothing ", []),
        ("Get-ClusterNode -Nothing ", []),
    ],
)
def test_what_fits_is_offered(typed: str, texts: list[str]) -> None:
    assert [one.text for one in choices(typed, ALL, THINGS, ["nodes", "x"])] == texts


def test_a_choice_takes_the_place_of_what_was_begun() -> None:
    (choice,) = choices('Add-ClusterSharedVolume "Cluster D', ALL, THINGS)

    assert choice.replaces == len('"Cluster D')

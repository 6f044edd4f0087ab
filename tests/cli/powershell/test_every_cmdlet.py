"""Each cmdlet of the module that does something here: its columns, what it takes from the pipeline,
and one of its errors.
"""

from pathlib import Path
from typing import Any

import pytest

from cli.errors import EXIT_OK
from cli.powershell.catalogue import CLUSTER
from tests.cli.commands.test_groups import resource
from tests.cli.commands.test_nodes import node
from tests.cli.commands.test_storage import AT, DISK, FREE, VOLUME
from tests.cli.commands.test_validate import PAGE, ROW
from tests.cli.fake_api import FakeApi
from tests.cli.powershell.scripting import ps
from tests.cli.powershell.test_diagnosing import EVENT
from tests.cli.powershell.test_moving import ATTEMPT

GROUP = "Name OwnerNode State"
NODE = "Name State"
AVAILABLE = "Name Id State Size"
SHARED = "Name State Node"
OWNERS = "ClusterObject OwnerNodes"
FILE = "Mode LastWriteTime Length Name"
PRIVATE = "Object Name Value Type"

# A pipeline, the columns of what comes out ("" for nothing); a mistake, and what is said of it.
SHOWN = {
    "Add-ClusterDisk": (
        *("Get-ClusterAvailableDisk | Add-ClusterDisk -Wait 0", AVAILABLE),
        *("Add-ClusterDisk", "say which disk"),
    ),
    "Add-ClusterNode": ("Get-Cluster | Add-ClusterNode node3", NODE, "Add-ClusterNode", "-Name"),
    "Add-ClusterSharedVolume": (
        *("Get-ClusterAvailableDisk | Add-ClusterSharedVolume -Wait 0", SHARED),
        *("Add-ClusterSharedVolume 9", "no GET /disks/9"),
    ),
    "Get-Cluster": ("'C1' | Get-Cluster", "Name", "Get-Cluster C3", "no cluster 'C3'"),
    "Get-ClusterAvailableDisk": (
        *("Get-Cluster | Get-ClusterAvailableDisk", AVAILABLE),
        *("Get-ClusterAvailableDisk -Cluster C3", "no cluster 'C3'"),
    ),
    "Get-ClusterGroup": (
        *("Get-ClusterNode node1 | Get-ClusterGroup", GROUP),
        *("Get-ClusterNetwork | Get-ClusterGroup", "has no group"),
    ),
    "Get-ClusterLog": (
        *("Get-ClusterNode node1 | Get-ClusterLog", FILE),
        *("Get-ClusterLog node9", "no node 'node9'"),
    ),
    "Get-ClusterNetwork": (
        *("Get-Cluster | Get-ClusterNetwork", NODE),
        *("Get-ClusterNode | Get-ClusterNetwork", "has no network"),
    ),
    "Get-ClusterNetworkInterface": (
        *("Get-ClusterNode node1 | Get-ClusterNetworkInterface", "Name Node Network State"),
        *("Get-ClusterNetworkInterface -Net", "-Network needs a value"),
    ),
    "Get-ClusterNode": (
        *("Get-Cluster | Get-ClusterNode", NODE),
        *("Get-ClusterGroup | Get-ClusterNode", "has no node"),
    ),
    "Get-ClusterOwnerNode": (
        *("Get-ClusterGroup sql01 | Get-ClusterOwnerNode", OWNERS),
        *("Get-ClusterOwnerNode -Group sql09", "no GET /groups/sql09"),
    ),
    "Get-ClusterParameter": (
        *("Get-ClusterResource Virt* | Get-ClusterParameter", PRIVATE),
        *("Get-Cluster | Get-ClusterParameter", "neither a resource nor a type"),
    ),
    "Get-ClusterQuorum": (
        *("Get-Cluster | Get-ClusterQuorum", "Cluster QuorumResource QuorumType"),
        *("Get-ClusterQuorum -Cluster C3", "no cluster 'C3'"),
    ),
    "Get-ClusterResource": (
        *("Get-ClusterGroup web01 | Get-ClusterResource", "Name State Group ResourceType"),
        *("Get-ClusterResource Nobody", "no GET /resources/Nobody"),
    ),
    "Get-ClusterResourceDependency": (
        *("Get-ClusterResource Virt* | Get-ClusterResourceDependency",),
        *("Resource DependencyExpression", "Get-ClusterResourceDependency a b", "'b'"),
    ),
    "Get-ClusterResourceDependencyReport": (
        *("Get-ClusterGroup sql01 | Get-ClusterResourceDependencyReport", FILE),
        *("Get-ClusterNode | Get-ClusterResourceDependencyReport", "neither a resource nor a"),
    ),
    "Get-ClusterResourceType": (
        *("Get-Cluster | Get-ClusterResourceType", "Name DisplayName"),
        *("Get-ClusterResourceType Printer", "no type 'Printer'"),
    ),
    "Get-ClusterSharedVolume": (
        *("Get-ClusterNode node1 | Get-ClusterSharedVolume", SHARED),
        *("Get-ClusterSharedVolume Volume9", "no GET /volumes/Volume9"),
    ),
    "Move-ClusterGroup": (
        *("Get-ClusterGroup sql01 | Move-ClusterGroup -Node node2 -Wait 0", GROUP),
        *("Move-ClusterGroup sql01 -Wait soon", "soon"),
    ),
    "Move-ClusterSharedVolume": (
        *("Get-ClusterSharedVolume | Move-ClusterSharedVolume -Node node2", SHARED),
        *("Get-ClusterGroup | Move-ClusterSharedVolume", "is no volume"),
    ),
    "Move-ClusterVirtualMachineRole": (
        *("Get-ClusterGroup sql01 | Move-ClusterVirtualMachineRole -Node node2 -Wait 0", GROUP),
        *("Move-ClusterVirtualMachineRole", "say which group"),
    ),
    "New-Cluster": ("New-Cluster C1 -Node node1", "Name", "New-Cluster", "-Name"),
    "Remove-Cluster": ("Get-Cluster | Remove-Cluster -Force", "", "Remove-Cluster", "-Force"),
    "Remove-ClusterGroup": (
        *("Get-ClusterGroup sql01 | Remove-ClusterGroup -RemoveResources -Force", ""),
        *("Remove-ClusterGroup sql01", "-RemoveResources"),
    ),
    "Remove-ClusterNode": (
        *("Get-ClusterNode node2 | Remove-ClusterNode -Force", ""),
        *("Remove-ClusterNode node2", "-Force"),
    ),
    "Remove-ClusterSharedVolume": (
        *("Get-ClusterSharedVolume | Remove-ClusterSharedVolume", AVAILABLE),
        *("Remove-ClusterSharedVolume", "say which volume"),
    ),
    "Repair-ClusterSharedVolume": (
        *("Repair-ClusterSharedVolume Volume1 -ChkDsk", "Name Sound Findings"),
        *("Repair-ClusterSharedVolume", "-VolumeName"),
    ),
    "Resume-ClusterNode": (
        *("Get-ClusterNode node1 | Resume-ClusterNode", NODE),
        *("Resume-ClusterNode node9", "no GET /nodes/node9"),
    ),
    "Resume-ClusterResource": (
        *("Get-ClusterSharedVolume | Resume-ClusterResource", SHARED),
        *("Get-ClusterNode | Resume-ClusterResource", "is no disk"),
    ),
    "Set-ClusterOwnerNode": (
        *("Get-ClusterGroup sql01 | Set-ClusterOwnerNode node2", ""),
        *("Set-ClusterOwnerNode node1", "say -Group or -Resource"),
    ),
    "Set-ClusterParameter": (
        *("Get-ClusterResource Virt* | Set-ClusterParameter OfflineAction 0", ""),
        *("Set-ClusterParameter OfflineAction 0", "say of what"),
    ),
    "Set-ClusterQuorum": (
        *("Get-Cluster | Set-ClusterQuorum -NodeMajority", "Cluster QuorumResource QuorumType"),
        *("Set-ClusterQuorum", "say one of -NodeMajority"),
    ),
    "Start-ClusterGroup": (
        *("'sql01' | Start-ClusterGroup", GROUP),
        *("Get-ClusterNode | Start-ClusterGroup", "is no group"),
    ),
    "Start-ClusterNode": (
        *("Get-ClusterNode node1 | Start-ClusterNode", NODE),
        *("Start-ClusterNode", "say which node"),
    ),
    "Stop-ClusterGroup": (
        *("Get-ClusterGroup sql01 | Stop-ClusterGroup -Wait 0", GROUP),
        *("Stop-ClusterGroup -Now", "-Now"),
    ),
    "Stop-ClusterNode": (
        *("Get-ClusterNode node1 | Stop-ClusterNode -Wait 0", NODE),
        *("Stop-ClusterNode node9", "no GET /nodes/node9"),
    ),
    "Suspend-ClusterNode": (
        *("Get-ClusterNode node1 | Suspend-ClusterNode -Wait 0", NODE),
        *("Get-ClusterGroup | Suspend-ClusterNode", "is no node"),
    ),
    "Suspend-ClusterResource": (
        *("Get-ClusterAvailableDisk | Suspend-ClusterResource", AVAILABLE),
        *('Suspend-ClusterResource "Cluster Disk 1"', "-Force"),
    ),
    "Test-Cluster": (
        *("Get-ClusterNode | Test-Cluster", FILE),
        *("Test-Cluster -Inc Network -Ig Storage -I All", "-I "),
    ),
    "Test-ClusterResourceFailure": (
        *("Get-ClusterResource Other | Test-ClusterResourceFailure",),
        *("Name State Group ResourceType", "Test-ClusterResourceFailure", "say which resource"),
    ),
}


@pytest.fixture
def willing(cluster: FakeApi, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> FakeApi:
    """A cluster that does all that it is asked for; files go into a folder of their own."""
    monkeypatch.chdir(tmp_path)
    moved, other = {"node": "node2", "attempt": 1}, resource("Other", group="web01")
    done: tuple[str, ...] = (
        *("POST /clusters", "DELETE /cluster", "PUT /quorum", "POST /nodes", "DELETE /nodes/node2"),
        *(f"POST /nodes/node1/{verb}" for verb in ("start", "stop", "pause", "resume")),
        *("DELETE /vms/sql01", "PATCH /groups/sql01", "POST /resources/Other/fail"),
        *("PATCH /resources/Virtual Machine sql01", f"DELETE {AT}"),
    )
    answers: dict[str, Any] = {
        **{question: {"cluster": "C1"} for question in done},
        **{f"POST /groups/sql01/{verb}": moved for verb in ("start", "stop", "move")},
        "GET /status": {"cluster": "C1", "available": ["node1", "node2", "node3"]},
        "GET /nodes/node1": node(),
        "GET /nodes/node3": node(name="node3"),
        "POST /vms/sql01/migrate": moved,
        "GET /attempts/1": ATTEMPT,
        "GET /vms/sql01": {"saved": False, "state": "Online"},
        "GET /resources/Other": other,
        "GET /disks/6001": DISK,
        "GET /disks/6002": FREE,
        "POST /disks": FREE,
        "POST /disks/6002/maintenance": FREE,
        "POST /volumes": VOLUME,
        f"POST {AT}/move": moved,
        f"POST {AT}/redirect": VOLUME,
        f"POST {AT}/check": {"sound": True, "findings": []},
        "POST /validations": {"validation": 3},
        "GET /validations/3": ROW,
        "GET /validations/3/report": PAGE,
    }
    for question, row in answers.items():
        cluster.say(question, (200, row))
    cluster.say("GET /log", (200, [EVENT]), (200, []))
    vm = resource("Virtual Machine sql01", settings={"OfflineAction": 1})
    cluster.say("GET /resources", (200, [vm, other]))
    return cluster


def test_no_cmdlet_is_left_out() -> None:
    assert {one.name for one in CLUSTER if not one.missing} == set(SHOWN)


@pytest.mark.parametrize("name", SHOWN)
def test_it_takes_what_the_pipeline_has_and_shows_its_columns(willing: FakeApi, name: str) -> None:
    pipeline, columns, _, _ = SHOWN[name]

    said = ps(willing, pipeline)

    assert said.code == EXIT_OK, said.err
    heads = [line.split() for line in said.out.splitlines() if line.strip()][:1]
    assert heads == ([columns.split()] if columns else [])


@pytest.mark.parametrize("name", SHOWN)
def test_a_mistake_is_told_in_a_sentence(willing: FakeApi, name: str) -> None:
    _, _, mistake, says = SHOWN[name]

    said = ps(willing, mistake)

    assert (said.code != EXIT_OK, says in said.err) == (True, True), said.err

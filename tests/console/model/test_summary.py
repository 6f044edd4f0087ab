"""The summary and the list of VMs count every VM, in the state that the coordinator gives."""

from console.model import targets
from console.views import cluster, vms
from tests.console.states import cluster_state

LOOSE = {"name": "loose", "state": "Failed", "owner": "node1", "epoch": 1}


def test_tile_counts_every_vm_and_every_state():
    state = cluster_state(
        vms=("Online", "Online", "Offline"), unclustered=[LOOSE], without_storage=["vm1"]
    )

    _, tile, _ = cluster.summary(state, targets.CLUSTER).sections[0].tiles

    assert tile.figure == "4"
    assert tile.health.text == "1 failed, 1 online without storage, 1 offline"


def test_group_with_local_files_is_not_listed_as_highly_available():
    state = cluster_state(vms=("Online", "Online"), not_highly_available=["vm2"])

    available, others = vms.services(state, targets.SERVICES).sections

    assert available.items == ["vm1"]
    assert others.items == ["vm2"]

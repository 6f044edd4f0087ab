"""The store is lost with its coordinator, and is restored from the disk witness."""

import pytest

from coordinator.store.interface import TERM_KEY
from coordinator.vms.create_request import CreateVm
from lab.verify.simulation.cluster import DISK_WITNESS, SHARE_WITNESS, SimCluster, SimConfig
from protocol.names import Fill, NodeName, QuorumMode, VmName, VmSpec, Workload

SQL = VmName("sql01")
SPEC = VmSpec(64 * 4096, Workload("wave"), Fill.RANDOM, 1)


def lab(seed: int, mode: QuorumMode) -> SimCluster:
    cluster = SimCluster(seed, SimConfig(nodes=("node1", "node2"), mode=mode, use_codec=True))
    cluster.start()
    cluster.submit(CreateVm(SQL, SPEC, NodeName("node1"), True))
    cluster.run(20.0)
    return cluster


def lose_rows(cluster: SimCluster) -> None:
    """All but the term, by which whoever watches tells leaders apart; a store of term 0 is tested
    with the coordinator alone.
    """
    cluster.coordinators["c1"].kill()
    for key in list(cluster.store._rows):
        if key != TERM_KEY:
            del cluster.store._rows[key]


@pytest.mark.parametrize("seed", range(3))
@pytest.mark.parametrize("mode", [QuorumMode.NODE_AND_DISK, QuorumMode.DISK_ONLY])
def test_database_is_restored_from_disk_witness_without_restarting_the_guest(
    seed: int, mode: QuorumMode
) -> None:
    cluster = lab(seed, mode)
    before = cluster.store.get(f"vm/{SQL}").value
    assert cluster.witnesses[DISK_WITNESS.path].copy is not None
    lose_rows(cluster)
    cluster.run(10.0)
    cluster.coordinators["c1"].start()
    cluster.run(20.0)

    assert cluster.settle(60.0) == []
    after = cluster.store.get(f"vm/{SQL}").value
    assert before is not None
    assert after is not None
    assert (after["epoch"], after["owner_incarnation"]) == (
        before["epoch"],
        before["owner_incarnation"],
    )


def test_database_restore_waits_until_all_nodes_are_up() -> None:
    cluster = lab(0, QuorumMode.NODE_AND_DISK)
    lose_rows(cluster)
    cluster.machines[NodeName("node1")].kill()
    cluster.coordinators["c1"].start()
    cluster.run(60.0)
    assert cluster.store.get(f"vm/{SQL}").value is None

    cluster.machines[NodeName("node1")].start()

    assert cluster.settle(90.0) == []
    assert cluster.store.get(f"vm/{SQL}").value is not None


def test_file_share_witness_cannot_restore_the_database() -> None:
    cluster = lab(0, QuorumMode.NODE_AND_SHARE)
    assert cluster.witnesses[SHARE_WITNESS.path].copy is None
    lose_rows(cluster)
    cluster.coordinators["c1"].start()
    cluster.run(60.0)

    assert cluster.store.get("cluster").value is None

"""Shared set-up for tests of `tests/rigs/sim/invariants/liveness.py`."""

from coordinator.requests import Accepted
from coordinator.vms.create_request import CreateVm
from coordinator.vms.group_operations import SetGroup
from lab.verify.simulation.cluster import SimCluster, SimConfig
from lab.verify.simulation.storage.volume_operators import make_volumes
from tests.rigs.sim.seeds.storage_seeds import ledger_vm

NODES = ("node1", "node2", "node3")


def with_volume(seed, **config):
    """Return a cluster with Volume1, and its nodes with the volume's owner first."""
    cluster = SimCluster(seed, SimConfig(luns=1, **config))
    cluster.start()
    make_volumes(cluster)
    (disk,) = cluster.storage_checks.disks.values()
    return cluster, sorted(NODES, key=lambda node: node != disk["owner"])


def ask(cluster, request):
    answers = []
    cluster.submit(request, answers.append)
    cluster.world.run_while(lambda: not answers, cluster.world.now + 5, 0.001)
    assert isinstance(answers[0], Accepted), answers


def create(cluster, vm, node, **settings):
    ask(cluster, CreateVm(vm, ledger_vm(vm, "Volume1", 1), node, start=True))
    if settings:
        ask(cluster, SetGroup(vm, tuple(settings.items())))
    cluster.run(3.0)

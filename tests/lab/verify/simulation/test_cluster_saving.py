"""Ledgers on shared disks are saved, moved and started while nodes die under them.

The checker sees to it that no copy runs twice, that no file is used twice, and that RAM and disk
are in lockstep wherever a guest goes on.
"""

from random import Random

import pytest

from coordinator.properties import SetProperties
from coordinator.requests import Request
from coordinator.storage.disks.plans import AddClusterDisk
from coordinator.storage.volumes.plans import AddSharedVolume
from coordinator.vms.create_request import CreateVm
from coordinator.vms.group_operations import MoveGroup
from coordinator.vms.lifecycle import StartVm
from coordinator.vms.saving import SaveVm
from lab.verify.simulation.cluster import SimCluster, SimConfig
from protocol.names import NodeName, Timing, VmName, VolumeName
from tests.rigs.sim.seeds.storage_seeds import ledger_vm

VMS = tuple(VmName(f"vm{number}") for number in (1, 2, 3))
WORK_S = 90.0


class Savers:
    """Random save, start and quick-migrate operations, mixed with node power failures."""

    def __init__(self, seed: int) -> None:
        self.random = Random(seed)
        self.cluster = SimCluster(seed, SimConfig(timing=Timing(1.0, 3), luns=1))
        self.went_on = 0
        self.cluster.checker.on_log = self._moved

    def _moved(self, words: str) -> None:
        self.went_on += " resumes on " in words

    def prepare(self) -> None:
        cluster = self.cluster
        cluster.start()
        assert cluster.san is not None
        (disk,) = cluster.san.lun_of
        volume = VolumeName("Volume1")
        orders: list[Request] = [
            AddClusterDisk(disk),
            SetProperties((("EnableSharedVolumes", 1),)),
            AddSharedVolume(disk),
        ]
        for order in orders:
            cluster.run(5.0)
            cluster.submit(order)
        cluster.run(15.0)
        for number, vm in enumerate(VMS, start=1):
            cluster.submit(CreateVm(vm, ledger_vm(vm, volume, number), None, start=True))
        cluster.run(10.0)
        assert set(cluster.checker.vms) == set(VMS)

    def work(self) -> None:
        cluster, random = self.cluster, self.random
        until_s = cluster.world.now + WORK_S
        while cluster.world.now < until_s:
            vm = random.choice(VMS)
            is_off = cluster.checker.vms[vm]["wish"] == "off"
            order = StartVm(vm) if is_off else random.choice([SaveVm(vm), MoveGroup(vm, None)])
            cluster.submit(order)
            cluster.run(random.uniform(0.05, 4.0))
            if random.random() < 0.15:
                machine = cluster.machines[NodeName(random.choice(sorted(cluster.machines)))]
                machine.kill()
                cluster.run(random.uniform(0.1, 12.0))
                machine.start()

    def settle(self) -> list[str]:
        for _ in range(20):
            for vm, row in self.cluster.checker.vms.items():
                if row["wish"] == "off" or row["failed"]:
                    self.cluster.submit(StartVm(VmName(vm)))
            self.cluster.run(5.0)
        return self.cluster.settle(60.0)


@pytest.mark.parametrize("seed", range(6))
@pytest.mark.slow
def test_saved_ledgers_run_once_and_lose_nothing(seed: int) -> None:
    savers = Savers(seed)
    savers.prepare()
    savers.work()

    assert savers.settle() == []
    savers.cluster.storage_checks.check_durability()
    assert savers.went_on >= 3, "guests went on from what was saved of them"

"""VMs with dynamic memory compete for small nodes, while they are paused, moved and killed."""

from random import Random

import pytest

from coordinator.groups import balancer
from coordinator.migration.migrate_request import MigrateVm
from coordinator.resources.control import FailResource
from coordinator.vms.create_request import CreateVm
from coordinator.vms.group_operations import MoveGroup
from coordinator.vms.lifecycle import StartVm
from coordinator.vms.power import PauseVm, ResumeVm, ShutDownVm
from coordinator.vms.reconfigure import SetVm
from coordinator.vms.saving import SaveVm
from lab.verify.simulation.cluster import SimCluster, SimConfig
from lab.verify.simulation.violation import Violation
from protocol.names import PAGE_BYTES, Fill, Timing, Verify, VmSpec, Workload
from protocol.vm_settings.table import StoredSettings
from tests.mutants import instead

MIB = 1 << 20
VMS = [f"vm{number}" for number in range(8)]
SPEC = VmSpec(
    3 * MIB, Workload("idle"), Fill.ZERO, 1, memory_in_use=PAGE_BYTES, dynamic_memory=True
)


def random_request(random):
    vm = random.choice(VMS)
    demand = random.choice((0, 0, 2, 6, 20)) * MIB
    return random.choice(
        [
            *[SetVm(vm, {"memory_demand": demand})] * 3,
            *[MigrateVm(vm, None, "", Verify.OFF), StartVm(vm)] * 2,
            SetVm(vm, {"memory_priority": random.choice((20, 50, 80))}),
            FailResource(f"Virtual Machine {vm}"),
            MoveGroup(vm, None),
            *(kind(vm) for kind in (SaveVm, PauseVm, ResumeVm, ResumeVm, ShutDownVm)),
        ]
    )


def compete(seed):
    """Run the cluster, whose checker raises Violation, and return all sizes that were assigned."""
    random, sizes = Random(seed), set()
    cluster = SimCluster(seed, SimConfig(timing=Timing(1.0, 3), pages_per_s=2000))
    cluster.start()
    cluster.run(10.0)
    for vm in VMS:
        settings = StoredSettings(memory_minimum=MIB)
        cluster.submit(CreateVm(vm, SPEC, None, True, settings=settings))
    for _ in range(150):
        cluster.run(random.uniform(0.0, 1.5))
        cluster.submit(random_request(random))
        if random.random() < 0.02:
            machine = random.choice(list(cluster.machines.values()))
            if machine.agent is not None:
                machine.kill()
                cluster.world.after(8.0, machine.start)
        sizes |= {row.get("assigned_bytes") for row in cluster.checker.vms.values()}
    return sizes - {None}


@pytest.mark.parametrize("seed", range(3))
def test_no_node_assigns_more_than_it_has(seed):
    sizes = compete(seed)

    assert min(sizes) < SPEC.memory_bytes < max(sizes)


def test_balancer_that_ignores_its_budget_is_caught():
    mutant = instead(balancer, "share", lambda share: lambda claims, _: share(claims, 1 << 40))

    with mutant, pytest.raises(Violation, match="I33"):
        compete(0)

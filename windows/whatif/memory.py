"""What the VMs of a simulated cluster need of their nodes' memory."""

from collections import Counter

from coordinator.groups.dynamic_memory import Claim
from coordinator.store.rows import VmRow
from lab.verify.scenarios.lab_state import Placement
from lab.verify.simulation.cluster import SimCluster


def gib(size_bytes: int) -> str:
    """Format a size in GiB, with enough digits to tell a small VM from none."""
    size = size_bytes / 2**30
    return f"{round(size, 1):,g} GiB" if size >= 1 else f"{size:.2g} GiB"


def demand_bytes(vm: VmRow) -> int:
    """Return what the guest needs to do its work, within its own limits and without a buffer."""
    return Claim.of(vm).demand if vm.spec.follows_demand else vm.spec.memory_bytes


def demands(cluster: SimCluster) -> dict[str, int]:
    """Return the demand of each VM. No case changes it."""
    return {name: demand_bytes(vm) for name, vm in cluster.core.state.cache.vms.items()}


def by_node(vm_demands: dict[str, int], running_on: Placement) -> dict[str, int]:
    totals = Counter[str]()
    for vm, (node, *_) in running_on.items():
        totals[node] += vm_demands[vm]
    return dict(totals)

"""Which VMs are kept from running, although their desired state is on."""

from coordinator.groups.boots import unseen_boot
from coordinator.store.rows import VmRow
from coordinator.txn.state import CoreState


def is_stopped_with_cluster(state: CoreState, vm: VmRow) -> bool:
    """Return whether the VM needs the cluster for its role or files, and the cluster is stopped."""
    cluster = state.cache.cluster
    return cluster is not None and cluster.stopped and (vm.clustered or bool(vm.spec.volumes))


def may_not_start(state: CoreState, vm: VmRow) -> bool:
    """Return whether the VM waits for the cluster or its start action, or is to stay offline."""
    if vm.checkpoints.keeps_off or unseen_boot(state, vm) is not None:
        return True
    cluster = state.cache.cluster
    is_kept_offline = cluster is not None and cluster.keeps_offline and vm.clustered
    return is_kept_offline or is_stopped_with_cluster(state, vm)


def must_stop(state: CoreState, vm: VmRow) -> bool:
    """Return whether the VM must stop on its node: the VM is off or moved, or its service stops."""
    if not vm.on or vm.checkpoints.keeps_off or is_stopped_with_cluster(state, vm):
        return True
    group = state.cache.groups.get(vm.name)
    return (group is not None and group.move_to is not None) or state.stops_its_vms(vm.owner)

"""Notices that the node of a VM with a start action has started.

A node that only rejoins, after a partition or a stop of its cluster service, has not started.
"""

from coordinator.store.rows import VmRow
from coordinator.txn.state import CoreState
from protocol.names import Incarnation, NodeName, boot_of


def unseen_boot(state: CoreState, vm: VmRow) -> tuple[NodeName, Incarnation] | None:
    """Return the VM's next `seen_boot`, or None if its row is up to date."""
    if not vm.has_start_action:
        return None
    incarnation = state.committed_incarnation(vm.owner)
    if vm.seen_boot is not None and vm.seen_boot[0] == vm.owner:
        if incarnation is None or boot_of(incarnation) == vm.seen_boot[1]:
            return None
        return vm.owner, boot_of(incarnation)
    if incarnation is None and (agent := state.agents.by_node(vm.owner)) is not None:
        incarnation = agent.incarnation
    if vm.live:
        incarnation = vm.owner_incarnation
    return vm.owner, boot_of(incarnation or Incarnation(""))

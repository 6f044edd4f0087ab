"""Checks that requests of several subjects share: unknown names, busy VMs and nodes, rates."""

from coordinator.requests import Declined
from coordinator.store.rows import AttemptRow, VmRow
from coordinator.txn.state import CoreState
from protocol.errors import Refused
from protocol.migration_options import MigrationOptions
from protocol.names import NodeName, VmName
from protocol.suggestions import unknown


def unknown_vm(state: CoreState, vm: VmName) -> Declined:
    return Declined(404, "unknown-vm", unknown("VM", vm, state.cache.vms, "name one that exists"))


def unknown_node(state: CoreState, node: NodeName) -> Declined:
    message = unknown("node", node, state.cache.nodes, "name one that the cluster has")
    return Declined(404, "unknown-node", message)


def taking_part(state: CoreState, node: NodeName) -> list[AttemptRow]:
    """The migrations that `node` takes part in, on either side."""
    unclosed = state.cache.unclosed.values()
    return [attempt for attempt in unclosed if node in (attempt.source, attempt.target)]


def check_at_rest(vm: VmRow) -> Declined | None:
    """Why `vm` can be neither moved nor stopped nor deleted: an attempt decides about it, or it is
    being copied.
    """
    if refusal := check_not_copied(vm):
        return refusal
    if vm.attempt is None:
        return None
    message = f"VM {vm.name} is in migration attempt {vm.attempt}: cancel it or wait for its end."
    return Declined(409, "vm-busy", message)


def check_not_copied(vm: VmRow) -> Declined | None:
    """Why `vm` must stay as it is: its files are on their way out of the cluster, or in."""
    if vm.transfer is None or not vm.transfer.is_open:
        return None
    how = "imported from" if vm.transfer.inwards else "exported to"
    message = f"VM {vm.name} is being {how} {vm.transfer.folder}: cancel that or wait for its end."
    return Declined(409, "vm-busy", message)


def check_files_rest(vm: VmRow) -> Declined | None:
    """Why `vm` can be moved neither itself nor its files: they are on their way already."""
    if vm.move is None or not vm.storage_moves:
        return None
    message = (
        f"The files of VM {vm.name} are being moved to {vm.move.volume}: cancel that or wait for"
        " its end."
    )
    return Declined(409, "vm-storage-moving", message)


def source_away(vm: VmRow) -> Declined:
    message = f"Node {vm.owner}, where VM {vm.name} runs, is not connected: wait until it is."
    return Declined(409, "source-unreachable", message)


def check_idle(state: CoreState, node: NodeName) -> Declined | None:
    """Why `node` cannot leave: it takes part in a migration."""
    attempts = taking_part(state, node)
    if not attempts:
        return None
    attempt = attempts[0]
    message = (
        f"Node {node} takes part in migration attempt {attempt.id} of VM {attempt.vm}: wait for"
        " its end."
    )
    return Declined(409, "node-busy", message)


def check_rate(rate_bytes_per_s: int) -> Declined | None:
    """Why nothing can be limited to this."""
    try:
        MigrationOptions(rate_bytes_per_s=rate_bytes_per_s).refuse()
    except Refused as exc:
        return Declined(422, "bad-rate", str(exc))
    return None

"""Chooses the node and the folder of a new VM that has files on local storage."""

from collections.abc import Collection
from dataclasses import replace

from coordinator.groups.capacity import check_accepts_vms
from coordinator.requests import Declined
from coordinator.storage.vm import local_files
from coordinator.storage.vm.moves import moved_spec
from coordinator.txn.state import CoreState
from coordinator.vms import vm_checks
from coordinator.vms.create_request import CreateVm
from protocol.names import VmDisk
from protocol.vm_files import node_of


def place(state: CoreState, body: CreateVm, attached: Collection[VmDisk]) -> CreateVm | Declined:
    """Return the request with a node and a location, unless it asks for no local files.

    Such a VM is no cluster group. Without a path it gets its node's default folder.
    """
    host = next(filter(None, (node_of(disk.volume) for disk in attached)), None)
    node, spec = body.node or host, body.spec
    row = local_files.parse_folder(state, spec.home, node)
    wants_default = body.local and spec.disks and not (spec.home or attached)
    if isinstance(row, Declined):
        return row
    if body.disk or not (row or host or wants_default):
        return body
    chosen = node or (row and row.owner) or vm_checks.node_for_new_vm(state, body)
    if isinstance(chosen, Declined):
        return chosen
    if refusal := check_accepts_vms(state, chosen, body.clustered):
        return refusal
    if row or not spec.home:
        spec = moved_spec(spec, row.volume if row else local_files.default_home(state, chosen))
    refusal = local_files.check_on_node(body.vm, replace(spec, disks=tuple(attached)), chosen)
    is_mixed = body.local and node_of(spec.home) is None
    return refusal or replace(body, spec=spec, node=chosen, local=is_mixed, clustered=False)

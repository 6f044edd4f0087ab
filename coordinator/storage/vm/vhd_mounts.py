"""The plan that mounts a virtual disk on a node, or dismounts it.

A mount locks the disk and shows no file system. As on Windows, it ends when the node restarts.
"""

from dataclasses import dataclass, replace
from typing import Any

from coordinator import preconditions
from coordinator.eventlog import entries
from coordinator.requests import Declined, Request
from coordinator.storage.vm import dependents, usage, vhds
from coordinator.store.disk_rows import DiskRow
from coordinator.store.indexes import path_key
from coordinator.store.rows import vm_key
from coordinator.store.vhd_rows import Mount
from coordinator.txn.operation import Operation
from coordinator.txn.state import CoreState
from coordinator.txn.writer import WriteSet
from protocol.error_codes import ErrorCode
from protocol.names import DiskFile, Incarnation, NodeName
from protocol.vm_files import node_of


@dataclass(frozen=True, slots=True)
class MountVhd(Request):
    path: str
    node: NodeName
    on: bool


class MountVhdPlan(Operation[MountVhd]):
    def prepare(self, core_state: CoreState) -> WriteSet | Declined:
        path, node = self.body.path, self.body.node
        if node not in core_state.cache.nodes:
            return preconditions.unknown_node(core_state, node)
        located = vhds.find_disk(core_state, path)
        if isinstance(located, Declined):
            return located
        row, vhd = located
        mount = None
        if self.body.on:
            agent = core_state.agents.by_node(node)
            if agent is None or not core_state.in_committed_view(node, agent.incarnation):
                message = f"Node {node} is not Up: start it first."
                return Declined(ErrorCode.NODE_UNREACHABLE, message)
            if node_of(row.volume) not in (None, node):
                message = f"{path} is on another node's drive: mount it there."
                return Declined(ErrorCode.LOCAL_STORAGE, message)
            if refusal := dependents.check_changeable(core_state, vhd.disk, "mounted"):
                return refusal
            if vhd.disk.file is DiskFile.MISSING:
                message = f"{path} does not exist, although VM {vhd.vm} names it: restore the file."
                return Declined(ErrorCode.DISK_MISSING, message)
            mount = (node, agent.incarnation)
        elif usage.mounted_on(core_state, vhd.disk) != node:
            message = f"{path} is not mounted on node {node}, so there is nothing to dismount."
            return Declined(ErrorCode.VHD_NOT_MOUNTED, message)
        change = f"mounted on node {node}" if mount else f"dismounted from node {node}"
        log_entry = entries.vhd_changed(usage.full_path(core_state, row, vhd.path), change)
        return WriteSet(puts=(_put(core_state, row, vhd, mount),), log_entries=(log_entry,))

    def answer(self, state: CoreState) -> dict[str, Any]:
        return vhds.describe(state, self.body.path)


def _put(
    state: CoreState, row: DiskRow, vhd: usage.Vhd, mount: tuple[NodeName, Incarnation] | None
) -> tuple[str, dict[str, Any]]:
    """Return the write of the row that lists the disk: its own, or that of its VM."""
    if vhd.vm is None:
        detached = replace(state.cache.detached_vhds[f"{row.id}/{vhd.path}"], mount=mount)
        return detached.key, detached.data()
    vm, key = state.cache.vms[vhd.vm], path_key(vhd.disk.volume, vhd.disk.path)
    mounts = [other for other in vm.mounts if other.disk != key]
    if mount is not None:
        mounts.append(Mount(key, *mount))
    return vm_key(vm.name), replace(vm, mounts=tuple(mounts)).data()

"""The plan that mounts a virtual disk on a node, or dismounts it.

A mount locks the disk and shows no file system. As on Windows, it ends when the node restarts.
"""

from dataclasses import dataclass, replace
from typing import Any

from coordinator import preconditions
from coordinator.eventlog import entries
from coordinator.requests import Declined, Request
from coordinator.storage.vm import dependents, usage, vhds
from coordinator.txn.operation import Operation
from coordinator.txn.state import CoreState
from coordinator.txn.writer import WriteSet
from protocol.error_codes import ErrorCode
from protocol.names import NodeName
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
            if vhd.vm and dependents.check_changeable(core_state, vhd.disk, "mounted") is None:
                message = (
                    f"hvlab cannot lock {path} for a mount, because it is attached to VM {vhd.vm}: "
                    "remove it from there first."
                )
                return Declined(ErrorCode.VHD_ATTACHED, message, is_lab_limit=True)
            if isinstance(free := vhds.find_detached(core_state, path, "mounted"), Declined):
                return free
            mount = (node, agent.incarnation)
        elif usage.mounted_on(core_state, vhd.disk) != node:
            message = f"{path} is not mounted on node {node}, so there is nothing to dismount."
            return Declined(ErrorCode.VHD_NOT_MOUNTED, message)
        changed = replace(core_state.cache.detached_vhds[f"{row.id}/{vhd.path}"], mount=mount)
        change = f"mounted on node {node}" if mount else f"dismounted from node {node}"
        log_entry = entries.vhd_changed(usage.full_path(core_state, row, vhd.path), change)
        return WriteSet(puts=((changed.key, changed.data()),), log_entries=(log_entry,))

    def answer(self, state: CoreState) -> dict[str, Any]:
        return vhds.describe(state, self.body.path)

"""Operator requests for clustered disks: add, remove and move."""

import re
from dataclasses import dataclass, replace

from coordinator import preconditions
from coordinator.eventlog import entries
from coordinator.events import RequestId
from coordinator.requests import Declined, Request
from coordinator.storage.disks import queries, quorum_disk, waits
from coordinator.storage.disks.owners import removal_writes
from coordinator.storage.disks.states import transition
from coordinator.storage.vm import group_disks
from coordinator.store.disk_rows import DiskRow, DiskState, disk_key, disk_tombstone_key
from coordinator.store.rows import CLUSTER
from coordinator.txn.operation import Operation
from coordinator.txn.state import CoreState
from coordinator.txn.writer import InternalPlan, WriteSet
from protocol.advice import advise
from protocol.disks import DiskId, DiskRole
from protocol.error_codes import ErrorCode
from protocol.names import NodeName, NodeState
from protocol.remedies import Action, Remedy

DISKS_MAX = 256
DISK_ID = re.compile(r"[A-Za-z0-9][A-Za-z0-9_.:-]{0,127}")
NO_CLUSTER = Declined(ErrorCode.NO_CLUSTER, "There is no cluster yet: form one first.")


@dataclass(frozen=True, slots=True)
class AddClusterDisk(Request):
    """Add a disk that all nodes see to Available Storage (Add-ClusterDisk)."""

    disk: DiskId


class AddClusterDiskPlan(Operation[AddClusterDisk]):
    """Add-ClusterDisk: add a disk that all nodes see to Available Storage."""

    def prepare(self, core_state: CoreState) -> WriteSet | Declined:
        cache = core_state.cache
        if cache.cluster is None:
            return NO_CLUSTER
        if self.body.disk in cache.disks:
            message = f"The disk is already in the cluster as {cache.disks[self.body.disk].name}."
            return Declined(ErrorCode.DISK_EXISTS, message)
        if refusal := queries.check_not_in_other_cluster(core_state, self.body.disk):
            return refusal
        if quorum_disk.is_witness(core_state, self.body.disk):
            message = (
                f"Disk {self.body.disk} is the quorum witness and cannot be used for anything else."
            )
            return Declined(ErrorCode.DISK_IS_WITNESS, message)
        status = queries.available(core_state).get(self.body.disk)
        if status is None:
            return _not_available(core_state, self.body.disk)
        if not DISK_ID.fullmatch(self.body.disk) or len(cache.disks) >= DISKS_MAX:
            message = f"A cluster can have at most {DISKS_MAX} disks, and each needs a valid id."
            return Declined(ErrorCode.TOO_MANY_DISKS, message, is_lab_limit=True)
        row = queries.new_row(core_state, status)
        tombstones = (
            (disk_tombstone_key(self.body.disk),) if self.body.disk in cache.gone_disks else ()
        )
        return WriteSet(
            read_set=(CLUSTER,),
            puts=((disk_key(row.id), row.data()),),
            deletes=tombstones,
            log_entries=(entries.disk_added(row.name, row.size_bytes),),
        )

    def answer(self, state: CoreState) -> dict[str, object]:
        return {"disk": state.cache.disks[self.body.disk].name}


def _not_available(state: CoreState, disk: DiskId) -> Declined:
    seen = queries.seen_by(state, disk)
    missing = sorted(a.node for a in queries.members(state) if a.node not in seen)
    if not seen:
        message = (
            f"No node sees a disk {disk!r}: name one that `hvlab disk list --available` shows."
        )
        return Declined(ErrorCode.UNKNOWN_DISK, message)
    message = (
        f"Disk {disk} is not visible to {', '.join(missing)}: a clustered disk must be visible to "
        "all nodes."
    )
    return Declined(ErrorCode.DISK_NOT_SHARED, message)


@dataclass(frozen=True, slots=True)
class RemoveClusterDisk(Request):
    """Remove a disk from the cluster. `disk` is its resource name or its id."""

    disk: str


class RemoveClusterDiskPlan(Operation[RemoveClusterDisk]):
    """Remove-ClusterResource for a disk in Available Storage.

    Its owner, if any, clears the keys first.
    """

    def prepare(self, core_state: CoreState) -> WriteSet | Declined:
        row = queries.by_name(core_state, self.body.disk)
        if row is None:
            return queries.unknown_disk(core_state, self.body.disk)
        if row.role is not DiskRole.AVAILABLE:
            return not_available_storage(row)
        if row.state is DiskState.OFFLINE:
            return removal_writes(row, cleared=False)
        leaving = transition(row, "move")
        if leaving is None or row.owner is None:
            return disk_busy(row)
        leaving = replace(leaving, leaving=True)
        log_entry = entries.disk_moving(
            row.name, row.volume, row.owner, "it is being removed from the cluster"
        )
        return WriteSet(puts=((disk_key(row.id), leaving.data()),), log_entries=(log_entry,))

    def answer(self, state: CoreState) -> dict[str, object]:
        return {"disk": self.body.disk}


@dataclass(frozen=True, slots=True)
class MoveClusterDisk(Request):
    """Change a disk's owner (None: chosen automatically).

    `is_volume` is set for Move-ClusterSharedVolume.
    """

    disk: str
    node: NodeName | None
    is_volume: bool = False


@dataclass(frozen=True)
class MoveClusterDiskPlan(Operation[MoveClusterDisk]):
    """Move a disk to `node`, or to the best node. The current owner releases it first."""

    request: RequestId | None  # type: ignore[assignment]

    def prepare(self, core_state: CoreState) -> WriteSet | Declined | None:
        row = find_disk(core_state, self.body.disk, self.body.is_volume)
        if isinstance(row, Declined):
            return row if self.request is not None else None
        if self.request is not None and queries.is_csv(row) and not self.body.is_volume:
            message = (
                f"{row.name} is the shared volume {row.volume} (5948): move it with `csv move "
                f"{row.volume}`."
            )
            return Declined(ErrorCode.USE_CSV, message)
        if group_disks.is_dedicated(row):
            return _moves_with_group(core_state, row) if self.request is not None else None
        target = self._target(core_state, row)
        if isinstance(target, Declined):
            if target.code == ErrorCode.SAME_NODE and self.request and core_state.cache.is_strict:
                return WriteSet()  # MS-CMRP 3.1.4.2.53
            return target if self.request is not None else None
        leaving = transition(row, "move")
        if leaving is None or row.owner is None:
            return disk_busy(row) if self.request is not None else None
        reason = (
            f"it is moving to node {target}"
            if self.request
            else f"node {row.owner} is handing it over"
        )
        log_entry = entries.disk_moving(row.name, row.volume, row.owner, reason)
        placed_among = () if self.request is None else queries.active_members(core_state)
        leaving = replace(leaving, move_to=target, placed_among=placed_among)
        return WriteSet(puts=((disk_key(row.id), leaving.data()),), log_entries=(log_entry,))

    def _target(self, state: CoreState, row: DiskRow) -> NodeName | Declined:
        eligible = [
            node for _, _, node in queries.candidates(state, row, {row.owner or NodeName("")})
        ]
        if self.body.node is None:
            if eligible:
                return eligible[0]
            message = f"No other node can own {row.name}: none is Up and has a path to it."
            waits_for = waits.grant_of(state, row, state.cache.nodes)
            return Declined(ErrorCode.NO_OTHER_OWNER, message, waits_for=waits_for)
        if self.body.node not in state.cache.nodes:
            return preconditions.unknown_node(state, self.body.node)
        if self.body.node == row.owner and row.is_served:
            message = f"Node {self.body.node} already owns {row.name}: choose another node."
            return Declined(ErrorCode.SAME_NODE, message)
        is_paused = state.node_state(self.body.node) is NodeState.PAUSED
        is_barred = is_paused and state.cache.is_strict and self.request is not None  # MS-CMRP
        if self.body.node not in eligible or is_barred:
            message = (
                f"Node {self.body.node} cannot own {row.name} now: it must be Up, have a path to "
                "the disk and be registered with it."
            )
            waits_for = "" if is_barred else waits.grant_of(state, row, [self.body.node])
            return Declined(ErrorCode.CANNOT_OWN, message, waits_for=waits_for)
        if self.request is not None and _would_hand_over(state, row, self.body.node):
            message = (
                f"Node {self.body.node} is drained, and would hand {row.name} over at once: "
                "resume it first."
            )
            resume = Remedy((Action.RESUME_NODE,), self.body.node)
            return Declined(ErrorCode.CANNOT_OWN, message, remedies=(resume,))
        return self.body.node

    def answer(self, state: CoreState) -> dict[str, object]:
        row = queries.by_name(state, self.body.disk)
        to = None if row is None else row.move_to or row.owner
        return {"disk": self.body.disk, "node": to}


@dataclass(frozen=True, slots=True)
class ResumeRemoval(InternalPlan):
    """Resume the removal of a disk whose owner died: the new owner releases it and clears the
    keys.
    """

    disk: DiskId

    def prepare(self, core_state: CoreState) -> WriteSet | None:
        row = core_state.cache.disks.get(self.disk)
        leaving = None if row is None or not row.leaving else transition(row, "move")
        if leaving is None:
            return None
        return WriteSet(puts=((disk_key(leaving.id), leaving.data()),))


def find_disk(state: CoreState, name: str, volumes_only: bool) -> DiskRow | Declined:
    row = queries.by_name(state, name)
    if volumes_only:
        return (
            row if row is not None and queries.is_csv(row) else queries.unknown_volume(state, name)
        )
    return queries.unknown_disk(state, name) if row is None else row


def _would_hand_over(state: CoreState, row: DiskRow, node: NodeName) -> bool:
    moved = replace(row, owner=node, placed_among=queries.active_members(state))
    return queries.needs_handover(state, moved)


def _moves_with_group(state: CoreState, row: DiskRow) -> Declined:
    vm = group_disks.vm_of(state, row)
    if vm is None:
        return disk_busy(row)
    message = (
        f"{row.name} belongs to group {vm.name} and moves with it: move the group (`group move "
        f"{vm.name}`), or live migrate the VM."
    )
    return Declined(ErrorCode.USE_GROUP, message)


def not_available_storage(row: DiskRow) -> Declined:
    remedy = (
        f"first remove the shared volume {row.volume} (`{advise('csv remove', row.volume)}`)"
        if row.role is DiskRole.CSV
        else "first delete the VM that it belongs to"
        if row.role is DiskRole.VM
        else f"first choose another witness, or none (`{advise('quorum set', 'NodeMajority')}`)"
        if row.role is DiskRole.WITNESS
        else "first remove whatever uses it"
    )
    message = (
        f"{row.name} is not in Available Storage (5965); its role is {row.role.value}: {remedy}."
    )
    return Declined(ErrorCode.NOT_AVAILABLE_STORAGE, message)


def disk_busy(row: DiskRow) -> Declined:
    message = (
        f"{row.name} is {row.state.value}: wait until it is Online"
        f"{f' ({row.reason})' if row.reason else ''}."
    )
    waits_for = waits.handover_of(row) or waits.owner_for(row)
    return Declined(ErrorCode.DISK_BUSY, message, waits_for=waits_for)

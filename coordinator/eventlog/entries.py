"""Event log entries.

Ids and levels follow Windows where it has a matching event; the texts are hvlab's.
"""

import enum
import posixpath
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any

from coordinator.store.group_rows import MACHINE, default_name
from protocol.error_codes import ErrorCode
from protocol.event_ids import EventId
from protocol.failure_causes import NO_MIGRATION_NETWORK
from protocol.names import (
    AttemptId,
    Epoch,
    Incarnation,
    NetworkName,
    NodeName,
    Term,
    ViewNumber,
    VmDisk,
    VmName,
    VolumeName,
    VoteConfig,
    node_of_incarnation,
)
from protocol.naming import escape_controls, file_name, witness_phrase
from protocol.units import exact_size, format_duration, format_size, plural
from protocol.windows.personalities import Feature

NAMES_MAX = 100
"""The most VMs that one entry lists by name, because an entry must fit into a row."""

LONG_BLACKOUT_S = 5.0
"""A longer blackout is logged as unexpectedly long. Windows' own limit is not documented."""


class MemoryFate(enum.Enum):
    """Why a guest's memory no longer exists."""

    DISCARDED = "discarded"
    """A request or the VM's OfflineAction asked for that."""

    LOST = "lost"
    """The memory was meant to be kept."""


@dataclass(frozen=True, slots=True)
class LogEntry:
    """One event. The time and the term are added when it is written."""

    id: EventId
    level: str
    text: str
    node: NodeName | None = None
    vm: VmName | None = None
    epoch: Epoch | None = None
    incarnation: Incarnation | None = None
    attempt: AttemptId | None = None
    since: float | None = None
    """The earliest steady time at which the reported condition may have started."""

    memory: MemoryFate | None = None
    """Set if the memory of `vm` was given up."""

    related: tuple["LogEntry", ...] = ()
    """Further events that Windows logs for the same fact. They are written before this one."""

    needs: Feature | None = None
    """The event is not written under a personality that lacks this."""

    details: Mapping[str, str | int] = field(default_factory=dict, hash=False)
    """The fields that only this kind of event has."""

    def data(self, at: float, term: Term, clock_step_s: float = 0.0) -> dict[str, Any]:
        return {
            "at": at,
            **({"clock_step_s": clock_step_s} if clock_step_s else {}),
            "id": self.id,
            "level": self.level,
            "node": self.node,
            "group": self.vm,
            "text": escape_controls(self.text),
            "term": term,
            "epoch": self.epoch,
            "incarnation": self.incarnation,
            "vm": self.vm,
            "attempt": self.attempt,
            "since": None if self.since is None else self.since + clock_step_s,
            "memory": self.memory and self.memory.value,
            **self.details,
        }


def to_write(
    log_entries: Iterable[LogEntry], supports: Callable[[Feature], bool]
) -> Iterator[LogEntry]:
    """Yield the entries and their related ones, as far as the personality has them."""
    for entry in log_entries:
        for candidate in (*entry.related, entry):
            if candidate.needs is None or supports(candidate.needs):
                yield candidate


def cluster_formed(name: str, nodes: tuple[NodeName, ...], validated: str) -> LogEntry:
    text = f"Cluster {name} was formed with {', '.join(nodes)}. {validated}"
    return LogEntry(EventId.CLUSTER_FORMED, "info", text)


def cluster_removed(name: str, nodes: tuple[NodeName, ...]) -> LogEntry:
    text = f"Cluster {name} was removed. Nodes released: {', '.join(nodes)}."
    return LogEntry(EventId.CLUSTER_REMOVED, "warning", text)


def leader_elected(leader: str, term: Term) -> LogEntry:
    text = f"{leader} became the leader in term {term}."
    return LogEntry(EventId.LEADER_ELECTED, "info", text)


def out_of_space(reason: str, since: float) -> LogEntry:
    return LogEntry(EventId.OUT_OF_SPACE, "critical", f"Out of space: {reason}.", since=since)


def space_available(subject: str) -> LogEntry:
    return LogEntry(EventId.SPACE_AVAILABLE, "info", f"{subject} has free space again.")


def control_plane_part_lost(subject: str) -> LogEntry:
    text = f"{subject} is unavailable: hvlab status shows whether a spare is left."
    return LogEntry(EventId.CONTROL_PLANE_PART_LOST, "warning", text)


def control_plane_part_returned(subject: str) -> LogEntry:
    return LogEntry(EventId.CONTROL_PLANE_PART_RETURNED, "info", f"{subject} is available again.")


def plan_failed(plan: str, error: str) -> LogEntry:
    text = (
        f"The operation {plan} failed with an internal error ({error}). The coordinator's log has "
        "the details."
    )
    return LogEntry(EventId.PLAN_FAILED, "error", text)


def node_configured(node: NodeName, validated: str) -> LogEntry:
    text = f"Node {node} was added to the cluster and has a vote. {validated}"
    added = LogEntry(EventId.NODE_ADDED, "info", f"Node {node} is a new node of the cluster.", node)
    return LogEntry(EventId.NODE_CONFIGURED, "info", text, node, related=(added,))


def nodes_validated(nodes: tuple[NodeName, ...], report: str, result: str) -> LogEntry:
    text = f"Validation of {', '.join(nodes)} ended with the result {result}: {report}."
    return LogEntry(EventId.NODES_VALIDATED, "info", text)


def clustering_installed(node: NodeName, is_installed: bool) -> LogEntry:
    action = "installed on" if is_installed else "removed from"
    text = f"The Failover Clustering feature was {action} node {node}."
    return LogEntry(EventId.CLUSTERING_INSTALLED, "info", text, node)


def node_joined(node: NodeName, incarnation: Incarnation, view: ViewNumber) -> LogEntry:
    text = f"Node {node} joined the active membership in view {view}."
    return LogEntry(EventId.NODE_JOINED, "info", text, node, incarnation=incarnation)


def node_removed(
    node: NodeName,
    incarnation: Incarnation,
    view: ViewNumber,
    reason: str,
    last_seen_at: float | None,
) -> LogEntry:
    text = f"Node {node} was removed from the active membership in view {view}: {reason}."
    return LogEntry(
        EventId.NODE_REMOVED, "critical", text, node, incarnation=incarnation, since=last_seen_at
    )


def quorum_lost(present: int, needed: int, total: int) -> LogEntry:
    text = (
        f"Quorum was lost: {present} of {total} votes present, {needed} needed. "
        "Cluster changes are suspended, and no guest runs on a node without a lease."
    )
    return LogEntry(EventId.QUORUM_LOST, "critical", text)


def node_lost_quorum(node: NodeName) -> LogEntry:
    text = f"Node {node} lost quorum: it does not reach enough of the other nodes."
    return LogEntry(EventId.QUORUM_LOST, "critical", text, node)


def service_stopped(node: NodeName) -> LogEntry:
    text = f"The cluster service of node {node} has stopped because it has no quorum (5925)."
    return LogEntry(EventId.SERVICE_STOPPED, "error", text, node)


def forced_cluster_met(node: NodeName) -> LogEntry:
    text = f"Node {node} has met nodes whose quorum was forced, and restarts to join them."
    return LogEntry(
        EventId.FORCED_CLUSTER_MET, "error", text, node, needs=Feature.FORCED_QUORUM_RESILIENCY
    )


def quorum_changed(mode: str, witness: str | None) -> LogEntry:
    witness_text = "without a witness" if witness is None else f"with the {witness_phrase(witness)}"
    text = f"The quorum mode is now {mode}, {witness_text}."
    return LogEntry(EventId.QUORUM_CHANGED, "info", text)


def witness_recommended(nodes: int) -> LogEntry:
    text = (
        f"The cluster has an even number of nodes ({nodes}) and no witness, so it loses quorum if "
        "half of them fail. Configure a disk or file share witness."
    )
    return LogEntry(EventId.WITNESS_RECOMMENDED, "warning", text)


def witness_rejected(witness: str, reason: str) -> LogEntry:
    text = f"The {witness_phrase(witness)} was refused: {reason}"
    return LogEntry(EventId.WITNESS_REJECTED, "error", text)


def witness_acquired(witness: str, node: NodeName) -> LogEntry:
    text = f"Node {node} holds the {witness_phrase(witness)} and its vote."
    return LogEntry(EventId.WITNESS_ACQUIRED, "info", text, node)


def witness_failed(witness: str, reason: str) -> LogEntry:
    text = (
        f"The {witness_phrase(witness)} has no holder: {reason}. Its vote does not count until a "
        "node holds it."
    )
    return LogEntry(EventId.WITNESS_FAILED, "warning", text)


def witness_unreachable(witness: str, node: NodeName, is_share: bool) -> LogEntry:
    text = f"Node {node} cannot reach the {witness_phrase(witness)}."
    return LogEntry(
        EventId.SHARE_WITNESS_UNREACHABLE if is_share else EventId.DISK_WITNESS_UNREACHABLE,
        "warning",
        text,
        node,
    )


def share_witness_failed(witness: str) -> tuple[LogEntry, LogEntry]:
    return (
        LogEntry(
            EventId.SHARE_WITNESS_NOT_ARBITRATED,
            "critical",
            f"No node could arbitrate for the {witness_phrase(witness)}.",
        ),
        LogEntry(
            EventId.SHARE_WITNESS_FAILED,
            "error",
            f"The {witness_phrase(witness)} cannot come online: check its share.",
        ),
    )


def node_weight_set(node: NodeName, weight: int) -> LogEntry:
    text = f"The NodeWeight of node {node} was set to {weight}."
    return LogEntry(EventId.NODE_WEIGHT_SET, "info", text, node)


def votes_adjusted(config: VoteConfig) -> LogEntry:
    voters = ", ".join(node for node, votes in config.votes if votes) or "no node"
    witness = " and the witness" if config.witness_votes else ""
    text = f"Dynamic quorum adjusted the votes. Now voting: {voters}{witness}."
    return LogEntry(EventId.VOTES_ADJUSTED, "info", text)


def store_is_stale(missing: tuple[NodeName, ...]) -> LogEntry:
    text = (
        "The store is older than the state on the nodes or the witness, so cluster changes wait "
        f"until every node has reported. Still missing: {', '.join(missing) or 'none'}."
    )
    return LogEntry(EventId.STORE_IS_STALE, "critical", text)


def database_copy_failed(node: NodeName, reason: str) -> LogEntry:
    text = f"Node {node} could not write the cluster database to the disk witness: {reason}."
    return LogEntry(EventId.DISK_WITNESS_UNREACHABLE, "warning", text, node)


def database_restore_waiting(missing: tuple[NodeName, ...]) -> LogEntry:
    text = (
        "The disk witness has a copy of the cluster database that this store has lost. It will "
        f"be restored when all of its nodes have reported. Still missing: {', '.join(missing)}."
    )
    return LogEntry(EventId.STORE_IS_STALE, "critical", text)


def database_restore_rejected(reason: str) -> LogEntry:
    text = f"The cluster database was not restored from the disk witness: {reason}."
    return LogEntry(EventId.STORE_IS_STALE, "critical", text)


def database_restored(term: Term, revision: int, rows: int) -> LogEntry:
    text = (
        f"The cluster database was restored from the disk witness: {plural(rows, 'row')} at "
        f"revision {revision} of term {term}."
    )
    return LogEntry(EventId.DATABASE_RESTORED, "warning", text)


def guests_paused_without_lease(node: NodeName, seconds: float) -> LogEntry:
    text = (
        f"The guests of node {node} were paused for {format_duration(seconds)}, because it had no "
        "lease from a quorum."
    )
    return LogEntry(EventId.GUESTS_PAUSED_WITHOUT_LEASE, "warning", text, node)


def quorum_forced(nodes: tuple[NodeName, ...]) -> LogEntry:
    text = (
        f"The cluster was forced to run without quorum on {', '.join(nodes)}: this is safe only "
        "if no other node is running anything. Changes made by the other nodes in the meantime "
        "are lost."
    )
    return LogEntry(EventId.QUORUM_FORCED, "critical", text)


def forced_quorum_ended() -> LogEntry:
    text = "Forced quorum has ended: enough nodes are back for a normal quorum."
    return LogEntry(EventId.FORCED_QUORUM_ENDED, "info", text)


def node_paused(node: NodeName, draining: bool) -> LogEntry:
    text = f"Node {node} was paused: it accepts no groups."
    if draining:
        text = f"Node {node} was paused and is being drained of its VMs."
    return LogEntry(EventId.NODE_PAUSED, "info", text, node)


def node_resumed(node: NodeName) -> LogEntry:
    text = f"Node {node} was resumed and accepts groups again."
    return LogEntry(EventId.NODE_RESUMED, "info", text, node)


def node_stopped(node: NodeName) -> LogEntry:
    text = f"Node {node} was stopped by an operator: its groups move and it leaves the membership."
    return LogEntry(EventId.NODE_STOPPED, "info", text, node)


def node_started(node: NodeName) -> LogEntry:
    text = f"Node {node} was started by an operator and may join again."
    return LogEntry(EventId.NODE_STARTED, "info", text, node)


def node_left(node: NodeName, incarnation: Incarnation, view: ViewNumber, reason: str) -> LogEntry:
    text = f"Node {node} left the active membership in view {view}: {reason}."
    return LogEntry(EventId.NODE_LEFT, "info", text, node, incarnation=incarnation)


def node_evicted(node: NodeName) -> LogEntry:
    text = f"Node {node} was evicted from the cluster and no longer has a vote."
    return LogEntry(EventId.NODE_EVICTED, "warning", text, node)


def drain_ended(node: NodeName, left: tuple[VmName, ...]) -> LogEntry:
    if left:
        names = ", ".join(left[:NAMES_MAX])
        more = f" and {len(left) - NAMES_MAX} more" if len(left) > NAMES_MAX else ""
        text = f"The drain of node {node} ended; {names}{more} could not be moved."
        groups = tuple(
            LogEntry(
                EventId.GROUP_NOT_DRAINED,
                "error",
                f"Group {vm} could not be moved off node {node}.",
                node,
                vm,
            )
            for vm in left[:NAMES_MAX]
        )
        return LogEntry(EventId.DRAIN_FAILED, "error", text, node, related=groups)
    return LogEntry(EventId.DRAIN_COMPLETED, "info", f"The drain of node {node} is complete.", node)


def drain_interrupted(node: NodeName) -> LogEntry:
    text = f"Node {node} was removed from the cluster before its drain had ended."
    return LogEntry(EventId.DRAIN_FAILED, "error", text, node)


def failback_ended(node: NodeName, away: tuple[VmName, ...]) -> LogEntry:
    if away:
        more = f" and {len(away) - NAMES_MAX} more" if len(away) > NAMES_MAX else ""
        names = ", ".join(away[:NAMES_MAX]) + more
        text = f"The failback to node {node} ended; {names} could not be returned."
        return LogEntry(EventId.FAILBACK_FAILED, "error", text, node)
    text = f"The failback to node {node} is complete."
    return LogEntry(EventId.FAILBACK_COMPLETED, "info", text, node)


def cluster_stopped(name: str) -> LogEntry:
    text = f"Cluster {name} was stopped by an operator: its groups and disks go offline."
    return LogEntry(EventId.CLUSTER_STOPPED, "warning", text)


def cluster_started(name: str, nodes: tuple[NodeName, ...]) -> LogEntry:
    text = f"Cluster {name} was started by an operator on {', '.join(nodes)}."
    return LogEntry(EventId.CLUSTER_STARTED, "info", text)


def core_group_moved(group: str, node: NodeName, target: NodeName, reason: str) -> LogEntry:
    text = f"{group} moved from node {node} to node {target}: {reason}."
    return LogEntry(EventId.CORE_GROUP_MOVED, "info", text, target)


def core_changed(subject: str, change: str) -> LogEntry:
    return LogEntry(EventId.CORE_RESOURCE_CHANGED, "info", f"{subject} was {change}.")


def configuration_refreshed(vm: VmName, node: NodeName, warnings: str) -> LogEntry:
    text = f"The configuration of VM {vm} was checked. {warnings or 'No problem was found.'}"
    return LogEntry(EventId.CONFIGURATION_REFRESHED, "info", text, node, vm)


def node_cleared(node: NodeName) -> LogEntry:
    text = f"An operator cleared the cluster configuration of node {node}."
    return LogEntry(EventId.NODE_CLEARED, "warning", text, node)


def reservation_cleared(disk: str, node: NodeName) -> LogEntry:
    text = f"An operator had node {node} remove the reservation and all keys of disk {disk}."
    return LogEntry(EventId.RESERVATION_CLEARED, "warning", text, node)


def group_left_offline(vm: VmName, node: NodeName, reason: str) -> LogEntry:
    return LogEntry(EventId.GROUP_OFFLINE, "info", f"Group {vm} stays offline: {reason}.", node, vm)


def node_rate_limit_set(node: NodeName, rate_bytes_per_s: int) -> LogEntry:
    text = (
        f"An operator changed node {node}: its migrations {_describe_rate_limit(rate_bytes_per_s)}."
    )
    return LogEntry(EventId.NODE_RATE_LIMIT_SET, "info", text, node)


def _describe_rate_limit(rate_bytes_per_s: int) -> str:
    if not rate_bytes_per_s:
        return "have no rate limit"
    return f"are limited to {exact_size(rate_bytes_per_s)}/s"


def _added(vm: VmName, node: NodeName) -> tuple[LogEntry]:
    return (
        LogEntry(EventId.GROUP_ADDED, "info", f"Group {vm} was added to the cluster.", node, vm),
    )


def _removed(vm: VmName, node: NodeName) -> tuple[LogEntry]:
    return (
        LogEntry(
            EventId.GROUP_REMOVED, "info", f"Group {vm} was removed from the cluster.", node, vm
        ),
    )


def group_created(vm: VmName, node: NodeName) -> LogEntry:
    text = f"Group {vm} was created with its two resources."
    return LogEntry(EventId.GROUP_CREATED, "info", text, node, vm, related=_added(vm, node))


def group_deleted(vm: VmName, node: NodeName) -> LogEntry:
    text = f"Group {vm} was deleted."
    return LogEntry(EventId.GROUP_DELETED, "info", text, node, vm, related=_removed(vm, node))


def vm_created(vm: VmName, node: NodeName) -> LogEntry:
    text = f"VM {vm} was created on node {node}, without a role."
    return LogEntry(EventId.VM_CREATED, "info", text, node, vm)


def vm_deleted(vm: VmName, node: NodeName) -> LogEntry:
    text = f"VM {vm}, which had no role, was deleted."
    return LogEntry(EventId.VM_DELETED, "info", text, node, vm)


def role_added(vm: VmName, node: NodeName) -> LogEntry:
    text = f"VM {vm} was made highly available: its group was created with its two resources."
    return LogEntry(EventId.ROLE_ADDED, "info", text, node, vm, related=_added(vm, node))


def role_removed(vm: VmName, node: NodeName) -> LogEntry:
    text = f"Group {vm} was deleted. Its VM stays on node {node} and is no longer highly available."
    return LogEntry(EventId.GROUP_DELETED, "info", text, node, vm, related=_removed(vm, node))


def vm_renamed(old: VmName, vm: VmName, node: NodeName) -> LogEntry:
    text = f"VM {old} was renamed to {vm}."
    return LogEntry(EventId.VM_RENAMED, "info", text, node, vm, details={"renamed_from": old})


def vhd_changed(path: str, change: str, vm: VmName | None = None) -> LogEntry:
    return LogEntry(EventId.VHD_CHANGED, "info", f"Virtual disk {path} was {change}.", vm=vm)


def vhd_copied(path: str, change: str, source: VmDisk, copy: VmDisk) -> LogEntry:
    details = {"vhd": _file_of(copy), "copied_from": _file_of(source)}
    return replace(vhd_changed(path, change), details=details)


def _file_of(disk: VmDisk) -> str:
    return f"{disk.volume}/{disk.path}"


def vhd_attached(path: str, vm: VmName, number: int, existing: VmDisk | None) -> LogEntry:
    entry = vhd_changed(path, f"attached to VM {vm}", vm)
    file = {} if existing is None else {"vhd": _file_of(existing)}
    return replace(entry, details={"attached_disk": number, **file})


def vhd_detached(path: str, vm: VmName, number: int, disk: VmDisk, is_deleted: bool) -> LogEntry:
    entry = vhd_changed(path, f"detached from VM {vm}{' and deleted' if is_deleted else ''}", vm)
    kept = {} if is_deleted else {"vhd": _file_of(disk)}
    return replace(entry, details={"detached_disk": number, **kept})


def vhd_job_started(path: str, verb: str, node: NodeName) -> LogEntry:
    text = f"Virtual disk {path} is being {verb} on node {node}."
    return LogEntry(EventId.VHD_JOB_STARTED, "info", text, node)


def vhd_job_unfinished(path: str, verb: str, reason: str, is_partial: bool) -> LogEntry:
    if is_partial:
        text = f"Virtual disk {path} was only partly {verb}: {reason}"
        return LogEntry(EventId.VHD_JOB_FAILED, "error", text)
    text = (
        f"Virtual disk {path} may or may not have been {verb}: {reason.rstrip('.')}. Check it "
        "with `hvlab vhd list`."
    )
    return LogEntry(EventId.VHD_JOB_FAILED, "error", text)


def disk_not_filled(vm: VmName, reason: str) -> LogEntry:
    text = f"VM {vm} was not created, because its disk could not be filled: {reason}"
    return LogEntry(EventId.VHD_JOB_FAILED, "error", text, vm=vm)


def vhd_job_failed(path: str, verb: str, reason: str) -> LogEntry:
    text = f"Virtual disk {path} could not be {verb}: {reason}"
    return LogEntry(EventId.VHD_JOB_FAILED, "error", text)


def group_coming_online(vm: VmName, node: NodeName, epoch: Epoch, detail: str = "") -> LogEntry:
    """`detail` holds further sentences, such as why this node was chosen."""
    text = f"Group {vm} is coming online on node {node}. {detail}".rstrip()
    return LogEntry(EventId.GROUP_COMING_ONLINE, "info", text, node, vm, epoch)


def group_online(vm: VmName, node: NodeName, epoch: Epoch) -> LogEntry:
    text = f"Group {vm} is online on node {node}."
    return LogEntry(EventId.GROUP_ONLINE, "info", text, node, vm, epoch)


def group_going_offline(vm: VmName, node: NodeName, epoch: Epoch) -> LogEntry:
    text = f"Group {vm} is going offline on node {node}."
    return LogEntry(EventId.GROUP_GOING_OFFLINE, "info", text, node, vm, epoch)


def group_offline(
    vm: VmName, node: NodeName, epoch: Epoch, memory: MemoryFate | None = None
) -> LogEntry:
    memory_note = "" if memory is None else f" Its memory was {memory.value}."
    text = f"Group {vm} is offline on node {node}.{memory_note}"
    return LogEntry(EventId.GROUP_OFFLINE, "info", text, node, vm, epoch, memory=memory)


def guest_powered_off(vm: VmName, node: NodeName, epoch: Epoch) -> LogEntry:
    offline = group_offline(vm, node, epoch)
    return replace(offline, text=f"{offline.text} Its guest powered itself off.")


def group_not_placed(vm: VmName, reason: str) -> LogEntry:
    text = f"Group {vm} is not online: {reason}."
    return LogEntry(EventId.GROUP_NOT_PLACED, "error", text, vm=vm)


def group_waiting(vm: VmName, reason: str) -> LogEntry:
    text = f"Group {vm} is waiting to come online: {reason}."
    return LogEntry(EventId.GROUP_WAITING, "info", text, vm=vm)


def group_failed(vm: VmName, node: NodeName, why: str) -> LogEntry:
    return LogEntry(EventId.GROUP_FAILED, "error", f"Group {vm} remains failed: {why}.", node, vm)


def group_failing_over(vm: VmName, node: NodeName, target: NodeName) -> LogEntry:
    text = (
        f"Group {vm} is failing over from node {node} to node {target}: it reached its restart "
        "limit."
    )
    return LogEntry(EventId.GROUP_FAILING_OVER, "info", text, node, vm)


def group_failing_back(vm: VmName, node: NodeName, target: NodeName) -> LogEntry:
    text = f"Group {vm} is failing back from node {node} to node {target}."
    return LogEntry(EventId.GROUP_FAILING_BACK, "info", text, node, vm)


def group_retried(vm: VmName, node: NodeName) -> LogEntry:
    text = f"Failed group {vm} is being retried after its RetryPeriodOnFailure."
    return LogEntry(EventId.GROUP_RETRIED, "info", text, node, vm)


def group_stays_offline(vm: VmName, node: NodeName) -> LogEntry:
    text = f"Group {vm} stays offline after the cold start: its PersistentState is 0."
    return LogEntry(EventId.GROUP_OFFLINE, "info", text, node, vm)


def group_configured(vm: VmName, subject: str, settings: str) -> LogEntry:
    return LogEntry(EventId.GROUP_CONFIGURED, "info", f"{subject} was changed: {settings}.", vm=vm)


def group_moved(vm: VmName, node: NodeName, target: NodeName, detail: str) -> LogEntry:
    text = f"Group {vm} is moving from node {node} to node {target}: {detail}."
    return LogEntry(EventId.GROUP_MOVING, "info", text, node, vm)


def resource_failed(
    vm: VmName,
    node: NodeName,
    epoch: Epoch,
    reason: str,
    resource: str = "",
    memory: MemoryFate | None = None,
    cause: str = "",
) -> LogEntry:
    resource = resource or default_name(vm, MACHINE)
    text = f"Resource {resource} in group {vm} failed on node {node}: {reason.rstrip('.')}."
    if memory is not None:
        text += f" Its memory was {memory.value}."
    details = {"cause": cause} if cause else {}
    return LogEntry(
        EventId.RESOURCE_FAILED, "error", text, node, vm, epoch, memory=memory, details=details
    )


def start_failed(vm: VmName, node: NodeName, resource: str) -> LogEntry:
    return LogEntry(EventId.VM_START_FAILED, "error", f"{resource} failed to start.", node, vm)


def resource_deadlocked(
    vm: VmName, node: NodeName, epoch: Epoch, reason: str
) -> tuple[LogEntry, LogEntry]:
    text = f"Resource Virtual Machine {vm} did not respond within DeadlockTimeout: {reason}."
    host = (
        f"The process that hosts resource Virtual Machine {vm} on node {node} is considered hung."
    )
    return (
        LogEntry(EventId.RESOURCE_DEADLOCKED, "error", text, node, vm, epoch),
        LogEntry(EventId.RESOURCE_HOST_HUNG, "critical", host, node, vm, epoch),
    )


def owner_lost(
    vm: VmName,
    node: NodeName,
    epoch: Epoch,
    last_seen_at: float | None,
    memory: MemoryFate | None = MemoryFate.LOST,
) -> LogEntry:
    verb = "was" if memory is None else "and its memory were"
    text = f"Resource Virtual Machine {vm} {verb} lost with node {node}."
    return LogEntry(
        EventId.RESOURCE_FAILED, "error", text, node, vm, epoch, since=last_seen_at, memory=memory
    )


def group_moving(
    vm: VmName, attempt: AttemptId, source: NodeName, target: NodeName, epoch: Epoch
) -> LogEntry:
    text = f"Group {vm} is moving from node {source} to node {target}."
    return LogEntry(EventId.GROUP_MOVING, "info", text, source, vm, epoch, attempt=attempt)


def migration_started(
    vm: VmName, attempt: AttemptId, source: NodeName, target: NodeName, epoch: Epoch
) -> LogEntry:
    text = f"Live migration of {vm} from node {source} to node {target} has started."
    return LogEntry(EventId.MIGRATION_STARTED, "info", text, source, vm, epoch, attempt=attempt)


def migration_queued(vm: VmName, attempt: AttemptId, priority: str, reason: str) -> LogEntry:
    text = f"Live migration of {vm} is queued with {priority} priority: {reason}"
    return LogEntry(EventId.MIGRATION_QUEUED, "info", text, vm=vm, attempt=attempt)


def migration_committed(vm: VmName, attempt: AttemptId, target: NodeName, epoch: Epoch) -> LogEntry:
    text = f"Live migration of {vm} was committed: node {target} is the new owner."
    return LogEntry(EventId.MIGRATION_COMMITTED, "info", text, target, vm, epoch, attempt=attempt)


def migration_completed(
    vm: VmName, attempt: AttemptId, source: NodeName, blackout_s: float, notes: Sequence[str] = ()
) -> LogEntry:
    done, blackout = f"Live migration of {vm} has completed with", format_duration(blackout_s)
    if blackout_s > LONG_BLACKOUT_S:
        text = " ".join((f"{done} an unexpectedly long blackout of {blackout}.", *notes))
        return LogEntry(
            EventId.MIGRATION_COMPLETED_WITH_LONG_BLACKOUT,
            "warning",
            text,
            source,
            vm,
            attempt=attempt,
        )
    text = " ".join((f"{done} a blackout of {blackout}.", *notes))
    return LogEntry(EventId.MIGRATION_COMPLETED, "info", text, source, vm, attempt=attempt)


def migration_lost_guest(vm: VmName, attempt: AttemptId, source: NodeName, cause: str) -> LogEntry:
    text = f"Live migration of {vm} was committed, but its memory was lost. {cause}"
    return LogEntry(EventId.MIGRATION_LOST_GUEST, "error", text, source, vm, attempt=attempt)


def migration_memory_differs(vm: VmName, attempt: AttemptId, source: NodeName) -> LogEntry:
    text = (
        f"Live migration of {vm} was committed, but the target's memory differs from the source's: "
        "restart the VM."
    )
    return LogEntry(EventId.MIGRATION_MEMORY_DIFFERS, "error", text, source, vm, attempt=attempt)


def migration_failed(
    vm: VmName, attempt: AttemptId, source: NodeName, epoch: Epoch, reason: str, cause: str = ""
) -> LogEntry:
    text = f"Live migration of {vm} failed: {reason.removesuffix('.')}."
    entry = LogEntry(EventId.MIGRATION_FAILED, "error", text, source, vm, epoch, attempt=attempt)
    return _with_causes(entry, cause)


def migration_cancelled(
    vm: VmName, attempt: AttemptId, source: NodeName, epoch: Epoch, reason: str
) -> LogEntry:
    text = f"Live migration of {vm} was cancelled: {reason}."
    return LogEntry(EventId.MIGRATION_CANCELLED, "info", text, source, vm, epoch, attempt=attempt)


def migration_refused(vm: VmName, attempt: AttemptId | None, reason: str, code: str) -> LogEntry:
    text = f"Live migration of {vm} was refused: {reason}"
    return _with_causes(
        LogEntry(EventId.MIGRATION_FAILED, "error", text, vm=vm, attempt=attempt), code
    )


_FROM_2012 = Feature.MIGRATION_FAILURE_EVENTS
_CAUSES = {
    ErrorCode.NO_SWITCH: (
        LogEntry(
            EventId.MIGRATION_SETUP_FAILED, "error", ": the VM could not be set up on the target"
        ),
        LogEntry(
            EventId.MIGRATION_SWITCH_MISSING,
            "error",
            ": the target lacks a virtual switch",
            needs=_FROM_2012,
        ),
    ),
    ErrorCode.SWITCH_DISCONNECTED: (
        LogEntry(
            EventId.MIGRATION_SWITCH_DISCONNECTED,
            "error",
            ": a virtual switch of the target is disconnected",
        ),
    ),
    NO_MIGRATION_NETWORK: (
        LogEntry(
            EventId.MIGRATION_NETWORK_MISSING, "error", ": no migration network reaches the target"
        ),
    ),
    ErrorCode.NODE_BUSY: (
        LogEntry(
            EventId.MIGRATION_LIMIT_REACHED,
            "error",
            ": the limit of simultaneous migrations was reached",
        ),
    ),
}
"""The events for the cause of a failed migration, by error code, with the ends of their texts."""


def _with_causes(failure: LogEntry, code: str) -> LogEntry:
    summary = LogEntry(EventId.MIGRATION_FAILED_SUMMARY, "error", "", needs=_FROM_2012)
    related = tuple(
        replace(
            failure,
            id=event.id,
            text=f"Live migration of {failure.vm} failed{event.text}.",
            needs=event.needs,
        )
        for event in (*_CAUSES.get(code, ()), summary)
    )
    return replace(failure, related=related)


# ---- Saved states


def save_started(vm: VmName, node: NodeName, epoch: Epoch) -> LogEntry:
    text = f"Group {vm} is going offline on node {node}: its memory is being saved."
    return LogEntry(EventId.GROUP_GOING_OFFLINE, "info", text, node, vm, epoch)


def save_completed(vm: VmName, node: NodeName, epoch: Epoch) -> LogEntry:
    text = f"The memory of {vm} was saved on node {node}. The VM resumes from it at the next start."
    return LogEntry(EventId.SAVE_COMPLETED, "info", text, node, vm, epoch)


def save_failed(
    vm: VmName, node: NodeName, epoch: Epoch, reason: str, keeps_running: bool
) -> LogEntry:
    instead = "keeps running on its node" if keeps_running else "is turned off instead"
    text = f"{vm} was not saved and {instead}: {reason.rstrip('.')}."
    memory = None if keeps_running else MemoryFate.LOST
    return LogEntry(EventId.SAVE_FAILED, "error", text, node, vm, epoch, memory=memory)


def save_interrupted(vm: VmName, node: NodeName, epoch: Epoch, reason: str) -> LogEntry:
    why = f": {reason.rstrip('.')}" if reason else ""
    text = f"{vm} stopped on node {node} before it was saved, and its memory is lost{why}."
    return LogEntry(EventId.SAVE_FAILED, "error", text, node, vm, epoch, memory=MemoryFate.LOST)


def saved_state_restored(vm: VmName, node: NodeName, epoch: Epoch) -> LogEntry:
    text = (
        f"{vm} resumed from its saved state on node {node}. The saved state cannot be used again."
    )
    return LogEntry(EventId.SAVED_STATE_RESTORED, "info", text, node, vm, epoch)


def saved_state_discarded(vm: VmName, node: NodeName) -> LogEntry:
    text = f"The saved state of {vm} was discarded."
    return LogEntry(
        EventId.SAVED_STATE_DISCARDED, "warning", text, node, vm, memory=MemoryFate.DISCARDED
    )


def saved_state_evicted(vm: VmName, node: NodeName) -> LogEntry:
    text = f"The saved state of {vm} has left the cluster with node {node}, so the VM is off."
    return LogEntry(
        EventId.SAVED_STATE_DISCARDED, "warning", text, node, vm, memory=MemoryFate.DISCARDED
    )


def transfer_started(vm: VmName, node: NodeName, folder: str, is_import: bool) -> LogEntry:
    detail = "imported from" if is_import else "exported to"
    text = f"{vm} is being {detail} {folder} by node {node}."
    return LogEntry(EventId.TRANSFER_PROGRESSED, "info", text, node, vm)


def transfer_ended(
    vm: VmName, node: NodeName, folder: str, is_import: bool, reason: str, export_id: str = ""
) -> LogEntry:
    detail = "imported from" if is_import else "exported to"
    if reason:
        text = f"{vm} was not {detail} {folder}: {reason.rstrip('.')}."
        return LogEntry(EventId.TRANSFER_FAILED, "error", text, node, vm)
    details = {"imported_from": posixpath.normpath(folder)}
    if not is_import:
        details = {"exported_to": posixpath.normpath(f"{folder}/{file_name(vm)}")}
    if export_id:
        details["export_id"] = export_id
    text = f"{vm} was {detail} {folder}."
    return LogEntry(EventId.TRANSFER_PROGRESSED, "info", text, node, vm, details=details)


# ---- Networks


def interface_unreachable(network: NetworkName, node: NodeName) -> LogEntry:
    text = (
        f"The interface of node {node} on network {network} is unreachable from at least one "
        "other node. The location of the fault is unknown."
    )
    return LogEntry(EventId.INTERFACE_UNREACHABLE, "warning", text, node)


def interface_up(network: NetworkName, node: NodeName) -> LogEntry:
    text = (
        f"The interface of node {node} on network {network} is up: all nodes on the network reach "
        "it."
    )
    return LogEntry(EventId.INTERFACE_UP, "info", text, node)


def interface_failed(network: NetworkName, node: NodeName) -> LogEntry:
    text = (
        f"The interface of node {node} on network {network} has failed: the other nodes reach "
        "each other but not this one."
    )
    return LogEntry(EventId.INTERFACE_FAILED, "error", text, node)


def network_partitioned(network: NetworkName) -> LogEntry:
    text = f"Network {network} is partitioned: some of its nodes cannot reach each other."
    return LogEntry(EventId.NETWORK_PARTITIONED, "warning", text)


def network_down(network: NetworkName) -> LogEntry:
    text = f"Network {network} is down: no node can reach another over it."
    return LogEntry(EventId.NETWORK_DOWN, "error", text)


def network_up(network: NetworkName) -> LogEntry:
    return LogEntry(EventId.NETWORK_UP, "info", f"Network {network} is up again.")


def contact_regained(node: NodeName, incarnation: Incarnation, seconds: float) -> LogEntry:
    text = (
        f"The connection to node {node} was restored after {seconds:.1f} s. The node remained a "
        "member."
    )
    return LogEntry(EventId.CONTACT_REGAINED, "info", text, node, incarnation=incarnation)


def network_set(network: NetworkName, changes: tuple[str, ...]) -> LogEntry:
    text = f"An operator changed network {network}: {', '.join(changes)}."
    return LogEntry(EventId.NETWORK_SET, "info", text)


def network_rate_limit_set(network: NetworkName, rate_bytes_per_s: int) -> LogEntry:
    return network_set(
        network, (f"each node's migrations on it {_describe_rate_limit(rate_bytes_per_s)}",)
    )


def migration_networks_set(order: tuple[NetworkName, ...]) -> LogEntry:
    text = f"Live migration uses these networks, in order of preference: {', '.join(order)}."
    return LogEntry(EventId.MIGRATION_NETWORKS_SET, "info", text)


# ---- Disks and shared volumes


def _disk_label(disk: str, volume: VolumeName) -> str:
    return f"{disk} ({volume})" if volume not in ("", disk) else disk


def disk_added(disk: str, size_bytes: int) -> LogEntry:
    text = f"{disk} ({format_size(size_bytes)}) was added to Available Storage."
    return LogEntry(EventId.DISK_ADDED, "info", text)


def disk_removed(disk: str) -> LogEntry:
    return LogEntry(EventId.DISK_REMOVED, "info", f"{disk} was removed from the cluster.")


def disk_pending(disk: str, node: NodeName, epoch: Epoch) -> LogEntry:
    text = f"{disk} is coming online on node {node} at epoch {epoch}."
    return LogEntry(EventId.DISK_PENDING, "info", text, node, epoch=epoch, details={"disk": disk})


def disk_online(disk: str, volume: VolumeName, node: NodeName, epoch: Epoch) -> LogEntry:
    text = f"{_disk_label(disk, volume)} is online on node {node} at epoch {epoch}."
    return LogEntry(EventId.DISK_ONLINE, "info", text, node, epoch=epoch, details={"disk": disk})


def disk_moving(disk: str, volume: VolumeName, node: NodeName, why: str) -> LogEntry:
    text = f"Node {node} is releasing {_disk_label(disk, volume)}: {why}."
    return LogEntry(EventId.DISK_MOVING, "info", text, node)


def nodes_phrase(incarnations: Iterable[Incarnation]) -> str:
    """Name the nodes of these incarnations, whose ids mean nothing to a reader."""
    nodes = sorted(set(map(node_of_incarnation, incarnations)))
    return f"{'node' if len(nodes) == 1 else 'nodes'} {', '.join(nodes)}"


def disk_fenced(disk: str, incarnations: tuple[Incarnation, ...]) -> LogEntry:
    text = (
        f"Fenced {nodes_phrase(incarnations)} from {disk}: the old reservation keys were removed, "
        "which blocks further writes."
    )
    return LogEntry(EventId.DISK_FENCED, "warning", text)


def fencing_overridden(
    disk: str, volume: VolumeName, incarnations: tuple[Incarnation, ...]
) -> LogEntry:
    text = (
        f"Fencing of {_disk_label(disk, volume)} was skipped: an operator confirmed the "
        f"power-off of {nodes_phrase(incarnations)}. The keys were not removed; if such a node "
        "still writes, data will be corrupted."
    )
    return LogEntry(EventId.FENCING_OVERRIDDEN, "critical", text)


def disk_owner_lost(disk: str, volume: VolumeName, node: NodeName, epoch: Epoch) -> LogEntry:
    text = (
        f"{_disk_label(disk, volume)} lost its owner: node {node} was removed. The disk moves once "
        "that node can no longer write to it."
    )
    return LogEntry(EventId.DISK_OWNER_LOST, "warning", text, node, epoch=epoch)


def owner_gave_up(disk: str, volume: VolumeName, node: NodeName, reason: str) -> LogEntry:
    text = f"Node {node} gave up {_disk_label(disk, volume)}: {reason.rstrip('.')}."
    return LogEntry(EventId.DISK_OWNER_GAVE_UP, "warning", text, node)


def disk_failed(disk: str, volume: VolumeName, node: NodeName, reason: str) -> LogEntry:
    """Use event 5150 for a shared volume and 1069 (resource failed) for any other disk."""
    text = f"{_disk_label(disk, volume)} cannot come online on node {node}: {reason.rstrip('.')}."
    return LogEntry(
        EventId.VOLUME_FAILED if volume else EventId.RESOURCE_FAILED, "error", text, node
    )


def volumes_enabled(root: str) -> LogEntry:
    text = f"Cluster Shared Volumes are enabled and appear under {root} on all nodes."
    return LogEntry(EventId.VOLUMES_ENABLED, "info", text)


def volume_added(disk: str, volume: VolumeName) -> LogEntry:
    text = f"{disk} is now the shared volume {volume} on all nodes."
    return LogEntry(EventId.VOLUME_ADDED, "info", text)


def volume_removed(disk: str, volume: VolumeName) -> LogEntry:
    text = f"{disk}, formerly the shared volume {volume}, was returned to Available Storage."
    return LogEntry(EventId.VOLUME_REMOVED, "info", text)


def volume_renamed(disk: str, before: VolumeName, after: VolumeName) -> LogEntry:
    text = f"The shared volume on {disk} was renamed from {before} to {after}."
    return LogEntry(EventId.VOLUME_RENAMED, "info", text)


def files_removed(vm: VmName, volume: VolumeName) -> LogEntry:
    text = f"The files of the deleted VM {vm} were removed from {volume}."
    return LogEntry(EventId.FILES_REMOVED, "info", text, vm=vm)


def disk_joined_group(disk: str, vm: VmName) -> LogEntry:
    text = f"{disk} now belongs to group {vm} and moves with its VM."
    return LogEntry(EventId.DISK_JOINED_GROUP, "info", text)


def disk_left_group(disk: str) -> LogEntry:
    text = f"{disk} was returned to Available Storage because its VM was deleted."
    return LogEntry(EventId.DISK_LEFT_GROUP, "info", text)


def redirection_set(disk: str, volume: VolumeName, on: bool) -> LogEntry:
    if on:
        text = f"An operator has turned on redirected access for {_disk_label(disk, volume)}."
        return LogEntry(EventId.REDIRECTION_TURNED_ON, "info", text)
    text = f"Redirected access for {_disk_label(disk, volume)} was turned off."
    return LogEntry(EventId.REDIRECTION_TURNED_OFF, "info", text)


def maintenance_set(disk: str, volume: VolumeName, on: bool) -> LogEntry:
    text = f"Maintenance mode of {_disk_label(disk, volume)} was turned {'on' if on else 'off'}."
    return LogEntry(EventId.MAINTENANCE_SET, "info", text)


# ---- Reports from nodes


def disk_stalled(vm: VmName, node: NodeName, wait_s: float) -> LogEntry:
    text = (
        f"The disk I/O of VM {vm} on node {node} has stalled: a request has waited for "
        f"{format_duration(wait_s)}."
    )
    return LogEntry(EventId.DISK_STALLED, "warning", text, node, vm)


def disk_stall_ended(vm: VmName, node: NodeName, longest_s: float) -> LogEntry:
    text = (
        f"The disk I/O of VM {vm} on node {node} is no longer stalled. The longest wait was "
        f"{format_duration(longest_s)}."
    )
    return LogEntry(EventId.DISK_STALL_ENDED, "info", text, node, vm)


def san_path_lost(node: NodeName, paths_up: int, paths: int) -> LogEntry:
    text = f"Node {node} has lost a path to the SAN, and continues with {paths_up} of {paths}."
    return LogEntry(EventId.SAN_PATH_LOST, "warning", text, node)


def san_path_restored(node: NodeName, paths_up: int, paths: int) -> LogEntry:
    text = f"Node {node} has regained a path to the SAN, and now has {paths_up} of {paths}."
    return LogEntry(EventId.SAN_PATH_RESTORED, "info", text, node)


def disk_missing(disk: str, node: NodeName) -> LogEntry:
    text = f"Node {node} cannot find {disk}: check its storage paths."
    return LogEntry(EventId.DISK_MISSING, "error", text, node)


def disk_unreadable(disk: str, node: NodeName, reason: str) -> LogEntry:
    text = f"Node {node} found corrupt data on {disk}: {reason.rstrip('.')}."
    return LogEntry(EventId.DISK_UNREADABLE, "error", text, node)


def reservation_lost(disk: str, node: NodeName, reason: str) -> LogEntry:
    text = f"Node {node} lost write access to {disk}: {reason.rstrip('.')}."
    return LogEntry(EventId.RESERVATION_LOST, "critical", text, node)


def request_refused(vm: VmName, node: NodeName, epoch: Epoch, operation: str) -> LogEntry:
    text = (
        f"Node {node} refused a disk request ({operation}) from VM {vm} at epoch {epoch}: the "
        "guest is paused there for a migration."
    )
    return LogEntry(EventId.DISK_REQUEST_REFUSED, "error", text, node, vm, epoch)


def volume_paused(volume: VolumeName, node: NodeName, reason: str) -> LogEntry:
    text = (
        f"I/O from node {node} to {volume} is paused: "
        f"{_reason(reason, 'its owner is unreachable')}."
    )
    return LogEntry(EventId.VOLUME_PAUSED, "warning", text, node)


def volume_redirected(volume: VolumeName, node: NodeName, reason: str) -> LogEntry:
    why = _reason(reason, "the node has no direct storage path")
    text = f"I/O from node {node} to {volume} is redirected through the volume's owner: {why}."
    return LogEntry(EventId.VOLUME_REDIRECTED, "warning", text, node)


def volume_direct(volume: VolumeName, node: NodeName) -> LogEntry:
    text = f"Node {node} has direct access to {volume} again."
    return LogEntry(EventId.VOLUME_DIRECT, "info", text, node)


def volume_unreachable(volume: VolumeName, node: NodeName, reason: str) -> LogEntry:
    why = _reason(reason, "it has no storage path and cannot redirect through an owner")
    text = f"Node {node} cannot reach {volume}: {why}."
    return LogEntry(EventId.VOLUME_UNREACHABLE, "error", text, node)


def root_failed(root: str, node: NodeName, reason: str) -> LogEntry:
    text = f"Node {node} could not create the folder {root}: {_reason(reason, 'unknown error')}."
    return LogEntry(EventId.VOLUME_ROOT_FAILED, "error", text, node)


def root_renamed(root: str, node: NodeName, reason: str) -> LogEntry:
    subject = _reason(reason, "it was renamed")
    text = f"Node {node} had a folder {root} that did not belong to the cluster: {subject}."
    return LogEntry(EventId.VOLUME_ROOT_RENAMED, "warning", text, node)


def _reason(given: str, default: str) -> str:
    return given.rstrip(".") or default


def _place(volumes: tuple[VolumeName, ...], node: NodeName) -> str:
    return ", ".join(volumes) or f"node {node}"


def storage_moving(
    vm: VmName, node: NodeName, before: tuple[VolumeName, ...], volume: VolumeName
) -> LogEntry:
    text = f"The files of VM {vm} are being moved from {_place(before, node)} to {volume}."
    return LogEntry(EventId.STORAGE_MOVING, "info", text, node, vm)


def storage_moved(
    vm: VmName, node: NodeName, before: tuple[VolumeName, ...], volume: VolumeName
) -> LogEntry:
    text = f"The files of VM {vm} were moved from {_place(before, node)} to {volume}."
    return LogEntry(EventId.STORAGE_MOVED, "info", text, node, vm)


def storage_move_failed(vm: VmName, node: NodeName, volume: VolumeName, reason: str) -> LogEntry:
    text = f"The files of VM {vm} could not be moved to {volume}: {reason.rstrip('.')}."
    return LogEntry(EventId.STORAGE_MOVE_FAILED, "warning", text, node, vm)


def storage_move_cancelled(vm: VmName, node: NodeName, volume: VolumeName, reason: str) -> LogEntry:
    text = f"The move of the files of VM {vm} to {volume} was cancelled: {reason.rstrip('.')}."
    return LogEntry(EventId.STORAGE_MOVE_CANCELLED, "info", text, node, vm)


def moved_files_removed(vm: VmName, volume: VolumeName) -> LogEntry:
    text = f"The files that a storage move of VM {vm} left on {volume} were removed."
    return LogEntry(EventId.MOVED_FILES_REMOVED, "info", text, vm=vm)


def witness_disk_assigned(disk: str) -> LogEntry:
    text = f"{disk} is now dedicated to the quorum as its disk witness."
    return LogEntry(EventId.WITNESS_DISK_ASSIGNED, "info", text)


def witness_disk_released(disk: str) -> LogEntry:
    text = f"{disk} is no longer the disk witness and was returned to Available Storage."
    return LogEntry(EventId.WITNESS_DISK_RELEASED, "info", text)

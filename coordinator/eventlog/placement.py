"""Event log entries for affinity, start order, pre-emption and node fairness."""

from coordinator.eventlog.entries import LogEntry
from protocol.event_ids import EventId
from protocol.names import NodeName, VmName


def preempted(vm: VmName, node: NodeName, by: VmName) -> LogEntry:
    text = (
        f"Group {vm} is taken offline on node {node}: it was pre-empted by {by}, which has a "
        "higher priority. It returns when a node has memory for it."
    )
    return LogEntry(EventId.GROUP_PREEMPTED, "warning", text, node, vm)


def affinity_conflict(vm: VmName, reason: str) -> LogEntry:
    text = f"Group {vm} cannot come online because of an anti-affinity conflict: {reason}."
    return LogEntry(EventId.AFFINITY_CONFLICT, "error", text, vm=vm)


def overloaded(node: NodeName, percent: int, limit_percent: int) -> LogEntry:
    text = (
        f"The VMs of node {node} use {percent} % of its memory, and the limit of node fairness is "
        f"{limit_percent} %. VMs are live migrated to other nodes."
    )
    return LogEntry(EventId.NODE_OVERLOADED, "info", text, node)

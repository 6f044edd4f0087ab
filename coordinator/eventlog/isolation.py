"""Event log entries for isolated and quarantined nodes, and their unmonitored VMs."""

from coordinator.eventlog.entries import LogEntry
from protocol.advice import advise
from protocol.event_ids import EventId
from protocol.names import Epoch, NodeName, VmName
from protocol.units import plural


def clear_remedy(node: NodeName) -> str:
    command = advise("node start", node, clear_quarantine=True)
    return f"`{command}` (Start-ClusterNode -ClearQuarantine) ends it"


def isolated(node: NodeName) -> LogEntry:
    text = f"Node {node} is isolated, and its VMs wait for it."
    return LogEntry(EventId.NODE_ISOLATED, "warning", text, node)


def isolation_ended(node: NodeName) -> LogEntry:
    return LogEntry(EventId.ISOLATION_ENDED, "info", f"Node {node} is no longer isolated.", node)


def unmonitored(
    vm: VmName, node: NodeName, epoch: Epoch, period_s: int, heard_at: float | None
) -> LogEntry:
    text = f"VM {vm} is unmonitored. It fails over unless node {node} returns within {period_s} s."
    return LogEntry(EventId.VM_UNMONITORED, "warning", text, node, vm, epoch, since=heard_at)


def monitored_again(vm: VmName, node: NodeName, epoch: Epoch) -> LogEntry:
    text = f"VM {vm} is monitored again: node {node} has returned, and the guest continues there."
    return LogEntry(EventId.VM_MONITORED_AGAIN, "info", text, node, vm, epoch)


def wait_ended(vm: VmName, node: NodeName, epoch: Epoch, reason: str, period_s: int) -> LogEntry:
    """`reason` is empty if a request has ended the wait."""
    details = {"period_s": period_s} if reason else {}
    reason = reason or "it was told to stop or move"
    text = f"VM {vm} no longer waits for the isolated node {node}: {reason}."
    return LogEntry(EventId.VM_MONITORED_AGAIN, "info", text, node, vm, epoch, details=details)


def quarantined(node: NodeName, dropouts: int, duration_s: int) -> LogEntry:
    text = (
        f"Node {node} dropped out {plural(dropouts, 'time')} within an hour, and is in quarantine "
        f"for {duration_s} s. {clear_remedy(node)}."
    )
    return LogEntry(EventId.NODE_QUARANTINED, "error", text, node)


def join_refused(node: NodeName, left_s: int) -> tuple[LogEntry, LogEntry]:
    """Return the cluster's event, and the one that Windows logs on the node itself."""
    remedy = clear_remedy(node)
    cluster = f"Node {node} may not join: its quarantine lasts another {left_s} s. {remedy}."
    own = f"Node {node} was quarantined by the cluster, and tries to join again in {left_s} s."
    return LogEntry(EventId.JOIN_REFUSED, "error", cluster, node), LogEntry(
        EventId.JOIN_POSTPONED, "error", own, node
    )


def quarantine_ended(node: NodeName, reason: str) -> LogEntry:
    text = f"The quarantine of node {node} has ended: {reason}."
    return LogEntry(EventId.QUARANTINE_ENDED, "info", text, node)

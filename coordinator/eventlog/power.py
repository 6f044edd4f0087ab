"""Event log entries for pausing a guest and shutting it down."""

from coordinator.eventlog.entries import LogEntry
from protocol.event_ids import EventId
from protocol.names import Epoch, NodeName, VmName


def paused(vm: VmName, node: NodeName, epoch: Epoch) -> LogEntry:
    text = f"VM {vm} is being paused on node {node}."
    return LogEntry(EventId.VM_PAUSED, "info", text, node, vm, epoch)


def resumed(vm: VmName, node: NodeName, epoch: Epoch) -> LogEntry:
    text = f"VM {vm} is being resumed on node {node}."
    return LogEntry(EventId.VM_RESUMED, "info", text, node, vm, epoch)


def not_shut_down(vm: VmName, node: NodeName, epoch: Epoch, reason: str) -> LogEntry:
    text = f"The guest of {vm} did not shut down, and is turned off: {reason}."
    return LogEntry(EventId.VM_NOT_SHUT_DOWN, "warning", text, node, vm, epoch)


def guest_ready(vm: VmName, node: NodeName, epoch: Epoch) -> LogEntry:
    text = f"The guest of {vm} is ready on node {node}."
    return LogEntry(EventId.GUEST_READY, "info", text, node, vm, epoch)

"""Event log entries for VMs that are paused for lack of disk space or of a shared volume."""

from coordinator.eventlog.entries import LogEntry
from protocol.event_ids import EventId
from protocol.messages import VmReport
from protocol.names import Epoch, NodeName, VmName, VolumeName
from protocol.windows.personalities import Feature


def disk_space_entry(node: NodeName, report: VmReport) -> LogEntry:
    vm = report.vm
    if not report.disk_full:
        text = f"The disks of VM {vm} have room again, and no write was lost."
        return LogEntry(EventId.DISK_SPACE_AVAILABLE, "info", text, node, vm, report.epoch)
    text = f"VM {vm} is paused until there is room, because {report.disk_full.rstrip('.')}."
    windows_entry = LogEntry(
        EventId.VM_PAUSED_FOR_DISK_SPACE, "error", text, node, vm, report.epoch
    )
    return LogEntry(
        EventId.DISK_SPACE_EXHAUSTED,
        "error",
        text,
        node,
        vm,
        report.epoch,
        related=(windows_entry,),
    )


def storage_loss_entry(node: NodeName, report: VmReport) -> LogEntry:
    vm = report.vm
    if not report.lost_volume:
        text = f"VM {vm} was resumed from a critical error: its storage is back."
        return LogEntry(
            EventId.VM_RESUMED_FROM_CRITICAL_ERROR, "info", text, node, vm, report.epoch
        )
    text = (
        f"VM {vm} was paused for a critical error: node {node} cannot reach {report.lost_volume}."
    )
    return LogEntry(EventId.VM_PAUSED_FOR_CRITICAL_ERROR, "error", text, node, vm, report.epoch)


def volume_lost(volume: VolumeName, node: NodeName) -> LogEntry:
    text = f"I/O from node {node} to {volume} is paused, because its owner or its storage was lost."
    return LogEntry(EventId.VOLUME_LOST, "warning", text, node, needs=Feature.STORAGE_RESILIENCY)


def turned_off(vm: VmName, node: NodeName, epoch: Epoch) -> LogEntry:
    text = f"VM {vm} is turned off, because it could not recover from a critical error."
    return LogEntry(EventId.VM_TURNED_OFF_FOR_CRITICAL_ERROR, "error", text, node, vm, epoch)

"""The events of a rolling upgrade. Releases are given by their titles, such as 2012 R2."""

from coordinator.eventlog.entries import LogEntry
from protocol.event_ids import EventId
from protocol.names import NodeName, VmName


def release_installed(node: NodeName, release: str) -> LogEntry:
    text = f"Windows Server {release} was installed on node {node}."
    return LogEntry(EventId.RELEASE_INSTALLED, "info", text, node)


def releases_mixed(node: NodeName, release: str, peer: NodeName, peer_release: str) -> LogEntry:
    text = (
        f"Node {node} runs Windows Server {release}, and node {peer} the different but compatible "
        f"{peer_release}. Once all nodes are upgraded, update the cluster's functional level."
    )
    return LogEntry(EventId.RELEASES_MIXED, "warning", text, node)


def level_updated(level: int, release: str) -> LogEntry:
    text = f"The cluster's functional level was updated to {level} (Windows Server {release})."
    return LogEntry(EventId.FUNCTIONAL_LEVEL_UPDATED, "info", text)


def level_not_updated(reason: str) -> LogEntry:
    text = f"The cluster's functional level was not updated: {reason}."
    return LogEntry(EventId.FUNCTIONAL_LEVEL_NOT_UPDATED, "error", text)


def vm_version_updated(vm: VmName, node: NodeName, old: str, new: str) -> LogEntry:
    text = f"The configuration version of VM {vm} was updated from {old} to {new}."
    return LogEntry(EventId.VM_VERSION_UPDATED, "info", text, node, vm)

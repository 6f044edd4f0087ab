"""What the event log says of VMs that are saved and go on."""

from coordinator.eventlog.entries import Note
from protocol.names import Epoch, NodeName, VmName


def being_saved(vm: VmName, node: NodeName, epoch: Epoch) -> Note:
    text = f"Group {vm} is going offline on node {node}: its memory is being saved."
    return Note(1203, "info", text, node, vm, epoch)


def saved(vm: VmName, node: NodeName, epoch: Epoch) -> Note:
    text = f"The memory of {vm} was saved on node {node}: it goes on with that when it starts."
    return Note(9034, "info", text, node, vm, epoch)


def not_saved(vm: VmName, node: NodeName, epoch: Epoch, reason: str, stays: bool) -> Note:
    instead = "runs on where it is" if stays else "is turned off instead"
    text = f"{vm} was not saved, and {instead}: {reason.rstrip('.')}."
    return Note(9035, "error", text, node, vm, epoch)


def save_cut(vm: VmName, node: NodeName, epoch: Epoch, reason: str) -> Note:
    why = f": {reason.rstrip('.')}" if reason else ""
    text = f"{vm} ended on node {node} before it was saved, and its memory is lost{why}."
    return Note(9035, "error", text, node, vm, epoch)


def goes_on(vm: VmName, node: NodeName, epoch: Epoch) -> Note:
    text = f"{vm} goes on from its saved state on node {node}; that is used up."
    return Note(9036, "info", text, node, vm, epoch)


def discarded(vm: VmName, node: NodeName) -> Note:
    return Note(9037, "warning", f"The saved state of {vm} was discarded.", node, vm)


def transfer_begun(vm: VmName, node: NodeName, folder: str, inwards: bool) -> Note:
    how = "imported from" if inwards else "exported to"
    return Note(9038, "info", f"{vm} is being {how} {folder} by node {node}.", node, vm)


def transfer_ended(vm: VmName, node: NodeName, folder: str, inwards: bool, reason: str) -> Note:
    how = "imported from" if inwards else "exported to"
    if reason:
        text = f"{vm} was not {how} {folder}: {reason.rstrip('.')}."
        return Note(9039, "error", text, node, vm)
    return Note(9038, "info", f"{vm} was {how} {folder}.", node, vm)

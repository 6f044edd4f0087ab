"""Control link messages for exporting and importing VMs that are off."""

from dataclasses import dataclass

from protocol.checkpoints.tree import Tree
from protocol.messages.header import Header
from protocol.names import Epoch, VmName, VmSpec


@dataclass(frozen=True, slots=True)
class TransferFiles(Header):
    """Export the VM's files to a new subfolder of `folder`.

    If `is_import` is set, import them instead, from the VM's exported folder to the location in
    `spec`. If `target` is set, copy them to the location in `target` instead of a folder.
    """

    vm: VmName
    epoch: Epoch
    transfer: int
    spec: VmSpec
    folder: str
    is_import: bool
    target: VmSpec | None = None
    settings: tuple[tuple[str, bytes], ...] = ()
    """Names and JSON values for an export."""

    tree: Tree | None = None
    """The checkpoints of a VM without a home."""

    is_inherited: bool = False
    """As in `RunDiskJob`."""


@dataclass(frozen=True, slots=True)
class CancelTransfer(Header):
    """Stop the transfer, and remove any files that it created outside the cluster."""

    vm: VmName
    transfer: int


@dataclass(frozen=True, slots=True)
class TransferProgress(Header):
    """How much of the VM's files has been copied.

    An import or a move sends the first one when it has found its target paths free, and before it
    creates a file.
    """

    vm: VmName
    transfer: int
    copied_bytes: int
    total_bytes: int


@dataclass(frozen=True, slots=True)
class TransferEnded(Header):
    """All files are on stable storage at the destination, unless `reason` is set."""

    vm: VmName
    transfer: int
    reason: str = ""
    tree: Tree | None = None
    """The checkpoints that an import has brought."""

    target_was_free: bool = False
    """Repeats what a `TransferProgress` implies, in case that was lost."""

    export_id: str = ""
    """The id in the export that was written or read."""

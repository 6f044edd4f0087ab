"""Builders for reports on disks, volumes and saved VMs.

The agent core adds the cluster, term and incarnation when it sends a report.
"""

from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

from agent.storage.events import ContentsListed, DisksSeen
from protocol import messages
from protocol.disks import DiskId, DiskStatus, FenceTarget, RegistrationKey, VolumeStatus
from protocol.messages import MoveReport, SaveReport, StorageReport, TransferReport
from protocol.messages.storage import OTHER_FILES_MAX
from protocol.messages.volume_listings import LISTED_MAX
from protocol.names import ClusterId, Epoch, Incarnation, Term, VmName
from protocol.vm_files import disk_extension

Report = (
    StorageReport
    | MoveReport
    | SaveReport
    | TransferReport
    | messages.CheckpointJobEnded
    | messages.VmReconfigured
)


@dataclass(frozen=True, slots=True)
class PendingReport:
    """A report without its first three fields: cluster, term and incarnation."""

    kind: Callable[..., Report]
    fields: tuple[Any, ...]

    def to_message(self, cluster: ClusterId, term: Term, me: Incarnation) -> Report:
        return self.kind(cluster, term, me, *self.fields)


def disk_report(
    disks: tuple[DiskStatus, ...], volumes: tuple[VolumeStatus, ...], folder: DisksSeen
) -> PendingReport:
    fields = (disks, volumes, folder.root, folder.folder_error, folder.folder_error_text)
    return PendingReport(messages.DiskReport, (*fields, folder.lists_volumes))


def fenced(disk: DiskId, incarnations: tuple[FenceTarget, ...], reason: str) -> PendingReport:
    return PendingReport(messages.DiskFenced, (disk, incarnations, reason))


def owned(disk: DiskId, epoch: Epoch, reason: str = "") -> PendingReport:
    return PendingReport(messages.DiskOwned, (disk, epoch, reason))


def released(
    disk: DiskId, epoch: Epoch, is_clean: bool, generation: int, reason: str
) -> PendingReport:
    fields = (disk, epoch, is_clean, 0 if is_clean else generation, reason)
    return PendingReport(messages.DiskReleased, fields)


def lost(disk: DiskId, key: RegistrationKey, reason: str) -> PendingReport:
    return PendingReport(messages.DiskLost, (disk, key, reason))


def formatted(disk: DiskId, epoch: Epoch, label: str, reason: str) -> PendingReport:
    return PendingReport(messages.DiskFormatted, (disk, epoch, label, reason))


def checked(
    disk: DiskId,
    epoch: Epoch,
    check: int,
    files: int,
    findings: tuple[str, ...],
    reason: str,
) -> PendingReport:
    return PendingReport(messages.VolumeChecked, (disk, epoch, check, files, findings, reason))


def listed(event: ContentsListed) -> list[PendingReport]:
    """Split a listing into parts that fit into a frame each."""
    starts = range(0, max(1, len(event.folders), len(event.vhds)), LISTED_MAX)
    parts = [
        (event.folders[at : at + LISTED_MAX], event.vhds[at : at + LISTED_MAX]) for at in starts
    ]
    return [
        PendingReport(
            messages.VolumeListed,
            (event.disk, event.listing, number, len(parts), *part, event.holders),
        )
        for number, part in enumerate(parts)
    ]


def files_removed(
    disk: DiskId,
    epoch: Epoch,
    vm: VmName,
    vm_epoch: Epoch,
    reason: str,
    others: tuple[str, ...] = (),
) -> PendingReport:
    disks_first = sorted(others, key=lambda path: disk_extension(path) is None)
    named = tuple(disks_first[:OTHER_FILES_MAX])
    return PendingReport(messages.FilesRemoved, (disk, epoch, vm, vm_epoch, reason, named))


def request_refused(vm: VmName, epoch: Epoch, operation: str) -> PendingReport:
    return PendingReport(messages.RequestRefused, (vm, epoch, operation))


def not_saved(vm: VmName, epoch: Epoch, reason: str) -> PendingReport:
    return PendingReport(messages.VmNotSaved, (vm, epoch, reason))


def restored(vm: VmName, epoch: Epoch) -> PendingReport:
    return PendingReport(messages.VmRestored, (vm, epoch))

"""Plans that treat a virtual disk as a file, as Windows does: copy, move and delete.

A VM that is off keeps the path of a disk that is moved or deleted, and cannot start until a disk is
there again. A file that a VM, a checkpoint or another disk needs is never moved or deleted.
"""

from dataclasses import dataclass, replace
from typing import Any

from coordinator.eventlog import entries
from coordinator.requests import Accepted, Declined, Request, Response
from coordinator.storage.disks import queries
from coordinator.storage.vm import chains, dependents, files, jobs, requirements, usage, vhds
from coordinator.store.disk_rows import DiskRow
from coordinator.store.vhd_rows import DetachedVhdRow, VhdChange
from coordinator.txn.state import CoreState
from coordinator.txn.writer import WriteSet
from protocol.error_codes import ErrorCode
from protocol.messages import DiskJobEnded
from protocol.messages.disk_jobs import VhdAction, VhdStep
from protocol.names import DiskFile, VmDisk, VolumeName
from protocol.vm_files import initial_bytes, is_vhdx, node_of

RESERVED_FILE = "script-files.new"
"""Takes the space of the files that scripts keep on a volume. Listings leave this suffix out."""


def _gone(disk: VmDisk) -> VhdChange:
    return VhdChange(disk, replace(disk, file=DiskFile.MISSING))


def _find_file(state: CoreState, text: str) -> usage.Vhd | Declined:
    located = vhds.find_disk(state, text)
    if isinstance(located, Declined):
        return located
    vhd = located[1]
    if vhd.vm and vhd.disk.file is DiskFile.MISSING:
        return requirements.check_no_missing_disks(state.cache.vms[vhd.vm]) or vhd
    return vhd


@dataclass(frozen=True, slots=True)
class CopyVhd(Request):
    """Copy or move a disk's file as it is. With `replaces`, a disk at `to` is overwritten."""

    path: str
    to: str
    replaces: bool = False
    is_move: bool = False
    dry_run: bool = False


class CopyVhdPlan(jobs.JobPlan[CopyVhd]):
    """Copy-Item and Move-Item. The new file has the kind, parent and identity of the old."""

    def prepare(self, core_state: CoreState) -> WriteSet | Declined:
        writes = self._writes(core_state)
        return WriteSet() if self.body.dry_run and isinstance(writes, WriteSet) else writes

    def _writes(self, core_state: CoreState) -> WriteSet | Declined:
        body, source = self.body, _find_file(core_state, self.body.path)
        if isinstance(source, Declined):
            return source
        if refusal := self._check_source(core_state, source):
            return refusal
        parsed = vhds.parse_new_path(core_state, body.to, allows_suffix=True)
        if isinstance(parsed, Declined):
            return parsed
        row, path = parsed
        old = usage.find_vhd(core_state, row, path)
        if body.is_move and old == source and body.to != body.path:
            return _change_case(core_state, row, source, path)
        new = _at(core_state, source.disk, row, old.path if old else path)
        if isinstance(new, Declined):
            return new
        replaces = body.replaces and old is not None and old != source
        if old and (replaces or old.disk.file is DiskFile.MISSING):
            refusal = chains.check_replaceable(core_state, old, new)
        else:
            refusal = files.check_path_free(core_state, row, path)
        if not (body.is_move and row.volume == source.disk.volume and not new.parents):
            refusal = refusal or vhds.check_space(core_state, row, [initial_bytes(new)], "the copy")
        action = VhdAction.MOVE_FILE if body.is_move else VhdAction.COPY_FILE
        changes = [VhdChange(old.disk if old else None, new)]
        changes += [_gone(source.disk)] if body.is_move else []
        verb = f"{'moved' if body.is_move else 'copied'} from {source.disk.volume}/{source.path}"
        steps = [VhdStep(action, new, source.disk, replaces)]
        return refusal or jobs.begin(core_state, verb, steps, changes)

    def _check_source(self, state: CoreState, source: usage.Vhd) -> Declined | None:
        if not self.body.is_move:
            return dependents.check_copyable(state, source, may_be_saved=True)
        if source.disk.file is DiskFile.NEW:  # a repeated job would create it again
            message = (
                f"{source.disk.volume}/{source.path} has no file yet, because no VM has started "
                "with it: copy it, and delete the original."
            )
            return Declined(ErrorCode.DISK_MISSING, message, is_lab_limit=True)
        return dependents.check_changeable(state, source.disk, "moved")

    def result(self, state: CoreState) -> dict[str, Any]:
        return vhds.describe(state, self.body.path if self.body.dry_run else self.body.to)


def _change_case(state: CoreState, row: DiskRow, vhd: usage.Vhd, path: str) -> WriteSet | Declined:
    """Respell a disk's row. Storage ignores case, so no node has anything to do.

    A VM keeps its own spelling of the path, which still names the file.
    """
    if refusal := usage.check_unlocked(state, vhd.disk):
        return refusal
    if vhd.vm is not None or path == vhd.path:
        return WriteSet()
    old = DetachedVhdRow.of(row.id, vhd.disk)
    new = replace(old, path=path)
    change = f"moved from {row.volume}/{vhd.path}"
    log_entry = entries.vhd_changed(usage.full_path(state, row, path), change)
    return WriteSet(puts=((new.key, new.data()),), deletes=(old.key,), log_entries=(log_entry,))


def _at(state: CoreState, disk: VmDisk, row: DiskRow, path: str) -> VmDisk | Declined:
    """Return a disk as it would be at another path."""
    refused = f"{disk.volume}/{disk.path} cannot become {row.volume}/{path}, because"
    if is_vhdx(path) != is_vhdx(disk.path):
        message = f"{refused} the extension says what format a disk has: convert it instead."
        return Declined(ErrorCode.BAD_PATH, message, is_lab_limit=True)
    if len({node_of(row.volume), node_of(disk.volume)} - {None}) > 1:
        message = f"{refused} no node reaches both places: go by way of a shared volume."
        return Declined(ErrorCode.LOCAL_STORAGE, message, is_lab_limit=True)
    if (parent := disk.parent) is None:
        return VmDisk(row.volume, path, disk.size_bytes, kind=disk.kind)
    return chains.new_child(state, f"{parent.volume}/{parent.path}", row.volume, path)


@dataclass(frozen=True, slots=True)
class DeleteVhdFile(Request):
    """Delete a virtual disk's file. Unlike `DeleteVhd`, accepts the disk of a VM that is off."""

    path: str


class DeleteVhdFilePlan(jobs.JobPlan[DeleteVhdFile]):
    """Remove-Item. Unlike after `DeleteVhd`, the path and the space are free on return."""

    def prepare(self, core_state: CoreState) -> WriteSet | Declined:
        vhd = _find_file(core_state, self.body.path)
        if isinstance(vhd, Declined):
            return vhd
        steps = [VhdStep(VhdAction.DELETE, replace(vhd.disk, parents=()))]
        refusal = dependents.check_changeable(core_state, vhd.disk, "deleted")
        return refusal or jobs.begin(core_state, "deleted", steps, [_gone(vhd.disk)])

    def result(self, state: CoreState) -> dict[str, Any]:
        return {"path": self.body.path}


@dataclass(frozen=True, slots=True)
class ReserveSpace(Request):
    volume: str
    size_bytes: int


class ReserveSpacePlan(jobs.QueryPlan[ReserveSpace]):
    """Set aside space on a shared volume. Only the volume records it."""

    def step(self, state: CoreState) -> VhdStep | Declined:
        row = queries.by_name(state, self.body.volume)
        if row is None or not queries.is_csv(row):
            return queries.unknown_volume(state, VolumeName(self.body.volume))
        return VhdStep(VhdAction.RESERVE, VmDisk(row.volume, RESERVED_FILE, self.body.size_bytes))

    def result(self, state: CoreState, report: DiskJobEnded) -> Response:
        if not report.reason:
            return Accepted({"name": self.body.volume})
        message = f"{self.body.volume} cannot reserve {self.body.size_bytes} bytes: {report.reason}"
        code = ErrorCode.NO_SPACE if report.error == "VolumeFull" else ErrorCode.VHD_JOB_FAILED
        return Declined(code, message)

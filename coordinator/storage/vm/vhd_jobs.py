"""Plans that have a node work on a virtual disk's file: create, inspect, resize, merge, convert."""

import itertools
from dataclasses import dataclass, replace
from typing import Any

from coordinator import hot_plug, preconditions
from coordinator.drives import slots
from coordinator.eventlog import entries
from coordinator.requests import Accepted, Declined, Request, Response
from coordinator.storage.vm import (
    chains,
    dependents,
    files,
    jobs,
    rescue,
    usage,
    vhds,
)
from coordinator.store.disk_rows import disk_key
from coordinator.store.rows import VmRow
from coordinator.store.vhd_rows import DetachedVhdRow, VhdChange
from coordinator.txn.state import CoreState
from coordinator.txn.writer import WriteSet
from protocol.error_codes import ErrorCode
from protocol.messages import DiskJobEnded
from protocol.messages.disk_jobs import VhdAction, VhdStep
from protocol.names import DiskFile, VhdKind, VmDisk
from protocol.vm_files import initial_bytes, is_vhdx
from protocol.windows.personalities import Feature

MERGED_MAX = 50
"""The most files that one request merges, so that its rows fit one transaction."""

DAMAGE = ("Damaged", "BadParent", "BadRange", "NoSuchFile")
"""The errors that say that a chain is unusable, not that it could not be read now."""


@dataclass(frozen=True, slots=True)
class CreateVhd(Request):
    """With `parent`, the disk is a differencing one, and `size_bytes` may be 0."""

    path: str
    size_bytes: int
    kind: VhdKind = VhdKind.FIXED
    parent: str = ""
    file: str = ""
    """The absolute path on the nodes of a VHD or VHDX with its content."""


class CreateVhdPlan(jobs.JobPlan[CreateVhd]):
    """New-VHD: create a virtual disk, for a VM to attach later.

    If no node can create the file now, a disk without a parent gets it when it is first needed.
    """

    def prepare(self, core_state: CoreState) -> WriteSet | Declined:
        body = self.body
        parsed = vhds.parse_new_path(core_state, body.path)
        if isinstance(parsed, Declined):
            return parsed
        row, path = parsed
        disk: VmDisk | Declined = VmDisk(row.volume, path, body.size_bytes, kind=body.kind)
        if body.parent:
            disk = chains.new_child(core_state, body.parent, row.volume, path, body.size_bytes)
        if isinstance(disk, Declined):
            return disk
        steps = [VhdStep(VhdAction.CREATE, disk, file=body.file)]
        old = usage.find_vhd(core_state, row, path)
        if old and old.disk.file is DiskFile.MISSING:  # its VM gets the new one
            return (
                files.check_size(disk)
                or chains.check_replaceable(core_state, old, disk)
                or jobs.begin(core_state, "created", steps, [VhdChange(old.disk, disk)])
            )
        if refusal := vhds.check_new_file(core_state, row, disk):
            return refusal
        can_run = not isinstance(jobs.choose_agent(core_state, tuple(steps)), Declined)
        if can_run or body.parent or body.file:
            return jobs.begin(core_state, "created", steps, [VhdChange(None, disk)])
        vhd = DetachedVhdRow.of(row.id, disk)
        log_entry = entries.vhd_changed(usage.full_path(core_state, row, path), "created")
        return WriteSet((disk_key(row.id),), ((vhd.key, vhd.data()),), log_entries=(log_entry,))

    def result(self, state: CoreState) -> dict[str, Any]:
        return vhds.describe(state, self.body.path)


@dataclass(frozen=True, slots=True)
class InspectVhd(Request):
    """Read what a virtual disk's file says of itself. With `checks`, verify its whole chain."""

    path: str
    checks: bool = False


class InspectVhdPlan(jobs.QueryPlan[InspectVhd]):
    """Get-VHD and Test-VHD. The first also works on a disk that a VM is using."""

    def step(self, state: CoreState) -> VhdStep | Declined:
        located = rescue.find_disk_or_layer(state, self.body.path)
        if isinstance(located, Declined):
            return located
        if self.body.checks and (vm := located[1].vm) and state.cache.vms[vm].live:
            message = f"VM {vm} is writing to {self.body.path}: stop it before testing the disk."
            return Declined(ErrorCode.VM_ON, message)
        return VhdStep(VhdAction.CHECK if self.body.checks else VhdAction.INSPECT, located[1].disk)

    def result(self, state: CoreState, report: DiskJobEnded) -> Response:
        located = rescue.find_disk_or_layer(state, self.body.path)
        if isinstance(located, Declined):
            return located
        data, facts = vhds.vhd_data(state, *located), report.facts
        is_pending = report.error == "NoSuchFile" and located[1].disk.file is DiskFile.NEW
        if report.reason and not (is_pending or report.error in DAMAGE):
            message = f"{data['full_path']} could not be read: {report.reason}"
            return Declined(ErrorCode.VHD_JOB_FAILED, message)
        holder = located[1].vm and state.cache.vms[located[1].vm]
        children = dependents.children(state, located[1].disk)
        return Accepted(
            {
                **data,
                **({} if facts is None else {"kind": facts.kind, "size_bytes": facts.size_bytes}),
                "file_bytes": facts and facts.file_bytes,
                "block_bytes": facts and facts.block_bytes,
                "identifier": facts and facts.identifier,
                "in_use": bool(holder and holder.live),
                "children": [f"{child.disk.volume}/{child.path}" for child in children],
                "problem": None if is_pending else report.reason or None,
            }
        )


@dataclass(frozen=True, slots=True)
class ResizeVhd(Request):
    path: str
    size_bytes: int


class ResizeVhdPlan(jobs.JobPlan[ResizeVhd]):
    """Resize-VHD. The disk of a running VM must be a VHDX on a SCSI controller."""

    def prepare(self, core_state: CoreState) -> WriteSet | Declined:
        located = vhds.find_disk(core_state, self.body.path)
        if isinstance(located, Declined):
            return located
        row, vhd = located
        old, new = vhd.disk, replace(vhd.disk, size_bytes=self.body.size_bytes)
        vm = None if vhd.vm is None else core_state.cache.vms[vhd.vm]
        running = vm if vm is not None and vm.is_started and old in vm.spec.disks else None
        refusal = (
            files.check_size(new)
            or _check_free_to_resize(core_state, old, running)
            or _check_resizable(old, new)
            or chains.check_workload(core_state, vhd, new)
            or vhds.check_space(
                core_state, row, [initial_bytes(new) - initial_bytes(old)], "the larger disk"
            )
        )
        if running is not None:
            return refusal or jobs.begin_online_resize(core_state, running, old, new)
        steps = [VhdStep(VhdAction.RESIZE, new)]
        return refusal or jobs.begin(core_state, "resized", steps, [VhdChange(old, new)])

    def result(self, state: CoreState) -> dict[str, Any]:
        return vhds.describe(state, self.body.path)


def _check_free_to_resize(state: CoreState, disk: VmDisk, running: VmRow | None) -> Declined | None:
    if running is None:
        return dependents.check_changeable(state, disk, "resized")
    index = running.spec.disks.index(disk)
    slot = slots.hard_drives(running.spec, running.settings)[index].slot
    obstacle = hot_plug.slot_obstacle(slot)
    lab_obstacle = hot_plug.workload_obstacle(running, index)
    if not is_vhdx(disk.path):
        obstacle = "Only a VHDX can be resized while its VM runs"
    subject = f"{disk.volume}/{disk.path}"
    return (
        hot_plug.check(state, running, subject, Feature.ONLINE_RESIZE, obstacle, lab_obstacle)
        or preconditions.check_not_checkpointed(running, disk)
        or dependents.check_changeable(state, disk, "resized", by_vm=running.name)
        or files.check_node_access(state, running.owner, running.spec)
    )


def _check_resizable(old: VmDisk, new: VmDisk) -> Declined | None:
    if old.parents:
        problem = "has the size of its parent: merge or convert it first"
    elif new.size_bytes >= old.size_bytes:
        return None
    elif not is_vhdx(old.path):
        problem = "cannot shrink, because it is a VHD: convert it to a dynamic VHDX first"
    elif old.kind is VhdKind.FIXED:
        problem = "cannot shrink, because it is fixed: convert it to a dynamic disk first"
    else:
        return None
    return Declined(
        ErrorCode.BAD_DISK_SIZE,
        f"{old.volume}/{old.path} {problem}.",
        is_lab_limit=is_vhdx(old.path),
    )


@dataclass(frozen=True, slots=True)
class CompactVhd(Request):
    path: str


class CompactVhdPlan(jobs.JobPlan[CompactVhd]):
    """Optimize-VHD: give back the space of the blocks that hold only zeros."""

    def prepare(self, core_state: CoreState) -> WriteSet | Declined:
        located = vhds.find_disk(core_state, self.body.path)
        if isinstance(located, Declined):
            return located
        disk = located[1].disk
        if disk.kind is VhdKind.FIXED:
            message = (
                f"{disk.volume}/{disk.path} cannot be compacted, because it is fixed: convert it "
                "to a dynamic disk instead."
            )
            return Declined(ErrorCode.FIXED_DISK, message)
        return dependents.check_changeable(core_state, disk, "compacted") or jobs.begin(
            core_state, "compacted", [VhdStep(VhdAction.COMPACT, disk)], changes=[]
        )

    def result(self, state: CoreState) -> dict[str, Any]:
        return vhds.describe(state, self.body.path)


@dataclass(frozen=True, slots=True)
class MergeVhd(Request):
    """`into` is a disk further down the chain; empty for the parent."""

    path: str
    into: str = ""


class MergeVhdPlan(jobs.JobPlan[MergeVhd]):
    """Merge-VHD: merge a differencing disk, and those between, into a disk below it.

    The merged files are deleted. A VM that had the first gets the destination in its place.
    """

    def prepare(self, core_state: CoreState) -> WriteSet | Declined:
        located = vhds.find_disk(core_state, self.body.path)
        if isinstance(located, Declined):
            return located
        top = located[1]
        layers = self._layers(core_state, top.disk)
        if isinstance(layers, Declined):
            return layers
        if refusal := dependents.check_changeable(core_state, top.disk, "merged"):
            return refusal
        for child, layer in itertools.pairwise(layers):
            is_kept = layer is layers[-1] and top.vm is None
            if refusal := _check_merge_target(core_state, layer, child, is_kept):
                return refusal
        # The first step names the whole chain, so the row stays small if the others do not.
        between = [replace(layer, parents=layer.parents[:1]) for layer in layers[1:-1]]
        steps = [VhdStep(VhdAction.MERGE, layer) for layer in (top.disk, *between)]
        changes = [VhdChange(layer, None) for layer in between]
        changes.append(VhdChange(top.disk, layers[-1] if top.vm else None))
        return jobs.begin(core_state, "merged into its parent", steps, changes)

    def _layers(self, state: CoreState, top: VmDisk) -> tuple[VmDisk, ...] | Declined:
        """Return the chain from `top` to the destination."""
        name, chain = f"{top.volume}/{top.path}", top.chain
        if not top.parents:
            return Declined(ErrorCode.BAD_PARENT, f"{name} has no parent to be merged into.")
        if not self.body.into:
            return chain[:2]
        located = vhds.find_disk(state, self.body.into)
        if isinstance(located, Declined):
            return located
        below = [(layer.volume, layer.path) for layer in chain[1 : MERGED_MAX + 1]]
        if (wanted := (located[0].volume, located[1].path)) in below:
            return chain[: below.index(wanted) + 2]
        known = ", ".join("/".join(layer) for layer in below)
        message = f"{name} cannot be merged into {'/'.join(wanted)}: name one of {known}."
        return Declined(ErrorCode.BAD_PARENT, message)

    def result(self, state: CoreState) -> dict[str, Any]:
        return {"path": self.body.path}


def _check_merge_target(
    state: CoreState, layer: VmDisk, child: VmDisk, may_be_attached: bool
) -> Declined | None:
    vhd = usage.vhd_at(state, layer.volume, layer.path)
    if vhd is None:
        return chains.missing_parent(layer)
    if vhd.vm and not may_be_attached and len(dependents.children(state, layer)) <= 1:
        return vhds.still_attached(state, vhd)
    return dependents.check_changeable(state, layer, "changed by a merge", merged_child=child)


@dataclass(frozen=True, slots=True)
class SetVhdParent(Request):
    path: str
    parent: str


class SetVhdParentPlan(jobs.JobPlan[SetVhdParent]):
    """Set-VHD -ParentPath: reconnect a differencing disk. The node checks the parent's identity."""

    def prepare(self, core_state: CoreState) -> WriteSet | Declined:
        located = vhds.find_disk(core_state, self.body.path)
        if isinstance(located, Declined):
            return located
        old = located[1].disk
        if old.kind is not VhdKind.DIFFERENCING:
            message = f"{old.volume}/{old.path} is a {old.kind} disk, which has no parent."
            return Declined(ErrorCode.BAD_PARENT, message)
        if refusal := dependents.check_changeable(
            core_state, located[1].disk, "given another parent"
        ):
            return refusal
        new = chains.new_child(core_state, self.body.parent, old.volume, old.path, old.size_bytes)
        if isinstance(new, Declined):
            return new
        steps = [VhdStep(VhdAction.SET_PARENT, new)]
        return jobs.begin(core_state, "given a new parent", steps, [VhdChange(old, new)])

    def result(self, state: CoreState) -> dict[str, Any]:
        return vhds.describe(state, self.body.path)


@dataclass(frozen=True, slots=True)
class ConvertVhd(Request):
    """Without `kind`, the copy has that of the original; dynamic if that is differencing."""

    path: str
    to: str
    kind: VhdKind | None = None
    is_base: bool = False


class ConvertVhdPlan(jobs.JobPlan[ConvertVhd]):
    """Convert-VHD: copy a disk, with the data of its parents, to a new fixed or dynamic one."""

    def prepare(self, core_state: CoreState) -> WriteSet | Declined:
        original = rescue.find_source(core_state, self.body.path, is_base=self.body.is_base)
        if isinstance(original, Declined):
            return original
        parsed = vhds.parse_new_path(core_state, self.body.to)
        if isinstance(parsed, Declined):
            return parsed
        (row, path), (disk, source) = parsed, original
        kind = self.body.kind or (VhdKind.DYNAMIC if disk.parents else disk.kind)
        new = VmDisk(row.volume, path, source.size_bytes, kind=kind)
        steps = [VhdStep(VhdAction.COPY, new, source)]
        return vhds.check_new_file(core_state, row, new) or jobs.begin(
            core_state, "created as a copy", steps, [VhdChange(None, new)]
        )

    def result(self, state: CoreState) -> dict[str, Any]:
        return vhds.describe(state, self.body.to)

"""Records the end of a checkpoint job: the row takes the tree that the node found."""

from dataclasses import dataclass, replace

from coordinator.eventlog import checkpoints as entries
from coordinator.eventlog import reconciliation
from coordinator.eventlog.entries import LogEntry
from coordinator.groups.ownership import Puts, group_puts
from coordinator.networks import mac_addresses
from coordinator.storage.vm import vhds
from coordinator.storage.vm.moves import with_created_disks
from coordinator.store.checkpoint_rows import Checkpoints, EndedJob, Worker
from coordinator.store.indexes import top_key
from coordinator.store.rows import VmRow, vm_key
from coordinator.txn.state import CoreState
from coordinator.txn.writer import InternalPlan, VmControl, WriteSet
from coordinator.vms.checkpoints import configuration, workers
from protocol.checkpoints.jobs import FIRST_ATTEMPT, PREPARATION, Job, JobKind
from protocol.checkpoints.tree import NO_TREE, Tree
from protocol.messages.checkpoints import CheckpointJobEnded
from protocol.names import NodeName, SavedState, VmName
from protocol.naming import file_key, same_file

RETRY_S = 30.0
IN_DOUBT = "the change may have been made, which the list of checkpoints shows once it can be read"


def with_tree(vm: VmRow, tree: Tree) -> VmRow:
    if not vm.spec.home and tree.is_empty and not tree.discarded:
        tree = NO_TREE  # as a volume will have it after a storage move
    held = replace(vm.checkpoints, tree=tree, is_stale=False)
    return replace(vm, spec=replace(vm.spec, has_layers=bool(tree.layers)), checkpoints=held)


def with_imported_tree(vm: VmRow, tree: Tree, copier: NodeName) -> VmRow:
    """Return the row of an imported VM. If it has no home, the copier has all its memory."""
    node = NodeName("") if vm.spec.home else copier
    checkpoints = tuple(
        replace(
            checkpoint, spec=replace(checkpoint.spec, saved=saved and replace(saved, node=node))
        )
        for checkpoint in tree.checkpoints
        for saved in [checkpoint.spec.saved]
    )
    return with_tree(vm, replace(tree, checkpoints=checkpoints))


@dataclass(frozen=True, slots=True)
class RecordJobEnded(InternalPlan):
    report: CheckpointJobEnded

    def prepare(self, core_state: CoreState) -> WriteSet | None:
        report, vm = self.report, core_state.cache.vms.get(self.report.vm)
        if vm is None or (job := vm.checkpoints.job) is None:
            return None
        worker, named = vm.checkpoints.worker, (report.job, report.attempt, report.incarnation)
        if worker is None or (job.number, worker.attempt, worker.incarnation) != named:
            return None
        row = vm if report.tree is None else with_tree(vm, report.tree)
        if worker.attempt == PREPARATION and not report.reason:
            return workers.write(core_state, _prepared(row, job, worker))
        is_committed = row.checkpoints.tree.revision == job.number
        if self._has_outdated_saved_state(vm, job):
            row = replace(row, spec=replace(row.spec, saved=None))
        changes = self._changes(vm, row, job) if report.reason else ""
        ended = EndedJob(job.number, job.kind, job.subject_id, report.reason, changes)
        row = replace(row, checkpoints=self._closed(core_state, row, ended))
        puts = Puts()
        if is_committed and job.kind is JobKind.CREATE:
            row = replace(row, spec=with_created_disks(row.spec))
        elif is_committed and job.kind is JobKind.APPLY:
            row, puts = self._applied(core_state, row, job, worker)
        deletes: tuple[str, ...] = ()
        if job.kind is not JobKind.APPLY:  # an apply gives the VM exactly the checkpoint's disks
            row, deletes = _with_layered_disks(core_state, row)
        return WriteSet(
            puts=((vm_key(vm.name), row.data()), *puts),
            deletes=deletes,
            log_entries=tuple(self._log_entries(vm, row, job, ended)),
        )

    def _has_outdated_saved_state(self, vm: VmRow, job: Job) -> bool:
        saved, before, after = vm.spec.saved, vm.checkpoints.tree, self.report.tree
        if saved is None or after is None:
            return False
        is_apply = job.kind is JobKind.APPLY
        if after.applied_epoch != before.applied_epoch or (
            is_apply and after.revision == job.number
        ):
            return saved.epoch < after.applied_epoch or vm.epoch == after.applied_epoch
        # Agents up to 0.2.0 remove the saved state before they commit.
        return is_apply and after.revision == job.base and not self.report.is_unchanged

    def _changes(self, old: VmRow, new: VmRow, job: Job) -> str:
        """Return what a job that has failed did change."""
        if new.checkpoints.tree.revision == job.number:
            if job.kind is JobKind.DELETE:
                return "the deletion is done, but the merge of the disks is not, and is tried again"
            if job.kind is JobKind.APPLY and job.subject.spec.saved and not self.report.is_saved:
                return (
                    "the VM has the checkpoint's disks and settings, but is off without its memory"
                )
            return "the change is made, but files that are no longer needed are left"
        if self.report.tree is None and not self.report.is_unchanged:
            return "" if job.kind is JobKind.EXPORT else IN_DOUBT
        if old.checkpoints.turns_off:
            return "the VM was turned off, and restarts from its unchanged disks"
        return "" if old.spec.saved == new.spec.saved else "the VM's saved state was discarded"

    def _closed(self, state: CoreState, vm: VmRow, ended: EndedJob) -> Checkpoints:
        held, is_merge = vm.checkpoints, ended.kind is JobKind.MERGE
        failure = ended.reason if is_merge or held.tree.revision == ended.number else ""
        return Checkpoints(
            held.tree,
            last=held.last if is_merge else ended,
            is_stale=self.report.tree is None and bool(vm.spec.home),
            retry_at=state.steady + RETRY_S if failure or (is_merge and held.is_cancelled) else 0.0,
            failure=failure,
        )

    def _applied(self, state: CoreState, vm: VmRow, job: Job, worker: Worker) -> tuple[VmRow, Puts]:
        """Give the VM the checkpoint's configuration and memory. Later disks are detached."""
        later = configuration.later_disks(vm.spec, job.subject)
        puts = [put for disk in later for put in vhds.detach_puts(state, vm, disk)]
        spec = configuration.applied_spec(vm.spec, job.subject)
        # An imported copy's checkpoints have the addresses of its original.
        spec = mac_addresses.without_taken(state, vm.name, spec)
        if self.report.is_saved and vm.epoch == worker.epoch:
            node = NodeName("") if spec.home else worker.node
            spec = replace(spec, saved=SavedState(vm.epoch, node))
            vm = replace(vm, owner=node or vm.owner, carried_steps=None)
        has_memory = self.report.is_saved if self.report.reason else bool(job.subject.spec.saved)
        resumes = vm.should_run and has_memory
        vm = replace(vm, on=resumes, failed="", waiting="")
        if vm.on and vm.clustered:
            puts += group_puts(state, replace(state.cache.group(vm.name), move_to=vm.owner))
        settings = configuration.applied_settings(vm, job.subject)
        return replace(vm, spec=spec, settings=settings, assigned_bytes=0), puts

    def _log_entries(self, old: VmRow, new: VmRow, job: Job, ended: EndedJob) -> list[LogEntry]:
        before, after = old.checkpoints.tree, new.checkpoints.tree
        log_entries = [] if job.kind is JobKind.MERGE else [entries.job_ended(old.name, job, ended)]
        if job.kind is JobKind.APPLY and after.revision == job.number and new.spec.disks:
            step_s = dict(old.checkpoint_clock_steps).get(job.subject.id, 0.0)
            taken_at = job.subject.created_at - step_s
            log_entries.insert(0, entries.disks_reverted(old.name, job, taken_at))
        if after.revision not in (before.revision, job.number):
            log_entries.append(
                reconciliation.vm_corrected(old.name, "its checkpoints have changed")
            )
        if job.kind is JobKind.MERGE or (
            job.kind is JobKind.DELETE and after.revision == job.number
        ):
            if self.report.reason:
                if job.kind is JobKind.DELETE or _has_merge_work(before) or _has_merge_work(after):
                    log_entries.append(entries.merge_failed(old.name, self.report.reason))
            elif len(after.layers) < len(before.layers) and not new.checkpoints.needs_cleanup:
                log_entries.append(entries.merged(old.name))
        return log_entries

    def follow_up(self, state: CoreState, vms: VmControl) -> None:
        vms.reconcile_vm(self.report.vm)


@dataclass(frozen=True, slots=True)
class AbandonJob(InternalPlan):
    """End a job whose files no node can reach. Their tree is read again if they come back."""

    vm: VmName

    def prepare(self, core_state: CoreState) -> WriteSet | None:
        vm = core_state.cache.vms.get(self.vm)
        if vm is None or not (reason := workers.abandon_reason(core_state, vm)):
            return None
        held, job = vm.checkpoints, vm.checkpoints.job
        assert job is not None, vm.name
        changes = "the VM was turned off" if held.turns_off else ""
        if vm.spec.home and job.kind is not JobKind.EXPORT:
            changes = IN_DOUBT
        ended = EndedJob(job.number, job.kind, job.subject_id, reason, changes)
        is_merge = job.kind is JobKind.MERGE
        closed = Checkpoints(
            held.tree,
            last=held.last if is_merge else ended,
            is_stale=bool(vm.spec.home),
            failure=reason if vm.spec.home else "",
        )
        log_entries = []
        if not is_merge:
            log_entries.append(entries.job_ended(vm.name, job, ended))
        elif _has_merge_work(held.tree):
            log_entries.append(entries.merge_failed(vm.name, reason))
        write_set = workers.write(core_state, replace(vm, checkpoints=closed))
        return replace(write_set, log_entries=tuple(log_entries))

    def follow_up(self, state: CoreState, vms: VmControl) -> None:
        vms.reconcile_vm(self.vm)


def _has_merge_work(tree: Tree) -> bool:
    """A MERGE job may have nothing to merge, and only read the tree again after a failed job."""
    return bool(tree.discarded or (tree.layers and tree.next_cleanup()))


def _prepared(vm: VmRow, job: Job, worker: Worker) -> VmRow:
    """Return the row once an apply has built its files. A cancelled one removes them again."""
    if not vm.checkpoints.is_cancelled:
        return workers.turned_off_for(vm, job)
    worker = replace(worker, attempt=FIRST_ATTEMPT + 1)
    return replace(vm, checkpoints=replace(vm.checkpoints, worker=worker))


def _with_layered_disks(state: CoreState, vm: VmRow) -> tuple[VmRow, tuple[str, ...]]:
    """Attach the bases of layers that a restored database has as detached, with their keys.

    A running VM takes them at its next job while it is off.
    """
    attached, keys = {file_key(disk.path) for disk in vm.spec.disks}, []
    for path in dict.fromkeys(layer.disk for layer in vm.checkpoints.tree.layers):
        near = state.cache.detached_index.by_top[top_key(path)]
        matches = [
            vhd for vhd in near if same_file(vhd.path, path) and vhd.disk in state.cache.disks
        ]
        if file_key(path) not in attached and len(matches) == 1 and not vm.live:
            disk = vhds.as_attached(state, state.cache.disks[matches[0].disk], matches[0])
            vm = replace(vm, spec=replace(vm.spec, disks=(*vm.spec.disks, disk)))
            keys.append(matches[0].key)
    return vm, tuple(keys)


@dataclass(frozen=True, slots=True)
class ForgetDiscarded(InternalPlan):
    """Record that the nodes were told to remove this memory of a VM without a home."""

    vm: VmName
    ids: tuple[int, ...]

    def prepare(self, core_state: CoreState) -> WriteSet | None:
        vm = core_state.cache.vms.get(self.vm)
        if vm is None or vm.checkpoints.tree.discarded != self.ids:
            return None
        row = with_tree(vm, replace(vm.checkpoints.tree, discarded=()))
        return WriteSet(puts=((vm_key(vm.name), row.data()),))

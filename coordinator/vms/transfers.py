"""Plans that start and end VM exports and imports.

The files are copied to or from a folder outside the cluster. The VM stays off or saved meanwhile.
"""

from dataclasses import dataclass, replace
from typing import Any

from coordinator import preconditions
from coordinator.eventlog import entries
from coordinator.events import RequestId
from coordinator.groups.processors import with_host_processor
from coordinator.requests import Declined, Request
from coordinator.storage.vm import delete_cleanup, move_cleanup, requirements
from coordinator.storage.vm.moves import with_created_disks
from coordinator.store.group_rows import group_key
from coordinator.store.rows import VmRow, vm_key
from coordinator.store.transfer_rows import Transfer
from coordinator.txn.operation import Operation
from coordinator.txn.state import CoreState
from coordinator.txn.writer import RequestPlan, WriteSet
from coordinator.vms import vm_checks
from coordinator.vms.checkpoints.endings import with_imported_tree
from coordinator.vms.create_request import CreateVm
from coordinator.vms.lifecycle import CreateVmPlan
from protocol.checkpoints.tree import Tree
from protocol.error_codes import ErrorCode
from protocol.names import NO_VOLUME, Epoch, NodeName, Outcome, SavedState, VmName
from protocol.processors import find_exported
from protocol.remedies import Action


@dataclass(frozen=True, slots=True)
class CancelTransfer(Request):
    """Cancel a running export or import."""

    vm: VmName


def _answer(state: CoreState, vm: VmName) -> dict[str, Any]:
    row = state.cache.vms.get(vm)
    return {"vm": vm, "transfer": 0 if row is None or row.transfer is None else row.transfer.number}


@dataclass(frozen=True, slots=True)
class ExportVm(Request):
    """Copy a VM's files to a new folder inside `folder`, a path on the node."""

    vm: VmName
    folder: str


class ExportVmPlan(Operation[ExportVm]):
    """Start copying all files of a VM that is off to a new folder."""

    def prepare(self, core_state: CoreState) -> WriteSet | Declined:
        vm = core_state.cache.vms.get(self.body.vm)
        if vm is None:
            return preconditions.unknown_vm(core_state, self.body.vm)
        if not vm.is_off:
            message = f"VM {vm.name} is not off: save it or stop it, then export it."
            save = preconditions.vm_remedy(vm, Action.SAVE_VM)
            remedies = (save, *preconditions.ways_to_turn_off(vm)) if vm.is_started else ()
            return Declined(ErrorCode.VM_ON, message, remedies=remedies)
        if refusal := preconditions.check_vm_idle(
            core_state, vm
        ) or requirements.check_no_missing_disks(vm):
            return refusal
        if refusal := preconditions.check_no_disk_job(core_state, vm):
            return refusal
        agent = requirements.choose_copier(core_state, vm)
        if isinstance(agent, Declined):
            return agent
        if refusal := preconditions.check_checkpoints_reached(vm, agent.node):
            return refusal
        log_entry = entries.transfer_started(vm.name, agent.node, self.body.folder, False)
        row = replace(
            vm,
            on=False,
            transfer=Transfer(
                number=requirements.next_transfer_number(core_state),
                folder=self.body.folder,
                inwards=False,
                node=agent.node,
                incarnation=agent.incarnation,
                asked_at=core_state.steady,
            ),
        )
        return WriteSet(puts=((vm_key(vm.name), row.data()),), log_entries=(log_entry,))

    def answer(self, state: CoreState) -> dict[str, Any]:
        return _answer(state, self.body.vm)


@dataclass(frozen=True, slots=True)
class ImportVm(Request):
    """Create a VM from an export folder.

    If `saved` is set, the VM resumes from the state saved at that epoch, with its original
    `processor`.
    """

    create: CreateVm
    folder: str
    processor: str = ""
    saved: Epoch | None = None


class ImportVmPlan(Operation[ImportVm]):
    """Create a VM from the files in `folder`. `saved` is the epoch of its saved state, if any."""

    def prepare(self, core_state: CoreState) -> WriteSet | Declined:
        if self.body.create.attach or self.body.create.parents:
            message = "An import brings its own virtual disks: attach others afterwards."
            return Declined(ErrorCode.BAD_PATH, message)
        remedy = "rename or delete that VM, or import a copy with Import-VM -Copy -GenerateNewId"
        if refusal := vm_checks.check_name_free(core_state, self.body.create.vm, remedy=remedy):
            # Windows takes a second VM of the same name, but not of the same Id.
            return replace(refusal, is_lab_limit=False)
        creation = CreateVmPlan(self.request, replace(self.body.create, start=False))
        write_set = creation.prepare_rows(core_state)
        if isinstance(write_set, Declined):
            return write_set
        key = vm_key(self.body.create.vm)
        created = VmRow.read(dict(write_set.puts)[key])
        row = self._with_saved_state(created)
        row = replace(row, spec=replace(row.spec, import_id=int(core_state.steady * 1000)))
        agent = requirements.choose_copier(core_state, row)
        if isinstance(agent, Declined):
            return agent
        row = replace(
            row,
            owner=agent.node,
            transfer=Transfer(
                number=requirements.next_transfer_number(core_state),
                folder=self.body.folder,
                inwards=True,
                node=agent.node,
                incarnation=agent.incarnation,
                asked_at=core_state.steady,
            ),
        )
        puts = tuple((k, row.data() if k == key else value) for k, value in write_set.puts)
        log_entry = entries.transfer_started(row.name, agent.node, self.body.folder, True)
        return replace(write_set, puts=puts, log_entries=(*write_set.log_entries, log_entry))

    def _with_saved_state(self, row: VmRow) -> VmRow:
        """Attach the imported saved state, with the processor that it was saved on."""
        given = find_exported(self.body.processor)
        if self.body.saved is None:
            return row
        spec = row.spec if given is None else with_host_processor(row.spec, given)
        node = NodeName("") if spec.home else row.owner
        spec = replace(spec, saved=SavedState(self.body.saved, node))
        return replace(row, spec=spec, carried_steps=None)

    def answer(self, state: CoreState) -> dict[str, Any]:
        return _answer(state, self.body.create.vm)


@dataclass(frozen=True, slots=True)
class EndTransfer(RequestPlan):
    """End a transfer, or the open one if `number` is None. A failed import deletes its VM."""

    vm: VmName
    number: int | None
    reason: str = ""
    cancelled: bool = False
    request: RequestId | None = None
    tree: Tree | None = None
    export_id: str = ""

    def prepare(self, core_state: CoreState) -> WriteSet | Declined | None:
        vm = core_state.cache.vms.get(self.vm)
        transfer = None if vm is None else vm.transfer
        if vm is None or transfer is None or not self._can_end(transfer):
            return None if self.request is None else self._no_transfer()
        if self.number not in (None, transfer.number):
            return None
        done = Outcome.CANCELLED if self.cancelled else Outcome.FAILED
        ended = replace(
            transfer,
            outcome=done if self.reason else Outcome.COMPLETED,
            reason=self.reason,
            ended_at=core_state.steady,
        )
        log_entry = entries.transfer_ended(
            vm.name, transfer.node, transfer.folder, transfer.inwards, self.reason, self.export_id
        )
        if transfer.inwards and self.reason:
            if not transfer.target_was_free:  # files there may be another's
                vm = replace(vm, spec=replace(vm.spec, home=NO_VOLUME, disks=()))
            created = tuple(
                path
                for volume in vm.spec.own_volumes
                for path in move_cleanup.own_paths(vm.folder, vm.spec, volume)
            )
            puts = tuple(delete_cleanup.removal_puts(core_state, vm, only=created))
            group = (group_key(vm.name),) if vm.name in core_state.cache.groups else ()
            return WriteSet(puts=puts, deletes=(vm_key(vm.name), *group), log_entries=(log_entry,))
        vm = vm if self.tree is None else with_imported_tree(vm, self.tree, transfer.node)
        spec = with_created_disks(vm.spec) if transfer.inwards else vm.spec
        puts = ((vm_key(vm.name), replace(vm, spec=spec, transfer=ended).data()),)
        return WriteSet(puts=puts, log_entries=(log_entry,))

    def _can_end(self, transfer: Transfer) -> bool:
        """A node commits an export itself, and may have done so before a cancel reached it."""
        return transfer.is_open or (
            transfer.outcome is Outcome.CANCELLED and not transfer.inwards and not self.reason
        )

    def _no_transfer(self) -> Declined:
        message = f"VM {self.vm} is not being exported or imported: there is nothing to cancel."
        return Declined(ErrorCode.NO_TRANSFER, message)

    def answer(self, state: CoreState) -> dict[str, Any]:
        return _answer(state, self.vm)

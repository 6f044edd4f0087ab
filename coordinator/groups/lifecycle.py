"""VM lifecycle plans: create, delete, start and stop. Each is a single transaction."""

from dataclasses import dataclass, replace

from coordinator import preconditions
from coordinator.eventlog import entries
from coordinator.events import RequestId
from coordinator.groups import create_on_disk, processors, vm_checks
from coordinator.groups.ownership import (
    assign_owner,
    choose_node,
    group_puts,
    mark_placed,
    nodes_cleaning_up,
    unplaced_reason,
)
from coordinator.groups.placement import free_bytes
from coordinator.groups.restarting import reset_failures
from coordinator.networks.vm_addresses import with_address
from coordinator.requests import CreateVm, Declined
from coordinator.storage.vm import delete_cleanup, files, namesakes, requirements
from coordinator.storage.volumes.placement import assign_volume
from coordinator.store.disk_rows import disk_key
from coordinator.store.group_rows import GroupRow, group_key
from coordinator.store.rows import VIEW, VmRow, node_key, vm_key
from coordinator.store.tombstones import DeletedRow, deleted_key
from coordinator.txn.state import CoreState
from coordinator.txn.writer import RequestPlan, WriteSet
from protocol.names import VmName


def no_cluster() -> Declined:
    message = "There is no cluster yet: form one first."
    return Declined(409, "no-cluster", message)


def clear_persistent_state(group: GroupRow) -> GroupRow:
    """Remove any explicit PersistentState, which a start or stop sets implicitly."""
    kept = tuple(pair for pair in group.settings if pair[0] != "PersistentState")
    return replace(group, settings=kept)


def _group_keys(state: CoreState, vm: VmName) -> tuple[str, ...]:
    return (group_key(vm),) if vm in state.cache.groups else ()


def _check_tombstones(state: CoreState, vm: VmName) -> Declined | None:
    for earlier in namesakes.tombstones(state, vm):
        if refusal := delete_cleanup.check_name_reusable(state, earlier):
            return refusal
    return None


@dataclass(frozen=True, slots=True)
class Create(RequestPlan):
    """Create a VM with its group and two resources, and optionally start it."""

    request: RequestId
    body: CreateVm

    def prepare(self, core_state: CoreState) -> WriteSet | Declined:
        body = self.body
        if core_state.cache.cluster is None:
            return no_cluster()
        if refusal := vm_checks.check_vm_name(body.vm):
            return refusal
        if refusal := vm_checks.check_name_free(core_state, body.vm):
            return refusal
        if refusal := vm_checks.check_spec(core_state, body.spec) or files.check_location(body):
            return refusal
        spec = with_address(core_state, body.spec)
        if isinstance(spec, Declined):
            return spec
        body = replace(body, spec=spec)
        if body.disk:
            return self._on_disk(core_state, body)
        spec = body.spec if body.local else assign_volume(core_state, body.spec)
        if isinstance(spec, Declined):
            return spec
        body = replace(body, spec=spec)
        node = vm_checks.node_for_new_vm(core_state, body)
        if isinstance(node, Declined):
            return node
        previous = core_state.cache.deleted.get(body.vm)
        if refusal := _check_tombstones(core_state, body.vm):
            return refusal
        # Nodes reject epochs they have seen, including those of a deleted VM with the same name.
        epoch = namesakes.highest_epoch(core_state, body.vm)
        row = VmRow(body.vm, body.spec, owner=node, epoch=epoch)
        log_entries = [entries.group_created(body.vm, node)]
        if body.start:
            row = assign_owner(core_state, row, node)
            log_entries.append(entries.group_coming_online(body.vm, node, row.epoch))
        return WriteSet(
            read_set=(VIEW, node_key(node), *requirements.keys_for(core_state, row.spec)),
            puts=((vm_key(body.vm), row.data()),),
            deletes=() if previous is None else (deleted_key(body.vm),),
            log_entries=tuple(log_entries),
        )

    def _on_disk(self, state: CoreState, body: CreateVm) -> WriteSet | Declined:
        """Create the VM on a disk from Available Storage. It starts once the disk is online."""
        disk = create_on_disk.resolve_disk(state, body)
        if isinstance(disk, Declined):
            return disk
        node = create_on_disk.choose_node(state, body, disk)
        if isinstance(node, Declined):
            return node
        previous = state.cache.deleted.get(body.vm)
        if refusal := _check_tombstones(state, body.vm):
            return refusal
        epoch = namesakes.highest_epoch(state, body.vm)
        spec = create_on_disk.spec_on_disk(body.spec, disk)
        row = VmRow(body.vm, spec, owner=node, epoch=epoch, on=body.start)
        taken = create_on_disk.assign_to_group(state, disk, node)
        group = replace(state.cache.group(body.vm), move_to=node if body.start else None)
        log_entries = (
            entries.group_created(body.vm, node),
            entries.disk_joined_group(disk.name, body.vm),
        )
        return WriteSet(
            read_set=(VIEW, node_key(node)),
            puts=(
                (vm_key(body.vm), row.data()),
                (disk_key(disk.id), taken.data()),
                *group_puts(state, group),
            ),
            deletes=() if previous is None else (deleted_key(body.vm),),
            log_entries=log_entries,
        )


@dataclass(frozen=True, slots=True)
class Remove(RequestPlan):
    """Delete a VM that is off, and its group. Its files are removed afterwards."""

    request: RequestId
    vm: VmName

    def prepare(self, core_state: CoreState) -> WriteSet | Declined:
        vm = core_state.cache.vms.get(self.vm)
        if vm is None:
            return preconditions.unknown_vm(core_state, self.vm)
        if (vm.on and not vm.failed) or vm.live:
            message = f"VM {vm.name} is not off: stop it and wait until it is Offline."
            return Declined(409, "vm-on", message)
        if refusal := preconditions.check_vm_idle(vm):
            return refusal
        if vm.spec.saved is not None and vm.spec.saved.node:
            message = f"Node {vm.owner} has the saved state of VM {vm.name}: discard it first."
            return Declined(409, "vm-saved", message)
        log_entry = entries.group_deleted(vm.name, vm.owner)
        epoch = namesakes.highest_epoch(core_state, vm.name)
        tombstone = DeletedRow(vm.name, epoch, delete_cleanup.disks_of(core_state, vm.spec))
        return WriteSet(
            puts=((deleted_key(vm.name), tombstone.data()),),
            deletes=(vm_key(vm.name), *_group_keys(core_state, vm.name)),
            log_entries=(log_entry,),
        )


@dataclass(frozen=True, slots=True)
class TurnOn(RequestPlan):
    """Start a VM on its current owner if possible, otherwise on a node chosen by placement."""

    request: RequestId
    vm: VmName

    def prepare(self, core_state: CoreState) -> WriteSet | Declined:
        vm = core_state.cache.vms.get(self.vm)
        if vm is None:
            return preconditions.unknown_vm(core_state, self.vm)
        if vm.on and not vm.failed:
            message = f"VM {vm.name} is already on."
            return Declined(409, "vm-on", message)
        if refusal := preconditions.check_no_transfer(vm):
            return refusal
        wanted = replace(vm, on=True, failed="", waiting="")
        group = clear_persistent_state(reset_failures(core_state.cache.group(vm.name)))
        if vm.live:
            # It is still stopping, and restarts once it has stopped.
            return WriteSet(puts=((vm_key(vm.name), wanted.data()), *group_puts(core_state, group)))
        busy = vm.owner in nodes_cleaning_up(core_state, vm.name)
        stays = not busy and vm_checks.check_accepts_vms(core_state, vm.owner) is None
        owner_fits = (
            stays and free_bytes(core_state, vm.owner) >= 0 and group.is_possible_owner(vm.owner)
        )
        owner_fits = owner_fits and requirements.may_run(core_state, vm.owner, vm.spec)
        owner_fits = owner_fits and processors.fits(core_state, vm.owner, vm)
        node = vm.owner if owner_fits else choose_node(core_state, wanted)
        if node is None and (refusal := processors.check_saved(core_state, vm)):
            return refusal
        if node is None:
            message = (
                f"VM {vm.name} cannot start: {unplaced_reason(core_state, vm)}. Free up resources "
                "or add a node."
            )
            storage_blocked = vm.spec.volumes and (
                requirements.start_blocker(core_state, vm.spec)
                or not any(
                    requirements.has_access(core_state, n, vm.spec) for n in core_state.cache.nodes
                )
            )
            return Declined(409, "volume-offline" if storage_blocked else "no-memory", message)
        row = assign_owner(core_state, wanted, node)
        log_entry = entries.group_coming_online(vm.name, node, row.epoch)
        puts = (
            (vm_key(vm.name), row.data()),
            *group_puts(core_state, mark_placed(core_state, group)),
        )
        read_set = (VIEW, *requirements.keys_for(core_state, vm.spec))
        return WriteSet(read_set=read_set, puts=puts, log_entries=(log_entry,))


@dataclass(frozen=True, slots=True)
class TurnOff(RequestPlan):
    """Set the desired state to off. The stop command is repeated until the owner confirms."""

    request: RequestId
    vm: VmName

    def prepare(self, core_state: CoreState) -> WriteSet | Declined:
        vm = core_state.cache.vms.get(self.vm)
        if vm is None:
            return preconditions.unknown_vm(core_state, self.vm)
        if not vm.on and not (vm.live and vm.saves):
            message = f"VM {vm.name} is already off or stopping."
            return Declined(409, "vm-off", message)
        if refusal := preconditions.check_vm_idle(vm):
            return refusal
        row = replace(vm, on=False, failed="", waiting="", saves=False)
        log_entry = entries.group_going_offline(vm.name, vm.owner, vm.epoch)
        group = replace(
            clear_persistent_state(core_state.cache.group(vm.name)), move_to=None, retry_at=None
        )
        return WriteSet(
            puts=((vm_key(vm.name), row.data()), *group_puts(core_state, group)),
            log_entries=(log_entry,),
        )


@dataclass(frozen=True, slots=True)
class SetProcessorCompatibility(RequestPlan):
    """Set processor compatibility mode, which takes effect at the next start."""

    request: RequestId
    vm: VmName
    compatible: bool

    def prepare(self, core_state: CoreState) -> WriteSet | Declined:
        vm = core_state.cache.vms.get(self.vm)
        if vm is None:
            return preconditions.unknown_vm(core_state, self.vm)
        if (vm.on and not vm.failed) or vm.live:
            message = (
                f"VM {vm.name} is not off: stop it before changing its processor compatibility."
            )
            return Declined(409, "vm-on", message)
        if vm.spec.saved is not None:
            message = (
                f"VM {vm.name} is saved and must resume with the same processor features: start "
                "and stop it, or discard its saved state."
            )
            return Declined(409, "vm-saved", message)
        if refusal := preconditions.check_no_transfer(vm):
            return refusal
        row = replace(vm, spec=replace(vm.spec, compatible=self.compatible))
        change = f"compatible = {'on' if self.compatible else 'off'}"
        log_entry = entries.group_configured(vm.name, f"VM {vm.name}", change)
        return WriteSet(puts=((vm_key(vm.name), row.data()),), log_entries=(log_entry,))

    def answer(self, state: CoreState) -> dict[str, object]:
        return {"vm": self.vm}

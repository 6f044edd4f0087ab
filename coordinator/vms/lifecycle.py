"""VM lifecycle plans: create, delete, start and stop. Each is a single transaction."""

from dataclasses import dataclass, replace
from typing import Protocol, TypeVar

from coordinator import preconditions, unemulated
from coordinator.drives import firmware
from coordinator.eventlog import entries
from coordinator.eventlog import placement as rule_entries
from coordinator.groups import dynamic_memory, placement_rules, releases, waits
from coordinator.groups.capacity import takes_memory
from coordinator.groups.ownership import (
    Puts,
    assign_owner,
    choose_node,
    explain_unplaced,
    group_puts,
    mark_placed,
)
from coordinator.groups.placement import Candidates
from coordinator.groups.placement_rules import Arrival
from coordinator.groups.restarting import reset_failures
from coordinator.groups.rules import affinity, preemption, start_order
from coordinator.networks import mac_addresses
from coordinator.networks.vm_addresses import with_address, with_current_address
from coordinator.requests import Declined, Request
from coordinator.storage.disks import queries
from coordinator.storage.vm import (
    chains,
    delete_cleanup,
    dependents,
    disk_images,
    files,
    jobs,
    namesakes,
    requirements,
    vhds,
)
from coordinator.storage.vm.moves import moved_spec, with_created_disks
from coordinator.storage.volumes import reserve
from coordinator.storage.volumes.placement import assign_volume
from coordinator.store.disk_rows import disk_key
from coordinator.store.group_rows import GroupRow, group_key
from coordinator.store.rows import VIEW, VmPhase, VmRow, node_key, vm_key
from coordinator.store.rule_rows import Reservation, Waiting
from coordinator.store.tombstones import deleted_key
from coordinator.txn.operation import Operation
from coordinator.txn.state import CoreState
from coordinator.txn.writer import PART_ROWS, InternalPlan, VmControl, WriteSet
from coordinator.vms import adapters, create_local, create_on_disk, vm_checks
from coordinator.vms.create_request import CreateVm, check_location
from protocol.checkpoints.jobs import JobKind
from protocol.error_codes import ErrorCode
from protocol.names import (
    DiskFile,
    Epoch,
    NodeName,
    NodeState,
    ResourceState,
    VmDisk,
    VmName,
    VmSpec,
)
from protocol.naming import same_file
from protocol.remedies import Action
from protocol.vm_files import ANY_VHDX, is_vhdx
from protocol.workload import find_unused_option


def _without_merge(vm: VmRow) -> VmRow:
    """Return the row without a merge, which gives way to other requests."""
    job = vm.checkpoints.job
    if job is None or job.kind not in (JobKind.MERGE, JobKind.DELETE):
        return vm
    return replace(vm, checkpoints=replace(vm.checkpoints, job=None))


def no_cluster() -> Declined:
    message = "There is no cluster yet: form one first."
    return Declined(ErrorCode.NO_CLUSTER, message)


def clear_persistent_state(group: GroupRow) -> GroupRow:
    """Remove any explicit PersistentState, which a start or stop sets implicitly."""
    kept = tuple(pair for pair in group.settings if pair[0] != "PersistentState")
    return replace(group, settings=kept)


def _tombstone_keys(state: CoreState, vm: VmName) -> tuple[str, ...]:
    return (deleted_key(vm),) if vm in state.cache.deleted else ()


def group_keys(state: CoreState, vm: VmName) -> tuple[str, ...]:
    return (group_key(vm),) if vm in state.cache.groups else ()


def _check_tombstones(state: CoreState, vm: VmName) -> Declined | None:
    for earlier in namesakes.tombstones(state, vm):
        if refusal := delete_cleanup.check_name_reusable(state, earlier):
            return refusal
    return None


def _in_own_folder(state: CoreState, vm: VmName, spec: VmSpec) -> VmSpec:
    """Return `spec` with a free folder, and a free path for each disk that has none."""
    folder = namesakes.choose_folder(state, vm)
    paths = files.default_paths(state, folder)
    disks = tuple(
        replace(disk, path=next(paths) + "x" * _needs_vhdx(disk))
        if disk.path in ("", ANY_VHDX)
        else disk
        for disk in spec.disks
    )
    return replace(spec, disks=disks, folder="" if folder == vm else folder)


def _needs_vhdx(disk: VmDisk) -> bool:
    return is_vhdx(disk.parents[0].path if disk.parents else disk.path)


def _with_children(state: CoreState, body: CreateVm) -> CreateVm | Declined:
    """Return the request with a new differencing disk for each of its `parents`, first."""
    spec = body.spec
    for parent in reversed(body.parents):
        child = chains.new_disk_of_vm(state, parent, spec.home)
        if isinstance(child, Declined):
            return child
        spec = moved_spec(replace(spec, disks=(child, *spec.disks)), child.volume)
    return replace(body, spec=spec)


def _attachments(state: CoreState, body: CreateVm) -> dict[str, VmDisk] | Declined:
    """Return the detached disks that the new VM takes, by the keys of their rows."""
    disks = {}
    for path in body.attach:
        located = vhds.find_attachable(state, path, body.node)
        if isinstance(located, Declined):
            return located
        row, vhd = located
        if not queries.takes_any_vm(row):
            return queries.unknown_volume(state, row.volume)
        disks[vhd.key] = vhds.as_attached(state, row, vhd)
    return disks


def _check_emulated(vm: VmRow) -> Declined | None:
    """An import is spared this check, because an export of an earlier release has any values."""
    sizes = [disk.size_bytes for disk in vm.spec.disks]
    if unused := find_unused_option(vm.spec.workload, sizes):
        return unemulated.refusal(f"The {unused}.")
    return vm_checks.check_emulated(vm) or adapters.check_emulated(vm.spec)


def _new_row(state: CoreState, body: CreateVm, spec: VmSpec, node: NodeName) -> VmRow:
    # Nodes and volumes reject epochs they have seen, including those of an earlier VM.
    epoch = max(namesakes.highest_epoch(state, name) for name in {body.vm, spec.folder_of(body.vm)})
    row = VmRow(body.vm, spec, node, epoch=epoch, created_at=state.wall)
    return replace(row, clustered=body.clustered, settings=body.settings)


def owner_answer(state: CoreState, vm: VmName) -> dict[str, object]:
    row = state.cache.vms[vm]
    return {"vm": vm, "node": row.owner, "epoch": row.epoch}


class _NamesVm(Protocol):
    @property
    def vm(self) -> VmName: ...


VmRequest = TypeVar("VmRequest", bound=_NamesVm)


class VmStatePlan(Operation[VmRequest]):
    """Changes a VM's desired state. It answers with the VM's owner, and reconciles the VM."""

    def answer(self, state: CoreState) -> dict[str, object] | None:
        return owner_answer(state, self.body.vm)

    def follow_up(self, state: CoreState, vms: VmControl) -> None:
        vms.reconcile_vm(self.body.vm)


class CreateVmPlan(VmStatePlan[CreateVm]):
    """Create a VM, by default with a group and two resources, and optionally start it.

    With a disk image, both the answer and the start wait until the disk has been filled.
    """

    def prepare(self, core_state: CoreState) -> WriteSet | Declined:
        writes = self.prepare_rows(core_state)
        if isinstance(writes, Declined):
            return writes
        row = VmRow.read(dict(writes.puts)[vm_key(self.body.vm)])
        if refusal := _check_emulated(row):
            return refusal
        if row.spec.guest is None:
            return writes
        return jobs.with_fill(core_state, row, writes)

    def answer(self, state: CoreState) -> dict[str, object] | None:
        if disk_images.is_being_filled(state, state.cache.vms[self.body.vm]):
            return None
        return super().answer(state)

    def result(self, state: CoreState) -> dict[str, object]:
        return {"vm": self.body.vm}

    def prepare_rows(self, core_state: CoreState) -> WriteSet | Declined:
        """Return the writes without the job that fills a disk, which an import does not need."""
        body = self.body
        if core_state.cache.cluster is None:
            return no_cluster()
        body = replace(body, settings=releases.with_version(core_state, body.settings, is_new=True))
        refusal = vm_checks.check_vm_name(body.vm) or vm_checks.check_name_free(core_state, body.vm)
        if refusal := refusal or releases.check_new(core_state, body.vm, body.node, body.settings):
            return refusal
        attached = _attachments(core_state, body)
        if isinstance(attached, Declined):
            return attached
        if isinstance(resolved := _with_children(core_state, body), Declined):
            return resolved
        body = replace(resolved, spec=firmware.with_disk_names(resolved.spec, body.settings))
        for disk in attached.values():
            if any(
                new.parents and same_file(new.parents[0].path, disk.path) for new in body.spec.disks
            ):
                message = f"{disk.path} cannot be both attached and a parent: name it once."
                return Declined(ErrorCode.BAD_PARENT, message)
        placed = create_local.place(core_state, body, attached.values())
        if isinstance(placed, Declined):
            return placed
        body = placed
        whole = replace(body.spec, disks=(*attached.values(), *body.spec.disks))
        refusal = vm_checks.check_spec(core_state, whole, stays_off=not body.start)
        refusal = refusal or vm_checks.check_settings(whole, body.settings)
        if refusal := refusal or check_location(body):
            return refusal
        if refusal := firmware.check_new(whole, body.settings):
            return refusal
        wanted = VmRow(body.vm, whole, NodeName(""), settings=body.settings)
        if refusal := dynamic_memory.check_limits(wanted):
            return refusal
        if refusal := adapters.check_personality(core_state, body.spec):
            return refusal
        own = mac_addresses.without_taken(core_state, body.vm, body.spec)
        spec = with_address(core_state, _in_own_folder(core_state, body.vm, own))
        if isinstance(spec, Declined):
            return spec
        body = replace(body, spec=spec)
        if refusal := _check_tombstones(core_state, body.vm):
            return refusal
        if body.disk:
            return self._on_disk(core_state, body)
        return self._on_volumes(core_state, body, attached)

    def _on_volumes(
        self, state: CoreState, body: CreateVm, attached: dict[str, VmDisk]
    ) -> WriteSet | Declined:
        """Create the VM on shared volumes, or locally. Attached disks come before new ones."""
        spec: VmSpec | Declined
        if attached and not body.spec.home:
            spec = moved_spec(body.spec, next(iter(attached.values())).volume)
        else:
            spec = body.spec if body.local else assign_volume(state, body.spec)
        if isinstance(spec, Declined):
            return spec
        if refusal := files.check_volumes(state, body.vm, spec, body.start):
            return refusal
        spec = replace(spec, disks=(*attached.values(), *spec.disks))
        if body.start and attached and (refusal := files.check_start(state, spec)):
            return refusal
        node = vm_checks.node_for_new_vm(state, replace(body, spec=spec))
        if isinstance(node, Declined):
            return node
        row = _new_row(state, body, spec, node)
        log_entries = [
            (entries.group_created if row.clustered else entries.vm_created)(body.vm, node)
        ]
        if body.start:
            row = assign_owner(state, row, node)
            log_entries.append(entries.group_coming_online(body.vm, node, row.epoch))
        return WriteSet(
            read_set=(VIEW, node_key(node), *requirements.keys_for(state, row.spec)),
            puts=((vm_key(body.vm), row.data()),),
            deletes=(*_tombstone_keys(state, body.vm), *attached),
            log_entries=tuple(log_entries),
        )

    def _on_disk(self, state: CoreState, body: CreateVm) -> WriteSet | Declined:
        """Create the VM on a disk from Available Storage. It starts once the disk is online."""
        disk = create_on_disk.resolve_disk(state, body)
        if isinstance(disk, Declined):
            return disk
        node = vm_checks.node_for_new_vm(state, body, disk)
        if isinstance(node, Declined):
            return node
        spec = create_on_disk.spec_on_disk(body.spec, disk)
        row = replace(_new_row(state, body, spec, node), on=body.start)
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
            deletes=_tombstone_keys(state, body.vm),
            log_entries=log_entries,
        )


@dataclass(frozen=True, slots=True)
class DeleteVm(Request):
    vm: VmName
    keep_disks: bool = False


class DeleteVmPlan(Operation[DeleteVm]):
    """Delete a VM that is off, and its group. Its files are removed afterwards.

    With `keep_disks`, its virtual disks are detached first. One that is a parent always is.
    """

    def prepare(self, core_state: CoreState) -> WriteSet | Declined:
        vm = core_state.cache.vms.get(self.body.vm)
        if vm is None:
            return preconditions.unknown_vm(core_state, self.body.vm)
        if not vm.is_off:
            return preconditions.not_off(vm, "stop it and wait until it is Offline")
        if refusal := preconditions.check_vm_idle(core_state, _without_merge(vm)):
            return refusal
        if vm.spec.saved is not None and vm.spec.saved.node:
            message = f"Node {vm.owner} has the saved state of VM {vm.name}: discard it first."
            discard = preconditions.vm_remedy(vm, Action.DISCARD_STATE)
            return Declined(ErrorCode.VM_SAVED, message, remedies=(discard,))
        if refusal := preconditions.check_no_disk_job(core_state, vm):
            return refusal
        held = vm.checkpoints
        keeps_files = self.body.keep_disks or not vm.spec.home
        if held.job is not None or (keeps_files and (held.is_stale or not held.tree.is_empty)):
            message = f"The checkpoints of VM {vm.name} are not merged yet: delete them, and wait."
            return Declined(ErrorCode.HAS_CHECKPOINTS, message)
        kept = [
            disk
            for disk in vm.spec.disks
            if self.body.keep_disks or dependents.children(core_state, disk)
        ]
        puts = [put for disk in kept for put in vhds.detach_puts(core_state, vm, disk)]
        disks = tuple(disk for disk in vm.spec.disks if disk not in kept)
        vm = replace(vm, spec=replace(vm.spec, disks=disks))
        if refusal := dependents.check_own_disks(core_state, vm, "deleted"):
            return refusal
        make_entry = entries.group_deleted if vm.clustered else entries.vm_deleted
        return WriteSet(
            puts=(*puts, *delete_cleanup.removal_puts(core_state, vm)),
            deletes=(vm_key(vm.name), *group_keys(core_state, vm.name)),
            log_entries=(make_entry(vm.name, vm.owner),),
        )

    def answer(self, state: CoreState) -> dict[str, object]:
        return {"vm": self.body.vm}


def check_files_free(state: CoreState, vm: VmRow) -> Declined | None:
    """Decline to start a VM whose files are being copied, or whose disks must not change."""
    refusal = preconditions.check_no_transfer(_without_merge(vm))
    return refusal or requirements.check_disks_writable(state, vm)


def wanted_on(state: CoreState, vm: VmRow) -> tuple[VmRow, GroupRow]:
    """Return the rows of a VM that an operator starts, before it is placed."""
    if vm.reservation is Reservation.PREEMPTED or not takes_memory(state, vm):
        vm = replace(vm, reservation=Reservation.RELEASED)
    if reserve.is_kept(state) and not reserve.is_held(vm):
        vm = replace(vm, started_at=None)  # so that its placement checks the room to save it
    group = clear_persistent_state(reset_failures(state.cache.group(vm.name)))
    return replace(vm, on=True, failed="", waiting="", resumes_paused=False), group


def _start_providers(state: CoreState, vm: VmRow) -> WriteSet | None:
    """Return a part of a start that turns on the groups on which the VM depends."""
    puts: Puts = []
    log_entries = []
    reason = f"it is being started for {vm.name}, which depends on it"
    for provider in start_order.stopped_providers(state.cache, vm):
        is_blocked = preconditions.check_no_transfer(provider) or requirements.check_disks_writable(
            state, provider
        )
        if not is_blocked and len(puts) < PART_ROWS:
            row, group = wanted_on(state, provider)
            row = row if row.live else replace(row, waiting=reason, waiting_status=Waiting.TURN)
            puts += [(vm_key(row.name), row.data()), *group_puts(state, group)]
            log_entries.append(entries.group_waiting(row.name, reason))
    return WriteSet((), tuple(puts), (), tuple(log_entries), is_partial=True) if puts else None


@dataclass(frozen=True, slots=True)
class StartVm(Request):
    vm: VmName
    resumes_paused: bool = False
    """Load a saved state, but leave the guest paused. A VM without one starts as usual."""


def _refuse_start(state: CoreState, vm: VmRow) -> WriteSet | Declined:
    """Refuse to start a VM that no node can take. An anti-affinity conflict is also logged."""
    candidates = Candidates(state, vm, Arrival.START)
    unplaced = explain_unplaced(state, vm)
    reason = unplaced.reason
    cause = unplaced.cause or candidates.explain()[0]
    if cause.rule.check is placement_rules.keeps_anti_affinity:
        conflict = candidates.need.barred_nodes[cause.node]
        log_entry = rule_entries.affinity_conflict(vm.name, conflict)
        return WriteSet(log_entries=(log_entry,), answer=cause.obstacle.refusal)
    # The cmdlets wait for this code to pass, as after a start of the cluster, when no node is Up.
    is_reached = any(requirements.has_access(state, node, vm.spec) for node in state.cache.nodes)
    is_paused = unplaced.cause and cause.obstacle.refusal.code is ErrorCode.NODE_PAUSED
    if not is_paused and not (is_reached and requirements.may_start(state, vm.spec)):
        message = f"VM {vm.name} cannot start: {reason}. See hvlab csv show."
        return Declined(ErrorCode.VOLUME_OFFLINE, message)
    return candidates.refuse(f"VM {vm.name} cannot start: {reason}.", cause)


def _may_be_placed_soon(state: CoreState, vm: VmRow) -> bool:
    """Return whether the reconciler will place the VM, although no node takes it now.

    A node may have to report its first lease, reach the VM's volume or make room.
    """
    return bool(
        state.awaits_quorum or choose_node(state, vm, soon=True) or preemption.choose(state, vm)
    )


def is_stuck(state: CoreState, vm: VmRow) -> bool:
    """Return whether the VM waits for a node, and nothing that is under way will give it one."""
    if vm.phase is not VmPhase.UNPLACED or not vm.waiting:
        return False
    if vm.waiting_status in (Waiting.DEPENDENCIES, Waiting.TURN) or _may_be_placed_soon(state, vm):
        return False
    if any(state.node_state(node) is NodeState.JOINING for node in state.cache.nodes):
        return False
    return not waits.is_normal(state, vm, explain_unplaced(state, vm).kind)


class StartVmPlan(VmStatePlan[StartVm]):
    """Start a VM on its current owner if possible, otherwise on a node chosen by placement."""

    def prepare(self, core_state: CoreState) -> WriteSet | Declined:
        vm = core_state.cache.vms.get(self.body.vm)
        if vm is None:
            return preconditions.unknown_vm(core_state, self.body.vm)
        resumes_paused = self.body.resumes_paused and vm.spec.saved is not None
        lifts_pause = vm.resumes_paused and not resumes_paused  # that counts for a later start
        if not lifts_pause and is_stuck(core_state, vm):
            return _refuse_start(core_state, vm)
        if vm.should_run and vm.resumes_paused != resumes_paused:
            row = replace(vm, resumes_paused=resumes_paused)
            return WriteSet(puts=((vm_key(vm.name), row.data()),))
        if vm.should_run:
            message = f"VM {vm.name} is already on{', but paused: resume it' * vm.paused}."
            return Declined(ErrorCode.VM_ON, message)
        if refusal := check_files_free(core_state, vm):
            return refusal
        if part := _start_providers(core_state, vm):
            return part
        wanted, group = wanted_on(core_state, vm)
        wanted = replace(wanted, resumes_paused=resumes_paused)
        if vm.live or vm.checkpoints.keeps_off:
            # It starts once it has stopped, or its merge has been interrupted.
            return WriteSet(puts=((vm_key(vm.name), wanted.data()), *group_puts(core_state, group)))
        wanted = replace(wanted, spec=with_current_address(core_state, wanted.spec))
        if reason := start_order.obstacle(core_state, vm):
            row = replace(wanted, waiting=reason, waiting_status=Waiting.DEPENDENCIES)
            return WriteSet(
                puts=((vm_key(vm.name), row.data()), *group_puts(core_state, group)),
                log_entries=(entries.group_waiting(vm.name, reason),),
            )
        breaks_rules = affinity.Preferences(core_state.cache, group).broken_on(vm.owner)
        stays = not breaks_rules and Candidates(core_state, wanted, Arrival.START).accepts(vm.owner)
        node = vm.owner if stays else choose_node(core_state, wanted)
        if node is None and _may_be_placed_soon(core_state, wanted):
            return WriteSet(puts=((vm_key(vm.name), wanted.data()), *group_puts(core_state, group)))
        if node is None:
            return _refuse_start(core_state, wanted)
        row = assign_owner(core_state, wanted, node)
        log_entry = entries.group_coming_online(vm.name, node, row.epoch)
        puts = (
            (vm_key(vm.name), row.data()),
            *group_puts(core_state, mark_placed(core_state, group)),
        )
        read_set = (VIEW, *requirements.keys_for(core_state, vm.spec))
        return WriteSet(read_set=read_set, puts=puts, log_entries=(log_entry,))


@dataclass(frozen=True, slots=True)
class RecordStarted(InternalPlan):
    """Record that the VM is online. From now on its virtual disks must exist."""

    vm: VmName
    node: NodeName
    epoch: Epoch

    def prepare(self, core_state: CoreState) -> WriteSet:
        online = WriteSet(log_entries=(entries.group_online(self.vm, self.node, self.epoch),))
        vm = core_state.cache.vms.get(self.vm)
        if vm is None or not vm.live or vm.epoch != self.epoch:
            return online
        if all(disk.file is DiskFile.CREATED for disk in vm.spec.disks):
            return online
        row = replace(vm, spec=with_created_disks(vm.spec))
        return replace(online, puts=((vm_key(vm.name), row.data()),))


@dataclass(frozen=True, slots=True)
class StopVm(Request):
    vm: VmName


class StopVmPlan(VmStatePlan[StopVm]):
    """Set the desired state to off. The stop command is repeated until the owner confirms."""

    def prepare(self, core_state: CoreState) -> WriteSet | Declined:
        vm = core_state.cache.vms.get(self.body.vm)
        if vm is None:
            return preconditions.unknown_vm(core_state, self.body.vm)
        return write_stop(core_state, vm)


def write_stop(
    state: CoreState, vm: VmRow, shutdown_s: float = 0.0, configuration: ResourceState | None = None
) -> WriteSet | Declined:
    """Return the write that turns the VM off, or gives its guest `shutdown_s` to shut down.

    Turning it off also ends a save or a shutdown in progress. `configuration` is the new state of
    the VM's configuration resource, if that changes too.
    """
    if not vm.on and not (vm.live and (vm.saves or (vm.shutdown_s and not shutdown_s))):
        message = f"VM {vm.name} is already off or stopping."
        return Declined(ErrorCode.VM_OFF, message)
    if refusal := preconditions.check_vm_idle(state, vm):
        return refusal
    row = replace(
        vm,
        on=False,
        failed="",
        waiting="",
        saves=False,
        configuration=configuration or vm.configuration,
        shutdown_s=shutdown_s if vm.live else 0.0,
        shutdown_failure="",
    )
    group = replace(clear_persistent_state(state.cache.group(vm.name)), move_to=None, retry_at=None)
    return WriteSet(
        puts=((vm_key(vm.name), row.data()), *group_puts(state, group)),
        log_entries=(entries.group_going_offline(vm.name, vm.owner, vm.epoch),),
    )

"""Corrects a VM's row from the volumes: where its files are, its saved state and its epoch."""

from collections.abc import Iterator
from dataclasses import replace

from coordinator.eventlog import reconciliation as entries
from coordinator.eventlog.entries import LogEntry
from coordinator.storage.disks import queries
from coordinator.storage.reconciliation import chains, drives
from coordinator.storage.reconciliation.survey import Survey, Volumes
from coordinator.storage.vm import group_disks, move_cleanup, namesakes, requirements, usage
from coordinator.store.disk_rows import DiskRow
from coordinator.store.rows import VmRow, vm_key
from coordinator.txn.state import LEAP_MAX, CoreState
from coordinator.txn.writer import WriteSet
from protocol.checkpoints.files import is_checkpoint_file
from protocol.messages import ListedFolder, ListedVhd
from protocol.names import DiskFile, Epoch, SavedState, VmDisk, VmName
from protocol.naming import file_key, has_file
from protocol.units import exact_size
from protocol.vm_files import (
    SAVED_STATES,
    configuration_path,
    folders_of,
    local_node,
    location,
    node_of,
)

SAVED_WITH_OTHER_SETTINGS = (
    "it was saved with another memory size or other hardware than it has now, so its next start "
    "is a cold start"
)


def changes(state: CoreState, survey: Survey) -> Iterator[WriteSet]:
    """Yield a change for each VM whose row differs from the volumes."""
    volumes: Volumes = {row.volume: (row, contents) for row, contents in survey.listed(state)}
    index, concerned = state.cache.vm_index, dict[VmName, VmRow]()
    for row, contents in volumes.values():
        if row.id in survey.due:
            concerned |= {vm.name: vm for vm in index.by_volume[row.volume]}
            concerned |= {vm.name: vm for key in contents.epochs for vm in index.by_folder[key]}
            if row.owner is not None and folders_of(row.id) == [SAVED_STATES]:
                concerned |= {vm: state.cache.vms[vm] for vm in drives.saved_on(state, row.owner)}
    for vm in concerned.values():
        if survey.covers(vm) and not _is_being_copied(vm):
            correction = _Correction(state, volumes, vm)
            if (data := correction.apply().data()) != vm.data():
                yield WriteSet(puts=((vm_key(vm.name), data),), log_entries=(*correction.log,))


def _is_being_copied(vm: VmRow) -> bool:
    return vm.is_moving_storage or (vm.transfer is not None and vm.transfer.is_open)


def _may_be_running(state: CoreState, vm: VmRow) -> bool:
    if not (vm.live and state.in_committed_view(vm.owner, vm.owner_incarnation)):
        return vm.unmonitored_at is not None
    # A VM on a dedicated disk is assigned first, and started once the disk is online.
    agent = state.agents.by_incarnation(vm.owner, vm.owner_incarnation)
    is_waiting = agent is not None and not agent.has_vm(vm.name, vm.epoch) and vm.attempt is None
    return not is_waiting or group_disks.is_ready(state, vm)


class _Correction:
    """Compares one VM with the volumes. `log` collects the differences."""

    def __init__(self, state: CoreState, volumes: Volumes, vm: VmRow) -> None:
        self._state, self._volumes, self._vm = state, volumes, vm
        self.log: list[LogEntry] = []

    def apply(self) -> VmRow:
        """Return the corrected row. The saved state and epoch of a running VM may be changing."""
        is_running = _may_be_running(self._state, self._vm)
        vm = self._follow_move(self._vm, is_running)
        vm = vm if is_running else self._leave_foreign_folder(vm)
        vm = self._compare_checkpoints(vm)
        disks = tuple(self._locate(vm, disk) for disk in vm.spec.disks)
        vm = replace(vm, spec=replace(vm.spec, disks=disks))
        before, missing = map(requirements.missing_disks_reason, (self._vm.spec, vm.spec))
        if missing and missing != before:
            self.log.append(entries.disks_missing(vm.name, missing))
            vm = replace(vm, failed=missing) if vm.on and not is_running else vm
        elif before and not missing:
            self._report("its missing virtual disks are back")
            vm = replace(vm, failed="", waiting="")
        if is_running:
            return vm
        saved = self._saved_state(vm) if vm.spec.home else self._saved_state_on_node(vm)
        node = local_node(vm.spec) or (saved and saved.node)
        owner = node if node and node in self._state.cache.nodes and not vm.live else vm.owner
        return replace(vm, spec=replace(vm.spec, saved=saved), epoch=self._epoch(vm), owner=owner)

    def _report(self, difference: str) -> None:
        self.log.append(entries.vm_corrected(self._vm.name, difference))

    def _folder_on(self, volume: str, vm: VmRow) -> ListedFolder | None:
        return self._volumes[volume][1].folder(vm.folder) if volume in self._volumes else None

    # ---- the folder

    def _follow_move(self, vm: VmRow, is_running: bool) -> VmRow:
        """Point the VM at a complete copy on another volume, if its own is gone or older."""
        copies = [
            (folder.epoch, row.volume)
            for row, contents in self._volumes.values()
            if (folder := contents.folder(vm.folder)) is not None
            and folder.belongs_to(vm.spec)
            and self._may_adopt(vm, row)
        ]
        if not copies or group_disks.rows_of(self._state, vm.spec):
            return vm
        (epoch, volume), own = max(copies), self._folder_on(vm.spec.home, vm)
        is_known = not vm.spec.home or vm.spec.home in self._volumes
        is_gone = is_known and (own is None or own.belongs_to_other(vm.spec))
        if not is_gone and epoch <= max(vm.epoch, 0 if own is None else own.epoch):
            return vm
        if is_running and not (is_gone and vm.spec.home):
            return vm  # its node uses the files that the row names
        self._report(f"its files are on {volume}, not on {vm.spec.home or f'node {vm.owner}'}")
        saved = vm.spec.saved and SavedState(vm.spec.saved.epoch)
        return replace(vm, spec=replace(vm.spec, home=volume, saved=saved))

    def _may_adopt(self, vm: VmRow, row: DiskRow) -> bool:
        """Return whether a copy counts. That of a local VM may be from a move that was aborted."""
        if not queries.takes_any_vm(row) or row.volume == vm.spec.home:
            return False
        if folders_of(row.volume) == [SAVED_STATES]:
            return False
        path = configuration_path(vm.folder)[1:]
        return bool(vm.spec.home) or not (
            move_cleanup.is_being_removed(self._state, row.id, path)
            or usage.find_vhd(self._state, row, path)
        )

    def _leave_foreign_folder(self, vm: VmRow) -> VmRow:
        """Give the VM another folder if a later VM of its name has taken its own."""
        listed_folder = self._folder_on(vm.spec.home, vm)
        if listed_folder is not None and not listed_folder.belongs_to_other(vm.spec):
            return vm
        # A VM that was deleted since may have left its disks, but no configuration to identify it.
        listed = self._volumes.get(vm.spec.home)
        if listed_folder is None and not (listed and listed[1].epoch(vm.folder) > vm.epoch):
            return vm
        folder = namesakes.choose_folder(self._state, vm.name)
        self._report(
            f"the folder {vm.folder} on {vm.spec.home} was taken by a later VM, so it gets the "
            f"folder {folder}"
        )
        disks = tuple(
            replace(disk, path=f"{folder}/{disk.path.partition('/')[2]}")
            if disk.volume == vm.spec.home and usage.is_inside(disk.path, vm.folder)
            else disk
            for disk in vm.spec.disks
        )
        spec = replace(vm.spec, disks=disks, folder="" if folder == vm.name else folder)
        epoch = max(vm.epoch, namesakes.highest_epoch(self._state, folder))
        return replace(vm, spec=spec, epoch=epoch)

    def _compare_checkpoints(self, vm: VmRow) -> VmRow:
        """Have a node read the VM's checkpoints if the folder has others. A job does so anyway."""
        folder, held = self._folder_on(vm.spec.home, vm), vm.checkpoints
        revision = 0 if folder is None else folder.checkpoints
        if vm.spec.home not in self._volumes or held.job or revision == held.tree.revision:
            return vm
        return replace(vm, checkpoints=replace(held, is_stale=True))

    # ---- virtual disks

    def _locate(self, vm: VmRow, disk: VmDisk) -> VmDisk:
        """Return the disk as the volumes have it. A storage migration puts it on the VM's home."""
        is_listed, has_moved = disk.volume in self._volumes, vm.spec.home != self._vm.spec.home
        vhd = self._volumes[disk.volume][1].vhd(disk.path) if is_listed else None
        if (has_moved or (is_listed and vhd is None)) and (moved := self._at_home(vm, disk)):
            if not has_moved:
                self._report(f"its disk {disk.path} is on {vm.spec.home}, not on {disk.volume}")
            disk, vhd = replace(disk, volume=vm.spec.home), moved
        if vhd is None:
            is_lost = is_listed and disk.file is not DiskFile.NEW
            return replace(disk, file=DiskFile.MISSING) if is_lost else disk
        listed = chains.as_listed(self._state, self._volumes, disk, vhd)
        if listed.size_bytes != disk.size_bytes:
            self._report(f"its disk {disk.path} has {exact_size(listed.size_bytes)}")
        if (listed.kind, listed.parents[:1]) != (disk.kind, disk.parents[:1]):
            below = "".join(f" on {parent.volume}/{parent.path}" for parent in listed.parents[:1])
            self._report(f"its disk {disk.path} is a {listed.kind} disk{below}")
        return listed

    def _at_home(self, vm: VmRow, disk: VmDisk) -> ListedVhd | None:
        """Return the file of this path on the VM's home, if it is this VM's and no other's."""
        if vm.spec.home not in self._volumes:
            return None
        row, contents = self._volumes[vm.spec.home]
        listed, held = contents.vhd(disk.path), usage.find_vhd(self._state, row, disk.path)
        if listed is None or (held is not None and held.vm is not None):
            return None
        # A VM with checkpoints writes to their disks, so a copy of its own disk has no epoch.
        is_below_checkpoint = any(
            is_checkpoint_file(layer.path)
            and usage.is_inside(layer.path, vm.folder)
            and file_key(layer.parent).endswith(file_key(f"/{disk.path}"))
            for layer in contents.vhds.values()
        )
        return listed if is_below_checkpoint or has_file(dict(listed.epochs), vm.folder) else None

    # ---- saved state and epoch

    def _saved_state(self, vm: VmRow) -> SavedState | None:
        """Return the saved state that fits the VM's disks as they are, if there is one."""
        saved, folder = vm.spec.saved, self._folder_on(vm.spec.home, vm)
        if vm.spec.home not in self._volumes or (saved is not None and saved.node):
            return saved
        is_there = folder is not None and folder.has_saved_state
        saved_epoch = None if folder is None else folder.saved_epoch
        used = self._highest_epoch(vm)
        # A move opens the files at a new epoch. So does a resume, which outdates the memory.
        is_unused = used <= vm.epoch or vm.spec.home != self._vm.spec.home
        if saved is not None and is_there and saved_epoch in (None, saved.epoch) and is_unused:
            return saved
        # At the epoch in the row, the save of a VM that is off has been discarded.
        if saved_epoch is not None and saved_epoch >= max(used, vm.epoch + (not vm.on)):
            if folder is not None and not folder.can_resume(vm.spec):
                self._report(SAVED_WITH_OTHER_SETTINGS)
                return None
            self._report(f"it was saved at epoch {saved_epoch}")
            return SavedState(saved_epoch)
        if saved is not None:
            self._report("its saved state is gone or outdated, so its next start is a cold start")
        return None

    def _saved_state_on_node(self, vm: VmRow) -> SavedState | None:
        """Like `_saved_state`, for a VM without a folder. It may have been saved on any node."""
        saved, saved_states = vm.spec.saved, dict[SavedState, ListedFolder]()
        for volume, (_, contents) in self._volumes.items():
            folder, node = contents.folder(vm.folder), node_of(volume)
            is_state = folders_of(volume) == [SAVED_STATES]
            if is_state and node and folder and folder.seed == vm.spec.seed:
                saved_states[SavedState(folder.epoch, node)] = folder
        newest = max(saved_states, key=lambda candidate: candidate.epoch, default=None)
        if newest is not None and newest != saved and newest.epoch >= vm.epoch + (not vm.on):
            if not saved_states[newest].can_resume(vm.spec):
                self._report(SAVED_WITH_OTHER_SETTINGS)
                return None
            self._report(f"it was saved on node {newest.node} at epoch {newest.epoch}")
            return newest
        is_listed = saved is not None and location(saved.node, [SAVED_STATES]) in self._volumes
        if is_listed and saved not in saved_states:
            self._report("its saved state is gone or outdated, so its next start is a cold start")
            return None
        return saved

    def _highest_epoch(self, vm: VmRow) -> Epoch:
        key = file_key(vm.folder)
        return Epoch(max(contents.epochs.get(key, 0) for _, contents in self._volumes.values()))

    def _epoch(self, vm: VmRow) -> Epoch:
        """Return an epoch at which the VM can open its files.

        The next start uses a higher epoch.
        """
        used = self._highest_epoch(vm)
        if not vm.epoch < used <= vm.epoch + LEAP_MAX:
            return vm.epoch
        self._report(f"its files were last opened at epoch {used}, not {vm.epoch}")
        return Epoch(used + vm.live)

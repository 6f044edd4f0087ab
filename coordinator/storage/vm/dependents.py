"""What depends on a file. Every write, move, rename and delete asks here.

A file is needed by a VM that runs or is saved with it, by checkpoints, by an open job, by a mount,
and by differencing disks. The rows say what the files' headers say, because `reconciliation`
corrects them from the nodes' listings. While a place or a header has not been read, a child may
exist that no row has, and a change is refused with `dependents-unknown`.
"""

from collections.abc import Iterable, Iterator

from coordinator import preconditions
from coordinator.requests import Declined
from coordinator.storage.disks import queries
from coordinator.storage.disks.reconciled import awaits_reconciliation
from coordinator.storage.vm import usage
from coordinator.store.disk_rows import DiskRow
from coordinator.store.indexes import UNKNOWN_PARENT, path_key, top_key
from coordinator.store.rows import VmRow
from coordinator.txn.state import CoreState
from protocol.advice import advise
from protocol.checkpoints.files import is_checkpoint_file, layer_path
from protocol.disks import DiskContent, DiskRole
from protocol.error_codes import ErrorCode
from protocol.names import DiskFile, VhdKind, VmDisk, VmName, VmSpec, VolumeName
from protocol.naming import file_key, same_file
from protocol.vm_files import configuration_path, node_of

NAMED_MAX = 3


def check_changeable(
    state: CoreState, disk: VmDisk, verb: str, by_vm: str = "", merged_child: VmDisk | None = None
) -> Declined | None:
    """Decline to change a file that something needs, or may need. `verb` is like "deleted".

    The VM `by_vm` makes the change, so it and its checkpoints do not count. Nor does
    `merged_child`, which is being merged into the file.
    """
    vhd = usage.vhd_at(state, disk.volume, disk.path) or usage.Vhd(disk, None)
    return (
        (None if by_vm else check_copyable(state, vhd))
        or usage.check_unlocked(state, disk)
        or _check_no_children(state, disk, verb, merged_child)
        or _check_no_other_checkpoints(state, disk, verb, by_vm)
        or check_known(state, vhd.disk, verb)
    )


def check_copyable(state: CoreState, vhd: usage.Vhd, may_be_saved: bool = False) -> Declined | None:
    """Decline unless the disk is detached, or its VM is off and has all its data in the file."""
    if vhd.vm is None:
        return None
    subject = f"or copying {_name(vhd.disk)}"
    vm = preconditions.vm_to_change(state, vhd.vm, subject, may_be_saved, ignores_jobs=True)
    return vm if isinstance(vm, Declined) else preconditions.check_not_checkpointed(vm, vhd.disk)


def check_own_disks(state: CoreState, vm: VmRow, verb: str) -> Declined | None:
    """Like `check_changeable`, for a VM that writes to its own disks or takes them elsewhere."""
    for disk in vm.spec.disks:
        if refusal := check_changeable(state, disk, verb, by_vm=vm.name):
            return refusal
    return None


def write_blocker(state: CoreState, spec: VmSpec) -> str:
    """Return why a VM that is meant to run may not write to its disks, or an empty string.

    Only what is known counts here, or one dead node would keep a restored cluster's VMs down.
    """
    for disk in spec.disks:
        if disks := children(state, disk):
            return f"its disk {_parent_clause(disk, disks)}, which a write would destroy"
        if reason := preconditions.disk_job_reason(state, disk, is_changed=True):
            return reason
        if node := usage.mounted_on(state, disk):
            return f"{_name(disk)} is mounted on node {node}"
    return ""


def _name(disk: VmDisk) -> str:
    return f"{disk.volume}/{disk.path}"


def _key(disk: VmDisk) -> str:
    return path_key(disk.volume, disk.path)


# ---- differencing disks


def children(state: CoreState, parent: VmDisk) -> list[usage.Vhd]:
    """Return the known disks whose parent is this file, also those on an evicted node."""
    key = _key(parent)
    vhds = [
        usage.Vhd(disk, vm.name)
        for vm in state.cache.vm_index.by_parent[key]
        for disk in vm.spec.disks
        if disk.parent is not None and _key(disk.parent) == key
    ]
    vhds += [usage.Vhd(disk, None) for disk in _detached_children(state, key)]
    vhds += [
        usage.Vhd(row.on(VolumeName(row.disk)), None)
        for row in state.cache.detached_index.by_parent[key]
        if is_on_evicted_node(state, row.disk)
    ]
    return sorted(vhds, key=lambda vhd: (vhd.disk.volume, vhd.path))


def is_on_evicted_node(state: CoreState, volume: str) -> bool:
    node = node_of(volume)
    return node is not None and node not in state.cache.nodes


def _detached_children(state: CoreState, parent_key: str) -> Iterator[VmDisk]:
    for vhd in state.cache.detached_index.by_parent[parent_key]:
        if row := queries.row_of(state, vhd.disk):
            yield vhd.on(row.volume)


def _parent_clause(parent: VmDisk, vhds: list[usage.Vhd]) -> str:
    names = [_name(vhd.disk) + (f" of VM {vhd.vm}" if vhd.vm else "") for vhd in vhds[:NAMED_MAX]]
    more = f" and {len(vhds) - len(names)} more" if len(vhds) > len(names) else ""
    return f"{_name(parent)} is the parent of {', '.join(names)}{more}"


def _check_no_children(
    state: CoreState, disk: VmDisk, verb: str, merged_child: VmDisk | None
) -> Declined | None:
    merged_key = None if merged_child is None else _key(merged_child)
    others = [child for child in children(state, disk) if _key(child.disk) != merged_key]
    if not others:
        return None
    message = (
        f"{_parent_clause(disk, others)}, so it cannot be {verb}: delete or merge what depends on "
        "it first."
    )
    if stranded := [child for child in others if is_on_evicted_node(state, child.disk.volume)]:
        command = advise("vhd delete", _name(stranded[0].disk))
        message += f" `{command}` also takes a detached disk on an evicted node."
    # A running child holds its parent open. Otherwise only hvlab knows of the children.
    is_open = usage.is_any_running(state, [child.vm for child in others])
    return Declined(ErrorCode.VHD_HAS_CHILDREN, message, is_lab_limit=not is_open)


# ---- checkpoints of VMs that do not have the disk, as happens after a restore


def _check_no_other_checkpoints(
    state: CoreState, disk: VmDisk, verb: str, by_vm: str
) -> Declined | None:
    for vm in _checkpointed_by(state, disk):
        if vm.name != by_vm:
            message = (
                f"Checkpoints of VM {vm.name} may depend on {_name(disk)}, so it cannot be {verb}: "
                "attach it to that VM, delete the checkpoints, and let their disks merge."
            )
            return Declined(ErrorCode.DISK_HAS_CHECKPOINTS, message, is_lab_limit=True)
    if owner := layer_owner(state, disk):
        message = (
            f"{_name(disk)} belongs to the checkpoints of VM {owner}, so it cannot be {verb}: "
            "delete the checkpoints instead."
        )
        is_open = usage.is_any_running(state, [owner])
        return Declined(ErrorCode.DISK_HAS_CHECKPOINTS, message, is_lab_limit=not is_open)
    configuration = _configuration_above(disk)
    if configuration and usage.vhd_at(state, disk.volume, configuration):
        message = (
            f"{_name(disk)} belongs to the checkpoints of a VM that the database lacks, so it "
            f"cannot be {verb}: restore a backup that has the VM, copy the disk with "
            f"`{advise('vhd convert', _name(disk), 'NEW_PATH')}`, or delete "
            f"{disk.volume}/{configuration} first."
        )
        return Declined(ErrorCode.DISK_HAS_CHECKPOINTS, message, is_lab_limit=True)
    return None


def check_no_foreign_layers(state: CoreState, vm: VmRow, disk: VmDisk) -> Declined | None:
    """Decline to give a VM a disk that would be taken for the base of another disk's layers.

    A layer names its base by path alone.
    """
    if not vm.checkpoints.tree.has_layers(disk.path):
        return None
    if any(holder.name == vm.name for holder in _checkpointed_by(state, disk)):
        return None
    message = (
        f"Checkpoints of VM {vm.name} have a disk with the path {disk.path} on another volume: "
        f"move {_name(disk)} to another path first, or delete the checkpoints."
    )
    return Declined(ErrorCode.FILE_EXISTS, message, is_lab_limit=True)


def _folder_of_layer(disk: VmDisk) -> VmName | None:
    """Return the VM folder of a checkpoint's disk. On local storage it may be part of `volume`."""
    parts = _name(disk).split("/")[-3:]
    return VmName(parts[0]) if is_checkpoint_file("/".join(parts)) else None


def _configuration_above(disk: VmDisk) -> str:
    """Return the path of the configuration that goes with a checkpoint's disk, or ""."""
    if (folder := _folder_of_layer(disk)) is None:
        return ""
    file_name = configuration_path(folder).rpartition("/")[2]
    return "/".join([*disk.path.split("/")[:-2], file_name])


def layer_owner(state: CoreState, disk: VmDisk) -> VmName | None:
    """Return the VM whose checkpoint tree names this file, whatever other rows say of it."""
    folder = _folder_of_layer(disk)
    for vm in state.cache.vm_index.by_folder[file_key(folder)] if folder else ():
        paths = (layer_path(vm.folder, layer.name)[1:] for layer in vm.checkpoints.tree.layers)
        if any(path_key(vm.spec.home, path) == _key(disk) for path in paths):
            return vm.name
    return None


def _checkpointed_by(state: CoreState, disk: VmDisk) -> Iterator[VmRow]:
    """Yield the VMs with layers on the disk, and one with unread checkpoints in its folder."""
    index = state.cache.vm_index
    for vm in index.by_layer_base[file_key(disk.path)]:
        # A layer names its base by path alone.
        volumes = {own.volume for own in vm.spec.disks if same_file(own.path, disk.path)}
        if not volumes:
            specs = [vm.spec, *(checkpoint.spec for checkpoint in vm.checkpoints.tree.checkpoints)]
            volumes = {volume for spec in specs for volume in spec.own_volumes}
        if disk.volume in volumes:
            yield vm
    for vm in index.by_folder[top_key(disk.path)]:
        if vm.checkpoints.is_stale and vm.spec.home == disk.volume:
            yield vm


# ---- what has not been read


def check_known(state: CoreState, disk: VmDisk, verb: str) -> Declined | None:
    """Decline to change a file if `children` may lack a child of it."""
    has_data = disk.file is DiskFile.CREATED and disk.size_bytes > 0
    if not has_data or _key(disk) in state.rewritten_files:
        return None
    reason = unread_place(state, disk.volume) or _unreadable_header(state, disk)
    return _unknown(_name(disk), verb, reason) if reason else None


def may_remove_from(state: CoreState, row: DiskRow) -> bool:
    """Return whether `usage.files_to_keep` knows all parents on the volume."""
    return not (awaits_reconciliation(state, row) or unread_place(state, row.volume))


def note_writes(state: CoreState, keys: Iterable[str]) -> None:
    """Update `state.rewritten_files` after a commit of the rows with these keys."""
    cache = state.cache
    if not (
        any(node.is_unread for node in cache.nodes.values())
        or any(row.is_unread for row in cache.disks.values())
        or UNKNOWN_PARENT in cache.detached_index.by_parent
    ):
        state.rewritten_files.clear()
        return
    for job in cache.disk_jobs.values():
        created = (change.new for change in job.changes if change.new and not change.old)
        state.rewritten_files.update(map(_key, created))
    for key in keys:
        kind, _, name = key.partition("/")
        if kind == "vm" and (vm := cache.vms.get(VmName(name))) and vm.live:
            state.rewritten_files.update(map(_key, vm.spec.disks))


def _unknown(subject: str, verb: str, reason: str) -> Declined:
    message = f"{subject} cannot be {verb}, because a differencing disk may depend on it. {reason}."
    return Declined(ErrorCode.DEPENDENTS_UNKNOWN, message, is_lab_limit=True)


def _may_have_child_on(parent_volume: str, volume: str) -> bool:
    """A node's drive has no parent on another's. Release 0.2.0 left children on shared volumes."""
    return len({node_of(parent_volume), node_of(volume)} - {None}) <= 1


def unread_place(state: CoreState, volume: str, other_than: DiskRow | None = None) -> str:
    """Name an unread place that may hold a child of a file on `volume`, and the remedy.

    A simulated agent cannot list, and is not waited for. It opens no differencing disk either.
    """
    own_row = queries.by_name(state, volume) if volume else None
    if own_row is not None and not queries.takes_any_vm(own_row):
        return ""  # a file on a dedicated disk is never a parent
    unread = "has not been read since it was added or the database was restored"
    for row in state.cache.disks.values():
        if not row.is_unread or row == other_than:
            continue
        owner = state.agents.by_node(row.owner)
        if owner is not None and owner.storage is not None and not owner.storage.lists_volumes:
            continue
        if queries.is_csv(row):
            command = advise("csv remove", row.volume)
            return f"{row.volume} {unread}: bring it online, or remove it (`{command}`)"
        if row.role is DiskRole.AVAILABLE and _has_volume(state, row):
            return (
                f"The volume on {row.name} {unread}: add it (`{advise('csv add', row.name)}`), "
                f"or remove the disk (`{advise('disk remove', row.name)}`)"
            )
    for node in state.cache.nodes.values():
        if node.is_unread and node_of(volume) in (None, node.name):
            agent = state.agents.by_node(node.name)
            if agent is None or agent.hello.has_local_storage:
                return f"The drive of node {node.name} {unread}: bring the node Up, or evict it"
    return ""


def _has_volume(state: CoreState, row: DiskRow) -> bool:
    statuses = queries.seen_by(state, row.id).values()
    return any(status.content is DiskContent.OURS for status in statuses)


def _unreadable_header(state: CoreState, parent: VmDisk) -> str:
    """Name a file that may be a child of `parent`, and the remedy."""
    unreadable = [disk for disk in _detached_children(state, UNKNOWN_PARENT) if disk.volume]
    if _key(parent) in map(_key, unreadable):
        return ""  # or two such files could never be deleted
    for disk in unreadable:
        # Kind and size come from the footer, if that was read. A child has its parent's size.
        is_other_size = disk.kind is VhdKind.DIFFERENCING and disk.size_bytes != parent.size_bytes
        if not is_other_size and _may_have_child_on(parent.volume, disk.volume):
            return (
                f"The header of {_name(disk)} cannot be read: repair or restore the file, and "
                "restart the coordinator"
            )
    return ""


# ---- volumes


def check_volume_unused(state: CoreState, row: DiskRow) -> Declined | None:
    """Decline to remove or rename a volume that a VM, job, mount or differencing disk uses.

    Unread places do not count: no file changes, and a removal is the remedy for a lost volume.
    """
    cache = state.cache
    moving = sorted(vm.name for vm in cache.vm_index.moving_by_volume[row.volume])
    if users := [*queries.users_of(state, row.volume), *moving]:
        message = (
            f"{row.volume} holds files of {', '.join(users)} (5947): move or delete these VMs "
            "first."
        )
        is_open = bool(moving) or usage.is_any_running(state, users)
        return Declined(ErrorCode.VOLUME_IN_USE, message, is_lab_limit=not is_open)
    disks = [disk for job in cache.disk_jobs.values() for step in job.steps for disk in step.files]
    has_job = any(disk.volume == row.volume for disk in disks)
    disks += [layer for child in _differencing_disks(state) for layer in child.chain]
    if paths := sorted({disk.path for disk in disks if disk.volume == row.volume}):
        message = (
            f"{row.volume} holds {', '.join(paths[:NAMED_MAX])}, which differencing disks or jobs "
            "refer to by the volume's name: merge or delete those disks, or wait for the jobs."
        )
        return Declined(ErrorCode.VOLUME_IN_USE, message, is_lab_limit=not has_job)
    for vhd in cache.detached_index.by_disk[row.id]:
        if refusal := usage.check_unlocked(state, vhd.on(row.volume)):
            return refusal
    return None


def check_formattable(state: CoreState, row: DiskRow) -> Declined | None:
    """Decline to format a disk in Available Storage whose volume may hold a parent."""
    paths = {file_key(vhd.path) for vhd in state.cache.detached_index.by_disk[row.id]}
    if not (_has_volume(state, row) and (paths or row.is_unread)):
        return None
    for child in _differencing_disks(state):
        parent = child.chain[1]
        is_lost = not (node_of(parent.volume) or usage.vhd_at(state, parent.volume, parent.path))
        if is_lost and (row.is_unread or file_key(parent.path) in paths):
            reason = (
                f"{_name(child)} lacks its parent {_name(parent)}: add the volume without --force, "
                "or delete that child"
            )
            return _unknown(row.name, "formatted", reason)
    reason = unread_place(state, row.volume, other_than=row)
    return _unknown(row.name, "formatted", reason) if reason else None


def _differencing_disks(state: CoreState) -> Iterator[VmDisk]:
    for vm in state.cache.vms.values():
        yield from (disk for disk in vm.spec.disks if disk.parents)
    for vhd in state.cache.detached_vhds.values():
        if vhd.parents and (row := queries.row_of(state, vhd.disk)):
            yield vhd.on(row.volume)

r"""Paths on a node's local storage, and the rule that a VM's local files are on its own node.

Locations nest, so one file can have several names: `hv1:/VMs` with `web/a.vhd`, or `hv1:` with
`VMs/web/a.vhd`. `split` chooses the one that the rows use.
"""

from collections.abc import Sequence
from dataclasses import replace

from coordinator.requests import Declined
from coordinator.storage.disks import queries
from coordinator.storage.vm import files, move_cleanup, requirements, usage
from coordinator.storage.volumes.settings import volumes_root
from coordinator.store.disk_rows import DiskRow
from coordinator.store.indexes import file_locations
from coordinator.store.rows import VmRow
from coordinator.txn.state import CoreState
from protocol.advice import advise
from protocol.checkpoints.files import is_checkpoint_file
from protocol.error_codes import ErrorCode
from protocol.names import NodeName, VmSpec, VolumeName
from protocol.naming import file_key, has_file, resolve, same_file
from protocol.suggestions import unknown_name_message
from protocol.vm_files import (
    DEFAULT_FOLDER,
    folders_of,
    local_node,
    location,
    node_of,
    windows_path,
)

LocalPath = tuple[NodeName, list[str]]


def parse(state: CoreState, text: str, node: NodeName | None = None) -> LocalPath | Declined | None:
    r"""Split `hv1:/VMs`, `\\hv1\C$\VMs`, or `C:\VMs` on `node`. Return None if it is not local."""
    first, *parts = [part for part in text.replace("\\", "/").split("/") if part] or [""]
    name = first.removesuffix(":")
    if text.startswith("\\\\") and parts and same_file(parts[0], "C$"):
        del parts[0]
    elif name == first:
        return None
    elif len(name) == 1 and (
        "\\" in text or resolve(name, state.cache.nodes) not in state.cache.nodes
    ):
        if parts and same_file(parts[0], volumes_root(state.cache.cluster)):
            return None
        if node is None or not same_file(name, "C"):
            message = (
                f"{text[:80]} is neither on a shared volume nor on drive C: of a named node: write "
                f"it like C:\\{volumes_root(state.cache.cluster)}\\Volume1\\VMs or hv1:/VMs."
            )
            return Declined(ErrorCode.BAD_PATH, message)
        name = node
    if (host := NodeName(resolve(name, state.cache.nodes))) not in state.cache.nodes:
        message = unknown_name_message("node", name, state.cache.nodes, "see `hvlab node list`")
        return Declined(ErrorCode.UNKNOWN_NODE, message, unknown_name=name)
    return _check_path(state, host, parts) or check_agent(state, host) or (host, parts)


def _check_path(state: CoreState, node: NodeName, parts: list[str]) -> Declined | None:
    if not parts:
        return None
    refusal = files.check_path("/".join(parts[:-2] or ["-"]))
    refusal = refusal or files.check_path("/".join(parts[-2:]))
    is_reserved = has_file(parts[1:], "saved")
    if is_reserved and not refusal:  # a VM that is called `saved` has its disks in such a folder
        is_reserved = usage.find_vhd(state, *split(state, node, parts)) is None
    if is_reserved or same_file(parts[0], volumes_root(state.cache.cluster)):
        message = (
            f"{windows_path('', '/'.join(parts))[:80]} is reserved for shared volumes or saved "
            "states: choose another folder."
        )
        return Declined(ErrorCode.BAD_PATH, message, is_lab_limit=is_reserved)
    return refusal


def check_agent(state: CoreState, node: NodeName) -> Declined | None:
    agent = state.agents.by_node(node)
    if agent is None or agent.hello.has_local_storage:
        return None
    command = advise("vm move-storage", "VM", to="VOLUME")
    message = f"There is no local drive on node {node}: use a shared volume (`{command}`)."
    return Declined(ErrorCode.LOCAL_STORAGE, message, is_lab_limit=True)


def row_at(state: CoreState, node: NodeName, folders: Sequence[str]) -> DiskRow:
    """Return the row of a location, spelled as other rows have it."""
    wanted = location(node, folders)
    known = {name for name in queries.locations_on(state, node) if same_file(name, wanted)}
    name = known.pop() if len(known) == 1 else wanted
    row = queries.row_of(state, name)
    assert row is not None, name
    return row


def split(state: CoreState, node: NodeName, parts: Sequence[str]) -> tuple[DiskRow, str]:
    """Return the location and path of a file.

    A known file keeps its name, and one in a VM's folder is in that VM's location, also at the
    target of an open move. Any other keeps its own folder in its path, and so takes that along when
    it is moved.
    """
    names = [(row_at(state, node, parts[:n]), "/".join(parts[n:])) for n in range(len(parts))]
    for row, path in names:
        vhd = usage.find_vhd(state, row, path)
        if (vhd and vhd.disk.volume == row.volume) or move_cleanup.is_marked(state, row.id, path):
            return row, path
    for row, path in reversed(names[:-1]):
        vms = state.cache.vm_index.by_folder[file_key(path.partition("/")[0])]
        if any(spec.home == row.volume for vm in vms for spec in file_locations(vm)):
            return row, path
    if is_checkpoint_file("/".join(parts[-3:])):  # it goes with the folder that its VM has left
        row, path = names[-3]
        if move_cleanup.awaits_removal(state, row.id, path):
            return row, path
    return names[max(0, len(names) - 2)]


def is_name(state: CoreState, row: DiskRow, path: str) -> bool:
    """Return whether this is the name that `split` gives the file. Saved memory has no name."""
    assert row.owner is not None, row.id
    parts = [*folders_of(row.volume), *path.split("/")]
    # A node takes it for a disk while the folder has no configuration, as during a move.
    is_memory = len(parts) > 2 and same_file("/".join(parts[-2:]), "saved/memory.vhd")
    return not is_memory and split(state, row.owner, parts)[0].id == row.id


def parse_file(
    state: CoreState, text: str, node: NodeName | None = None
) -> tuple[DiskRow, str] | Declined | None:
    """Like `parse`, for a virtual disk."""
    parsed = parse(state, text, node)
    if not isinstance(parsed, tuple):
        return parsed
    if not parsed[1]:
        message = f"Invalid path {text!r}: name a file, as in hv1:/a.vhd."
        return Declined(ErrorCode.BAD_PATH, message)
    return split(state, *parsed)


def parse_folder(
    state: CoreState, text: str, node: NodeName | None, vm_folder: str = ""
) -> DiskRow | Declined | None:
    """Like `parse`, for the location of a VM. The path may end in `vm_folder`, the VM's own."""
    parsed = parse(state, text, node)
    if not isinstance(parsed, tuple):
        return parsed
    host, parts = parsed
    return row_at(state, host, parts[:-1] if parts and same_file(parts[-1], vm_folder) else parts)


def default_home(state: CoreState, node: NodeName) -> VolumeName:
    """Return the host's VirtualMachinePath if that is local, and else Hyper-V's default."""
    row = parse_folder(state, state.cache.nodes[node].vm_path, node)
    if isinstance(row, DiskRow) and row.owner == node:
        return row.volume
    return row_at(state, node, DEFAULT_FOLDER).volume


def with_disks(state: CoreState, vm: VmRow, spec: VmSpec) -> VmRow | Declined:
    """Return the VM with added disks. One that had no files gets a folder on its node."""
    inside = (disk.volume for disk in spec.disks if usage.is_inside(disk.path, vm.folder))
    home = spec.home or next(filter(node_of, inside), None) or default_home(state, vm.owner)
    changed = replace(vm, spec=replace(spec, home=home))
    is_available = vm.clustered and not requirements.is_local(state, vm.spec)
    if local_node(spec) is None and not spec.home:
        message = (
            f"The files of VM {vm.name} are local to node {vm.owner}: add a disk on its local "
            "storage, or move it to a shared volume first "
            f"(`{requirements.advise_shared_volume(state, vm.name)}`)."
        )
    elif local_node(spec) is not None and is_available:
        message = (
            f"VM {vm.name} would no longer be highly available, because "
            f"{requirements.local_files_reason(changed)}: use a shared volume, or remove its role."
        )
    else:
        bare = replace(changed.spec, disks=())
        return (
            check_on_node(vm.name, changed.spec, vm.owner)
            or (None if spec.home else files.check_volumes(state, vm.name, bare, False))
            or changed
        )
    return Declined(ErrorCode.LOCAL_STORAGE, message, is_lab_limit=True)


def check_on_node(vm: str, spec: VmSpec, node: NodeName) -> Declined | None:
    """Decline a VM on `node` that would have files on the local storage of another node."""
    places = [(disk.volume, disk.path) for disk in spec.files] + [(spec.home, spec.folder or vm)]
    for volume, path in places:
        if (host := node_of(volume)) not in (None, node):
            message = (
                f"VM {vm} on node {node} cannot use {windows_path(volume, path)}, which is on the "
                f"local storage of node {host}: use a shared volume, or a folder of node {node}."
            )
            return Declined(ErrorCode.LOCAL_STORAGE, message)
    return None

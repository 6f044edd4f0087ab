"""Secondary indexes of the cached rows, so that no request or commit has to scan all VMs.

`StoreCache.apply` keeps them current. Names are indexed by their `name_key`, and folders and paths
by their `file_key`.
"""

from collections.abc import Callable, Hashable, Iterable, KeysView
from dataclasses import dataclass, field
from operator import attrgetter
from typing import Generic, TypeVar

from coordinator.store.group_rows import GroupRow
from coordinator.store.move_rows import OrphanedFilesRow
from coordinator.store.rows import VmRow
from coordinator.store.tombstones import DeletedRow
from coordinator.store.vhd_rows import DetachedVhdRow
from protocol.names import NodeName, VmName, VmSpec
from protocol.naming import file_key, name_key
from protocol.vm_settings.adapter_list import macs_of

K = TypeVar("K", bound=Hashable)
R = TypeVar("R")

UNKNOWN_PARENT = "?"
"""The parent's key for a detached disk whose header could not be read."""


class Index(Generic[K, R]):
    """Rows by the keys that `keys_of` derives from them. A row may have any number of keys."""

    def __init__(self, keys_of: Callable[[R], Iterable[K]]) -> None:
        self._keys_of = keys_of
        self._rows: dict[K, dict[str, R]] = {}

    def __getitem__(self, key: K) -> list[R]:
        """Return the rows with this key, in the order in which they were last written."""
        return list(self._rows[key].values()) if key in self._rows else []

    def __contains__(self, key: K) -> bool:
        return key in self._rows

    def keys(self) -> KeysView[K]:
        return self._rows.keys()

    def replace(self, name: str, old: R | None, new: R | None) -> None:
        for key in () if old is None else set(self._keys_of(old)):
            del self._rows[key][name]
            if not self._rows[key]:
                del self._rows[key]
        if new is not None:
            for key in self._keys_of(new):
                self._rows.setdefault(key, {})[name] = new


class TableIndexes(Generic[R]):
    """The indexes of one kind of row, which are its attributes."""

    def replace(self, name: str, old: R | None, new: R | None) -> None:
        for index in vars(self).values():
            index.replace(name, old, new)


def file_locations(vm: VmRow) -> tuple[VmSpec, ...]:
    """Return where the VM's files are, and where an undecided storage move is putting them."""
    return (vm.spec, vm.move.spec) if vm.move is not None and vm.move.is_open else (vm.spec,)


def top_key(path: str) -> str:
    """Return the key of a path's first part: its top folder, or the file if it is in none."""
    return file_key(path.partition("/")[0])


# The key functions have names because the exploration pickles the cache.


def _name(row: VmRow | DeletedRow) -> tuple[str]:
    return (name_key(row.name),)


def _folder(vm: VmRow) -> tuple[str]:
    return (file_key(vm.folder),)


def _address(vm: VmRow) -> tuple[str, ...]:
    return (vm.spec.address,) if vm.spec.address else ()


def _macs(vm: VmRow) -> list[str]:
    return [mac for mac in macs_of(vm.spec) if mac]


def _disk_tops(vm: VmRow) -> list[str]:
    return [top_key(disk.path) for spec in file_locations(vm) for disk in spec.disks]


def path_key(volume: str, path: str) -> str:
    """Return what all names of a file have in common, also those from nested local locations."""
    return file_key(f"{volume}/{path}")


def _layer_bases(vm: VmRow) -> list[str]:
    return [file_key(layer.disk) for layer in vm.checkpoints.tree.layers]


def _parents_of_vm(vm: VmRow) -> list[str]:
    return [path_key(p.volume, p.path) for disk in vm.spec.disks for p in disk.parents[:1]]


def _parent(vhd: DetachedVhdRow) -> list[str]:
    if vhd.is_unreadable:
        return [UNKNOWN_PARENT]
    return [path_key(parent.volume, parent.path) for parent in vhd.parents[:1]]


def _volumes_if_live(vm: VmRow) -> tuple[str, ...]:
    return vm.spec.volumes if vm.live else ()


def _volumes_if_unplaced(vm: VmRow) -> tuple[str, ...]:
    return vm.spec.volumes if vm.on and not vm.live else ()


def _clustered_if_live(vm: VmRow) -> tuple[bool, ...]:
    return (vm.clustered,) if vm.live else ()


def _node_if_balanced(vm: VmRow) -> tuple[NodeName, ...]:
    return (vm.owner,) if vm.live and vm.spec.follows_demand else ()


def _old_name(vm: VmRow) -> tuple[str, ...]:
    return () if vm.old_name is None else (name_key(vm.old_name),)


def _destination(vm: VmRow) -> tuple[str, ...]:
    return (vm.move.volume,) if vm.move is not None and vm.is_moving_storage else ()


def _has_job(vm: VmRow) -> tuple[bool, ...]:
    is_copied = vm.is_moving_storage or (vm.transfer is not None and vm.transfer.is_open)
    return (True,) if is_copied or vm.checkpoints.job is not None else ()


def _top(vhd: DetachedVhdRow) -> tuple[str]:
    return (top_key(vhd.path),)


def _disk(vhd: DetachedVhdRow) -> tuple[str]:
    return (vhd.disk,)


def _subject(orphans: OrphanedFilesRow) -> tuple[str]:
    return (file_key(orphans.subject),)


def _if_metered(vm: VmRow) -> tuple[bool, ...]:
    return (True,) if vm.settings.resource_metering else ()


def _labels(group: GroupRow) -> list[str]:
    return [name_key(row.label) for row in (group.configuration, group.machine) if row.label]


def _move_target(group: GroupRow) -> tuple[NodeName, ...]:
    return () if group.move_to is None else (group.move_to,)


class GroupIndexes(TableIndexes[GroupRow]):
    def __init__(self) -> None:
        self.by_label = Index(_labels)
        """By the names that operators gave their resources."""

        self.by_rule: Index[str, GroupRow] = Index(attrgetter("rules"))
        self.by_move_target = Index(_move_target)


class VmIndexes(TableIndexes[VmRow]):
    def __init__(self) -> None:
        self.by_name: Index[str, VmRow] = Index(_name)
        self.by_old_name = Index(_old_name)
        self.by_folder = Index(_folder)
        self.by_address = Index(_address)
        self.by_iso: Index[str, VmRow] = Index(attrgetter("spec.isos"))
        self.by_mac = Index(_macs)
        self.by_disk_top = Index(_disk_tops)
        """By the `top_key` of each virtual disk in their `file_locations`."""

        self.by_parent = Index(_parents_of_vm)
        """By the `path_key` of the parent of each of their disks."""

        self.by_layer_base = Index(_layer_bases)
        """By the path of each disk on which their checkpoints have layers."""

        self.by_volume: Index[str, VmRow] = Index(attrgetter("spec.volumes"))
        self.live_by_volume = Index(_volumes_if_live)
        self.unplaced_by_volume = Index(_volumes_if_unplaced)
        self.live_by_clustered = Index(_clustered_if_live)
        self.balanced_by_node = Index(_node_if_balanced)
        self.moving_by_volume = Index(_destination)
        """VMs with an unclosed storage migration, by its destination."""

        self._with_job = Index(_has_job)
        self._metered = Index(_if_metered)

    def metered(self) -> list[VmRow]:
        return self._metered[True]

    def with_job(self) -> list[VmRow]:
        """Return the VMs with an open job on their files."""
        return self._with_job[True]

    def moving_storage(self) -> list[VmRow]:
        moving = self.moving_by_volume
        return [vm for volume in sorted(moving.keys()) for vm in moving[volume]]


class DeletedIndexes(TableIndexes[DeletedRow]):
    def __init__(self) -> None:
        self.by_name: Index[str, DeletedRow] = Index(_name)
        self.by_disk: Index[str, DeletedRow] = Index(attrgetter("files"))
        """By the disks from which their files must still be removed."""


class DetachedIndexes(TableIndexes[DetachedVhdRow]):
    def __init__(self) -> None:
        self.by_top = Index(_top)
        self.by_disk = Index(_disk)
        self.by_parent = Index(_parent)


class OrphanIndexes(TableIndexes[OrphanedFilesRow]):
    def __init__(self) -> None:
        self.by_subject = Index(_subject)


@dataclass(slots=True)
class OwnedGroups:
    """The groups that one node owns, and their total memory."""

    memory_bytes: int = 0
    off_bytes: int = 0
    """The part of `memory_bytes` that belongs to VMs that are off."""

    groups: set[VmName] = field(default_factory=set)
    classes: dict[str, set[VmName]] = field(default_factory=dict)
    """Groups by the `name_key` of their AntiAffinityClassNames."""


NO_GROUPS = OwnedGroups()


class OwnershipIndex:
    """Groups by owner, for placement."""

    def __init__(self) -> None:
        self._nodes: dict[NodeName, OwnedGroups] = {}
        self._indexed: dict[VmName, tuple[NodeName, int, int, tuple[str, ...]]] = {}

    def owned_by(self, node: NodeName) -> OwnedGroups:
        """Return what `node` owns. The caller must not modify the result."""
        return self._nodes.get(node, NO_GROUPS)

    def nodes(self) -> Iterable[NodeName]:
        return self._nodes.keys()

    def update(self, vm: VmRow, classes: tuple[str, ...]) -> None:
        """Index `vm` under its current owner and anti-affinity classes."""
        classes = tuple(dict.fromkeys(map(name_key, classes)))
        off_bytes = vm.held_bytes if vm.is_off else 0
        entry = (vm.owner, vm.held_bytes, off_bytes, classes)
        if self._indexed.get(vm.name) == entry:
            return
        self.remove(vm.name)
        self._indexed[vm.name] = entry
        owned = self._nodes.setdefault(vm.owner, OwnedGroups())
        owned.memory_bytes += vm.held_bytes
        owned.off_bytes += off_bytes
        owned.groups.add(vm.name)
        for name in classes:
            owned.classes.setdefault(name, set()).add(vm.name)

    def remove(self, name: VmName) -> None:
        indexed = self._indexed.pop(name, None)
        if indexed is None:
            return
        node, memory_bytes, off_bytes, classes = indexed
        owned = self._nodes[node]
        owned.memory_bytes -= memory_bytes
        owned.off_bytes -= off_bytes
        owned.groups.discard(name)
        for class_name in classes:
            owned.classes[class_name].discard(name)

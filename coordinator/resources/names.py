"""Renaming of resources and networks.

A name is only a label in the object's row. Ids, settings and dependencies do not depend on it.
"""

import re
from collections.abc import Iterable
from dataclasses import dataclass, replace

from coordinator import preconditions
from coordinator.eventlog import entries
from coordinator.networks.network_plans import unknown_network
from coordinator.networks.networks import display_name
from coordinator.requests import Declined, Request
from coordinator.resources import core_groups
from coordinator.storage.disks import queries
from coordinator.store.disk_rows import DiskRow, disk_key
from coordinator.store.group_rows import default_name, group_key
from coordinator.store.network_rows import NetworkRow, network_key
from coordinator.store.rows import CLUSTER, VmRow, vm_key
from coordinator.txn.operation import Operation
from coordinator.txn.state import CoreState
from coordinator.txn.writer import WriteSet
from coordinator.vms import group_operations
from protocol.error_codes import ErrorCode
from protocol.names import NetworkName
from protocol.naming import name_key, same_name, spellings

SEPARATORS = "/\\:;{}"
"""Characters that would make a name look like a path, a list or an Id."""

DISK_NAME = re.compile(r"cluster disk \d+")
RESERVED = re.compile(
    r"virtual machine .*|cluster (disk \d+|ip address|name)|(file share|disk|cloud) witness"
)
"""The `name_key` of the names that resources get by default, so that a new one's is always free."""


def _check_name(name: str, taken: Iterable[str], owner: str) -> Declined | None:
    is_text = name.isprintable() and name == name.strip() and name.strip(".")
    if not is_text or any(char in SEPARATORS for char in name):
        message = (
            f"Invalid name {name!r}: use printable characters other than {' '.join(SEPARATORS)}, "
            "and no space at either end."
        )
        return Declined(ErrorCode.BAD_NAME, message, is_lab_limit=bool(is_text))
    if spellings(name, taken):
        message = f"{name!r} names another {owner}: choose another name."
        return Declined(ErrorCode.NAME_EXISTS, message)
    return None


@dataclass(frozen=True, slots=True)
class RenameNetwork(Request):
    """Set a network's display name."""

    network: NetworkName
    name: str


class RenameNetworkPlan(Operation[RenameNetwork]):
    """Set a network's display name. Nodes, faults and records keep using the topology's name."""

    def prepare(self, core_state: CoreState) -> WriteSet | Declined:
        if core_state.cache.cluster is None:
            return preconditions.NO_CLUSTER
        network, name = self.body.network, self.body.name
        others = [
            configured.name
            for configured in core_state.config.networks
            if configured.name != network
        ]
        taken = [*others, *(display_name(core_state, other) for other in others)]
        if refusal := unknown_network(core_state, [network]) or _check_name(name, taken, "network"):
            return refusal
        before = display_name(core_state, network)
        if name == before:
            return WriteSet()
        row = core_state.cache.networks.get(network) or NetworkRow(network)
        row = replace(row, label="" if name == network else name)
        log_entry = entries.core_changed(f"Network {before}", f"renamed to {name}")
        return WriteSet((CLUSTER,), ((network_key(network), row.data()),), log_entries=(log_entry,))

    def answer(self, state: CoreState) -> dict[str, object]:
        return {"network": self.body.network}


@dataclass(frozen=True, slots=True)
class RenameResource(Request):
    """Rename a resource. A disk may also be given by its id or its volume's folder."""

    resource: str
    name: str


class RenameResourcePlan(Operation[RenameResource]):
    """Rename a resource of a VM, a disk, a shared volume or a core resource, in any state."""

    def prepare(self, core_state: CoreState) -> WriteSet | Declined:
        wanted = self.body.resource
        if (named := group_operations.find_resource(core_state, wanted)) is not None:
            return self._of_vm(core_state, *named)
        if (disk := queries.by_name(core_state, wanted)) is not None:
            return self._disk(core_state, disk)
        if (default := core_groups.find_resource(core_state, wanted)) is not None:
            return self._core(core_state, default)
        return group_operations.unknown_resource(core_state, wanted)

    def answer(self, state: CoreState) -> dict[str, object]:
        return {"resource": self.body.name}

    def _of_vm(self, state: CoreState, vm: VmRow, part: str) -> WriteSet | Declined:
        group, default = state.cache.group(vm.name), default_name(vm.name, part)
        resource = replace(getattr(group, part), label=self._label(default))
        changed = group_operations.with_part(group, part, resource)
        writes = WriteSet((vm_key(vm.name),), ((group_key(vm.name), changed.data()),))
        return self._checked(state, writes, group.resource_name(part), default)

    def _disk(self, state: CoreState, disk: DiskRow) -> WriteSet | Declined:
        changed = replace(disk, label=self._label(disk.default_name))
        writes = WriteSet(puts=((disk_key(disk.id), changed.data()),))
        may_take = self.body.name if DISK_NAME.fullmatch(name_key(self.body.name)) else ""
        return self._checked(state, writes, disk.name, may_take, disk)

    def _core(self, state: CoreState, default: str) -> WriteSet | Declined:
        cluster = state.cache.cluster
        if cluster is None:
            return preconditions.NO_CLUSTER
        labels = {**dict(cluster.cluster_group.labels), default: self._label(default)}
        kept = tuple(sorted(pair for pair in labels.items() if pair[1]))
        changed = core_groups.with_changes(cluster, core_groups.CLUSTER_GROUP, labels=kept)
        writes = WriteSet(puts=((CLUSTER, changed.data()),))
        return self._checked(state, writes, core_groups.resource_name(state, default), default)

    def _label(self, default: str) -> str:
        return "" if self.body.name == default else self.body.name

    def _checked(
        self,
        state: CoreState,
        writes: WriteSet,
        before: str,
        may_take: str,
        disk: DiskRow | None = None,
    ) -> WriteSet | Declined:
        """Return `writes` if the name is free. `may_take` is exempt from being reserved."""
        name, cache = self.body.name, state.cache
        if name == before:
            return WriteSet()
        labels = () if cache.cluster is None else cache.cluster.cluster_group.labels
        names = [label for _, label in labels] + [row.name for row in cache.disks.values()]
        names += [name] if name_key(name) in cache.group_index.by_label else []
        taken = [other for other in names if not same_name(other, before)]
        # Commands also find a disk by its id and by its volume's folder.
        taken += [
            identifier
            for r in cache.disks.values()
            if r is not disk
            for identifier in (r.id, r.volume)
        ]
        if refusal := _check_name(name, taken, "resource, disk or shared volume"):
            return refusal
        if RESERVED.fullmatch(name_key(name)) and not same_name(name, may_take):
            message = f"{name!r} is reserved as another resource's default name: choose another."
            return Declined(ErrorCode.BAD_NAME, message, is_lab_limit=True)
        log_entry = entries.core_changed(f"Resource {before}", f"renamed to {name}")
        return replace(writes, log_entries=(log_entry,))

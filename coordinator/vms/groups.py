"""Presents a VM as a cluster group with dependent resources."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

from coordinator.groups.holding import is_stopped_with_cluster
from coordinator.groups.restarting import failover_limit
from coordinator.groups.starts import was_starting
from coordinator.storage.disks import queries
from coordinator.storage.vm import group_disks
from coordinator.storage.vm.memory import saves_on_stop
from coordinator.store.disk_rows import DiskState
from coordinator.store.group_properties import POLICY
from coordinator.store.group_rows import CONFIGURATION, KINDS, MACHINE, GroupRow, ResourceRow
from coordinator.store.rows import VmPhase, VmRow
from coordinator.store.rule_rows import Reservation
from coordinator.txn.state import CoreState
from protocol.api.groups import BasicGroup, BasicResource
from protocol.names import GroupState, ResourceState
from protocol.windows.personalities import Feature

PROVIDERS = {CONFIGURATION: (), MACHINE: (CONFIGURATION,)}
"""The resources that each resource depends on. The group's disks come online before both."""

DISK_STATES = {
    DiskState.OFFLINE: ResourceState.OFFLINE,
    DiskState.PENDING: ResourceState.ONLINE_PENDING,
    DiskState.ONLINE: ResourceState.ONLINE,
    DiskState.RELEASING: ResourceState.OFFLINE_PENDING,
}


@dataclass(frozen=True, slots=True)
class Resource:
    name: str
    kind: str
    state: ResourceState
    depends_on: tuple[str, ...] = ()


def vm_state(state: CoreState, vm: VmRow) -> ResourceState:
    """Return the state of the VM resource, from its row and its owner's latest report."""
    if vm.failed:
        return ResourceState.FAILED
    if not vm.on or is_stopped_with_cluster(state, vm):
        return ResourceState.OFFLINE_PENDING if vm.live else ResourceState.OFFLINE
    if not vm.live:
        return ResourceState.OFFLINE if vm.waiting else ResourceState.ONLINE_PENDING
    if vm.unmonitored_at is not None or (
        vm.owner
        and vm.owner_incarnation
        and state.is_out_of_contact(vm.owner, vm.owner_incarnation)
    ):
        return ResourceState.UNKNOWN
    if state.is_node_lost(vm.owner):
        return ResourceState.UNKNOWN
    group = state.cache.groups.get(vm.name)
    if group is not None and group.move_to is not None:
        return ResourceState.OFFLINE_PENDING
    owner = state.agents.by_incarnation(vm.owner, vm.owner_incarnation)
    if owner is None:
        # The owner is not connected. Its guests run while it has a lease, and then stop on their
        # own.
        return ResourceState.ONLINE_PENDING if was_starting(state, vm) else ResourceState.ONLINE
    if owner.stopped.get(vm.name) == vm.epoch:
        return ResourceState.ONLINE_PENDING  # its stop has yet to be stored
    if state.is_split or state.lacks_lease(owner):
        return ResourceState.ONLINE_PENDING  # the guest is paused until its node has a lease
    attempt = None if vm.attempt is None else state.cache.attempts.get(vm.attempt)
    if attempt is not None and attempt.target_incarnation == vm.owner_incarnation:
        return ResourceState.ONLINE  # it just migrated here, so it need not start
    if owner.queued_starts.get(vm.name) == vm.epoch and not owner.has_vm(vm.name, vm.epoch):
        return ResourceState.OFFLINE  # too many VMs are starting on its node
    return (
        ResourceState.ONLINE if owner.is_online(vm.name, vm.epoch) else ResourceState.ONLINE_PENDING
    )


def configuration_state(state: CoreState, vm: VmRow) -> ResourceState:
    """Return the state of the VM's configuration. Hyper-V knows the VM only while it is Online.

    It goes offline after the VM: by request, or with the cluster or the disk that holds it.
    """
    if vm.live or not vm.clustered:
        return ResourceState.ONLINE
    cluster = state.cache.cluster
    home = queries.volume_row(state, vm.spec.home) if vm.spec.home else None
    is_offline = (cluster is not None and cluster.stopped) or (home is not None and home.offline)
    return ResourceState.OFFLINE if is_offline else vm.configuration


def online_order(providers: dict[str, tuple[str, ...]] = PROVIDERS) -> list[str]:
    """Sort resources topologically, breaking ties by name. The offline order is the reverse."""
    done: list[str] = []
    left = dict(providers)
    while left:
        ready = sorted(name for name, needs in left.items() if set(needs) <= set(done))
        if not ready:
            names = ", ".join(sorted(left))
            raise ValueError(f"these resources have a circular dependency: {names}")
        done += ready
        for name in ready:
            del left[name]
    return done


ORDER = online_order()


def resources(
    group: GroupRow, state: ResourceState, configuration: ResourceState = ResourceState.ONLINE
) -> tuple[Resource, ...]:
    """Return the resources of a VM in `state`, in online order. Only one of them is Failed."""
    has_failed = state is ResourceState.FAILED and configuration is ResourceState.FAILED
    states = {
        MACHINE: ResourceState.OFFLINE if has_failed else state,
        CONFIGURATION: state if state is ResourceState.UNKNOWN else configuration,
    }
    return tuple(
        Resource(
            group.resource_name(part),
            KINDS[part],
            states[part],
            tuple(map(group.resource_name, PROVIDERS[part])),
        )
        for part in ORDER
    )


def fixed_policy(state: CoreState) -> dict[str, Any]:
    """Return the settings that a disk or core resource shows. They cannot be changed."""
    if not state.cache.supports(Feature.RESOURCE_POLICY):
        return {}
    return {name: state.cache.default_resource.number(name) for name in POLICY}


def disk_resources(state: CoreState, row: VmRow) -> list[BasicResource]:
    """Return the group's Physical Disk resources, which come online first."""
    return [
        {
            "name": disk.name,
            "type": "Physical Disk",
            "state": DISK_STATES[disk.state].value,
            "depends_on": [],
            "group": row.name,
            "owner": disk.owner or row.owner,
            "settings": fixed_policy(state),
            "possible_owners": sorted(node for _, _, node in queries.candidates(state, disk)),
            "restarts": 0,
            "reason": disk.reason,
        }
        for disk in group_disks.rows_of(state, row.spec)
    ]


def group_state(states: Sequence[ResourceState]) -> GroupState:
    """Combine resource states: Failed wins, then Unknown, then Pending. No resources: Offline."""
    if ResourceState.FAILED in states:
        return GroupState.FAILED
    if ResourceState.UNKNOWN in states:
        return GroupState.UNKNOWN
    if {ResourceState.ONLINE_PENDING, ResourceState.OFFLINE_PENDING} & set(states):
        return GroupState.PENDING
    online = states.count(ResourceState.ONLINE)
    if online == 0:
        return GroupState.OFFLINE
    return GroupState.ONLINE if online == len(states) else GroupState.PARTIAL_ONLINE


def shown_group_state(row: VmRow, state: GroupState) -> GroupState:
    """Return Pending for a group whose VM is Offline only until it gets a start slot."""
    return GroupState.PENDING if row.live and state is GroupState.OFFLINE else state


# ---- Status data


def group_data(core_state: CoreState, row: VmRow) -> BasicGroup:
    """Return a group's state, effective settings and failure counters as plain data."""
    group = core_state.cache.group(row.name)
    parts = resource_data(core_state, row)
    # The group of a VM that is off is Offline, although its configuration may be Online.
    ignored = (KINDS[CONFIGURATION], ResourceState.ONLINE.value)
    counted = [part["state"] for part in parts if (part["type"], part["state"]) != ignored]
    state = shown_group_state(row, group_state([ResourceState(value) for value in counted]))
    return {
        "name": row.name,
        "state": state.value,
        "owner": row.owner,
        "epoch": row.epoch,
        "resources": list(parts),
        "settings": {**group.effective_settings(), "PersistentState": persistent_state(row, group)},
        "preferred_owners": list(group.preferred),
        "reason": reason(row, group),
        "moving_to": group.move_to,
        "wish": "on" if row.on else "off",
        "failovers": group.failovers,
        "failover_limit": failover_limit(group, len(core_state.cache.nodes)),
        "retry_at": core_state.to_wall(group.retry_at) if row.failed else None,
    }


def resource_data(state: CoreState, row: VmRow) -> tuple[BasicResource, ...]:
    group, nodes = state.cache.group(row.name), sorted(state.cache.nodes)
    disks = disk_resources(state, row)
    providers = [part["name"] for part in disks]
    culprit = CONFIGURATION if row.configuration is ResourceState.FAILED else MACHINE
    parts = resources(group, vm_state(state, row), configuration_state(state, row))
    for part, resource in zip(ORDER, parts, strict=True):
        resource_row: ResourceRow = getattr(group, part)
        disks.append(
            {
                "name": resource.name,
                "type": resource.kind,
                "state": resource.state.value,
                "depends_on": [*(providers if part == CONFIGURATION else ()), *resource.depends_on],
                "group": row.name,
                "owner": row.owner,
                "settings": resource_row.effective_settings(),
                "possible_owners": list(resource_row.names("PossibleOwners") or nodes),
                "restarts": resource_row.restarts,
                "reason": reason(row, group) if part == culprit else "",
            }
        )
    return tuple(disks)


def groups_data(state: CoreState) -> list[BasicGroup]:
    return [group_data(state, row) for _, row in sorted(state.cache.vms.items()) if row.clustered]


def persistent_state(row: VmRow, group: GroupRow) -> int:
    """Return 1 if the group restarts after a cold start: it should be on, and that is allowed."""
    return int(row.on and bool(group.number("PersistentState")))


def reason(row: VmRow, group: GroupRow) -> str:
    """Explain the group's state. Clients take a reason of a stopped group for an obstacle."""
    if row.failed or row.waiting:
        return row.failed or row.waiting
    if row.phase is VmPhase.ASSIGNED and row.reservation is Reservation.PREEMPTED:
        return "it was pre-empted by a group of higher priority, and is going offline"
    if group.move_to is not None and row.live:
        is_saved = saves_on_stop(row, group)
        detail = (
            "it is saved here and resumed there"
            if is_saved
            else "it is stopped here and cold-started there"
        )
        return f"moving to {group.move_to}: {detail}"
    return ""

"""Status data of groups and resources as Windows presents them, including the core groups."""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property
from ipaddress import IPv4Network

from coordinator.migration.orchestrator import ActiveAttempt
from coordinator.migration.records import failure_hresult
from coordinator.migration.returning import is_returning
from coordinator.networks.networks import display_name
from coordinator.resources import core_groups
from coordinator.resources.core_groups import ADDRESS, CLUSTER_GROUP, NETWORK_NAME
from coordinator.status.flags import group_flags
from coordinator.status.quorum import quorum_data
from coordinator.status.storage import disk_resource_state
from coordinator.storage.disks import queries
from coordinator.storage.disks.offline import is_wanted_offline
from coordinator.storage.vm import group_disks
from coordinator.storage.vm.memory import saves_on_stop
from coordinator.store import ids
from coordinator.store.disk_rows import DiskRow
from coordinator.store.group_rows import CONFIGURATION, KINDS, MACHINE, GroupRow
from coordinator.store.rows import AttemptRow, ClusterRow, Drain, VmRow
from coordinator.txn.state import CoreState
from coordinator.vms import groups
from protocol.api.groups import BasicResource, Group, Resource, ResourceDetails
from protocol.disks import DiskRole
from protocol.names import (
    AttemptId,
    Decision,
    NodeName,
    Outcome,
    ResourceState,
    Step,
    VmName,
    WitnessKind,
)
from protocol.naming import name_key, resolve
from protocol.windows import cloud_witness
from protocol.windows.personalities import Feature

Parameters = dict[str, int | str]

DISK = "Physical Disk"
CORE_TYPES = {CLUSTER_GROUP: "Cluster", core_groups.AVAILABLE_STORAGE: "AvailableStorage"}
CORE_PRIORITIES = {CLUSTER_GROUP: 13000, core_groups.AVAILABLE_STORAGE: 1000}

NO_MIGRATION, SETUP, TRANSFER, MOVE, CANCELLED, FAILED = range(6)
"""Values of the private property MigrationState."""

SETUP_STEPS = (Step.REQUEST, Step.ADMISSION, Step.RESERVE, Step.CONNECT)
TRANSFER_STEPS = (Step.FIRST_ROUND, Step.ROUND, Step.STOP_DECISION)

UNKNOWN, RUNNING, OFF = 0, 2, 3
PAUSED, SAVED, STARTING, SAVING, STOPPING = 32768, 32769, 32770, 32773, 32774
"""Values of the private property VmState."""

WITNESS_STATES = {"Unreachable": ResourceState.FAILED, "Unknown": ResourceState.UNKNOWN}
"""The resource state of a witness that is not Online, by its state in the quorum's status."""


def vm_spellings(state: CoreState, name: str) -> Sequence[str]:
    """Return the VMs that `name` may stand for: those so named in any case."""
    return [vm.name for vm in state.cache.vm_index.by_name[name_key(name)]]


@dataclass(frozen=True)
class GroupStatus:
    """Builds the details on demand, because most readers of a snapshot do not need them."""

    state: CoreState
    active: Mapping[AttemptId, ActiveAttempt]
    leads: bool

    @cached_property
    def _queued(self) -> dict[VmName, AttemptId]:
        return {row.vm: row.id for row in self.state.cache.queued.values()}

    @cached_property
    def _failbacks(self) -> list[tuple[NodeName, Drain, frozenset[str]]]:
        """Each node that was resumed with failback, its drain, and the VMIds that it drained."""
        return [
            (name, node.drain, frozenset(node.drain.groups))
            for name, node in self.state.cache.nodes.items()
            if node.drain is not None and node.drain.failback
        ]

    def _is_move_pending(self, row: VmRow, vm_guid: str) -> bool:
        """Return whether a running VM migrates, or waits its turn in a queue, drain or failback.

        Drains and failbacks start their migrations one by one. Without the VMs that wait, a script
        that polls between two migrations would take the whole operation for finished.
        """
        if not row.live:
            return False
        if row.attempt is not None or row.name in self._queued:
            return True
        owner = self.state.cache.nodes.get(row.owner)
        return (owner is not None and owner.draining) or any(
            vm_guid in drained and is_returning(self.state, row, node, drain)
            for node, drain, drained in self._failbacks
        )

    def group(self, name: str) -> Group | None:
        """Return the core group or the VM's group with this exact name."""
        cache = self.state.cache
        if name in core_groups.NAMES:
            return None if cache.cluster is None else self._core_group(cache.cluster, name)
        row = cache.vms.get(VmName(name))
        return self.of_vm(row) if row is not None and row.clustered else None

    def resource(self, name: str) -> Resource | None:
        """Find a resource by name. The default name of a VM's resource ends with the VM's."""
        words = name.split(" ")
        endings = (" ".join(words[start:]) for start in range(1, len(words)))
        vms = [vm for ending in endings for vm in vm_spellings(self.state, ending)]
        vms += [group.name for group in self.state.cache.group_index.by_label[name_key(name)]]
        disk = queries.by_name(self.state, name)
        if disk is not None and (user := group_disks.vm_of(self.state, disk)) is not None:
            vms.append(user.name)
        parts = self.resources_of(vms)
        if resolve(name, parts) not in parts:
            parts = self.shared_resources()
        return parts.get(resolve(name, parts))

    def resources_of(self, names: Iterable[str]) -> dict[str, Resource]:
        """Return the resources of these groups by name."""
        groups = filter(None, map(self.group, names))
        return {part["name"]: part for group in groups for part in group["resources"]}

    def shared_resources(self) -> dict[str, Resource]:
        """Return the resources that belong to no VM by name."""
        volumes = {part["name"]: part for part in self.shared_volumes()}
        return self.resources_of(core_groups.NAMES) | volumes

    def of_vm(self, row: VmRow) -> Group:
        """Return the group of a clustered VM."""
        cache, data = self.state.cache, groups.group_data(self.state, row)
        group, vm_guid = cache.group(row.name), ids.vm_guid(cache, row)
        attempt = row.attempt or self._queued.get(row.name)
        is_move_pending = self._is_move_pending(row, vm_guid)
        resources = [
            self._vm_resource(row, resource, vm_guid, is_move_pending)
            for resource in data["resources"]
        ]
        queued = ["Queued"] if attempt and row.attempt is None else []
        return {
            **data,
            "resources": resources,
            "status_information": [*queued, *group_flags(row, group)],
            "guid": ids.guid(cache, "group", vm_guid),
            "type": "VirtualMachine",
            "core": False,
            "vm_guid": vm_guid,
            "migration": {"attempt": attempt, "queued": row.attempt is None} if attempt else None,
            "move_pending": is_move_pending,
        }

    def _vm_resource(
        self, row: VmRow, resource: BasicResource, vm_guid: str, is_move_pending: bool
    ) -> Resource:
        cache, kind = self.state.cache, resource["type"]
        if kind == DISK:
            disk = queries.by_name(self.state, resource["name"])
            assert disk is not None, resource["name"]
            shown = disk_resource_state(self.state, disk)
            return {**resource, **_disk_fields(self.state, disk), "state": shown.value}
        parameters: Parameters = {"VmId": vm_guid}
        if kind == KINDS[MACHINE]:
            group = cache.group(row.name)
            parameters |= {
                "VmState": _vm_state_number(row, group, ResourceState(resource["state"])),
                "OfflineAction": int(group.machine.number("OfflineAction")),
                "CheckHeartbeat": group.machine.number("CheckHeartbeat"),
                **self._migration_parameters(row),
            }
            if cache.supports(Feature.MOVE_TYPES):
                parameters["DefaultMoveType"] = group.machine.number("DefaultMoveType")
        is_wanted = row.on
        if kind == KINDS[CONFIGURATION]:
            is_wanted = row.configuration is not ResourceState.OFFLINE
        return {
            **resource,
            **_resource_fields(ids.guid(cache, kind, vm_guid), parameters, is_wanted),
            "move_pending": is_move_pending and kind == KINDS[MACHINE],
        }

    def _migration_parameters(self, row: VmRow) -> dict[str, int]:
        latest = self.state.cache.attempts.latest(row.name)
        number, progress, reason = NO_MIGRATION, 0, 0
        current = None if row.attempt is None else self.state.cache.attempts.get(row.attempt)
        if current is not None and current.final_outcome is None:
            number, progress = _progress(current, self.active.get(current.id))
        elif latest is not None and _is_of_this_run(latest, row):
            reason = failure_hresult(latest) or 0
            if reason:
                number = CANCELLED if latest.outcome is Outcome.CANCELLED else FAILED
        return {
            "MigrationState": number,
            "MigrationProgress": progress,
            "MigrationFailureReason": reason,
        }

    def core(self) -> tuple[Group, ...]:
        cluster = self.state.cache.cluster
        if cluster is None:
            return ()
        return tuple(self._core_group(cluster, name) for name in core_groups.NAMES)

    def shared_volumes(self) -> tuple[Resource, ...]:
        """Return the resources of the shared volumes, which are in no group."""
        rows = filter(queries.is_csv, queries.sorted_disks(self.state))
        return tuple(_disk_resource(self.state, row, "", row.owner or NodeName("")) for row in rows)

    def _core_group(self, cluster: ClusterRow, name: str) -> Group:
        state, row = self.state, core_groups.row_of(cluster, name)
        owner, moving_to = core_groups.owner_of(state, cluster, name), None
        if name == CLUSTER_GROUP:
            resources = [*_access_point(state, cluster, owner), *self._witness(cluster, owner)]
            resources += self._other_witness_disks(resources, owner)
        else:
            disks = core_groups.available_disks(state)
            resources = [_disk_resource(state, disk, name, owner) for disk in disks]
            moving_to = next((d.move_to for d in disks if d.move_to and not d.offline), None)
        states = [ResourceState(resource["state"]) for resource in resources]
        return {
            "name": name,
            "state": groups.group_state(states).value,
            "owner": owner,
            "epoch": 0,
            "status_information": [],
            "resources": resources,
            "settings": {
                **GroupRow(VmName(name)).effective_settings(),
                "Description": row.description,
                "PreferredOwners": list(row.preferred),
                "PersistentState": int(ADDRESS not in row.offline),
                "Priority": CORE_PRIORITIES[name],
            },
            "preferred_owners": list(row.preferred),
            "reason": "",
            "moving_to": moving_to,
            "wish": None,
            "failovers": 0,
            "failover_limit": max(1, len(state.cache.nodes) - 1),
            "retry_at": None,
            "guid": ids.guid(state.cache, "group", name),
            "type": CORE_TYPES[name],
            "core": True,
            "vm_guid": None,
            "migration": None,
            "move_pending": False,
        }

    def _other_witness_disks(self, listed: list[Resource], owner: NodeName) -> list[Resource]:
        """Return the disks with the witness role but no vote, while the quorum changes."""
        names = {resource["name"] for resource in listed}
        return [
            _disk_resource(self.state, row, CLUSTER_GROUP, owner)
            for row in queries.sorted_disks(self.state)
            if row.role is DiskRole.WITNESS and row.name not in names
        ]

    def _witness(self, cluster: ClusterRow, owner: NodeName) -> list[Resource]:
        """Return the witness's resource, if any. Its owner is the node that holds the vote."""
        witness = quorum_data(self.state, self.leads)["witness"]
        if witness is None:
            return []
        shown = WITNESS_STATES.get(witness["state"], ResourceState.ONLINE)
        if shown is ResourceState.FAILED:
            shown = self.state.witness_resource or shown
        shown = ResourceState.OFFLINE if cluster.stopped else shown
        holder, name = witness["holder"] or owner, witness["resource"]
        disk = queries.by_name(self.state, name)
        if disk is not None and disk.role is DiskRole.WITNESS:
            resource = _disk_resource(self.state, disk, CLUSTER_GROUP, holder)
            return [{**resource, "state": shown.value, "owner": holder, "core": True}]
        kind = WitnessKind(witness["kind"])
        key = "DiskPath" if kind is WitnessKind.DISK else "SharePath"
        parameters: Parameters = {key: witness["path"]}
        if kind is WitnessKind.CLOUD:
            parameters = {**cloud_witness.parameters(witness["name"])}
        own = core_groups.WITNESS_RESOURCES.get(kind)
        return [_core_resource(self.state, own or name, own or DISK, shown, holder, parameters)]


def _vm_state_number(row: VmRow, group: GroupRow, shown: ResourceState) -> int:
    match shown:
        case ResourceState.ONLINE:
            return PAUSED if row.paused else RUNNING
        case ResourceState.ONLINE_PENDING:
            return STARTING
        case ResourceState.OFFLINE_PENDING:
            return SAVING if saves_on_stop(row, group) else STOPPING
        case ResourceState.UNKNOWN:
            return UNKNOWN
        case _:
            return OFF if row.spec.saved is None else SAVED


def _is_of_this_run(attempt: AttemptRow, row: VmRow) -> bool:
    """Return whether the VM has not restarted since the attempt. An abort raises the epoch."""
    return row.epoch == attempt.epoch + (attempt.source_incarnation is not None)


def _progress(row: AttemptRow, active: ActiveAttempt | None) -> tuple[int, int]:
    """Return MigrationState and MigrationProgress."""
    step = Step.RESERVE if active is None else active.step
    percent = 0 if active is None else int(100 * active.fraction)
    if row.decision is Decision.COMMITTED or step not in (*SETUP_STEPS, *TRANSFER_STEPS):
        return MOVE, percent
    return SETUP if step in SETUP_STEPS else TRANSFER, percent


def _resource_fields(guid: str, parameters: Parameters, is_wanted: bool) -> ResourceDetails:
    return {
        "guid": guid,
        "core": False,
        "maintenance": False,
        "disk_id": None,
        "wish": "on" if is_wanted else "off",
        "move_pending": False,
        "parameters": parameters,
    }


def _disk_fields(state: CoreState, row: DiskRow) -> ResourceDetails:
    guid = ids.guid(state.cache, "disk", row.id)
    parameters: Parameters = {
        "DiskIdGuid": f"{{{guid}}}",
        "DiskUniqueIds": row.id,
        "MaintenanceMode": int(row.maintenance),
    }
    return {
        **_resource_fields(guid, parameters, not is_wanted_offline(state, row)),
        "maintenance": row.maintenance,
        "disk_id": row.id,
    }


def _plain_resource(
    state: CoreState, name: str, kind: str, shown: ResourceState, group: str, owner: NodeName
) -> BasicResource:
    return {
        "name": name,
        "type": kind,
        "state": shown.value,
        "depends_on": [],
        "group": group,
        "owner": owner,
        "settings": groups.fixed_policy(state),
        "possible_owners": sorted(state.cache.nodes),
        "restarts": 0,
        "reason": "",
    }


def _disk_resource(state: CoreState, row: DiskRow, group: str, group_owner: NodeName) -> Resource:
    owner = row.owner if row.is_served and row.owner else group_owner
    resource = _plain_resource(state, row.name, DISK, disk_resource_state(state, row), group, owner)
    return {**resource, "reason": row.reason, **_disk_fields(state, row)}


def _core_resource(
    state: CoreState,
    name: str,
    kind: str,
    shown: ResourceState,
    owner: NodeName,
    parameters: Parameters,
) -> Resource:
    """Return the core resource whose default name is `name`."""
    providers = [ADDRESS] if name == NETWORK_NAME else []
    is_wanted = shown is not ResourceState.OFFLINE
    return {
        **_plain_resource(
            state, core_groups.resource_name(state, name), kind, shown, CLUSTER_GROUP, owner
        ),
        "depends_on": [core_groups.resource_name(state, provider) for provider in providers],
        **_resource_fields(ids.guid(state.cache, kind, name), parameters, is_wanted),
        "core": True,
    }


def _access_point(state: CoreState, cluster: ClusterRow, owner: NodeName) -> list[Resource]:
    """Return the address and name resources, in the order in which they come online."""
    view, shown = state.committed_view, ResourceState.ONLINE
    incarnation = None if view is None else view.incarnation_of(owner)
    if incarnation is None or state.is_split:
        shown = ResourceState.ONLINE_PENDING
    elif state.is_out_of_contact(owner, incarnation):
        shown = ResourceState.UNKNOWN
    address, network = core_groups.address_of(state, cluster)
    of_address: Parameters = {
        "Address": address,
        "SubnetMask": "" if network is None else str(IPv4Network(network.subnet).netmask),
        "Network": "" if network is None else display_name(state, network.name),
        "EnableDhcp": 0,
    }
    of_name: Parameters = {"Name": cluster.name.upper(), "DnsName": cluster.name}
    offline = (ADDRESS, NETWORK_NAME) if cluster.stopped else cluster.cluster_group.offline
    return [
        _core_resource(
            state,
            name,
            kind,
            ResourceState.OFFLINE if name in offline else shown,
            owner,
            parameters,
        )
        for name, kind, parameters in (
            (ADDRESS, "IP Address", of_address),
            (NETWORK_NAME, "Network Name", of_name),
        )
    ]

"""The status snapshot: the cluster's state as plain data, built on demand."""

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from functools import cache, partial
from ipaddress import IPv4Address
from typing import Any

from coordinator.groups.groups import (
    group_state,
    reason,
    resources,
    vm_state,
)
from coordinator.groups.saving import saves_on_stop
from coordinator.leadership.leading import Phase, unavailable_message
from coordinator.membership.shutdown import run_state
from coordinator.membership.views import acked_by
from coordinator.migration import admission, machine, queue
from coordinator.migration.orchestrator import ActiveAttempt
from coordinator.migration.records import attempt_record
from coordinator.networks.networks import migration_networks_data, networks_data
from coordinator.properties import list_properties
from coordinator.requests import Declined
from coordinator.resources import core_groups
from coordinator.status.groups import GroupStatus
from coordinator.status.nodes import available_data, installations_data, nodes_data, switches_data
from coordinator.status.quorum import quorum_data, quorum_summary
from coordinator.status.storage import (
    disks_data,
    storage_move,
    transfer,
    vhds_data,
    vm_files,
    volumes_data,
)
from coordinator.storage.vm import requirements
from coordinator.store import ids
from coordinator.store.group_rows import GroupRow
from coordinator.store.rows import AttemptRow, VmRow
from coordinator.store.serialization import processor_data
from coordinator.store.validation_row import CANCELED, RUNNING
from coordinator.txn.state import CoreState
from protocol.names import AttemptId, GroupState, Hold, ResourceState, VmName
from protocol.naming import resolve

MIGRATION_STATES: Mapping[type[machine.State], str] = {
    machine.Reserving: "Reserving",
    machine.Transferring: "Travelling",
    machine.Deciding: "Deciding",
    machine.Settled: "Settled",
    machine.Reconciling: "Reconciling",
    machine.Closed: "Closed",
}
"""The API's `state` of a migration in progress. Clients depend on these strings."""


VALIDATION_ABANDONED = "The coordinator that ran this validation lost leadership: run it again."


Data = dict[str, Any]

GROUP_STATES = {
    state: group_state([part.state for part in resources(VmName("any"), state)])
    for state in ResourceState
}
"""The state of a group, by the state of its VM."""

DEFAULT_GROUP = GroupRow(VmName("any"))


@dataclass(frozen=True, slots=True)
class StatusSnapshot:
    """The cluster at one moment. The keys in the data are those of the public API."""

    status: Data
    nodes: tuple[Data, ...]
    networks: tuple[Data, ...]
    build_vms: Callable[[], tuple[Data, ...]]
    attempts: tuple[Data, ...]
    available: tuple[Data, ...]
    """Connected nodes that belong to no cluster, and so can form or join one."""

    view: Data | None
    leads: bool
    waiting: str
    """Why this coordinator is not leading; empty if it is."""

    quorum: Data
    """The voters, the totals and the failure tolerance."""

    properties: tuple[Data, ...]
    migration: Data
    """The live migration networks in order of preference."""

    group_details: Callable[[str | None], tuple[Data, ...]]
    """Builds the details of one group, or of all groups for None.

    Lazy, because most readers do not need them. The result matches the snapshot only if it is
    called before the core handles another event.
    """

    disks: tuple[Data, ...] = ()
    """Clustered disks, and disks that all members see and that could be added."""

    volumes: tuple[Data, ...] = ()
    validations: tuple[Data, ...] = ()
    """Validations by number; the last one may still be running."""

    installations: tuple[Data, ...] = ()
    """The installation settings of each connected node."""

    later_properties: tuple[Data, ...] = ()
    """The properties that only later personalities have."""

    identity: Data = field(default_factory=dict)
    """The cluster's GUID and address."""

    core_groups: Callable[[], tuple[Data, ...]] = tuple
    volume_resources: Callable[[], tuple[Data, ...]] = tuple
    """Lazy, like `group_details`."""

    vhds: Callable[[], list[Data]] = list
    """Lists all virtual disks. Lazy, like `group_details`."""

    switches: Callable[[], list[Data]] = list
    """Lists the virtual switches of the connected nodes. Lazy too."""

    saved: tuple[str, ...] = ()
    """The VMs that have a saved state."""

    vm_names: tuple[str, ...] = ()
    vm: Callable[[str], Data | None] = lambda _name: None
    """Builds the entry of `vms` with this exact name, and no other. Lazy, like `group_details`."""

    @property
    def vms(self) -> tuple[Data, ...]:
        return self.build_vms()

    @property
    def groups(self) -> tuple[Data, ...]:
        return self.group_details(None)

    def group(self, name: str) -> Data | None:
        found = self.core_groups() if name in core_groups.NAMES else self.group_details(name)
        return next((group for group in found if group["name"] == name), None)

    @property
    def resources(self) -> tuple[Data, ...]:
        return tuple(part for group in self.groups for part in group["resources"])

    def resource(self, name: str) -> Data | None:
        """Find a resource by name. The name of a VM's resource ends with that of its group."""
        words, vms = name.split(" "), [vm["name"] for vm in self.vms]
        groups = [resolve(" ".join(words[start:]), vms) for start in range(1, len(words))]
        parts = {
            part["name"]: part
            for one in groups
            for group in self.group_details(one)
            for part in group["resources"]
        }
        if resolve(name, parts) not in parts:
            parts = {part["name"]: part for part in self.all_resources}
        return parts.get(resolve(name, parts))

    @property
    def all_resources(self) -> tuple[Data, ...]:
        """The resources of the core groups and VMs, and the shared volumes."""
        core = (part for group in self.core_groups() for part in group["resources"])
        return (*core, *self.resources, *self.volume_resources())


def build_snapshot(
    state: CoreState,
    phase: Phase,
    active: Mapping[AttemptId, ActiveAttempt],
    *,
    lazy_vms: bool = False,
) -> StatusSnapshot:
    """Build the snapshot.

    With `lazy_vms`, its `vms` are built on first use, which must precede the core's next event.
    They take most of the time in a large cluster, and the event stream does not need them.
    """
    leads = phase is Phase.LEADING
    rows = [row for _, row in sorted(state.cache.vms.items())]
    nodes, groups = nodes_data(state), [_group_summary(state, row) for row in rows if row.clustered]
    networks, votes = _networks(state), quorum_data(state, leads)
    details = GroupStatus(state, active, leads)
    volumes = volumes_data(state)
    cluster = state.cache.cluster
    status = {
        "cluster": None if cluster is None else cluster.name,
        "cluster_id": None if cluster is None else cluster.id,
        "state": run_state(state).value,
        "leader": state.config.leader if leads else None,
        "term": state.term,
        "quorum": quorum_summary(votes),
        "nodes": [{key: n[key] for key in ("name", "state", "votes", "vms")} for n in nodes],
        "networks": [
            {key: n[key] for key in ("name", "state", "role", "metric", "subnet")} for n in networks
        ],
        "groups": [{key: g[key] for key in ("name", "state", "owner", "epoch")} for g in groups],
        "unclustered": [
            {key: summary[key] for key in ("name", "state", "owner", "epoch")}
            for summary in (_group_summary(state, row) for row in rows if not row.clustered)
        ],
        "volumes": [{key: v[key] for key in ("name", "state", "owner", "path")} for v in volumes],
        "leader_api": None,
        "followers": [],
        "out_of_space": list(state.out_of_space.values()),
        "waits": [
            {"group": g["name"], "reason": g["reason"]}
            for g in groups
            if g["reason"] and g["state"] != GroupState.FAILED.value
        ],
    }
    build_vms = cache(lambda: tuple(_vm(state, row) for row in rows))
    if not lazy_vms:
        build_vms()
    return StatusSnapshot(
        status,
        nodes,
        networks,
        build_vms,
        _attempts(state, active),
        available_data(state),
        _view(state),
        leads,
        "" if leads else unavailable_message(phase, state),
        votes,
        list_properties(state.cache),
        migration_networks_data(state),
        details.of_vms,
        disks_data(state),
        volumes,
        validations_data(state, leads),
        installations_data(state),
        later_properties=list_properties(state.cache, later=True),
        identity=_identity(state),
        core_groups=details.core,
        volume_resources=details.shared_volumes,
        vhds=partial(vhds_data, state),
        switches=partial(switches_data, state),
        vm_names=tuple(row.name for row in rows),
        vm=partial(_vm_named, state),
        saved=tuple(row.name for row in rows if row.spec.saved is not None),
    )


def _identity(state: CoreState) -> Data:
    cluster = state.cache.cluster
    address = "" if cluster is None else core_groups.address_of(state, cluster)[0]
    return {"guid": ids.guid(state.cache, "cluster"), "address": address}


def _networks(state: CoreState) -> tuple[Data, ...]:
    networks = networks_data(state)
    for network in networks:
        network["guid"] = ids.guid(state.cache, "network", network["name"])
        for interface in network["interfaces"]:
            key = f"{network['name']}/{interface['node']}"
            interface["guid"] = ids.guid(state.cache, "interface", key)
    return networks


def _group_summary(state: CoreState, row: VmRow) -> Data:
    """Return a group's fields for the cluster status, and why it is waiting."""
    return {
        "name": row.name,
        "state": GROUP_STATES[vm_state(state, row)].value,
        "owner": row.owner,
        "epoch": row.epoch,
        "reason": reason(row, state.cache.groups.get(row.name, DEFAULT_GROUP)),
    }


def _vm_named(state: CoreState, name: str) -> Data | None:
    row = state.cache.vms.get(VmName(name))
    return None if row is None else _vm(state, row)


def _vm(state: CoreState, row: VmRow) -> Data:
    owner = state.agents.by_incarnation(row.owner, row.owner_incarnation)
    report = None if owner is None else owner.vms.get(row.name)
    shown = vm_state(state, row)
    fresh = report is not None and report.epoch == row.epoch and shown is not ResourceState.UNKNOWN
    holds = report.holds if report is not None and fresh else Hold.NONE
    work = row.spec.workload
    return {
        "name": row.name,
        "state": shown.value,
        "node": row.owner,
        "epoch": row.epoch,
        "memory_bytes": row.spec.memory_bytes,
        "workload": {
            "name": work.name,
            "rate_bytes_per_s": work.rate_bytes_per_s,
            "set_bytes": work.set_bytes,
        },
        "steps": 0 if report is None else report.steps,
        "dirty_bytes_per_s": 0.0 if report is None else report.dirty_bytes_per_s,
        **vm_files(state, row),
        "clustered": row.clustered,
        "highly_available": row.clustered and not requirements.is_local(state, row.spec),
        "power_state": _power_state(state, row, shown, holds),
        "created_at": row.created_at,
        "uptime_s": max(0.0, state.wall - row.started_at)
        if row.live and row.started_at is not None
        else None,
        "notes": row.notes,
        "processor_count": row.processor_count,
        "home": row.spec.home,
        "compatible": row.spec.compatible,
        "processor": processor_data(row.spec.processor) if row.live else None,
        "switch": row.spec.switch,
        "address": row.spec.address,
        "proxied": bool(row.spec.address) and IPv4Address(row.spec.address).is_loopback,
        "shared_storage": bool(row.spec.home),
        "fill": row.spec.fill.value,
        "seed": row.spec.seed,
        "running": bool(report is not None and fresh and report.running),
        "holds": [hold.name for hold in holds],
        "wish": "on" if row.on else "off",
        "attempt": row.attempt,
        "reason": row.failed or row.waiting,
        "saved": row.spec.saved is not None,
        "guid": ids.vm_guid(state.cache, row),
        "storage_move": storage_move(state, row),
        "transfer": transfer(state, row),
    }


def _power_state(state: CoreState, row: VmRow, shown: ResourceState, holds: Hold) -> str:
    """Return the VM's state in Hyper-V's terms. The pause of a live migration is not shown."""
    match shown:
        case ResourceState.UNKNOWN:
            return "Unknown"
        case ResourceState.OFFLINE_PENDING:
            return "Saving" if saves_on_stop(row, state.cache.group(row.name)) else "Stopping"
        case ResourceState.OFFLINE | ResourceState.FAILED:
            return "Off" if row.spec.saved is None else "Saved"
        case _ if holds & (Hold.FAULT | Hold.LEASE):
            return "PausedCritical" if Hold.FAULT in holds else "Paused"
        case _:
            return "Running" if shown is ResourceState.ONLINE else "Starting"


def _attempts(state: CoreState, active: Mapping[AttemptId, ActiveAttempt]) -> tuple[Data, ...]:
    """Return all attempts by number, including queued ones."""
    rows = state.cache.attempts.items()
    found = {number: _attempt(state, row, active.get(number)) for number, row in rows}
    for number, queued in state.cache.queued.items():
        checked = admission.migration_target(state, queued.vm, queued.target)
        reason_text = checked.message if isinstance(checked, Declined) else queue.BEHIND_OTHERS
        row = queue.as_attempt(state, queued, reason_text)
        found[number] = {**attempt_record(row), "state": "Queued"}
    return tuple(data for _, data in sorted(found.items()))


def _attempt(state: CoreState, row: AttemptRow, active: ActiveAttempt | None) -> Data:
    """Return an attempt's record, with its progress if it is active."""
    if active is None:
        return {**attempt_record(row), "state": "Closed" if row.closed else "Open"}
    record = attempt_record(active.measurements.merge_into(row))
    return {
        **record,
        "state": MIGRATION_STATES[type(active.state)],
        "step": active.step.value,
        "round": max((r["round"] for r in record["rounds"]), default=None),
        "pages_sent": active.pages_sent,
        "pages_total": active.pages_total,
        "since_s": max(0.0, state.now - active.began_at),
    }


def _view(state: CoreState) -> Data | None:
    row = state.cache.view
    if row is None:
        return None
    return {
        "number": row.view.number,
        "holds": row.is_committed,
        "held": None if row.held is None else row.held.number,
        "members": [member.node for member in row.view.members],
        "acknowledged": sorted(acked_by(state, row.view)),
        "votes_index": row.view.votes.index,
    }


def validations_data(state: CoreState, leads: bool) -> tuple[Data, ...]:
    """Return all stored validations.

    On the leader, a row marked as running that is not the active validation was started by an
    earlier leader. It is never resumed, so it is shown as cancelled.
    """
    running, found = state.validating, []
    for number, row in sorted(state.cache.validations.items()):
        if running is not None and running["validation"] == number:
            found.append(running)
        elif leads and row.data["state"] == RUNNING:
            found.append({**row.data, "state": CANCELED, "sentence": VALIDATION_ABANDONED})
        else:
            found.append(row.data)
    return tuple(found)

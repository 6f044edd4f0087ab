"""The status snapshot: the cluster's state as plain data, each part built on first use."""

import copy
from collections.abc import Sequence
from dataclasses import dataclass
from functools import cached_property, partial
from typing import Any, Self

from coordinator.leadership.leading import Phase, unavailable_message
from coordinator.membership.shutdown import run_state
from coordinator.membership.views import acked_by
from coordinator.networks.networks import migration_networks_data, networks_data
from coordinator.properties import list_properties
from coordinator.resources import core_groups
from coordinator.status import attempts, nodes, storage, summary, vm_table
from coordinator.status.adapters import switches_data
from coordinator.status.attempts import Active
from coordinator.status.control_plane import control_plane_data
from coordinator.status.groups import GroupStatus
from coordinator.status.isolation import isolation_waits
from coordinator.status.quorum import quorum_data, quorum_summary
from coordinator.status.vm_table import VmTable
from coordinator.status.vms import stored_fields, vm_data
from coordinator.store import ids
from coordinator.store.rows import VmRow
from coordinator.store.validation_row import CANCELED, RUNNING
from coordinator.txn.state import CoreState
from protocol.api.attempts import Attempt
from protocol.api.groups import Group, Resource
from protocol.api.nodes import Node, NodeFacts, NodeInStatus, NodeLine
from protocol.api.vms import Vm
from protocol.guest_ports import FindHolder
from protocol.names import AttemptId, NodeName, VmName

VALIDATION_ABANDONED = "The coordinator that ran this validation lost leadership: run it again."

Data = dict[str, Any]

HINT_UPDATE_VMS = 256

EVALUATED_PARTS = (
    *("status", "overview", "nodes", "networks", "vms", "saved", "attempts", "open_attempts"),
    *("available", "view", "waiting", "quorum", "properties", "later_properties", "migration"),
    *("disks", "volumes", "validations", "installations", "identity"),
)


@dataclass(frozen=True, slots=True)
class Following:
    """What a follower knows about the leader."""

    leader: str | None
    leader_api: str | None
    is_quorum_known: bool
    message: str


class StatusSnapshot:
    """The cluster at one moment. The keys in the data are those of the public API.

    Taking a snapshot costs nothing, and each part costs in proportion to what it returns. The parts
    read the core's state, so use them before the core handles another event: never across an
    `await`. Data that was returned does not change afterwards, and must not be modified.
    """

    def __init__(
        self,
        state: CoreState,
        phase: Phase,
        active: Active,
        table: VmTable,
        *,
        following: Following | None = None,
        is_in_switchover: bool = False,
    ) -> None:
        self.state, self.active = state, active
        self.leads = phase is Phase.LEADING
        self.is_in_switchover = is_in_switchover
        self._phase, self._table, self._following = phase, table, following
        self.find_holder: FindHolder | None = None
        """A driver sets it, so that no VM's endpoint is a port of a server of this machine."""

    def evaluate(self) -> Self:
        """Build `EVALUATED_PARTS` now, so that they can be read after later events."""
        for part in EVALUATED_PARTS:
            getattr(self, part)
        return self

    def with_parts(self, **parts: Any) -> Self:
        """Return a copy in which these parts are replaced."""
        other = copy.copy(self)
        vars(other).update(parts)
        return other

    # ---- The cluster

    @property
    def cluster_name(self) -> str | None:
        cluster = self.state.cache.cluster
        return None if cluster is None else cluster.name

    @cached_property
    def waiting(self) -> str:
        """Why this coordinator is not leading; empty if it is."""
        if self._following is not None:
            return self._following.message
        return "" if self.leads else unavailable_message(self._phase, self.state)

    @cached_property
    def overview(self) -> Data:
        """The fields of the status that list no nodes, networks, volumes or VMs."""
        state, cluster, following = self.state, self.state.cache.cluster, self._following
        leader = state.config.leader if self.leads else None
        if following is not None:
            leader = following.leader
        return {
            "cluster": self.cluster_name,
            "cluster_id": None if cluster is None else cluster.id,
            "state": run_state(state).value,
            "leader": leader,
            "term": state.term,
            "quorum": {**quorum_summary(self.quorum), "known": self.quorum["known"]},
            "leader_api": None if following is None else following.leader_api,
            "elected": following is None,
            "steady_offset_s": state.steady_offset_s,
            **control_plane_data(state, leader),
            "out_of_space": list(state.out_of_space.values()),
            "rejected_by_nodes": rejected_by_nodes(state),
        }

    @cached_property
    def status(self) -> Data:
        """The status, with a line for every VM."""
        table = self.table
        node_lines: list[NodeInStatus] = [
            {**node, "vms": list(table.names(vm_table.on_node(node["name"])))}
            for node in self._node_states
        ]
        return {
            **self.overview,
            "nodes": node_lines,
            "networks": self._network_states,
            "groups": table.summaries(vm_table.CLUSTERED),
            "unclustered": table.summaries(vm_table.UNCLUSTERED),
            "volumes": storage.volume_summaries(self.state),
            "isolation_waits": isolation_waits(self.state),
            "waits": [
                {"group": name, "reason": table.entries[name].reason}
                for name in table.names(vm_table.WAITING)
            ],
        }

    @cached_property
    def summary(self) -> Data:
        """The status with counts in place of the lists of VMs, and with what is wrong."""
        return {
            **self.overview,
            "nodes": [
                {**node, "vms": summary.vm_counts(self.table, node["name"])}
                for node in self._node_states
            ],
            "networks": self._network_states,
            "volumes": storage.volume_summaries(self.state),
            "vms": summary.vm_counts(self.table),
            "isolation_waits": isolation_waits(self.state),
            **summary.problems(self.table),
        }

    @cached_property
    def quorum(self) -> Data:
        """The voters, the totals and the failure tolerance."""
        data = quorum_data(self.state, self.leads)
        if self._following is None:
            is_known = data["has_quorum"] or not self.state.is_taking_over
        else:
            is_known = self._following.is_quorum_known or self.cluster_name is None
        return {**data, "known": is_known, "outlook": data["outlook"] if is_known else self.waiting}

    @cached_property
    def view(self) -> Data | None:
        return _view(self.state)

    @cached_property
    def identity(self) -> Data:
        """The cluster's GUID and address, and whether it is strict."""
        cluster = self.state.cache.cluster
        address = "" if cluster is None else core_groups.address_of(self.state, cluster)[0]
        return {
            "guid": ids.guid(self.state.cache, "cluster"),
            "address": address,
            "strict": self.state.cache.is_strict,
        }

    @cached_property
    def properties(self) -> tuple[Data, ...]:
        return list_properties(self.state.cache)

    @cached_property
    def later_properties(self) -> tuple[Data, ...]:
        """The properties that only later personalities have."""
        return list_properties(self.state.cache, later=True)

    @cached_property
    def validations(self) -> tuple[Data, ...]:
        """Validations by number; the last one may still be running."""
        return validations_data(self.state, self.leads)

    # ---- Nodes and networks

    @cached_property
    def node_names(self) -> list[NodeName]:
        return sorted(self.state.cache.nodes)

    @cached_property
    def node_facts(self) -> tuple[NodeFacts, ...]:
        """The nodes without their lists of VMs and routes."""
        return tuple(nodes.node_facts(self.state, name) for name in self.node_names)

    @cached_property
    def nodes(self) -> tuple[Node, ...]:
        return tuple(nodes.with_lists(self.state, facts) for facts in self.node_facts)

    def node(self, name: str) -> Node | None:
        if name not in self.state.cache.nodes:
            return None
        return nodes.with_lists(self.state, nodes.node_facts(self.state, NodeName(name)))

    @cached_property
    def _node_states(self) -> list[NodeLine]:
        return nodes.node_states(self.state)

    @cached_property
    def available(self) -> tuple[Data, ...]:
        """Connected nodes that belong to no cluster, and so can form or join one."""
        return nodes.available_data(self.state)

    @cached_property
    def installations(self) -> tuple[Data, ...]:
        """The installation settings of each connected node."""
        return nodes.installations_data(self.state)

    @cached_property
    def networks(self) -> tuple[Data, ...]:
        return _networks(self.state)

    @cached_property
    def _network_states(self) -> list[Data]:
        keys = ("name", "state", "role", "metric", "subnet", "display_name", "failed_interfaces")
        return [{key: network[key] for key in keys} for network in networks_data(self.state)]

    @cached_property
    def migration(self) -> Data:
        """The live migration networks in order of preference."""
        return migration_networks_data(self.state)

    def switches(self) -> list[Data]:
        """List the virtual switches of the connected nodes."""
        return switches_data(self.state)

    # ---- VMs

    def catch_up(self, limit: int) -> bool:
        """Update `table` for at most `limit` changed VMs. Return whether none is left."""
        if "table" not in vars(self) and self._table.update(self.state, limit):
            self.table = self._table
        return "table" in vars(self)

    def known_names(self, index: vm_table.Index) -> Sequence[str]:
        """Return the names in an index of `table` after a bounded update. They may be outdated."""
        self.catch_up(HINT_UPDATE_VMS)
        return self._table.names(index)

    @cached_property
    def table(self) -> VmTable:
        self._table.update(self.state)
        return self._table

    def vm(self, name: str) -> Vm | None:
        """Return the VM with this exact name. It does not need `table`."""
        row = self.state.cache.vms.get(VmName(name))
        return None if row is None else self.vm_of(row)

    def vm_of(self, row: VmRow) -> Vm:
        """Return the same as `vm`, for a row that need not be stored."""
        return vm_data(self.state, row, stored_fields(self.state, row), self.find_holder)

    def listed_vm(self, row: VmRow) -> Vm:
        """Return the same as `vm`, from the table's cache of rendered rows."""
        stored = self.table.rendered(row, partial(stored_fields, self.state))
        return vm_data(self.state, row, stored, self.find_holder)

    @cached_property
    def vms(self) -> tuple[Vm, ...]:
        return tuple(self.listed_vm(entry.row) for entry in self.table.after(vm_table.ALL, ""))

    @cached_property
    def saved(self) -> tuple[str, ...]:
        """The VMs that have a saved state."""
        return tuple(self.table.names(vm_table.SAVED))

    # ---- Groups and resources

    @cached_property
    def group_status(self) -> GroupStatus:
        return GroupStatus(self.state, self.active, self.leads)

    def core_groups(self) -> tuple[Group, ...]:
        return self.group_status.core()

    @property
    def groups(self) -> tuple[Group, ...]:
        entries = self.table.after(vm_table.CLUSTERED, "")
        return tuple(self.group_status.of_vm(entry.row) for entry in entries)

    def group(self, name: str) -> Group | None:
        return self.group_status.group(name)

    def resource(self, name: str) -> Resource | None:
        return self.group_status.resource(name)

    # ---- Migrations

    @cached_property
    def attempts(self) -> tuple[Attempt, ...]:
        return attempts.attempts_data(self.state, self.active)

    @cached_property
    def open_attempts(self) -> tuple[Attempt, ...]:
        return attempts.open_attempts_data(self.state, self.active)

    def attempt(self, number: int) -> Attempt | None:
        return attempts.attempt_data(self.state, self.active, AttemptId(number))

    # ---- Storage

    @cached_property
    def disks(self) -> tuple[Data, ...]:
        """Clustered disks, and disks that all members see and that could be added."""
        return storage.disks_data(self.state)

    @cached_property
    def volumes(self) -> tuple[Data, ...]:
        return storage.volumes_data(self.state)


def _networks(state: CoreState) -> tuple[Data, ...]:
    networks = networks_data(state)
    for network in networks:
        network["guid"] = ids.guid(state.cache, "network", network["name"])
        for interface in network["interfaces"]:
            key = f"{network['name']}/{interface['node']}"
            interface["guid"] = ids.guid(state.cache, "interface", key)
    return networks


def _view(state: CoreState) -> Data | None:
    row = state.cache.view
    if row is None:
        return None
    return {
        "number": row.view.number,
        "committed": row.is_committed,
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
    running, validations = state.validating, []
    for number, row in sorted(state.cache.validations.items()):
        if running is not None and running["validation"] == number:
            validations.append(running)
        elif leads and row.data["state"] == RUNNING:
            validations.append({**row.data, "state": CANCELED, "message": VALIDATION_ABANDONED})
        else:
            validations.append(row.data)
    return tuple(validations)


def rejected_by_nodes(state: CoreState) -> list[dict[str, Any]]:
    """Return a row for each node, peer and reason. A peer's networks share one row."""
    reporters = sorted(
        (reporter for reporter in state.agents if reporter.rejected),
        key=lambda reporter: reporter.node,
    )
    names = _names_by_address(state) if reporters else {}
    rows: dict[tuple[str, str, str], dict[str, Any]] = {}
    for agent in reporters:
        for rejection in agent.rejected:
            is_node = rejection.peer in state.cache.nodes
            peer = rejection.peer if is_node else names.get(rejection.address, rejection.peer)
            row = {
                "node": agent.node,
                "peer": peer,
                "address": rejection.address,
                "reason": rejection.reason,
            }
            key = (agent.node, peer or rejection.address, rejection.reason)
            rows.setdefault(key, {**row, "count": 0})["count"] += rejection.count
    return list(rows.values())


def _names_by_address(state: CoreState) -> dict[str, str]:
    """A datagram carries no name that can be read without the secret."""
    members = () if state.cache.view is None else state.cache.view.view.members
    nodes = [(member.node, member.endpoint) for member in members]
    nodes += [(agent.node, agent.hello.endpoint) for agent in state.agents]
    return {address: node for node, endpoint in nodes for _, address in endpoint.addresses}

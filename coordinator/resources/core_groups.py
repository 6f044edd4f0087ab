"""The core groups: `Cluster Group` (name, address and witness) and `Available Storage` (disks).

A core group has an owner that operators move and that fails over, but nothing runs for it there.
The witness follows a planned move of its group, and each disk has its own owner.
"""

from dataclasses import dataclass, replace
from ipaddress import IPv4Address, IPv4Network
from typing import Any

from coordinator import preconditions
from coordinator.config import Network
from coordinator.eventlog import entries
from coordinator.events import RequestId
from coordinator.groups.capacity import accepts_groups, check_accepts_vms
from coordinator.networks.networks import current_networks
from coordinator.networks.vm_addresses import client_network
from coordinator.quorum import handover
from coordinator.requests import Declined
from coordinator.storage.disks import queries
from coordinator.storage.disks.plans import MoveClusterDisk, MoveClusterDiskPlan
from coordinator.store.core_rows import CoreGroupRow
from coordinator.store.disk_rows import DiskRow
from coordinator.store.group_properties import GROUP, Text, validate_settings
from coordinator.store.rows import CLUSTER, ClusterRow
from coordinator.txn.state import CoreState
from coordinator.txn.writer import InternalPlan, RequestPlan, WriteSet
from protocol.disks import DiskRole
from protocol.error_codes import ErrorCode
from protocol.names import NodeName, View, WitnessKind
from protocol.naming import same_name

CLUSTER_GROUP, AVAILABLE_STORAGE = "Cluster Group", "Available Storage"
NAMES = (AVAILABLE_STORAGE, CLUSTER_GROUP)

ADDRESS, NETWORK_NAME = "Cluster IP Address", "Cluster Name"
"""The resources through which clients reach the cluster. The name depends on the address."""

WITNESS_RESOURCES = {WitnessKind.SHARE: "File Share Witness", WitnessKind.CLOUD: "Cloud Witness"}
"""The default name, and the type, of the resource of a witness that is no disk."""

SETTINGS = {name: GROUP[name] for name in ("Description", "PreferredOwners")}

FIRST_HOST = 200
"""Where the search for a default address begins. Nodes count up from 1, VMs down from the top."""


def row_of(cluster: ClusterRow, group: str) -> CoreGroupRow:
    return cluster.cluster_group if group == CLUSTER_GROUP else cluster.available_storage


def with_changes(cluster: ClusterRow, group: str, **changes: Any) -> ClusterRow:
    row = replace(row_of(cluster, group), **changes)
    if group == CLUSTER_GROUP:
        return replace(cluster, cluster_group=row)
    return replace(cluster, available_storage=row)


def resource_name(state: CoreState, default: str) -> str:
    """Return the present name of the core resource with this default name."""
    cluster = state.cache.cluster
    return default if cluster is None else dict(cluster.cluster_group.labels).get(default, default)


def find_resource(state: CoreState, name: str) -> str | None:
    """Return the default name of the core resource that is now called `name`, in any case."""
    witness = None if state.committed_view is None else state.committed_view.votes.witness
    own = witness and WITNESS_RESOURCES.get(witness.kind)
    defaults = (ADDRESS, NETWORK_NAME, *([own] if own else []))
    return next(
        (default for default in defaults if same_name(name, resource_name(state, default))), None
    )


def available_disks(state: CoreState) -> list[DiskRow]:
    return [row for row in queries.sorted_disks(state) if row.role is DiskRole.AVAILABLE]


def _nodes_by_id(state: CoreState) -> list[NodeName]:
    nodes = state.cache.nodes
    return sorted(nodes, key=lambda node: (nodes[node].id, node))


def _recorded_owner(state: CoreState, cluster: ClusterRow, group: str) -> NodeName:
    owner = row_of(cluster, group).owner
    if owner is not None and owner in state.cache.nodes:
        return owner
    return next(iter(_nodes_by_id(state)), NodeName(""))


def owner_of(state: CoreState, cluster: ClusterRow, group: str) -> NodeName:
    """Return the group's owner. That of Available Storage is the owner of its first served disk."""
    disks = available_disks(state) if group == AVAILABLE_STORAGE else []
    served = next((row.owner for row in disks if row.is_served), None)
    return served or _recorded_owner(state, cluster, group)


def _best_other(state: CoreState, row: CoreGroupRow, owner: NodeName) -> NodeName | None:
    nodes = (*row.preferred, *_nodes_by_id(state))
    return next((n for n in nodes if n != owner and accepts_groups(state, n)), None)


def moved_to(state: CoreState, cluster: ClusterRow, group: str, node: NodeName) -> ClusterRow:
    """Return `cluster` after a planned move of the group, which a voting witness is to follow."""
    row = state.cache.view
    has_witness = group == CLUSTER_GROUP and row is not None and row.view.votes.witness_votes > 0
    return with_changes(cluster, group, owner=node, awaits_witness=has_witness)


@dataclass(frozen=True, slots=True)
class EndWitnessMove(InternalPlan):
    """Record that the witness has followed its group, so that a later takeover is not undone."""

    def prepare(self, core_state: CoreState) -> WriteSet | None:
        cluster = core_state.cache.cluster
        if cluster is None or not cluster.cluster_group.awaits_witness:
            return None
        if handover.move_target(core_state) is not None:
            return None
        ended = with_changes(cluster, CLUSTER_GROUP, awaits_witness=False)
        return WriteSet(puts=((CLUSTER, ended.data()),))


def moved_off(
    state: CoreState, cluster: ClusterRow, node: NodeName, target: NodeName | None = None
) -> ClusterRow:
    """Return `cluster` with the core groups of `node` on `target`, or on the best other node."""
    for group in NAMES:
        if _recorded_owner(state, cluster, group) == node:
            other = target or _best_other(state, row_of(cluster, group), node)
            cluster = cluster if other is None else moved_to(state, cluster, group, other)
    return cluster


def changes(state: CoreState, cluster: ClusterRow, reason: str) -> WriteSet:
    """Return the writes that store `cluster`, and log a change of the Cluster Group's owner."""
    before = state.cache.cluster
    if before is None or before == cluster:
        return WriteSet()
    old, new = (_recorded_owner(state, row, CLUSTER_GROUP) for row in (before, cluster))
    log_entries = () if old == new else (entries.core_group_moved(CLUSTER_GROUP, old, new, reason),)
    return WriteSet(puts=((CLUSTER, cluster.data()),), log_entries=log_entries)


def fail_over(state: CoreState, view: View) -> WriteSet:
    """Return the writes that give each core group an owner in `view`, which is being committed."""
    cluster, nodes = state.cache.cluster, state.cache.nodes
    if cluster is None:
        return WriteSet()
    for group in NAMES:
        order = (*row_of(cluster, group).preferred, *_nodes_by_id(state))
        members = [n for n in order if n in nodes and view.incarnation_of(n) is not None]
        if members and _recorded_owner(state, cluster, group) not in members:
            owner = min(members, key=lambda node: (nodes[node].stopped, nodes[node].paused))
            cluster = with_changes(cluster, group, owner=owner, awaits_witness=False)
    return changes(state, cluster, "its owner left the membership")


@dataclass(frozen=True, slots=True)
class MoveCoreGroup(RequestPlan):
    """Move-ClusterGroup for a core group. Available Storage takes all its disks along."""

    request: RequestId
    group: str
    node: NodeName | None

    def prepare(self, core_state: CoreState) -> WriteSet | Declined:
        cluster = core_state.cache.cluster
        if cluster is None:
            return preconditions.NO_CLUSTER
        owner = owner_of(core_state, cluster, self.group)
        node = self.node or _best_other(core_state, row_of(cluster, self.group), owner)
        if node is None:
            message = f"No other node can own {self.group}: none is Up."
            return Declined(ErrorCode.NO_OTHER_OWNER, message)
        disks = available_disks(core_state) if self.group == AVAILABLE_STORAGE else []
        disks = [row for row in disks if row.is_served and row.owner != node]
        if node == owner and not disks:
            if core_state.cache.is_strict:
                return WriteSet()  # MS-CMRP 3.1.4.2.53
            message = f"Group {self.group} is already on node {node}: choose another node."
            return Declined(ErrorCode.SAME_NODE, message)
        if refusal := check_accepts_vms(core_state, node):
            return refusal
        moved = moved_to(core_state, cluster, self.group, node)
        writes = [changes(core_state, moved, "an operator moved it")]
        for row in disks:
            write = MoveClusterDiskPlan(self.request, MoveClusterDisk(row.id, node)).prepare(
                core_state
            )
            if isinstance(write, Declined):
                return write
            writes.append(write or WriteSet())
        return WriteSet(
            puts=tuple(put for write in writes for put in write.puts),
            log_entries=tuple(entry for write in writes for entry in write.log_entries),
        )

    def answer(self, state: CoreState) -> dict[str, Any]:
        assert state.cache.cluster is not None
        node = _recorded_owner(state, state.cache.cluster, self.group)
        return {"group": self.group, "node": node, "how": "at rest"}


@dataclass(frozen=True, slots=True)
class ConfigureCoreGroup(RequestPlan):
    request: RequestId
    group: str
    settings: tuple[tuple[str, Any], ...]

    def prepare(self, core_state: CoreState) -> WriteSet | Declined:
        cluster, subject = core_state.cache.cluster, f"Group {self.group}"
        if cluster is None:
            return preconditions.NO_CLUSTER
        validated = validate_settings(SETTINGS, self.settings, core_state.cache.nodes, subject)
        if isinstance(validated, Declined):
            return validated
        fields = {"Description": "description", "PreferredOwners": "preferred"}
        changed = with_changes(cluster, self.group, **{fields[k]: v for k, v in validated.items()})
        log_entry = entries.core_changed(subject, f"changed: {', '.join(validated)}")
        return WriteSet(puts=((CLUSTER, changed.data()),), log_entries=(log_entry,))

    def answer(self, state: CoreState) -> dict[str, Any]:
        return {"group": self.group}


# ---- The cluster's address


def _addresses_in_use(state: CoreState) -> set[str]:
    nodes = (address for agent in state.agents for _, address in agent.hello.endpoint.addresses)
    guests = state.cache.vm_index.by_address.keys()
    return {*nodes, *guests, *state.neighbours.addresses}


def _network_of(state: CoreState, address: IPv4Address) -> Network | None:
    networks = current_networks(state)
    return next((network for network in networks if address in IPv4Network(network.subnet)), None)


def address_of(state: CoreState, cluster: ClusterRow) -> tuple[str, Network | None]:
    """Return the cluster's address and its network.

    The address is only a record: nothing listens there.
    """
    if cluster.address:
        return cluster.address, _network_of(state, IPv4Address(cluster.address))
    network = client_network(state) or next(iter(current_networks(state)), None)
    if network is None:
        return "", None
    subnet = IPv4Network(network.subnet)
    # The cluster's id spreads several clusters of one lab over different addresses.
    host = FIRST_HOST + sum(cluster.id.encode()) % 32
    return str(subnet[max(0, min(host, subnet.num_addresses - 2))]), network


def check_address(state: CoreState, text: str) -> Declined | None:
    """Check that `text` is a free address on one of the cluster's networks."""
    subnets = ", ".join(network.subnet for network in current_networks(state))
    try:
        is_inside = _network_of(state, IPv4Address(text)) is not None
    except ValueError:
        is_inside = False
    if not is_inside:
        message = f"Invalid cluster address {text!r}: expected an IPv4 address in {subnets}."
        return Declined(ErrorCode.BAD_ADDRESS, message)
    if text in _addresses_in_use(state):
        message = f"A node or VM already has the address {text}: choose another."
        return Declined(ErrorCode.BAD_ADDRESS, message)
    return None


@dataclass(frozen=True, slots=True)
class SetAddress(RequestPlan):
    """Set-ClusterParameter for `Cluster IP Address`."""

    request: RequestId
    settings: tuple[tuple[str, Any], ...]

    def prepare(self, core_state: CoreState) -> WriteSet | Declined:
        cluster, subject = core_state.cache.cluster, f"Resource {ADDRESS}"
        if cluster is None:
            return preconditions.NO_CLUSTER
        validated = validate_settings({"Address": Text()}, self.settings, (), subject)
        if isinstance(validated, Declined):
            return validated
        address = str(validated["Address"])
        if refusal := check_address(core_state, address):
            return refusal
        return WriteSet(
            puts=((CLUSTER, replace(cluster, address=address).data()),),
            log_entries=(entries.core_changed(subject, f"changed: Address = {address}"),),
        )

    def answer(self, state: CoreState) -> dict[str, Any]:
        return {"resource": ADDRESS}

"""Immutable snapshots of a cluster. The field names match the CLI's `--json` output."""

from collections.abc import Mapping, Sequence
from dataclasses import MISSING, dataclass, field, fields, replace
from typing import TYPE_CHECKING, Any, Literal, TypeVar

if TYPE_CHECKING:
    from _typeshed import DataclassInstance

Value = TypeVar("Value", bound="DataclassInstance")


@dataclass(frozen=True, slots=True)
class DiskIo:
    """The disk requests of a VM, a volume or a node, as of about a second ago."""

    reads: int
    writes: int
    flushes: int
    read_bytes: int
    written_bytes: int
    total_latency_s: float
    """The sum of the times that these requests took."""

    operations_per_s: float
    bytes_per_s: float
    latency_s: float | None
    """The mean of the last second or so, like the rates; None if no request completed in it."""

    stall_s: float
    """How long the oldest unfinished request has waited."""

    longest_stall_s: float
    redirected_bytes: Mapping[str, int] = field(hash=False)
    """What was read or written through a volume's owner, by network."""


@dataclass(frozen=True, slots=True)
class Disruption:
    """A time in which a VM did not serve, as its guest or its clients saw it."""

    vm: str
    kind: Literal["pause", "restart", "disk-stall", "client-outage"]
    at_s: float
    """When it began, in seconds since 1970."""

    length_s: float
    cause: str | None
    """One of the causes in docs/reference/pytest.md; None if it is not known."""

    node: str | None
    """Where the VM ran when it began."""

    has_ended: bool
    """If not, `length_s` is its length so far."""

    omits_boot: bool = False
    """The guest does not report when it is ready, so this restart ends where its boot begins."""

    def __str__(self) -> str:
        node = f" on {self.node}" if self.node else ""
        length = f"{self.length_s:.3f} s{'' if self.has_ended else ' so far'}"
        if self.omits_boot:
            length += " and a boot of unknown length"
        return f"{self.vm}{node}: {self.kind} of {length} ({self.cause or 'cause unknown'})"


@dataclass(frozen=True, slots=True)
class Node:
    """A member of the cluster."""

    name: str
    state: Literal["Up", "Paused", "Joining", "Down", "Unknown"]
    vms: tuple[str, ...]
    votes: int = field(default=0, compare=False)
    disk_io: DiskIo | None = field(default=None, compare=False, repr=False)
    """To all volumes and local storage; None if it is not known."""


@dataclass(frozen=True, slots=True)
class Vm:
    """A virtual machine and the node that it is on."""

    name: str
    state: Literal["Online", "Offline", "Failed", "OnlinePending", "OfflinePending", "Unknown"]
    """`Online` once the guest may run."""

    node: str
    epoch: int
    """Increases with every change of owner and every restart."""

    steps: int | None
    """The number of steps that the guest has executed. A cold start resets it to 0.

    It does not fall in a migration or a save. None if it is not known: for a checkpoint or an
    import that has not resumed, and until a node reports to a new leader.
    """

    address: str
    """The address at which clients reach the guest; empty if it serves no clients."""

    reason: str
    """Why the VM failed or is waiting."""

    guest: Literal["synthetic", "linux"] = "synthetic"
    ports: Mapping[str, str] = field(default_factory=dict, hash=False)
    """Where clients reach a Linux guest's `ssh`, `http`, `redis` and own ports, as ADDRESS:PORT."""

    disk_io: DiskIo | None = field(default=None, compare=False, repr=False)
    """Since it started on or moved to its node; None if it is off, has no disk or is not known."""

    ready: bool | None = field(default=None, compare=False)
    """Whether the guest has booted and its ports listen as before; None if that is not known."""


@dataclass(frozen=True, slots=True)
class Migration:
    """The result of one live migration."""

    attempt: int
    vm: str
    source: str
    target: str
    outcome: Literal["completed", "failed", "cancelled", "refused", "memory-lost"]
    reason: str
    total_s: float | None
    blackout_s: float | None
    """How long the guest was paused."""

    wire_bytes: int
    verified: bool | None
    """Whether source and target memory matched; None if they were not compared."""

    rounds: tuple[Mapping[str, Any], ...]
    network: str | None = None
    """The network that carried the memory; None if the migration never connected."""

    machine_limit: Mapping[str, float] | None = None
    """If this machine was too slow for the link: `reached_bytes_per_s` and `link_bytes_per_s`."""


@dataclass(frozen=True, slots=True)
class OpenMigration:
    """A live migration that is running or queued."""

    attempt: int
    vm: str
    source: str
    target: str | None
    state: Literal[
        "Queued",
        "Open",
        "Reserving",
        "Transferring",
        "Deciding",
        "Settled",
        "Reconciling",
        "Closed",
    ]
    """`Transferring` while memory is copied."""


@dataclass(frozen=True, slots=True)
class Drain:
    """A node's latest drain."""

    status: Literal["NotInitiated", "InProgress", "Completed", "Failed"]
    target: str | None
    reason: str
    """Why it failed."""


@dataclass(frozen=True, slots=True)
class Volume:
    """A cluster shared volume."""

    name: str
    state: Literal["direct", "redirected", "maintenance", "offline", "unknown"]
    owner: str | None
    path: str
    access: Mapping[
        str, Literal["direct", "redirected", "queued", "maintenance", "offline", "unknown"]
    ] = field(default_factory=dict, compare=False)
    """By node. One without a path to the SAN is `redirected`, although `state` is `direct`."""

    networks: Mapping[str, str] = field(default_factory=dict, compare=False)
    """The network on which each other node reaches the owner."""

    disk_io: DiskIo | None = field(default=None, compare=False, repr=False)
    """Of all nodes together; None unless all are known."""


@dataclass(frozen=True, slots=True)
class Network:
    """A cluster network, as the heartbeats show it."""

    name: str
    state: Literal["Up", "Partitioned", "Down", "Unavailable", "Unknown"]
    failed_interfaces: Mapping[str, str] = field(default_factory=dict, hash=False)
    """The state of each interface that has failed or is unreachable, by node."""


@dataclass(frozen=True, slots=True)
class Votes:
    """The votes of the nodes and the witness. All are 0 until a cluster is formed."""

    total: int = 0
    present: int = 0
    needed: int = 0


@dataclass(frozen=True, slots=True)
class Witness:
    """The quorum witness."""

    name: str
    state: Literal["Held", "Free", "Contending", "Other", "Unreachable", "Newer", "Unknown"]
    holder: str | None
    """The node that carries its vote."""


@dataclass(frozen=True, slots=True)
class Event:
    """An entry in the cluster's event log."""

    index: int
    at: float
    """Unix time in seconds."""

    id: int
    level: Literal["info", "warning", "error", "critical"]
    node: str | None
    group: str | None
    text: str
    memory: Literal["discarded", "lost"] | None = None
    """Set if the memory of the VM `group` was given up."""

    clock_step_s: float = 0.0
    """The sum of the wall clock's steps so far. Subtract it from `at` to compute a duration."""


@dataclass(frozen=True, slots=True)
class ClusterState:
    """A snapshot of the cluster."""

    leader: str | None
    """The leading coordinator; None while there is no leader."""

    has_quorum: bool
    nodes: Mapping[str, Node]
    """By name, like `vms`, `volumes` and `networks`."""

    vms: Mapping[str, Vm]
    isolation_waits: tuple[str, ...] = field(default=(), compare=False)
    """Sentences that say which VMs wait for an isolated node, and for how much longer."""

    migrations: Mapping[str, OpenMigration] = field(default_factory=dict, compare=False)
    """By VM."""

    drains: Mapping[str, Drain] = field(default_factory=dict, compare=False)
    """By node."""

    volumes: Mapping[str, Volume] = field(default_factory=dict, compare=False)
    networks: Mapping[str, Network] = field(default_factory=dict, compare=False)
    votes: Votes = field(default=Votes(), compare=False)
    witness: Witness | None = field(default=None, compare=False)

    def __str__(self) -> str:
        nodes = ", ".join(f"{node.name} {node.state}" for node in self.nodes.values())
        vms = ", ".join(
            f"{vm.name} {vm.state} on {vm.node}{f' ({vm.reason})' if vm.reason else ''}"
            for vm in self.vms.values()
        )
        leads = f"leader {self.leader}" if self.leader else "no leader"
        quorum = "quorum" if self.has_quorum else "no quorum"
        summary = f"{leads}, {quorum}; nodes: {nodes or 'none'}; VMs: {vms or 'none'}"
        for migration in self.migrations.values():
            summary += f"; {migration.vm} migrating to {migration.target or 'any node'}"
        for node, drain in self.drains.items():
            if drain.status != "NotInitiated":
                summary += f"; drain of {node} {drain.status}"
        for volume in self.volumes.values():
            if volume.state != "direct":
                summary += f"; {volume.name} {volume.state}"
                continue
            for node, access in volume.access.items():
                if access != "direct":
                    summary += f"; {volume.name} {access} on {node}"
        for network in self.networks.values():
            if network.state != "Up":
                summary += f"; network {network.name} {network.state}"
        if self.votes.present < self.votes.total:
            summary += f"; {self.votes.present} of {self.votes.total} votes"
        return "\n".join((summary, *self.isolation_waits))


def read(kind: type[Value], data: Mapping[str, Any]) -> Value:
    """Build a `kind` from an API response, ignoring unknown fields."""
    known = {
        field.name: data[field.name]
        for field in fields(kind)
        if data.get(field.name) is not None or field.default is field.default_factory is MISSING
    }
    if "disk_io" in known:
        known["disk_io"] = read(DiskIo, known["disk_io"])
    return kind(**{key: tuple(x) if isinstance(x, list) else x for key, x in known.items()})


def _volume(row: Mapping[str, Any]) -> Volume:
    nodes = row.get("nodes", ())
    return replace(
        read(Volume, row),
        access={node["node"]: node["access"] for node in nodes},
        networks={node["node"]: node["network"] for node in nodes if node.get("network")},
    )


def cluster_state(
    status: Mapping[str, Any],
    vms: list[Mapping[str, Any]],
    nodes: Sequence[Mapping[str, Any]] = (),
    volumes: Sequence[Mapping[str, Any]] = (),
) -> ClusterState:
    quorum = status["quorum"]
    node_io = {row["name"]: row.get("disk_io") for row in nodes}
    return ClusterState(
        leader=status["leader"],
        has_quorum=quorum["has_quorum"],
        nodes={
            row["name"]: read(Node, {**row, "disk_io": node_io.get(row["name"])})
            for row in status["nodes"]
        },
        vms={row["name"]: read(Vm, row) for row in vms},
        isolation_waits=tuple(wait["message"] for wait in status.get("isolation_waits", ())),
        migrations={row["vm"]: read(OpenMigration, row) for row in status.get("migrations", ())},
        drains={
            row["name"]: Drain(
                row["drain_status"], row.get("drain_target"), row.get("drain_reason", "")
            )
            for row in nodes
        },
        volumes={row["name"]: _volume(row) for row in volumes or status.get("volumes", ())},
        networks={row["name"]: read(Network, row) for row in status.get("networks", ())},
        votes=Votes(*(quorum.get(key) or 0 for key in ("votes", "present", "needed"))),
        witness=read(Witness, quorum["witness"]) if quorum.get("witness") else None,
    )

"""What is answered over HTTP: the fields of the contract for scripts, and some more."""

from typing import Any

from pydantic import Field

from coordinator.io.api.schemas.attempts import Attempt
from coordinator.io.api.schemas.base import Answered
from protocol.names import (
    GroupState,
    NodeState,
    Outcome,
    Personality,
    ResourceState,
    WitnessKind,
)
from protocol.processors import Maker


class LastValidation(Answered):
    report: str = Field(description="its name")
    result: str


class Membership(Answered):
    name: str
    state: NodeState
    validation: LastValidation | None


class Cluster(Answered):
    name: str
    id: str
    has_quorum: bool
    nodes: list[Membership]


class ClusterNamed(Answered):
    cluster: str


class WitnessInStatus(Answered):
    name: str
    kind: WitnessKind
    state: str = Field(
        description="Held, Free, Contending, Other, Unreachable, Newer or Unknown: as the nodes"
        " that are heard find it"
    )
    holder: str | None = Field(description="the node that carries its vote")


class Quorum(Answered):
    mode: str | None
    votes: int
    present: int
    needed: int
    has_quorum: bool
    forced: bool = Field(description="an operator has sworn that no other node runs")
    may_fail: int = Field(description="how many votes may be lost yet")
    witness: WitnessInStatus | None


class WitnessInFull(WitnessInStatus):
    path: str
    votes: int
    counted: bool


class Voter(Answered):
    name: str
    votes: int
    weight: int
    state: NodeState
    counted: bool = Field(description="its votes are part of `present`")
    witness: str | None = Field(description="how this node finds the witness")


class QuorumInFull(Quorum):
    witness: WitnessInFull | None
    outlook: str = Field(description="what may fail yet, in a sentence")
    personality: Personality | None
    index: int = Field(description="of the vote configuration; each change adds one")
    pending: bool = Field(description="a changed configuration is still to hold")
    nodes: list[Voter]


class Property(Answered):
    name: str
    value: int | str
    default: int | str | None = None
    least: int | None = Field(None, description="null where there is no range")
    most: int | None = None
    unit: str = ""
    writable: bool = True
    meaning: str = ""


class NodeInStatus(Answered):
    name: str
    state: NodeState
    votes: int
    vms: list[str]


class Route(Answered):
    node: str
    network: str
    up: bool


class Processor(Answered):
    name: str
    maker: Maker
    family: int = Field(description="as CPUID tells it, like the model")
    model: int
    features: list[str] = Field(description="flags as Linux names them")


class Node(NodeInStatus):
    id: int
    weight: int = Field(description="NodeWeight: 0 or 1")
    stopped: bool = Field(description="an operator has stopped its cluster service")
    draining: bool
    paused: bool
    validation: LastValidation | None = Field(
        description="the last one before the node was taken in; null: there was none"
    )
    migration_rate_bytes_per_s: int = Field(description="of all its migrations; 0: no limit")
    connected: bool
    incarnation: str | None
    memory_bytes: int
    memory_free_bytes: int = Field(description="what VMs may still have, kept images included")
    memory_kept_bytes: int = Field(description="images of VMs that left; they give way to VMs")
    lease_s: float | None
    silent_s: float | None = Field(description="since it last reported; null: nobody listens")
    tracker: str | None
    processor: Processor | None
    addresses: dict[str, str]
    routes: list[Route]


class NetworkInStatus(Answered):
    name: str
    state: str
    role: int
    metric: int
    subnet: str


class Interface(Answered):
    node: str
    address: str
    state: str


class Network(NetworkInStatus):
    auto_metric: bool
    gateway: bool = Field(description="its subnet has a default gateway")
    csv: bool = Field(description="it carries cluster and CSV traffic now")
    migration_rate_bytes_per_s: int = Field(
        description="of all migrations of one node on it; 0: no limit"
    )
    interfaces: list[Interface]


class MigrationNetworks(Answered):
    order: list[str] = Field(description="as it was set; empty leaves it to the default rule")
    exclude: list[str]
    effective: list[str] = Field(description="what a migration tries, the first to try first")
    warnings: list[str] = Field(description="a sentence for each")
    warning: str = Field(description="all of them together")


class GroupInStatus(Answered):
    name: str
    state: GroupState
    owner: str
    epoch: int


class Resource(Answered):
    name: str
    type: str
    state: ResourceState
    depends_on: list[str]
    group: str
    owner: str
    settings: dict[str, int | str | list[str]] = Field(description="by their names in the field")
    possible_owners: list[str]
    restarts: int = Field(description="in the present RestartPeriod")
    reason: str = Field(description="why it failed, or waits")


class Group(GroupInStatus):
    resources: list[Resource] = Field(description="in the order in which they come online")
    settings: dict[str, int | str | list[str]] = Field(description="by their names in the field")
    preferred_owners: list[str]
    reason: str = Field(description="why it failed, or waits")
    moving_to: str | None = Field(description="where it starts once it has stopped")
    failovers: int = Field(description="in the present FailoverPeriod")
    failover_limit: int
    retry_at: float | None = Field(description="when a failed group is tried again")


class Moved(Group):
    """The group, and where it is going."""

    node: str
    how: str = Field(
        description="saved: it goes on there; cold: it starts anew; at rest: it was not running"
    )


class VolumeInStatus(Answered):
    name: str
    state: str = Field(description="direct, redirected, maintenance or offline")
    owner: str | None
    path: str = Field(description="the same on all nodes")


class VolumeOnNode(Answered):
    node: str
    access: str = Field(description="direct, redirected, queued, maintenance or offline")
    reason: str


class Volume(VolumeInStatus):
    disk: str
    disk_id: str
    epoch: int
    size_bytes: int
    free_bytes: int | None
    redirected: bool = Field(description="an operator has turned on redirected access")
    maintenance: bool
    vms: list[str] = Field(description="that have files there")
    being_removed: list[str] = Field(description="deleted VMs whose files have still to go")
    nodes: list[VolumeOnNode]
    moving_to: str | None
    reason: str = Field(description="why it is not online, or was not")


class DiskPaths(Answered):
    node: str
    up: int
    of: int
    registered: bool


class Disk(Answered):
    name: str = Field(description="of its resource; empty for one that is not clustered")
    id: str = Field(description="of the LUN")
    clustered: bool
    state: str
    role: str
    owner: str | None
    epoch: int
    size_bytes: int
    volume: str
    maintenance: bool
    content: str = Field(description="blank, ours, foreign, damaged or unknown")
    paths: list[DiskPaths]
    registered: list[str] = Field(description="lives that were granted the disk")
    to_be_fenced: list[str] = Field(description="lives whose keys must go before anything moves")
    moving_to: str | None
    reason: str = Field(description="why it is not online, or was not")


class Named(Answered):
    """What it was done to."""

    disk: str = ""
    volume: str = ""


class Checked(Answered):
    volume: str
    epoch: int
    files: int
    sound: bool
    findings: list[str] = Field(description="a sentence for each")


class VmDisk(Answered):
    volume: str
    path: str
    size_bytes: int


class Waiting(Answered):
    group: str
    reason: str


class Status(Answered):
    cluster: str | None
    cluster_id: str | None
    leader: str | None = Field(description="null while this coordinator decides nothing")
    waiting: str = Field(description="why nothing is decided now; empty when it is")
    term: int
    quorum: Quorum
    nodes: list[NodeInStatus]
    networks: list[NetworkInStatus]
    groups: list[GroupInStatus]
    volumes: list[VolumeInStatus]
    waits: list[Waiting] = Field(description="groups that ought to run and have no place")
    leader_api: str | None = Field(description="where the leader is asked, if it is another one")
    followers: list[str] = Field(description="coordinators that are known to stand by")
    available: list[str] = Field(description="connected nodes that belong to no cluster")
    view: dict[str, Any] | None


class StorageMove(Answered):
    move: int
    to: str
    state: str = Field(
        description="Copying, Switched, Aborted, or Closed once the node lives by it"
    )
    outcome: Outcome | None = Field(description="completed, failed or cancelled; null: undecided")
    reason: str
    copied_bytes: int
    total_bytes: int
    seconds: float


class Transfer(Answered):
    transfer: int
    kind: str = Field(description="export or import")
    folder: str
    node: str = Field(description="which copies, and has that folder")
    outcome: Outcome | None = Field(description="completed, failed or cancelled; null: under way")
    reason: str
    copied_bytes: int
    total_bytes: int
    seconds: float


class TransferAsked(Answered):
    vm: str
    transfer: int


class StorageMoveAsked(Answered):
    vm: str
    move: int


class Vm(Answered):
    name: str
    state: ResourceState
    node: str
    epoch: int
    memory_bytes: int
    workload: str
    disks: list[VmDisk] = Field(description="its virtual disks on shared volumes")
    home: str = Field(description="the volume of its configuration; empty: on none")
    compatible: bool = Field(description="it uses only what all processors of a maker have")
    processor: Processor | None = Field(description="what its guest was given; null: it is off")
    switch: str = Field(description="the virtual switch that it is on; empty: on none")
    address: str = Field(description="where clients find its guest; empty: it answers none")
    proxied: bool = Field(description="the TCP of its clients ends at the lab's relay")
    shared_storage: bool = Field(description="it can start on another node with its files")
    fill: str
    seed: int
    steps: int = Field(description="what the guest has done so far")
    dirty_bytes_per_s: float
    running: bool
    holds: list[str]
    wish: str
    attempt: int | None
    reason: str = Field(description="why it failed, or waits")
    saved: bool = Field(description="it goes on with the memory that it had when it was saved")
    storage_move: StorageMove | None = Field(None, description="the newest move of its files")
    transfer: Transfer | None = Field(None, description="its newest export, or its import")


class LogEvent(Answered):
    index: int
    at: float
    id: int
    level: str
    node: str | None
    group: str | None
    text: str
    term: int
    epoch: int | None
    incarnation: str | None
    vm: str | None
    attempt: int | None
    since: float | None = Field(None, description="when a node that is lost was last heard")


class Asked(Answered):
    attempt: int


class NodeNamed(Answered):
    node: str


class VmNamed(Answered):
    vm: str


class Problem(Answered):
    code: str
    message: str = Field(description="one sentence: what is wrong, and what would be right")


class Error(Answered):
    error: Problem
    record: Attempt | None = Field(None, description="of a migration that was refused")

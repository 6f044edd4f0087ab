"""Response models for the cluster status."""

from typing import Annotated, Any

from pydantic import BaseModel, Field

from coordinator.io.api.derived_models import DERIVED
from coordinator.io.api.models import Answered
from coordinator.networks.io.schemas import NetworkInStatus
from coordinator.quorum.io.schemas import Quorum
from coordinator.storage.io.schemas import VolumeInStatus
from coordinator.store.control_plane import CoordinatorState, EtcdMemberState
from protocol.api.attempts import MigrationInStatus
from protocol.api.groups import GroupInStatus
from protocol.api.nodes import NodeInStatus
from protocol.names import NodeState, ResourceState


class Waiting(Answered):
    group: str
    reason: str


class Rejection(Answered):
    peer: str = Field(description="a node's name, `API client` or `etcd`")
    address: str
    reason: str = Field(description="cause and remedy")
    count: int


class NodeRejection(Rejection):
    node: str = Field(description="the node that saw the failure")
    peer: str = Field(description="the other node; empty if only its address is known")


class IsolationWait(Answered):
    node: str = Field(description="the isolated node")
    vm_count: int = Field(description="its unmonitored VMs that have the same resiliency period")
    left_s: int = Field(description="seconds until that period has passed for all of them")
    message: str


class CoordinatorInStatus(Answered):
    name: str
    state: CoordinatorState
    api: str | None = Field(description="its API URL, if it has stored that in etcd")


class EtcdMemberInStatus(Answered):
    name: str = Field(description="its id, if it was added and has not run yet")
    state: EtcdMemberState = Field(description="as this coordinator sees it")
    peer_urls: list[str]


class _StatusFields(BaseModel):
    """What the status and its summary have in common."""

    model_config = Answered.model_config

    cluster: str | None
    cluster_id: str | None
    state: str = Field(description="Running, Stopping or Stopped")
    leader: str | None = Field(description="null while this coordinator is not leading")
    waiting: str = Field(description="why this coordinator is not leading; empty if it is")
    term: int
    quorum: Quorum
    networks: list[NetworkInStatus]
    volumes: list[VolumeInStatus]
    leader_api: str | None = Field(description="the leader's API URL, if another coordinator leads")
    elected: bool = Field(description="this coordinator leads, or will once the nodes have quorum")
    steady_offset_s: float = Field(
        description="an event's `at` minus its `clock_step_s` minus this is the coordinator's "
        "CLOCK_BOOTTIME"
    )
    followers: list[str] = Field(description="known standby coordinators")
    coordinators: list[CoordinatorInStatus] = Field(description="all that have ever started")
    etcd_members: list[EtcdMemberInStatus] = Field(description="empty if the store is not etcd")
    no_spare: list[str] = Field(
        description="cause and remedy, if losing one more coordinator or member stops failover"
    )
    out_of_space: list[str] = Field(description="cause and remedy, if the store or a disk is full")
    isolation_waits: list[IsolationWait] = Field(description="VMs that wait for an isolated node")
    critical_pauses: list[Waiting] = Field(
        description="the first 20 VMs that their storage or a post-copy has paused, and why"
    )
    available: list[str] = Field(description="connected nodes that belong to no cluster")
    view: dict[str, Any] | None
    migrations: Annotated[list[MigrationInStatus], DERIVED] = Field(
        description="running and queued live migrations"
    )
    rejected: list[Rejection] = Field(
        default_factory=list,
        description="this coordinator's recent authentication failures; not in the event stream",
    )
    rejected_by_nodes: list[NodeRejection] = Field(
        default_factory=list, description="recent authentication failures between agents"
    )


class Status(_StatusFields, Answered):
    nodes: Annotated[list[NodeInStatus], DERIVED]
    groups: Annotated[list[GroupInStatus], DERIVED]
    unclustered: Annotated[list[GroupInStatus], DERIVED] = Field(
        description="VMs that are not cluster groups"
    )
    waits: list[Waiting] = Field(description="groups that should be running but cannot be placed")
    saved: list[str] = Field(description="VMs that resume from a saved state when they start")
    not_highly_available: list[str] = Field(
        description="groups whose VMs cannot fail over, because their files are local"
    )
    without_storage: list[str] = Field(description="running VMs with a volume that is offline")
    powered_off: list[str] = Field(description="VMs whose guests have powered themselves off")
    paused: list[str] = Field(description="VMs that a user has paused")
    paused_critical: list[str] = Field(description="VMs that are paused until their disks respond")


VM_COUNTS = "the number of VMs by state; states without VMs are left out"


class NodeInSummary(Answered):
    name: str
    state: NodeState
    votes: int
    vms: dict[str, int] = Field(description=VM_COUNTS)
    status_information: list[str]
    join_reason: str


class VmProblem(Answered):
    name: str
    state: ResourceState
    node: str
    reason: str


class StatusSummary(_StatusFields, Answered):
    nodes: list[NodeInSummary]
    vms: dict[str, int] = Field(description=VM_COUNTS)
    problems: list[VmProblem] = Field(
        description="the first 20 VMs that are failed, unknown, unable to start or pending, in "
        "that order"
    )
    problem_count: int = Field(description="the number of such VMs")

"""Responses about nodes."""

from typing import Annotated, TypedDict

from protocol.api.disk_io import DiskIo
from protocol.api.settings import HostSettings
from protocol.names import NodeState
from protocol.processors import Maker
from protocol.windows.personalities import Personality


class LastValidation(TypedDict):
    report: Annotated[str, "the name of the report"]
    result: str


class WindowsRelease(TypedDict):
    title: Annotated[str, "such as 2012 R2"]
    version: Annotated[str, "major version, minor version and build"]
    service_pack: str
    functional_level: int
    vm_versions: Annotated[list[str], "the VM configuration versions that it runs"]


class Processor(TypedDict):
    name: str
    maker: Annotated[str, Maker]
    family: Annotated[int, "as reported by CPUID, like `model`"]
    model: int
    features: Annotated[list[str], "CPU flags by their Linux names"]


class Route(TypedDict):
    node: str
    network: str
    up: bool


class NodeLine(TypedDict):
    name: str
    state: Annotated[str, NodeState]
    votes: int
    status_information: Annotated[list[str], "Windows' flags, such as Isolated or Quarantined"]
    join_reason: Annotated[str, "why the node is not admitted, if it misses some members"]


class NodeInStatus(NodeLine):
    vms: list[str]


class NodeFacts(NodeLine, HostSettings):
    """A node without its lists, which are costly in a large cluster."""

    id: int
    weight: Annotated[int, "NodeWeight: 0 or 1"]
    stopped: Annotated[bool, "an operator has stopped the node's cluster service"]
    stopped_without_quorum: Annotated[
        bool, "before 2016: the cluster service has stopped until the node has quorum again"
    ]
    quarantined_until: float | None
    dropouts: Annotated[int, "its losses in the last hour that count towards a quarantine"]
    guid: str
    draining: bool
    drain_status: Annotated[str, "NotInitiated, InProgress, Completed or Failed"]
    drain_target: str | None
    drain_reason: Annotated[str, "why the drain failed"]
    failback_status: Annotated[str, "NotInitiated, InProgress, Completed or Failed"]
    paused: bool
    validation: Annotated[
        LastValidation | None, "the last validation before the node joined; null if there was none"
    ]
    migration_slots: Annotated[int, "how many live migrations it may take part in"]
    migration_rate_bytes_per_s: Annotated[int, "limit for all of the node's migrations; 0 for none"]
    joined: Annotated[
        bool | None, "it has finished joining since it started, also if Paused; null if not known"
    ]
    connected: Annotated[bool, "it has a link to this coordinator"]
    incarnation: str | None
    memory_bytes: int
    vm_path: Annotated[str, "where New-VM puts a VM by default; empty for local storage"]
    vhd_path: Annotated[str, "the folder of relative paths in New-VHD; empty if unset"]
    mac_minimum: Annotated[str, "the first of its dynamic MAC addresses"]
    mac_maximum: Annotated[str, "the last of them"]
    memory_free_bytes: Annotated[int, "memory available for VMs, including cached images"]
    memory_kept_bytes: Annotated[
        int | None,
        "cached memory images of VMs that left, evicted when VMs need the space; "
        "null if it is not connected",
    ]
    lease_s: Annotated[float | None, "time left on its lease; null if not known"]
    silent_s: Annotated[
        float | None, "time since the node last reported; null if it is not connected"
    ]
    disk_io: Annotated[DiskIo | None, "to all volumes and local storage; null if not known"]
    tracker: str | None
    processor: Processor | None
    linux_guests: Annotated[bool | None, "it can run Linux guests; null if it is not connected"]
    linux_problem: Annotated[str | None, "what it lacks for them, and the remedy"]
    personality: Annotated[str, Personality, "its own release, which may exceed the cluster's"]
    release: WindowsRelease
    addresses: Annotated[dict[str, str], "by network; none while it is not connected"]


class Node(NodeFacts):
    vms: list[str]
    running_vms: Annotated[list[str], "those of `vms` that may still be running on it"]
    routes: Annotated[list[Route], "as it reports them; none while it is not connected"]

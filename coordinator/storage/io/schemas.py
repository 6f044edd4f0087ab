"""Request and response models for disks and shared volumes."""

from typing import Annotated

from pydantic import Field

from coordinator.io.api.derived_models import DERIVED
from coordinator.io.api.models import PATH_CHARS_MAX, Answered, Body, Name
from protocol.api.disk_io import DiskIo
from protocol.names import ResourceState


class AddDiskBody(Body):
    disk: Annotated[str, Field(min_length=1, max_length=PATH_CHARS_MAX)] = Field(
        description="the id of a disk that all nodes see"
    )


class OwnerBody(Body):
    to: Name | None = Field(
        None, description="the name of another node that is Up (default: chosen automatically)"
    )


class SwitchBody(Body):
    on: bool = Field(description="true (on) or false (off)")


class OathBody(Body):
    confirm: bool = Field(
        False,
        description="true or false; true confirms that the nodes that cannot be fenced are "
        "powered off",
    )


class AddVolumeBody(Body):
    disk: Name = Field(description="the name or id of a disk in Available Storage")
    force: bool = Field(
        False, description="true or false; true formats the disk even if it holds data"
    )


class RenameBody(Body):
    name: Name = Field(description="the new name of the volume's folder, such as Data")


class VolumeInStatus(Answered):
    name: str
    state: str = Field(
        description="direct, redirected, maintenance or offline; unknown without a leader"
    )
    owner: str | None
    path: str = Field(description="the same on all nodes")


class VolumeOnNode(Answered):
    node: str
    access: str = Field(description="direct, redirected, queued, maintenance, offline or unknown")
    state_info: str = Field(
        description="Direct, FileSystemRedirected, BlockRedirected, Paused, Unavailable or Unknown"
    )
    file_system_reason: str = Field(description="NotFileSystemRedirected or UserRequest")
    block_reason: str | None = Field(
        description="NotBlockRedirected or NoDiskConnectivity; null if not known"
    )
    reason: str
    network: str | None = Field(
        description="on which it reaches the owner; null for the owner itself, or if not known"
    )
    disk_io: Annotated[DiskIo | None, DERIVED] = Field(description="null if not known")


class Volume(VolumeInStatus):
    guid: str
    resource_state: ResourceState
    fault_state: str = Field(description="NoFaults, NoDirectIO, NoAccess or InMaintenance")
    disk: str
    disk_id: str
    epoch: int
    size_bytes: int
    free_bytes: int | None = Field(description="null unless its owner has mounted it")
    redirected: bool = Field(description="an operator has turned on redirected access")
    maintenance: bool
    vms: list[str] = Field(description="VMs that have files on the volume")
    being_removed: list[str] = Field(description="deleted VMs whose files are not removed yet")
    nodes: list[VolumeOnNode]
    disk_io: Annotated[DiskIo | None, DERIVED] = Field(
        description="the sum over `nodes`; null unless all are known"
    )
    moving_to: str | None
    reason: str = Field(description="why it is or was not online")


class DiskPaths(Answered):
    node: str
    up: int
    of: int
    registered: bool


class Disk(Answered):
    name: str = Field(description="the resource name; empty if the disk is not clustered")
    id: str = Field(description="the id of the LUN")
    guid: str
    number: int | None = Field(description="its number on the nodes; null if none sees it")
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
    registered: list[str] = Field(
        description="node incarnations that were granted access to the disk"
    )
    to_be_fenced: list[str] = Field(
        description="node incarnations that must be fenced before the disk can move"
    )
    moving_to: str | None
    reason: str = Field(description="why it is or was not online")


class Named(Answered):
    """The disk or volume that the operation applied to."""

    disk: str = ""
    volume: str = ""


class Checked(Answered):
    volume: str
    epoch: int
    files: int
    sound: bool
    findings: list[str] = Field(description="one sentence per finding")

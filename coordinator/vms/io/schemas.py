"""Request and response models for VMs."""

from typing import Annotated, Literal

from pydantic import Field

from coordinator.io.api.derived_models import DERIVED
from coordinator.io.api.models import (
    PATH_CHARS_MAX,
    Answered,
    Body,
    LongName,
    Name,
    Query,
    optional_field,
)
from coordinator.io.api.setting_fields import response_field, with_settings
from coordinator.networks.io.adapter_schemas import NetworkAdapter
from coordinator.storage.io.vhd_schemas import CheckpointFile, VhdType
from coordinator.storage.vm.memory import SHUTDOWN_TIMEOUT_S
from protocol.api.nodes import Processor
from protocol.names import Outcome, ResourceState
from protocol.vm_settings.table import GENERATED_SETTINGS, SETTINGS


class RenameVmBody(Body):
    name: LongName = Field(description="1 to 100 printable characters, such as sql01")


class ShutDownBody(Body):
    timeout_s: float = Field(
        SHUTDOWN_TIMEOUT_S,
        ge=1,
        le=3600,
        description="1 to 3600; seconds after which a guest that still runs is turned off",
    )


class MoveVmBody(Body):
    to: Name = Field(description="the name of another node that is Up")


DefaultPath = Annotated[str, Field(max_length=PATH_CHARS_MAX, pattern=r"^[^\x00-\x1f]*$")]
FOLDER_DESCRIPTION = (
    r"a folder such as C:\ClusterStorage\Volume1, or an empty string for the default"
)


class DefaultPathsBody(Body):
    vm_path: DefaultPath | None = Field(None, description=FOLDER_DESCRIPTION)
    vhd_path: DefaultPath | None = Field(None, description=FOLDER_DESCRIPTION)


class DefaultPaths(Answered):
    node: str
    vm_path: str
    vhd_path: str


class DeleteVmQuery(Query):
    keep_disks: bool = Field(False, description="true or false; true detaches its disks first")


class HighAvailabilityCheck(Answered):
    name: str
    result: Literal["Success", "Warning"]
    message: str


class HighAvailabilityReport(Answered):
    vm: str
    result: Literal["Success", "Warning"]
    checks: list[HighAvailabilityCheck]


@with_settings(SETTINGS.values(), optional_field)
class VmSettingsBody(Body):
    """The settings to change. One that is missing or null keeps its value."""


class VmDisk(VhdType):
    number: int = Field(description="its position, from 1; a synthetic guest uses only the first")
    full_path: str = Field(description="the path as Windows shows it")
    volume: str
    path: str
    size_bytes: int


class VmDrive(Answered):
    kind: str = Field(description="disk or dvd")
    slot: str = Field(description="such as SCSI:0:1")
    controller_type: str = Field(description="IDE or SCSI")
    controller_number: int
    controller_location: int
    path: str | None = Field(description="of its disk or ISO; null if it is empty")
    disk: int | None = Field(description="the number of its disk in `disks`")
    minimum_iops: int
    maximum_iops: int
    qos_policy_id: str
    persistent_reservations: bool


class StorageMove(Answered):
    move: int
    to: str
    state: str = Field(
        description="Copying, Switched, Aborted, or Closed once the node has applied the decision"
    )
    outcome: Outcome | None = Field(
        description="completed, failed or cancelled; null while undecided"
    )
    reason: str
    copied_bytes: int
    total_bytes: int
    seconds: float


class Transfer(Answered):
    transfer: int
    kind: str = Field(description="export or import")
    folder: str
    node: str = Field(description="the node that has the folder and does the copying")
    outcome: Outcome | None = Field(
        description="completed, failed or cancelled; null while in progress"
    )
    reason: str
    copied_bytes: int
    total_bytes: int
    seconds: float


class TransferAsked(Answered):
    vm: str
    transfer: int


@with_settings(GENERATED_SETTINGS, response_field)
class Vm(Answered):
    name: str
    guid: str
    state: ResourceState
    node: str
    epoch: int
    memory_bytes: int
    workload: str = Field(description="linux for a Linux guest")
    guest: str = Field(description="synthetic or linux")
    kernel: str | None = Field(description="null for the built-in image's or a synthetic guest")
    initrd: str | None
    append: str | None = Field(description="additional kernel arguments")
    disk_image: str | None = Field(description="the file from which its first disk was made")
    boot: str | None = Field(description="kernel or disk; null for a synthetic guest")
    drives: list[VmDrive] = Field(description="its hard drives, then its DVD drives")
    boot_devices: list[str] = Field(description="the boot order, also if it is the default")
    disks: list[VmDisk] = Field(description="virtual disks on shared volumes")
    home: str = Field(description="the volume that holds the VM's configuration; empty for none")
    folder: str = Field(description="the name of the VM's folder, which a rename does not change")
    path: str = Field(description="the folder as Windows shows it; empty if the VM is local")
    clustered: bool = Field(description="the VM is a cluster group")
    highly_available: bool = Field(description="it is clustered, and its files are not local")
    power_state: str = Field(
        description="Running, Off, Saved, Starting, Stopping, Saving, Pausing, Resuming, Paused "
        "(by a user, or its node has no lease), PausedCritical (its disk fails) or Unknown"
    )
    created_at: float | None = Field(description="null if version 0.1.0 created it")
    uptime_s: float | None = Field(description="null if it is off, or version 0.1.0 started it")
    compatible: bool = Field(description="limited to the features common to a vendor's processors")
    processor: Annotated[Processor | None, DERIVED] = Field(
        description="the processor presented to the guest; null if the VM is off"
    )
    switch: str = Field(description="the virtual switch of its first adapter; empty for none")
    address: str = Field(
        description="the address at which clients reach the guest; empty if it serves none"
    )
    adapters: list[NetworkAdapter]
    proxied: bool = Field(description="clients' TCP connections terminate at the lab's relay")
    ports: dict[str, str] = Field(
        description="ADDRESS:PORT of a Linux guest's ssh, http and redis; otherwise empty"
    )
    shared_storage: bool = Field(description="the VM's files are available to other nodes")
    fill: str
    seed: int
    steps: int = Field(
        description="workload steps completed by the guest; for Linux, ms of running"
    )
    dirty_bytes_per_s: float
    busy_processors: float | None = Field(description="its modelled load; null if not known")
    sent_bytes_per_s: int | None = Field(description="its modelled traffic; null if not known")
    running: bool
    holds: list[str]
    wish: str
    attempt: int | None
    reason: str = Field(description="why it failed or is waiting")
    saved: bool = Field(description="the VM resumes from a saved state when it starts")
    configuration_state: ResourceState = Field(
        description="of its configuration resource; Get-VM lists the VM only while that is Online"
    )
    checkpoint_count: int
    checkpoint_files: list[CheckpointFile] = Field(description="empty unless the lab is strict")
    parent_checkpoint_id: str | None = Field(description="the checkpoint that its state comes from")
    parent_checkpoint_name: str | None
    checkpoint_job: str | None = Field(description="the kind of its open checkpoint job")
    memory_assigned_bytes: int = Field(description="what its node has given it; 0 if it is off")
    memory_demand_bytes: int = Field(description="0 unless a synthetic guest has dynamic memory")
    memory_status: str = Field(description="OK, Low or Warning; empty without a demand")
    paused: bool = Field(description="a user has paused the VM")
    shutdown_failure: str = Field(description="why its guest was turned off and not shut down")
    has_integration_services: bool = Field(description="false with its own kernel, initrd or disk")
    guest_contact: str | None = Field(
        description="Ok, NoContact, LostCommunication or Paused; null if it is off or saved"
    )
    heartbeat: str | None = Field(description="`guest_contact`, or Disabled with that service")
    guest_name: str | None = Field(description="the guest's host name, by data exchange")
    guest_addresses: list[str] = Field(description="the guest's IP addresses, by data exchange")
    storage_move: StorageMove | None = Field(None, description="the latest storage move")
    transfer: Transfer | None = Field(None, description="the latest export, or the import")


class VmNamed(Answered):
    vm: str

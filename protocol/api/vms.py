"""Responses about VMs."""

from typing import Annotated, Literal, NotRequired, TypedDict

from protocol.api.disk_io import DiskIo
from protocol.api.fields import Default
from protocol.api.nodes import Processor
from protocol.api.settings import AdapterSettings, VmSettings
from protocol.names import Outcome, ResourceState, VhdKind


class VhdType(TypedDict):
    kind: Annotated[str, VhdKind]
    format: Annotated[Literal["vhd", "vhdx"], "by its name; that of its exports"]
    parent: Annotated[str | None, "of a differencing disk, such as Volume1/base.vhd"]
    parent_full_path: str | None


class Vhd(VhdType):
    volume: str
    path: Annotated[str, "relative to the volume"]
    full_path: Annotated[str, "the path as Windows shows it"]
    size_bytes: int
    vm: Annotated[str | None, "the VM that has it; null if it is detached"]
    missing: NotRequired[
        Annotated[bool, Default(False), "present if its VM names a file that is gone"]
    ]
    mounted_on: NotRequired[Annotated[str, Default(""), "present if a node has mounted it"]]


class VhdDetails(Vhd):
    file_bytes: Annotated[int | None, "null if it has no file yet, or a damaged one"]
    block_bytes: int | None
    identifier: str | None
    in_use: Annotated[bool, "whether a VM is running with it"]
    children: Annotated[list[str], "the differencing disks whose parent it is"]
    problem: Annotated[str | None, "why the file, or with check its chain, is unusable"]


class CheckpointFile(Vhd):
    base_full_path: Annotated[str, "the VM's disk, on which this file is a layer"]
    active: Annotated[bool, "the guest writes to this file"]


class VmDisk(VhdType):
    number: Annotated[int, "its position, from 1; a synthetic guest uses only the first"]
    full_path: Annotated[str, "the path as Windows shows it"]
    volume: str
    path: str
    size_bytes: int


class VmDrive(TypedDict):
    kind: Annotated[str, "disk or dvd"]
    slot: Annotated[str, "such as SCSI:0:1"]
    controller_type: Annotated[str, "IDE or SCSI"]
    controller_number: int
    controller_location: int
    path: Annotated[str | None, "of its disk or ISO; null if it is empty"]
    disk: Annotated[int | None, "the number of its disk in `disks`"]
    minimum_iops: int
    maximum_iops: int
    qos_policy_id: str
    persistent_reservations: bool


class NetworkAdapter(AdapterSettings):
    number: Annotated[int, "identifies it within its VM, or a node's within its switch"]
    mac: Annotated[str, "12 hex digits; zeros until a dynamic address is assigned"]
    address: Annotated[str, "the VM's address, for its first adapter"]


class StorageMove(TypedDict):
    move: int
    to: str
    state: Annotated[
        str, "Copying, Switched, Aborted, or Closed once the node has applied the decision"
    ]
    outcome: Annotated[str | None, Outcome, "completed, failed or cancelled; null while undecided"]
    reason: str
    copied_bytes: int
    total_bytes: int
    seconds: float


class Transfer(TypedDict):
    transfer: int
    kind: Annotated[str, "export or import"]
    folder: str
    node: Annotated[str, "the node that has the folder and does the copying"]
    outcome: Annotated[
        str | None, Outcome, "completed, failed or cancelled; null while in progress"
    ]
    reason: str
    copied_bytes: int
    total_bytes: int
    seconds: float


class StoredVm(VmSettings):
    """The fields that depend only on the rows of the VM, the cluster and the disks."""

    name: str
    guid: str
    node: str
    epoch: int
    memory_bytes: int
    workload: Annotated[str, "linux for a Linux guest"]
    guest: Annotated[str, "synthetic or linux"]
    kernel: Annotated[str | None, "null for the built-in image's or a synthetic guest"]
    initrd: str | None
    append: Annotated[str | None, "additional kernel arguments"]
    disk_image: Annotated[str | None, "the file from which its first disk was made"]
    container_image: Annotated[str | None, "the name of the container image that it runs"]
    command: Annotated[list[str] | None, "that image's entry point, with its arguments"]
    cap_add: Annotated[list[str], "the capabilities that its program has beside the default ones"]
    files: Annotated[dict[str, str], "the paths of the files that were put in, each with a digest"]
    boot: Annotated[str | None, "kernel or disk; null for a synthetic guest"]
    accelerator: Annotated[str | None, "tcg or kvm; null unless a Linux guest runs or is saved"]
    drives: Annotated[list[VmDrive], "its hard drives, then its DVD drives"]
    boot_devices: Annotated[list[str], "the boot order, also if it is the default"]
    disks: Annotated[list[VmDisk], "virtual disks on shared volumes"]
    home: Annotated[str, "the volume that holds the VM's configuration; empty for none"]
    folder: Annotated[str, "the name of the VM's folder, which a rename does not change"]
    path: Annotated[str, "the folder as Windows shows it; empty if the VM is local"]
    clustered: Annotated[bool, "the VM is a cluster group"]
    highly_available: Annotated[bool, "it is clustered, and its files are not local"]
    created_at: Annotated[float | None, "null if version 0.1.0 created it"]
    compatible: Annotated[bool, "limited to the features common to a vendor's processors"]
    processor: Annotated[
        Processor | None,
        "the processor presented to the guest; null if the VM is off",
    ]
    switch: Annotated[str, "the virtual switch of its first adapter; empty for none"]
    address: Annotated[str, "the address at which clients reach the guest; empty if it serves none"]
    adapters: list[NetworkAdapter]
    proxied: Annotated[bool, "clients' TCP connections terminate at the lab's relay"]
    ports: Annotated[
        dict[str, str],
        "ADDRESS:PORT of a Linux guest's ssh, http and redis, and of each declared port by number. "
        "A `service` VM has echo, http and redis here only if the host uses one of their ports.",
    ]
    shared_storage: Annotated[bool, "the VM's files are available to other nodes"]
    fill: str
    seed: int
    wish: str
    attempt: int | None
    reason: Annotated[str, "why it failed or is waiting"]
    saved: Annotated[bool, "the VM resumes from a saved state when it starts"]
    configuration_state: Annotated[
        str,
        ResourceState,
        "of its configuration resource; Get-VM lists the VM only while that is Online",
    ]
    checkpoint_count: int
    checkpoint_files: Annotated[list[CheckpointFile], "empty unless the lab is strict"]
    parent_checkpoint_id: Annotated[str | None, "the checkpoint that its state comes from"]
    parent_checkpoint_name: str | None
    checkpoint_job: Annotated[str | None, "the kind of its open checkpoint job"]
    memory_assigned_bytes: Annotated[int, "what its node has given it; 0 if it is off"]
    memory_demand_bytes: Annotated[
        int | None, "0 if it is off; null unless a synthetic guest has dynamic memory"
    ]
    memory_status: Annotated[str, "OK, Low or Warning; empty without a demand"]
    paused: Annotated[bool, "a user has paused the VM"]
    shutdown_failure: Annotated[str, "why its guest was turned off and not shut down"]
    has_integration_services: Annotated[bool, "false with its own kernel, initrd or disk"]


class Vm(StoredVm):
    state: Annotated[str, ResourceState]
    power_state: Annotated[
        str,
        "Running, Off, Saved, Starting, Stopping, Saving, Pausing, Resuming, Paused (by a user, "
        "or its node has no lease), PausedCritical (its disk fails, or it waits for the pages of "
        "a post-copy) or Unknown",
    ]
    uptime_s: Annotated[float | None, "null if it is off, or version 0.1.0 started it"]
    steps: Annotated[
        int | None,
        "workload steps since the guest's boot, or for Linux ms of running; null if not known",
    ]
    dirty_bytes_per_s: Annotated[float | None, "null if not known, as for a running Linux guest"]
    busy_processors: Annotated[float | None, "its modelled load; null if not known"]
    sent_bytes_per_s: Annotated[int | None, "its modelled traffic; null if not known"]
    disk_io: Annotated[
        DiskIo | None,
        "its guest's requests on this node; null if it is off or has no disk, or if not known",
    ]
    running: Annotated[bool | None, "its guest makes steps; null if not known"]
    pause_reasons: list[str]
    ready: Annotated[bool | None, "the guest has booted, and a port listens; null if unknown"]
    listening: Annotated[list[str], "the keys of `ports` that have begun to listen since the boot"]
    guest_contact: Annotated[
        str | None, "Ok, NoContact, LostCommunication or Paused; null if it is off or saved"
    ]
    heartbeat: Annotated[str | None, "`guest_contact`, or Disabled with that service"]
    guest_name: Annotated[str | None, "the guest's host name, by data exchange"]
    guest_addresses: Annotated[list[str], "the guest's IP addresses, by data exchange"]
    storage_move: Annotated[StorageMove | None, Default(None), "the latest storage move"]
    transfer: Annotated[Transfer | None, Default(None), "the latest export, or the import"]

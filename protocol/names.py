"""Identifiers, enums and value types shared by all programs.

See docs/reference/glossary.md for the terms.
"""

import enum
import re
from dataclasses import dataclass, field
from typing import NewType

from protocol.container_image import ContainerImage, Program
from protocol.guest_ports import Forward, all_forwards
from protocol.processors import Accelerator, Processor
from protocol.program_files import ProgramFile
from protocol.records import NOT_STORED, SETTING, STATE, Inline, Mandatory, Positional
from protocol.vm_settings.adapters import Adapter
from protocol.vm_settings.drives import DvdDrive, HardDrive

ClusterId = NewType("ClusterId", str)
NodeName = NewType("NodeName", str)
VmName = NewType("VmName", str)
NetworkName = NewType("NetworkName", str)
VolumeName = NewType("VolumeName", str)
"""A shared volume's folder name under the cluster-wide root, such as `Volume1`."""

Incarnation = NewType("Incarnation", str)
"""Identifies one run of one agent. Never reused, even by the same node.

An agent that rejoins without a restart adds a dot and a suffix to its first one: see `boot_of`.
"""

NO_VOLUME = VolumeName("")

AttemptId = NewType("AttemptId", int)
Epoch = NewType("Epoch", int)
Term = NewType("Term", int)
ViewNumber = NewType("ViewNumber", int)

PAGE_BYTES = 4096

DEVICE_STATE_BYTES = 1 << 20
"""The end of a Linux VM's memory, which holds its device state instead of guest RAM."""

BUSY_GUEST_BYTES_MIN = 4 << 20
"""The memory in use that suffices for every single workload."""

WORKLOAD_PART_BYTES_MIN = 1 << 20

POWERED_OFF = "The guest powered off."

QEMU_MACHINE = "pc-i440fx-7.2"
"""The machine type of a Linux VM that has never started, and of all up to 0.9.0."""

POLICIES = ("2008r2", "downtime", "clark", "auto-converge", "ramp", "post-copy")
"""Built-in migration policies; the first is the default.

Parameters may follow the name after a colon. Plug-in policies have a dot in their name.
"""


class NodeState(enum.Enum):
    """A node's state as shown to the administrator."""

    UP = "Up"
    DOWN = "Down"
    JOINING = "Joining"
    PAUSED = "Paused"
    UNKNOWN = "Unknown"
    """Shown by a coordinator that does not lead, and cannot tell whether the node runs."""


class QuorumMode(enum.Enum):
    """The four quorum modes of Windows Server 2008 R2."""

    NODE_MAJORITY = "NodeMajority"
    NODE_AND_DISK = "NodeAndDiskMajority"
    NODE_AND_SHARE = "NodeAndFileShareMajority"
    DISK_ONLY = "DiskOnly"


class WitnessKind(enum.Enum):
    """A disk witness stores a copy of the cluster database, the others only its index."""

    DISK = "Disk"
    SHARE = "FileShare"
    CLOUD = "Cloud"
    """Takes the place of a file share, and differs from one only in how it is named and shown."""


MAP_TRACKER = "map"
"""The tracker of a node without the kernel's dirty tracking: guests mark the pages they write."""


class LinuxTracking(enum.Enum):
    """How a node follows a Linux guest's memory. The values are part of the wire format."""

    KERNEL = "kernel"
    WRITES_ONLY = "writes-only"
    """The kernel tracks writes, but cannot make QEMU's system calls wait for a missing page."""

    COMPARISON = "comparison"
    """Pages are compared with a copy."""


class WitnessState(enum.Enum):
    """The witness as seen by one node."""

    UNKNOWN = "unknown"
    """It has not been looked at yet."""

    UNREACHABLE = "unreachable"
    """It cannot be read or written."""

    FREE = "free"
    """Nobody holds it."""

    OTHER = "other"
    """Another node holds it."""

    CONTENDING = "contending"
    """This node waits for the lease grants of its last holder to expire."""

    HELD = "held"
    """This node holds it, and carries its vote."""

    NEWER = "newer"
    """It knows a newer vote configuration or view than this node has."""


class ResourceState(enum.Enum):
    """The state of one resource in a group."""

    ONLINE = "Online"
    OFFLINE = "Offline"
    FAILED = "Failed"
    ONLINE_PENDING = "OnlinePending"
    OFFLINE_PENDING = "OfflinePending"
    UNKNOWN = "Unknown"


class GroupState(enum.Enum):
    """The state of a group, derived from the states of its resources."""

    ONLINE = "Online"
    OFFLINE = "Offline"
    FAILED = "Failed"
    PARTIAL_ONLINE = "PartialOnline"
    PENDING = "Pending"
    UNKNOWN = "Unknown"


class Hold(enum.Flag):
    """The reasons why a guest is paused, called holds in the API.

    A guest runs only while no flag is set. Each flag is cleared only by the component that set it.
    """

    NONE = 0
    OPERATOR = enum.auto()
    LEASE = enum.auto()
    ATTEMPT = enum.auto()
    FAULT = enum.auto()
    SUSPEND = enum.auto()
    """A user paused the guest. `OPERATOR` is the pause of a save or a restore."""


class Fill(enum.Enum):
    """The initial content of a new VM's memory."""

    RANDOM = "random"
    FILES = "files"
    TEXT = "text"
    ZERO = "zero"


class Verify(enum.Enum):
    """How much memory is compared between source and target at switchover."""

    OFF = "off"
    SAMPLED = "sampled"
    FULL = "full"


class Priority(enum.Enum):
    """The order in which queued migrations start."""

    HIGH = "high"
    MEDIUM = "medium"
    LOW = "low"

    @property
    def rank(self) -> int:
        return list(Priority).index(self)


class Outcome(enum.Enum):
    """The result of a migration attempt, as reported to the user."""

    COMPLETED = "completed"
    FAILED = "failed"
    CANCELLED = "cancelled"
    REFUSED = "refused"
    MEMORY_LOST = "memory-lost"
    """A live migration was committed, but its guest did not survive and has to start again."""


class Decision(enum.Enum):
    """The commit decision in the attempt's row. Open until exactly one compare-and-swap wins."""

    OPEN = "open"
    COMMITTED = "committed"
    ABORTED = "aborted"


class Step(enum.Enum):
    """The steps of a migration. The values appear in events, fault triggers and traces."""

    REQUEST = "S1"
    ADMISSION = "S2"
    RESERVE = "S3"
    CONNECT = "S4"
    FIRST_ROUND = "S5"
    ROUND = "S6"
    STOP_DECISION = "S7"
    PAUSE = "S8"
    LAST_PAGES = "S9"
    STORAGE = "S10"
    COMMIT = "S11"
    RESUME = "S12"
    ANNOUNCE = "S13"
    PULL = "S14"

    @property
    def description(self) -> str:
        """The step in words, for users. The number is for triggers and records."""
        return _STEP_DESCRIPTIONS[self]


STEPS_BY_NAME = {
    "reserve": Step.RESERVE,
    "connect": Step.CONNECT,
    "copy": Step.FIRST_ROUND,
    "copy-dirty": Step.ROUND,
    "switchover": Step.STOP_DECISION,
    "pause": Step.PAUSE,
    "last-pages": Step.LAST_PAGES,
    "storage": Step.STORAGE,
    "commit": Step.COMMIT,
    "resume": Step.RESUME,
    "announce": Step.ANNOUNCE,
    "post-copy": Step.PULL,
}
"""The names that fault triggers take beside the numbers."""

_STEP_DESCRIPTIONS = {
    Step.REQUEST: "requesting the migration",
    Step.ADMISSION: "checking admission",
    Step.RESERVE: "reserving memory on the target",
    Step.CONNECT: "connecting to the target",
    Step.FIRST_ROUND: "copying memory",
    Step.ROUND: "copying dirty pages",
    Step.STOP_DECISION: "preparing the switchover",
    Step.PAUSE: "pausing the guest",
    Step.LAST_PAGES: "copying the last pages",
    Step.STORAGE: "handing over storage",
    Step.COMMIT: "committing",
    Step.RESUME: "resuming the guest",
    Step.ANNOUNCE: "announcing the VM on the network",
    Step.PULL: "fetching missing pages",
}


@dataclass(frozen=True, slots=True)
class WorkloadPart:
    """A further part of a combined workload. The fields are those of `Workload`."""

    name: str
    rate_bytes_per_s: int
    set_bytes: int
    block_bytes: int


@dataclass(frozen=True, slots=True)
class Workload:
    """A guest workload: `name` dirties `rate_bytes_per_s` over a working set of `set_bytes`.

    Guests with a disk write blocks of `block_bytes`. 0 selects the workload's default for any of
    the three; `idle` ignores them all. So does `trace`, which replays `trace`, a built-in name or
    an absolute path on the nodes, at `speed` times the recorded speed.

    A combined workload has its further parts in `others`. Parts are in the order service, memory,
    disk, so a guest serves clients exactly if `name` is `service`.
    """

    name: str
    rate_bytes_per_s: int = 0
    set_bytes: int = 0
    block_bytes: int = 0
    trace: str = field(default="", metadata={"optional": True})
    speed: float = field(default=1.0, metadata={"optional": True})
    others: tuple[WorkloadPart, ...] = field(default=(), metadata={"optional": True})

    @property
    def parts(self) -> tuple["Workload", ...]:
        """Each part as a workload of its own. The VM's `steps` are those of the last one."""
        if not self.others:
            return (self,)
        parts: tuple[Workload | WorkloadPart, ...] = (self, *self.others)
        return tuple(
            Workload(part.name, part.rate_bytes_per_s, part.set_bytes, part.block_bytes)
            for part in parts
        )

    @property
    def part_pages(self) -> list[int]:
        """The pages that each part of a combined workload needs. Saved states depend on them."""
        pages = []
        for part in self.parts:
            match part.name:
                case "service":
                    size = BUSY_GUEST_BYTES_MIN
                case "database":  # its set is on the disk, and takes a word of memory for each page
                    size = WORKLOAD_PART_BYTES_MIN + part.set_bytes // PAGE_BYTES * 8
                case _:
                    size = WORKLOAD_PART_BYTES_MIN + part.set_bytes
            pages.append(-(-size // PAGE_BYTES))
        return pages


class DiskFile(enum.Enum):
    """What the coordinator knows of a virtual disk's file."""

    NEW = "new"
    """The file is created, blank, when a VM first starts with the disk."""

    CREATED = "created"
    MISSING = "missing"
    """The file was created, but the volume does not have it. The VM cannot start."""


class VhdKind(enum.StrEnum):
    """How a virtual disk's file holds its data."""

    FIXED = "fixed"
    DYNAMIC = "dynamic"
    """The file grows as the disk is written."""

    DIFFERENCING = "differencing"
    """The file has what was written to this disk, and the parent has the rest."""


@dataclass(frozen=True, slots=True)
class ParentDisk:
    """A file below a differencing disk, of the same virtual size. Other disks may share it."""

    volume: VolumeName
    path: str
    kind: VhdKind


@dataclass(frozen=True, slots=True)
class VmDisk:
    """A virtual disk of `size_bytes` (as the guest sees it), stored at `path` on `volume`.

    `serial` is nonzero for a disk that was attached later, and differs for each attachment. It
    tells a new disk from an earlier one at the same path, so it also changes when a job replaces
    the file.
    """

    volume: VolumeName
    path: str
    size_bytes: int
    serial: int = field(default=0, metadata={"optional": True})
    file: DiskFile = field(default=DiskFile.NEW, compare=False, metadata={"sent": False})
    kind: VhdKind = field(default=VhdKind.FIXED, metadata=STATE)
    parents: tuple[ParentDisk, ...] = field(default=(), metadata=STATE)
    """The chain below a differencing disk: its parent first, the base last."""

    drive: HardDrive | None = field(default=None, metadata=SETTING)
    """The disk's slot and settings.

    None: the slot follows from the disk's place among the VM's disks.
    """

    must_exist: bool = field(default=False, compare=False, metadata={"optional": True})
    """In an order to a node: the file has been created, so a missing one is an error."""

    @property
    def parent(self) -> "VmDisk | None":
        if not self.parents:
            return None
        first, rest = self.parents[0], self.parents[1:]
        return VmDisk(
            first.volume, first.path, self.size_bytes, 0, DiskFile.CREATED, first.kind, rest
        )

    @property
    def chain(self) -> tuple["VmDisk", ...]:
        """This disk and its parents, down to the base."""
        chain = [self]
        while (parent := chain[-1].parent) is not None:
            chain.append(parent)
        return tuple(chain)

    def child(self, volume: VolumeName, path: str) -> "VmDisk":
        """Return a new differencing disk of this one."""
        parents = (ParentDisk(self.volume, self.path, self.kind), *self.parents)
        return VmDisk(volume, path, self.size_bytes, kind=VhdKind.DIFFERENCING, parents=parents)

    @property
    def entry(self) -> list[str | int]:
        """The disk's stored form, in the store and in the VM's configuration file."""
        return [self.volume, self.path, self.size_bytes, *([self.serial] if self.serial else [])]


@dataclass(frozen=True, slots=True)
class SavedState:
    """A reference to VM memory that was saved at `epoch`.

    The file is in the VM's folder on its volume or, if `node` is set, in that node's local folder.
    """

    epoch: Epoch
    node: NodeName = NodeName("")


@dataclass(frozen=True, slots=True)
class LinuxGuest:
    """What a Linux VM boots.

    - `kernel`: an absolute path on the nodes; empty for the built-in image's kernel.
    - `initrd`: likewise; empty for the built-in image's if `kernel` is empty too, else for none.
    - `append`: additional kernel arguments.
    - `machine`: QEMU's machine type, as chosen at the last cold start. A device state needs it.
    - `disk_image`: the path of a file with which its first disk is filled when that is created.
    - `boot`: `kernel`, or `disk` to start the boot loader on its first disk.
    """

    kernel: str = ""
    initrd: str = ""
    append: str = ""
    machine: str = QEMU_MACHINE
    disk_image: str = ""
    boot: str = "kernel"

    @property
    def uses_builtin_image(self) -> bool:
        return self.boot == "kernel" and not self.kernel

    @property
    def has_services(self) -> bool:
        """Whether the guest has integration services, which are in the built-in initramfs."""
        return self.uses_builtin_image and not self.initrd


@dataclass(frozen=True, slots=True)
class VmSpec:
    """The complete definition of a VM.

    - `seed`: determines the initial memory content and what the guest writes.
    - `home`: the volume with its configuration; empty if it is not on shared storage.
    - `switch`: the virtual switch of its first adapter; empty for none.
    - `address`: its IP address on that network, to which clients connect; empty for none.
    - `adapters`: None for one plain adapter, whose dynamic address is `mac`. See `adapter_list`.
    - `compatible`: processor compatibility mode, which exposes only features common to a vendor.
    - `processor`: the processor that the guest was given at its last start; None if never started.
    - `saved`: the saved state to resume from; None to boot.
    - `folder`: the folder with its files; empty if that has the VM's name. A rename keeps it.
    - `guest`: what it boots under QEMU; None for a synthetic guest, which runs `workload`.
    - `memory_in_use`: the bytes of its memory that a synthetic guest uses; 0 for all.
    - `dynamic_memory`: `memory_bytes` is only what its node must have free when it starts.
    - `import_id`: tells imports of one export apart, which have the same seed; else 0.
    - `has_layers`: checkpoints have frozen its disks, so their tree must be among its files.
    - `booted_processors`: how many a Linux guest got at its last boot. Its device state needs them.
    - `booted_bytes`: the memory with which the guest booted, if that has been resized since; else
      0. A synthetic guest lays its data out when it boots, and keeps to those pages.
    - `nodes_without_children`: in an order to a node, which cannot read every place itself. If it
      is not empty, neither these nodes' drives nor any volume holds a child of the disks.
    - `ports`: the TCP ports that a Linux guest has declared.
    - `program`: what a Linux guest runs from its container image; None if it has none.
    - `program_files`: the files that the program gets at each boot.
    - `image_defaults`: what `program` was derived from. 0.7.0 kept none, and no checkpoint does.
    """

    memory_bytes: int
    workload: Workload
    fill: Fill
    seed: int
    disks: tuple[VmDisk, ...] = ()
    home: VolumeName = NO_VOLUME
    switch: str = ""
    address: str = ""
    compatible: bool = False
    processor: Processor | None = None
    saved: SavedState | None = None
    folder: str = field(default="", metadata={"optional": True})
    guest: LinuxGuest | None = field(default=None, metadata={"optional": True})
    import_id: int = field(default=0, metadata={"optional": True})
    memory_in_use: int = field(default=0, metadata=SETTING)
    dvds: tuple[DvdDrive, ...] = field(default=(), metadata=SETTING)
    adapters: tuple[Adapter, ...] | None = field(default=None, metadata=SETTING)
    mac: str = field(default="", compare=False, metadata={"sent": False, "named": True})
    dynamic_memory: bool = field(default=False, metadata=SETTING)
    has_layers: bool = field(default=False, metadata=STATE)
    booted_processors: int = field(default=1, metadata=SETTING)
    booted_bytes: int = field(default=0, metadata=SETTING)
    nodes_without_children: tuple[NodeName, ...] = field(
        default=(), compare=False, metadata={"optional": True}
    )
    syncs_time: bool = field(default=True, compare=False, metadata=NOT_STORED | {"optional": True})
    """In an order to a node: the VM's setting `time_sync_service`."""
    ports: tuple[Forward, ...] = field(default=(), metadata=SETTING | {"optional": True})
    program: Program | None = field(default=None, metadata=SETTING | {"optional": True})
    program_files: tuple[ProgramFile, ...] = field(
        default=(), metadata=SETTING | {"optional": True}
    )
    image_defaults: ContainerImage | None = field(
        default=None, compare=False, metadata=SETTING | {"optional": True}
    )
    processor_limit: int = field(
        default=100, compare=False, metadata=NOT_STORED | {"optional": True}
    )
    """In an order to a node: the percentage of the time for which the guest may run, 1 to 100."""

    @property
    def forwards(self) -> dict[str, Forward]:
        """A Linux guest's ports by name, with those of the built-in servers."""
        return all_forwards(self.ports, has_program=self.program is not None)

    def folder_of(self, vm: VmName) -> VmName:
        """Return the name of the VM's folder. Volumes also record its epochs under this name."""
        return VmName(self.folder or vm)

    @property
    def isos(self) -> tuple[str, ...]:
        """The paths of the discs in its DVD drives, without duplicates."""
        return tuple(dict.fromkeys(dvd.iso for dvd in self.dvds if dvd.iso))

    @property
    def pages(self) -> int:
        return self.memory_bytes // PAGE_BYTES

    @property
    def booted_pages(self) -> int:
        return self.booted_bytes // PAGE_BYTES or self.pages

    @property
    def follows_demand(self) -> bool:
        """Whether the memory assigned to it changes. A Linux guest has no balloon driver."""
        return self.dynamic_memory and self.guest is None

    @property
    def least_memory_bytes(self) -> int:
        """What a node cannot take back from it: with dynamic memory, the pages that it uses."""
        return self.usable_pages * PAGE_BYTES if self.follows_demand else self.memory_bytes

    @property
    def accelerator(self) -> Accelerator:
        """What a Linux guest got at its last cold start."""
        return "tcg" if self.processor is None else self.processor.accelerator

    @property
    def has_device_state(self) -> bool:
        """Whether the guest has state that must be loaded before it can run from its memory."""
        return self.guest is not None

    @property
    def ram_pages(self) -> int:
        """The pages that the guest can address. Any others follow them and hold device state."""
        return self.pages - (DEVICE_STATE_BYTES // PAGE_BYTES if self.has_device_state else 0)

    @property
    def usable_pages(self) -> int:
        """The guest writes only so many pages, from the first. They include its working set."""
        pages = min(self.pages, self.booted_pages)
        if self.guest is not None or not self.memory_in_use:
            return pages
        least = max(self.workload.set_bytes + PAGE_BYTES, BUSY_GUEST_BYTES_MIN)
        if self.workload.others:
            least = sum(self.workload.part_pages) * PAGE_BYTES
        wanted = max(self.memory_in_use, 0 if self.workload.name == "idle" else least)
        return min(pages, -(-wanted // PAGE_BYTES))

    @property
    def filled_pages(self) -> int:
        """The pages that get content before the guest boots. A trace fills its own."""
        return 0 if self.fill is Fill.ZERO or self.workload.trace else self.usable_pages

    @property
    def volumes(self) -> tuple[VolumeName, ...]:
        """The volumes that the VM needs, without duplicates."""
        volumes = (self.home, *(disk.volume for disk in self.files))
        return tuple(dict.fromkeys(volume for volume in volumes if volume))

    @property
    def own_volumes(self) -> tuple[VolumeName, ...]:
        """The VM's `volumes`, except volumes that hold only its shared parent disks."""
        own = {self.home, *(disk.volume for disk in self.disks)}
        return tuple(volume for volume in self.volumes if volume in own)

    @property
    def files(self) -> tuple[VmDisk, ...]:
        """The virtual disk files that the VM needs: its own disks, and their shared parents."""
        return tuple(layer for disk in self.disks for layer in disk.chain)


@dataclass(frozen=True, slots=True)
class Endpoint:
    """How to reach a node's agent: one address per network, with the same ports on each."""

    addresses: tuple[tuple[NetworkName, str], ...]
    heartbeat_port: int
    migration_port: int
    csv_port: int = 0
    """The port on which the node serves the volumes that it owns; 0 if the node serves none."""


@dataclass(frozen=True, slots=True)
class Member:
    """One incarnation of a node in a view."""

    node: NodeName
    incarnation: Incarnation
    endpoint: Inline[Endpoint]


@dataclass(frozen=True, slots=True)
class Witness:
    """A quorum witness at `path`, which is the same on every node.

    The node that holds the witness casts its vote (see docs/internals/protocol.md).
    """

    name: str
    kind: WitnessKind
    path: str


@dataclass(frozen=True, slots=True)
class VoteConfig:
    """The assignment of quorum votes.

    Configured nodes count whether they are up or down (quorum is static in 2008 R2). In disk-only
    mode no node has a vote. A configured witness has `witness_votes`: 1, or 0 while a dynamic
    witness is excluded.
    """

    index: int
    votes: tuple[tuple[NodeName, int], ...]
    mode: Mandatory[QuorumMode] = QuorumMode.NODE_MAJORITY
    witness: Positional[Witness] | None = None
    witness_votes: int = 0
    forced: bool = False
    """Quorum was forced, on the assumption that no other node runs.

    Only these votes count until more nodes return.
    """

    @property
    def total(self) -> int:
        return sum(votes for _, votes in self.votes) + self.witness_votes

    @property
    def needed(self) -> int:
        """The number of votes that makes a majority."""
        return self.total // 2 + 1


@dataclass(frozen=True, slots=True)
class View:
    """A numbered membership: the member incarnations and the vote configuration."""

    number: ViewNumber
    members: tuple[Member, ...]
    votes: VoteConfig

    def incarnation_of(self, node: NodeName) -> Incarnation | None:
        for member in self.members:
            if member.node == node:
                return member.incarnation
        return None


@dataclass(frozen=True, slots=True)
class Timing:
    """The cluster's timing parameters. All agents of a cluster use the same values."""

    delay_s: float = 1.0
    """Interval between heartbeats to one peer on one network (SameSubnetDelay)."""

    threshold: int = 5
    """Number of missed heartbeats after which a route is down (SameSubnetThreshold)."""

    drift_rate: float = 0.005
    """Maximum clock rate error. Waits for lease grants to expire include this margin."""

    grace_s: float = 0.0
    """How long guests stay paused on a node without a lease before they are turned off."""

    arbitration_max_s: float = 20.0
    """How long a node tries to acquire the witness (QuorumArbitrationTimeMax)."""

    @property
    def grant_s(self) -> float:
        """The duration of one lease grant (L)."""
        return self.delay_s * self.threshold

    @property
    def grant_expiry_s(self) -> float:
        """The local wait after which a grant of L has expired on every other clock, despite
        drift.
        """
        return self.grant_s * (1 + self.drift_rate) / (1 - self.drift_rate)

    @property
    def witness_hold_s(self) -> float:
        """How long the holder keeps the witness after starting its last renewal.

        Covers one lease grant and two failed renewals.
        """
        return self.grant_s + 2 * self.delay_s


def node_of_incarnation(incarnation: Incarnation) -> NodeName:
    """Return the node's name, with which an incarnation begins."""
    return NodeName(incarnation.rpartition("-")[0])


def boot_of(incarnation: Incarnation) -> Incarnation:
    """Return the agent's first incarnation, which identifies one start of its node."""
    return Incarnation(re.sub(r"\.[0-9a-f]+$", "", incarnation))

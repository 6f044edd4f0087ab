"""Control link messages for jobs on virtual disks."""

import enum
from dataclasses import dataclass, field

from protocol.messages.header import Header
from protocol.names import NodeName, VhdKind, VmDisk
from protocol.records import NOT_STORED

CANCELLED = "an operator cancelled it"


class VhdAction(enum.Enum):
    """What a step does. A job may be killed anywhere, and then runs again from its first step."""

    CREATE = "create"
    RESIZE = "resize"
    """Give the file the size of `disk`. It may be open for a VM that runs on the job's node."""

    COMPACT = "compact"
    """Replace the file with a smaller one of the same content and identity, if there is one."""

    MERGE = "merge"
    """Copy the file's data into its parent. The file stays, and reads as before."""

    SET_PARENT = "set-parent"
    """Point the file at the parent of `disk`, which must be its old parent or a copy of it."""

    COPY = "copy"
    """Create `disk` with the content of `source`."""

    COPY_FILE = "copy-file"
    MOVE_FILE = "move-file"
    """Put the file of `source` at the path of `disk`, with its kind, parent and identity."""

    DELETE = "delete"
    RESERVE = "reserve"
    """Give a file that is no disk, and only takes up space, the size of `disk`."""

    INSPECT = "inspect"
    CHECK = "check"
    """Like `INSPECT`, but fail unless the whole chain is intact."""


BUILD_A_FILE = (
    VhdAction.CREATE,
    VhdAction.COPY,
    VhdAction.COPY_FILE,
    VhdAction.MOVE_FILE,
    VhdAction.COMPACT,
)


@dataclass(frozen=True, slots=True)
class VhdStep:
    action: VhdAction
    disk: VmDisk
    source: VmDisk | None = None
    replaces: bool = field(default=False, metadata={"optional": True})
    """Whether a copy or move may replace a file."""

    file: str = field(default="", metadata={"optional": True})
    """For `CREATE`, the absolute path on the node of a VHD or VHDX with the new disk's content."""

    nodes_without_children: tuple[NodeName, ...] = field(
        default=(), compare=False, metadata={"optional": True}
    )
    """As in `VmSpec`, for the files that the job changes."""

    is_disk_image: bool = field(
        default=False, compare=False, metadata=NOT_STORED | {"optional": True}
    )
    """In an order: `file` is a VM's disk image, which may be raw, and smaller than the disk."""

    @property
    def written(self) -> tuple[VmDisk, ...]:
        """The files that the step changes."""
        if self.action in (VhdAction.INSPECT, VhdAction.CHECK):
            return ()
        others = {VhdAction.MERGE: self.disk.parent, VhdAction.MOVE_FILE: self.source}
        return tuple(filter(None, (self.disk, others.get(self.action))))

    @property
    def files(self) -> tuple[VmDisk, ...]:
        """The files that the step reads or changes."""
        return (*self.disk.chain, *(() if self.source is None else self.source.chain))

    def temporary_path(self, job: int) -> str:
        """Return where the step builds its new file, or an empty string if it builds none.

        The file lies beside `disk`, so that a relative path to a parent is right in both places.
        Listings leave its suffix out.
        """
        if self.action not in BUILD_A_FILE:
            return ""
        folder, slash, _ = self.disk.path.rpartition("/")
        return f"{folder}{slash}hvlab-job-{job}.new"


@dataclass(frozen=True, slots=True)
class RunDiskJob(Header):
    """Run the steps in order. Repeated until the reply, `DiskJobEnded`."""

    job: int
    steps: tuple[VhdStep, ...]
    is_inherited: bool = False
    """An earlier leader opened the job.

    The node must not run the job unless the node has already begun it.
    """

    is_cancelled: bool = False
    """Stop the job, unless it has reached its commit."""


@dataclass(frozen=True, slots=True)
class VhdFacts:
    """What a file says of itself. `parent` is like `Volume1/base.vhd`, or empty."""

    kind: VhdKind
    size_bytes: int
    file_bytes: int
    block_bytes: int
    identifier: str
    parent: str


class Effect(enum.Enum):
    """What a job that failed has done to the files."""

    NONE = "none"
    PARTIAL = "partial"
    """The job failed after its commit. The reason says what has changed."""

    UNKNOWN = "unknown"
    """The job was interrupted, before or after its commit."""


@dataclass(frozen=True, slots=True)
class DiskJobEnded(Header):
    """All steps are on stable storage, unless `reason` is set. `error` is then its class name.

    `facts` are from the last step, if that inspects or checks a file.
    """

    job: int
    reason: str = ""
    error: str = ""
    facts: VhdFacts | None = None
    effect: Effect = Effect.NONE

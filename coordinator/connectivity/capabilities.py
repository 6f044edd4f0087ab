"""What the agents of each release can do. Ask with `Agent.supports`.

Agents up to 0.2.0 announce flags in their `Hello`. Later ones also announce a protocol revision,
from which every newer capability derives. The link refuses an order that its agent lacks
(`protocol/revisions.py`), so a plan asks first, and declines or takes another way.
"""

from collections.abc import Callable
from enum import Enum, auto

from protocol.messages import Arbitrate, Hello, RemoveFiles, RetireWitness, VmStopped
from protocol.messages.disk_jobs import VhdStep
from protocol.names import VmSpec, Workload
from protocol.revisions import revision_of


class Capability(Enum):
    ADAPTERS = auto()
    ANY_VM_NAME = auto()
    CANCEL_JOBS = auto()
    CHANGE_PERSONALITY = auto()
    CHANGE_SWITCHES = auto()
    CHECKPOINTS = auto()
    CLOUD_WITNESS = auto()
    COMBINED_WORKLOADS = auto()
    COMPACT_DISKS = auto()
    CONTAINER_IMAGES = auto()
    DISK_CHECKS = auto()
    DISK_IMAGE_JOBS = auto()
    DISK_JOBS = auto()
    DVD_DRIVES = auto()
    DYNAMIC_MEMORY = auto()
    EXACT_REMOVAL = auto()
    EXPORT_SETTINGS = auto()
    GROWING_DISKS = auto()
    HOT_PLUG = auto()
    LIVE_CHANGES = auto()
    LOCAL_STORAGE = auto()
    MULTIPLE_PROCESSORS = auto()
    PAUSE = auto()
    POWER_OFF_REPORTS = auto()
    PREPARED_APPLY = auto()
    PROGRAM_FILES = auto()
    REMOVAL_CHECKS = auto()
    RENAMED_EXPORTS = auto()
    SHUT_DOWN = auto()
    SPARSE_SAVED_STATE = auto()
    STOP_CAUSES = auto()
    STORAGE_RESILIENCY = auto()
    WITNESS_HANDOVER = auto()
    WITNESS_RESTART_POLICY = auto()
    WITNESS_RETIREMENT = auto()
    WRITE_TRACES = auto()


def _since_0_2_0(hello: Hello) -> bool:
    return hello.reconfigures_vms


def _since_0_3_0(hello: Hello) -> bool:
    return hello.revision >= 1


def _since_0_4_0(hello: Hello) -> bool:
    return hello.revision >= 2


def _understands(kind: type, field: str = "") -> Callable[[Hello], bool]:
    revision = revision_of(kind, field)
    return lambda hello: hello.revision >= revision


IS_ANNOUNCED: dict[Capability, Callable[[Hello], bool]] = {
    Capability.ADAPTERS: _since_0_2_0,
    Capability.ANY_VM_NAME: _since_0_3_0,
    Capability.CANCEL_JOBS: _since_0_3_0,
    Capability.CHANGE_PERSONALITY: _since_0_2_0,
    Capability.CHANGE_SWITCHES: _since_0_2_0,
    Capability.CHECKPOINTS: _since_0_2_0,
    Capability.CLOUD_WITNESS: _since_0_2_0,
    Capability.COMBINED_WORKLOADS: _understands(Workload, "others"),
    Capability.COMPACT_DISKS: _since_0_3_0,
    Capability.CONTAINER_IMAGES: _understands(VmSpec, "program"),
    Capability.DISK_CHECKS: _since_0_4_0,
    Capability.DISK_IMAGE_JOBS: _understands(VhdStep, "is_disk_image"),
    Capability.DISK_JOBS: lambda hello: hello.runs_disk_jobs,
    Capability.DVD_DRIVES: _since_0_2_0,
    Capability.DYNAMIC_MEMORY: _since_0_2_0,
    Capability.EXACT_REMOVAL: _since_0_3_0,
    Capability.EXPORT_SETTINGS: lambda hello: hello.exports_settings,
    Capability.GROWING_DISKS: _since_0_2_0,
    Capability.HOT_PLUG: _since_0_3_0,
    Capability.LIVE_CHANGES: _since_0_2_0,
    Capability.LOCAL_STORAGE: lambda hello: hello.has_local_storage,
    Capability.MULTIPLE_PROCESSORS: _since_0_2_0,
    Capability.PAUSE: _since_0_2_0,
    Capability.POWER_OFF_REPORTS: _understands(VmStopped, "powered_off"),
    Capability.PREPARED_APPLY: _since_0_3_0,
    Capability.PROGRAM_FILES: _understands(VmSpec, "program_files"),
    Capability.REMOVAL_CHECKS: _understands(RemoveFiles, "nodes_without_children"),
    Capability.RENAMED_EXPORTS: _since_0_3_0,
    Capability.SHUT_DOWN: _since_0_2_0,
    Capability.SPARSE_SAVED_STATE: _since_0_2_0,
    Capability.STOP_CAUSES: _understands(VmStopped, "cause"),
    Capability.STORAGE_RESILIENCY: _since_0_2_0,
    Capability.WITNESS_HANDOVER: _understands(Arbitrate, "leaving"),
    Capability.WITNESS_RESTART_POLICY: _since_0_3_0,
    Capability.WITNESS_RETIREMENT: _understands(RetireWitness),
    Capability.WRITE_TRACES: _since_0_2_0,
}

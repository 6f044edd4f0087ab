"""The releases of Windows Server that a cluster can imitate: their features and their defaults.

This is the only place that compares releases. Other code asks whether a `Feature` is supported.
A strict lab also has the features and defaults of Windows where hvlab is otherwise lenient.
A release names the sources of its facts. The others are unconfirmed.
"""

import enum
from collections.abc import Mapping
from dataclasses import dataclass, field

from protocol.windows.sources import Source

ONLY_STRICT = True
"""Marks a `Feature` that only a strict lab has, because released programs may rely on its lack."""

STRICT_DEFAULTS: Mapping[str, int | str] = {"OfflineVmsHoldMemory": 0}
"""The cluster properties with which a new cluster of a strict lab differs, in every release."""

STRICT_LOGICAL_PROCESSORS = 64
"""Those of a strict lab's node that states none. With the machine's own count, a script would pass
on one machine and fail on another.
"""


class Personality(enum.Enum):
    """The Windows release whose behaviour the cluster follows. Each extends the previous one."""

    R2008 = "2008r2"
    V2012 = "2012"
    R2012 = "2012r2"
    V2016 = "2016"
    V2019 = "2019"
    V2022 = "2022"
    V2025 = "2025"

    @property
    def release(self) -> "Release":
        return RELEASES[self]

    @property
    def successor(self) -> "Personality | None":
        """The release to which a cluster of this one can be upgraded, node by node."""
        later = list(Personality)[list(Personality).index(self) + 1 :]
        return later[0] if later and self.supports(Feature.ROLLING_UPGRADE) else None

    def mix_problem(self, other: "Personality") -> str:
        """Return why a node of release `other` cannot be in a cluster of this level, or ""."""
        if other in (self, self.successor):
            return ""
        allowed = " or ".join(
            personality.release.title for personality in (self, self.successor) if personality
        )
        if other.release.functional_level < self.release.functional_level:
            rule = "A functional level cannot be lowered"
        else:
            rule = self.missing(Feature.ROLLING_UPGRADE) or "Upgrade one release at a time"
        return (
            f"cannot run Windows Server {other.release.title} in a cluster of functional level "
            f"{self.release.functional_level}, whose nodes run {allowed}. {rule}"
        )

    def is_at_least(self, other: "Personality") -> bool:
        return self.release.functional_level >= other.release.functional_level

    def supports(self, feature: "Feature", *, strict: bool = False) -> bool:
        return self.is_at_least(feature.since) and (strict or not feature.is_only_strict)

    def features(self, *, strict: bool = False) -> list[str]:
        """The names of its features, as the API lists them."""
        return [
            feature.name.lower() for feature in Feature if self.supports(feature, strict=strict)
        ]

    def defaults(self, *, strict: bool = False) -> dict[str, int | str]:
        """The cluster properties with which a new cluster differs from one of 2008 R2."""
        values: dict[str, int | str] = dict(STRICT_DEFAULTS) if strict else {}
        for release in self._releases_so_far():
            values.update(release.new_defaults)
            if strict:
                values.update(release.strict_defaults)
        return values

    def resource_defaults(self, *, strict: bool) -> dict[str, int]:
        """The properties with which a new resource differs from one of a lenient lab."""
        values: dict[str, int] = {}
        if strict:
            for release in self._releases_so_far():
                values.update(release.strict_resource_defaults)
        return values

    def _releases_so_far(self) -> list["Release"]:
        return [release for other, release in RELEASES.items() if self.is_at_least(other)]

    @property
    def heartbeat_threshold(self) -> int:
        """The default of SameSubnetThreshold."""
        return int(self.defaults()["SameSubnetThreshold"])

    def missing(self, feature: "Feature", subject: str = "") -> str:
        """Return why this personality cannot do `subject`, or "" if it has the feature."""
        if self.supports(feature):
            return ""
        what = subject or feature.label[0].upper() + feature.label[1:]
        return (
            f"{what} requires personality {feature.since.value} or later, and this cluster has "
            f"{self.value}"
        )


class Feature(enum.Enum):
    """A behaviour that a lenient lab of 2008 R2 lacks, and the first release that has it."""

    PROCESSOR_LIMIT = "2008r2", "refusing a VM with more processors than its node", ONLY_STRICT
    WITNESS_RESTART_POLICY = "2008r2", "a failed witness that waits for its retry", ONLY_STRICT

    ADAPTER_FEATURES = "2012", "advanced features of VM network adapters"
    BACKGROUND_DRAIN = "2012", "a drain that continues in the background"
    CONCURRENT_MIGRATIONS = "2012", "concurrent live migration"
    CSV_FILE_SYSTEM = "2012", "the file system CSVFS"
    DYNAMIC_QUORUM = "2012", "dynamic quorum"
    ENFORCED_ANTI_AFFINITY = "2012", "enforced anti-affinity"
    LIVE_MERGE = "2012", "merging the disks of a running VM"
    MIGRATION_FAILURE_EVENTS = "2012", "events 21111 and 21159 for a failed live migration"
    MINIMUM_MEMORY = "2012", "minimum memory"
    MOVE_TYPES = "2012", "choosing the type of a move by priority"
    PREEMPTION = "2012", "pre-emption"
    PRIORITY_QUEUE = "2012", "queueing migrations by priority"
    ROLES = "2012", "the term role"
    SHARED_NOTHING_MIGRATION = "2012", "moving a VM together with its files"
    STANDARD_CLUSTERING = "2012", "clustering in the Standard edition"
    VOLUMES_ALWAYS_ENABLED = "2012", "using shared volumes without enabling them"

    DRAIN_ON_SHUTDOWN = "2012r2", "drain on shutdown"
    DYNAMIC_WITNESS = "2012r2", "a dynamic witness"
    FORCED_QUORUM_RESILIENCY = "2012r2", "joining a cluster whose quorum was forced"
    GENERATION_2 = "2012r2", "a VM of generation 2"
    LIVE_EXPORT = "2012r2", "exporting a running VM"
    MAJORITY_QUORUM_TYPE = "2012r2", "the quorum type Majority"
    NETWORK_ISOLATION = "2012r2", "the isolation mode of a VM network adapter"
    ONLINE_RESIZE = "2012r2", "resizing a virtual disk of a running VM"
    PROTECTED_NETWORKS = "2012r2", "a protected network"
    ROLLING_UPGRADE = "2012r2", "a rolling upgrade"
    VOLUME_BALANCING = "2012r2", "balancing the owners of shared volumes"

    CLOUD_WITNESS = "2016", "a cloud witness"
    COMPUTE_RESILIENCY = "2016", "compute resiliency"
    GROUP_SETS = "2016", "a group set"
    HOT_ADD_ADAPTERS = "2016", "adding or removing a network adapter of a running VM"
    NODE_FAIRNESS = "2016", "node fairness"
    QUARANTINE = "2016", "node quarantine"
    RUNTIME_MEMORY_RESIZE = "2016", "resizing the memory of a running VM"
    STORAGE_RESILIENCY = "2016", "storage resiliency"
    VM_VERSIONS = "2016", "updating the configuration version of a VM"

    AFFINITY_RULES = "2022", "an affinity rule"
    CLUSTER_MIGRATION_LIMIT = "2022", "a limit on migrations for the whole cluster"

    CHECKPOINT_FILES = "2008r2", "showing a checkpoint's files beside the disk", ONLY_STRICT
    MAC_REGENERATION = "2008r2", "a new dynamic MAC address on another host", ONLY_STRICT
    MAINTENANCE_OFFLINE_ACTION = "2008r2", "the OfflineAction for disk maintenance", ONLY_STRICT
    DEFAULT_DVD_DRIVE = "2008r2", "a DVD drive in each new VM of generation 1", ONLY_STRICT
    DEFAULT_MEMORY_1_GIB = "2016", "1 GiB of memory for a new VM", ONLY_STRICT
    DEFAULT_PRODUCTION_CHECKPOINTS = "2016", "production checkpoints for a new VM", ONLY_STRICT
    RESOURCE_POLICY = "2008r2", "showing the policy of disks and core resources", ONLY_STRICT
    SAVE_RESERVE = "2008r2", "reserving the room to save a running VM", ONLY_STRICT
    OPTIONAL_SAVE_RESERVE = "2012", "reserving that room only for the stop action Save", ONLY_STRICT
    VMCX_FILES = "2016", "configuration files that end in .vmcx", ONLY_STRICT

    def __init__(self, since: str, label: str, is_only_strict: bool = False) -> None:
        self.since = Personality(since)
        self.label = label
        self.is_only_strict = is_only_strict


@dataclass(frozen=True, slots=True)
class Release:
    """What a release reports about itself, and the defaults that it changes."""

    title: str
    version: str
    """Major version, minor version and build."""

    functional_level: int
    vm_versions: tuple[str, ...]
    """The VM configuration versions that this release's hosts run. New VMs get the last version."""

    new_defaults: Mapping[str, int | str] = field(default_factory=dict)
    """Cluster properties whose default differs from the previous release's.

    A cluster stores them when it is formed, so a change here leaves existing clusters alone.
    """

    strict_defaults: Mapping[str, int] = field(default_factory=dict)
    """Further ones that only a strict lab has, because other labs keep their released values."""

    strict_resource_defaults: Mapping[str, int] = field(default_factory=dict)
    """The same for the common properties of resources."""

    sources: Mapping[str, Source] = field(default_factory=dict)
    """By the name of a default, `version` or `functional_level`. The rest is unconfirmed."""

    service_pack: str = ""
    has_hyper_v_server: bool = True
    """Whether this version was also released as the free Hyper-V Server."""

    @property
    def vm_version_range(self) -> str:
        return " to ".join(dict.fromkeys((self.vm_versions[0], self.vm_versions[-1])))


_UP_TO_8 = ("5.0", "6.2", "7.0", "7.1", "8.0")
_8_TO_9 = ("8.1", "8.2", "8.3", "9.0")
_9_TO_10 = ("9.1", "9.2", "9.3", "10.0")

RELEASES = {
    Personality.R2008: Release(
        "2008 R2",
        "6.1.7601",
        6,
        ("3.1",),
        {"SameSubnetThreshold": 5},
        sources={"SameSubnetThreshold": Source.CLUSTER_SDK},
        service_pack="Service Pack 1",
    ),
    Personality.V2012: Release(
        "2012",
        "6.2.9200",
        7,
        ("4.0",),
        {"MigrationsPerNode": 2, "MoveTypeThreshold": 2000, "MinimumNeverPreemptPriority": 3000},
        strict_defaults={"ClusterGroupWaitDelay": 120},
        sources={
            "ClusterGroupWaitDelay": Source.CLUSTER_SDK,
            "MigrationsPerNode": Source.RECORDED_2012R2,
            "MinimumNeverPreemptPriority": Source.CLUSTER_SDK,
        },
    ),
    Personality.R2012: Release(
        "2012 R2",
        "6.3.9600",
        8,
        ("5.0",),
        {
            "SameSubnetThreshold": 10,
            "CrossSubnetThreshold": 20,
            "DrainOnShutdown": 1,
            "MigrationCompression": "auto",
            "MoveTypeThreshold": 1000,
        },
        strict_defaults={"ClusterLogSize": 300},
        sources={
            "version": Source.RECORDED_2012R2,
            "functional_level": Source.RECORDED_2012R2,
            "ClusterLogSize": Source.RECORDED_2012R2,
            "CrossSubnetThreshold": Source.RECORDED_2012R2,
            "DrainOnShutdown": Source.RECORDED_2012R2,
            "MigrationCompression": Source.HYPER_V_WMI,
            "SameSubnetThreshold": Source.RECORDED_2012R2,
        },
    ),
    Personality.V2016: Release("2016", "10.0.14393", 9, _UP_TO_8),
    Personality.V2019: Release(
        "2019", "10.0.17763", 10, (*_UP_TO_8, *_8_TO_9), {"SameSubnetThreshold": 20}
    ),
    Personality.V2022: Release(
        "2022",
        "10.0.20348",
        11,
        ("8.0", *_8_TO_9, *_9_TO_10),
        {"MigrationsPerNode": 1},
        strict_defaults={"ClusterLogSize": 1536, "ClusSvcRegroupStageTimeout": 15},
        strict_resource_defaults={"RestartPeriod": 600_000, "RetryPeriodOnFailure": 600_000},
        sources={
            "version": Source.FOREMAN,
            "ClusSvcRegroupStageTimeout": Source.RECORDED_2022,
            "ClusterLogSize": Source.RECORDED_2022,
            "MigrationsPerNode": Source.RECORDED_2022,
            "RestartPeriod": Source.RECORDED_2022,
            "RetryPeriodOnFailure": Source.RECORDED_2022,
        },
        has_hyper_v_server=False,
    ),
    Personality.V2025: Release(
        "2025",
        "10.0.26100",
        12,
        ("8.0", *_8_TO_9, *_9_TO_10, "11.0", "12.0"),
        sources={"version": Source.FOREMAN},
        has_hyper_v_server=False,
    ),
}

VM_VERSIONS = tuple(dict.fromkeys(v for release in RELEASES.values() for v in release.vm_versions))

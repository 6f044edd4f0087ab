"""Cluster common properties, under their Windows names, and the plan that sets them.

Ranges apply only to values that an operator sets. A cluster may be formed with timing far outside
them.
"""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, replace
from typing import Any

from coordinator import unemulated
from coordinator.eventlog.entries import LogEntry, volumes_enabled
from coordinator.requests import Declined, Request
from coordinator.storage.volumes.settings import (
    ENABLED,
    csv_enabled,
    validate_csv_property,
    volumes_root,
)
from coordinator.store.cache import StoreCache
from coordinator.store.rows import CLUSTER, ClusterRow, node_key
from coordinator.txn.operation import Operation
from coordinator.txn.state import CoreState
from coordinator.txn.writer import WriteSet
from protocol.disks import SHARED_VOLUMES_ROOT, VOLUME_CHARS_MAX
from protocol.error_codes import ErrorCode
from protocol.migration_options import DELTA_BYTES_MAX, STREAMS_MAX, ZSTD_LEVELS, Compress
from protocol.names import Timing
from protocol.suggestions import unknown_name_message
from protocol.vm_settings.host import CLUSTER_DEFAULTS, MIGRATIONS_MAX
from protocol.vm_settings.unemulated import Unemulated
from protocol.windows.personalities import Feature, Personality

Value = int | str


@dataclass(frozen=True, slots=True)
class SetProperty(Request):
    """Set a cluster common property by its Windows name: `(Get-Cluster).X = value`."""

    name: str
    value: int | str


@dataclass(frozen=True, slots=True)
class Property:
    """A property definition.

    `minimum` and `maximum` bound a number's value or a string's length.
    """

    name: str
    default: Value
    minimum: int | None
    maximum: int | None
    unit: str
    description: str
    writable: bool = True
    feature: Feature | None = None
    """The feature without which a cluster lacks the property."""

    choices: tuple[str, ...] = ()
    """Allowed values of a string property. If empty, any printable string is allowed."""

    has_effect: bool = True
    unemulated: Unemulated | None = None
    """Why only its default is accepted. Without this, one that has no effect is descriptive."""

    follows: str = ""
    """The property that applies in its place, and whose value is therefore accepted too."""

    @property
    def is_text(self) -> bool:
        return isinstance(self.default, str)

    def refusal(self, new: Value, personality: Personality, others: Mapping[str, Value]) -> str:
        """Return why hvlab cannot apply a value, or "". `others` has that of `follows`."""
        if self.unemulated is None or new == others.get(self.follows):
            return ""
        for strict in (False, True):
            if new == personality.defaults(strict=strict).get(self.name, self.default):
                return ""
        return self.unemulated.refusal(self.name, new)

    def missing_in(self, personality: Personality) -> str:
        """Return why the personality lacks this property, or "" if it has it."""
        return personality.missing(self.feature, self.name) if self.feature else ""


def _one_of(name: str, choices: tuple[str, ...], description: str) -> Property:
    longest = max(map(len, choices))
    return Property(
        name, choices[0], 1, longest, "", f"{description}: {', '.join(choices)}", choices=choices
    )


def _read_only(name: str, default: Value, description: str) -> Property:
    return Property(name, default, None, None, "", description, writable=False)


def _of(
    feature: Feature, name: str, default: int, limits: tuple[int, int], unit: str, description: str
) -> Property:
    return Property(name, default, *limits, unit, description, feature=feature)


def _cross_subnet(suffix: str, default: int, limits: tuple[int, int], unit: str) -> Property:
    follows = f"SameSubnet{suffix}"
    return Property(
        f"CrossSubnet{suffix}",
        default,
        *limits,
        unit,
        f"not emulated: {follows} applies to all routes",
        has_effect=False,
        unemulated=Unemulated("each network is one subnet", f"set {follows}"),
        follows=follows,
    )


_DWORD_MAX = 2**32 - 1

_TABLE = (
    Property("Name", "", 1, 64, "", "name of the cluster"),
    Property("Description", "", 0, 1024, "", "free text; has no effect", has_effect=False),
    Property("SameSubnetDelay", 1000, 250, 2000, "ms", "heartbeat interval on each route"),
    Property("SameSubnetThreshold", 5, 3, 120, "", "missed heartbeats before a route is down"),
    _cross_subnet("Delay", 1000, (250, 4000), "ms"),
    _cross_subnet("Threshold", 5, (3, 120), ""),
    Property("QuorumArbitrationTimeMax", 20, 1, 3600, "s", "time limit for witness arbitration"),
    Property("QuorumGraceTime", 0, 0, 3600, "s", "how long guests stay paused without quorum"),
    Property(
        "OfflineVmsHoldMemory", 1, 0, 1, "", "whether memory is set aside for VMs that are off"
    ),
    Property(
        "ClusSvcRegroupOpeningTimeout", 5, 0, 3600, "s", "how long a regroup waits for reports"
    ),
    Property(
        "ClusSvcRegroupPruningTimeout",
        5,
        0,
        3600,
        "s",
        "how long a regroup then waits for links to recover",
    ),
    Property(
        "ClusSvcRegroupStageTimeout",
        5,
        0,
        3600,
        "s",
        "not emulated: heartbeats detect silent nodes",
        has_effect=False,
        unemulated=Unemulated("heartbeats detect a silent node", "set SameSubnetThreshold"),
    ),
    Property("AddEvictDelay", 60, 0, 600, "s", "delay before an evicted node can be added again"),
    Property(
        "ClusterGroupWaitDelay", 30, 0, 3600, "s", "how long groups wait for a preferred owner"
    ),
    Property(
        "RequestReplyTimeout",
        60,
        1,
        3600,
        "s",
        "not emulated: hvlab has its own timeouts",
        has_effect=False,
        unemulated=Unemulated("requests have fixed timeouts"),
    ),
    Property(
        "ShutdownTimeoutInMinutes",
        20,
        0,
        1440,
        "min",
        "not emulated: hvlab has its own timeouts",
        has_effect=False,
        unemulated=Unemulated("a shutdown has fixed timeouts"),
    ),
    Property(
        "EnableSharedVolumes",
        "Disabled",
        1,
        8,
        "",
        "Enabled applies to all nodes and cannot be undone; always Enabled from 2012",
    ),
    Property(
        "SharedVolumesRoot",
        SHARED_VOLUMES_ROOT,
        1,
        VOLUME_CHARS_MAX,
        "",
        "folder in which nodes mount shared volumes",
    ),
    Property("ClusterLogLevel", 3, 0, 5, "", "detail of Get-ClusterLog; 3 or more is everything"),
    Property(
        "ClusterLogSize", 100, 8, 2048, "MB", "no effect: see EventRetentionDays", has_effect=False
    ),
    _read_only("FixQuorum", 0, "1 while quorum is forced"),
    _read_only("PreventQuorum", 0, "per node: whether it may only join a running cluster"),
    _read_only("BackupInProgress", 0, "1 while the store is being backed up"),
    Property(
        "DynamicQuorum",
        1,
        0,
        1,
        "",
        "whether votes are adjusted as nodes join and leave",
        feature=Feature.DYNAMIC_QUORUM,
    ),
    Property(
        "LowerQuorumPriorityNodeID",
        0,
        0,
        1024,
        "",
        "node that loses its vote first in an even split; 0 for the highest id",
        feature=Feature.DYNAMIC_WITNESS,
    ),
    Property("MigrationStreams", 1, 1, STREAMS_MAX, "", "parallel connections for memory pages"),
    _one_of("MigrationCompression", tuple(kind.value for kind in Compress), "page compression"),
    Property(
        "MigrationCompressionLevel",
        1,
        ZSTD_LEVELS[0],
        ZSTD_LEVELS[-1],
        "",
        "zstd compression level",
    ),
    Property(
        "MigrationDeltaCache",
        0,
        0,
        DELTA_BYTES_MAX >> 20,
        "MiB",
        "cache size for delta encoding of re-sent pages; 0 disables it",
    ),
    Property("MigrationKeptPages", 0, 0, 1, "", "1: skip pages that the target still has cached"),
    Property("MigrationEncryption", 0, 0, 1, "", "1: encrypt pages in transit"),
    Property("MigrationMemoryCheck", 0, 0, 1, "", "1: compare the memory after each migration"),
    Property("MigrationRate", 0, 0, 100_000, "MB/s", "rate limit per migration; 0 for no limit"),
    Property(
        "MigrationDowntime", 0, 0, 3_600_000, "ms", "target downtime; 0 uses the node's default"
    ),
    Property(
        "MigrationsPerNode",
        1,
        1,
        MIGRATIONS_MAX,
        "",
        "concurrent migrations per node; setting it replaces each host's own limit",
        feature=Feature.CONCURRENT_MIGRATIONS,
    ),
    _of(
        Feature.CLUSTER_MIGRATION_LIMIT,
        "MaximumParallelMigrations",
        1,
        (1, MIGRATIONS_MAX),
        "",
        "the same as MigrationsPerNode; it overrides the hosts' own limits",
    ),
    _of(
        Feature.MOVE_TYPES,
        "MoveTypeThreshold",
        0,
        (0, _DWORD_MAX),
        "",
        "lowest priority that a drain live migrates; lower ones are saved and moved",
    ),
    Property(
        "MigrationRetentionDays", 0, 0, 36_500, "days", "delete older migration records; 0: never"
    ),
    Property(
        "MigrationRetentionCount", 0, 0, 10**9, "", "number of migration records to keep; 0: all"
    ),
    Property("EventRetentionDays", 0, 0, 36_500, "days", "delete older events; 0: never"),
    Property("EventRetentionCount", 0, 0, 10**9, "", "number of events to keep; 0: all"),
    _of(
        Feature.ENFORCED_ANTI_AFFINITY,
        "ClusterEnforcedAntiAffinity",
        0,
        (0, 1),
        "",
        "1: leave a group offline if it would share a node with one of its class",
    ),
    _of(
        Feature.PREEMPTION,
        "MinimumPreemptorPriority",
        1,
        (0, _DWORD_MAX),
        "",
        "lowest priority that may take other groups offline for their memory",
    ),
    _of(
        Feature.PREEMPTION,
        "MinimumNeverPreemptPriority",
        0,
        (0, _DWORD_MAX),
        "",
        "lowest priority that is never taken offline for another group",
    ),
    _of(
        Feature.DRAIN_ON_SHUTDOWN,
        "DrainOnShutdown",
        0,
        (0, 1),
        "",
        "1: a node that shuts down live migrates its VMs away",
    ),
    _of(
        Feature.COMPUTE_RESILIENCY,
        "ResiliencyLevel",
        2,
        (1, 2),
        "",
        "2: isolate every node that drops out; 1: only one still in contact",
    ),
    _of(
        Feature.COMPUTE_RESILIENCY,
        "ResiliencyDefaultPeriod",
        240,
        (0, _DWORD_MAX),
        "s",
        "how long an isolated node keeps its VMs",
    ),
    _of(
        Feature.QUARANTINE,
        "QuarantineThreshold",
        3,
        (0, _DWORD_MAX),
        "",
        "drop-outs in an hour after which a node is quarantined",
    ),
    _of(
        Feature.QUARANTINE,
        "QuarantineDuration",
        7200,
        (0, _DWORD_MAX),
        "s",
        "how long a quarantine lasts",
    ),
    _of(
        Feature.NODE_FAIRNESS,
        "AutoBalancerMode",
        2,
        (0, 2),
        "",
        "balance VMs: 0 never, 1 when a node joins, 2 also every 30 minutes",
    ),
    _of(
        Feature.NODE_FAIRNESS,
        "AutoBalancerLevel",
        1,
        (1, 3),
        "",
        "move VMs off a node that is loaded over: 1 80 %, 2 70 %, 3 60 %",
    ),
)

HEARTBEAT_PROPERTIES = frozenset({"samesubnetdelay", "samesubnetthreshold"})
TIMEOUT_PROPERTIES = frozenset({"quorumarbitrationtimemax", "quorumgracetime"})
"""Lower-case names of the timeouts that agents receive with the heartbeat settings."""

VOLUME_PROPERTIES = ("EnableSharedVolumes", "SharedVolumesRoot")

PROPERTIES = {entry.name: entry for entry in _TABLE}

_STORED_AS = {"MaximumParallelMigrations": "MigrationsPerNode"}
"""Windows' names for properties that had another name in hvlab first."""

EARLIER_VALUES = dict.fromkeys(
    ("DynamicQuorum", "ResiliencyDefaultPeriod", "QuarantineThreshold", "AutoBalancerMode"), 0
)
"""Where a personality that lacks a property does not behave like its default."""


def initial_properties(
    personality: Personality, *, strict: bool = False
) -> tuple[tuple[str, Value], ...]:
    """Return the properties that a new cluster stores outside its timing."""
    defaults = sorted(personality.defaults(strict=strict).items())
    in_timing = HEARTBEAT_PROPERTIES | TIMEOUT_PROPERTIES
    return tuple((name, default) for name, default in defaults if name.lower() not in in_timing)


def value(cache: StoreCache, name: str) -> Value:
    """Return the current value of a property, or its default if it was never set."""
    entry, cluster = PROPERTIES[name], cache.cluster
    timing = cache.timing
    match name:
        case "Name" if cluster is not None:
            return cluster.name
        case "SameSubnetDelay":
            return round(timing.delay_s * 1000)
        case "SameSubnetThreshold":
            return timing.threshold
        case "QuorumArbitrationTimeMax":
            return round(timing.arbitration_max_s)
        case "QuorumGraceTime":
            return round(timing.grace_s)
        case "EnableSharedVolumes" if csv_enabled(cluster):
            return ENABLED
        case "FixQuorum":
            return int(cache.view is not None and cache.view.view.votes.forced)
        case _:
            return (
                entry.default
                if cluster is None
                else dict(cluster.properties).get(_STORED_AS.get(name, name), entry.default)
            )


def number(cache: StoreCache, name: str) -> int:
    """Return the current value of a numeric property."""
    setting = value(cache, name)
    assert isinstance(setting, int), name
    return setting


def list_properties(cache: StoreCache, later: bool = False) -> tuple[dict[str, Any], ...]:
    """Return the properties of this cluster's personality as plain data, in table order.

    With `later`, return those of later personalities instead, with the value that describes how
    this one behaves.
    """
    defaults = cache.personality.defaults(strict=cache.is_strict)
    return tuple(
        {
            "name": entry.name,
            "value": EARLIER_VALUES.get(entry.name, entry.default)
            if later
            else value(cache, entry.name),
            "default": defaults.get(entry.name, entry.default),
            "least": None if entry.is_text else entry.minimum,
            "most": None if entry.is_text else entry.maximum,
            "unit": entry.unit,
            "writable": entry.writable,
            "meaning": entry.description,
            "in_effect": not later and entry.has_effect,
        }
        for entry in _TABLE
        if _is_supported(cache, entry) != later
    )


def _is_supported(cache: StoreCache, entry: Property) -> bool:
    return not entry.missing_in(cache.personality)


@dataclass(frozen=True, slots=True)
class SetProperties(Request):
    """Set several cluster properties atomically."""

    settings: tuple[tuple[str, int | str], ...]
    skips_later: bool = False
    """Accept properties of later personalities, without effect."""


class SetPropertiesPlan(Operation[SetProperties]):
    """`(Get-Cluster).X = value`: set one or more properties atomically."""

    @property
    def changes_timing(self) -> bool:
        """Whether a setting changes the timing, which must be sent to the agents."""
        return not HEARTBEAT_PROPERTIES.union(TIMEOUT_PROPERTIES).isdisjoint(
            name.lower() for name, _ in self.body.settings
        )

    @property
    def changes_heartbeat(self) -> bool:
        """Whether a setting changes the heartbeat interval or threshold."""
        return not HEARTBEAT_PROPERTIES.isdisjoint(name.lower() for name, _ in self.body.settings)

    def prepare(self, core_state: CoreState) -> WriteSet | Declined:
        cluster = core_state.cache.cluster
        if cluster is None:
            message = "There is no cluster to set properties on: form one first."
            return Declined(ErrorCode.NO_CLUSTER, message)
        later = {row["name"].lower() for row in list_properties(core_state.cache, later=True)}
        changed: dict[str, Value] = {}
        for name, new_value in self.body.settings:
            if self.body.skips_later and name.lower() in later:
                continue
            checked = validate_setting(core_state.cache, name, new_value)
            if isinstance(checked, Declined):
                return checked
            stored_name = _STORED_AS.get(checked[0], checked[0])
            cluster = _with_property(cluster, stored_name, checked[1])
            changed[stored_name] = checked[1]
        if refusal := _check_emulated(core_state.cache, changed):
            return refusal
        # A cluster of an earlier release keeps a name that is no longer valid.
        is_renamed = cluster.name != value(core_state.cache, "Name")
        if is_renamed and (refusal := core_state.neighbours.check_name(cluster.name)):
            return refusal
        if self.changes_heartbeat:
            longest_s = max(core_state.cache.quiet_period_s, cluster.timing.grant_expiry_s)
            cluster = replace(cluster, longest_s=longest_s)
        log_entries: tuple[LogEntry, ...] = ()
        if csv_enabled(cluster) and not csv_enabled(core_state.cache.cluster):
            log_entries = (volumes_enabled(volumes_root(cluster)),)
        puts = (CLUSTER, cluster.data()), *_reset_hosts(core_state.cache, changed)
        return WriteSet(puts=puts, log_entries=log_entries)

    def answer(self, state: CoreState) -> dict[str, object]:
        names = [_find_property(state.cache, name) for name, _ in self.body.settings]
        return {entry.name: value(state.cache, entry.name) for entry in names if entry is not None}


def _check_emulated(cache: StoreCache, changed: Mapping[str, Value]) -> Declined | None:
    before = {name: value(cache, name) for name in PROPERTIES}
    after = {**before, **changed}
    for name, new in changed.items():
        message = PROPERTIES[name].refusal(new, cache.personality, after)
        if message and new != before[name]:
            return unemulated.refusal(message)
    return None


def _reset_hosts(
    cache: StoreCache, changed: Mapping[str, Value]
) -> Iterator[tuple[str, dict[str, Any]]]:
    """Yield the writes that drop the hosts' own values for the properties that were set."""
    for name, row in sorted(cache.nodes.items()):
        kept = tuple(
            setting for setting in row.settings if CLUSTER_DEFAULTS.get(setting[0]) not in changed
        )
        if kept != row.settings:
            yield node_key(name), replace(row, settings=kept).data()


def _find_property(cache: StoreCache, name: str) -> Property | None:
    """Look up a property by name, case-insensitively as in Windows."""
    known = (entry for entry in _TABLE if _is_supported(cache, entry))
    return next((entry for entry in known if entry.name.lower() == name.lower()), None)


def validate_setting(
    cache: StoreCache, name: str, new_value: Value
) -> tuple[str, Value] | Declined:
    """Validate a setting and return its canonical name and value, or a refusal."""
    entry = _find_property(cache, name)
    if entry is None:
        return _unknown_property(cache, name)
    if not entry.writable:
        message = f"{entry.name} is read-only ({entry.description})."
        return Declined(ErrorCode.READ_ONLY, message)
    if entry.name in VOLUME_PROPERTIES:
        validated = validate_csv_property(cache, entry.name, new_value)
        return validated if isinstance(validated, Declined) else (entry.name, validated)
    assert entry.minimum is not None, entry.name
    assert entry.maximum is not None, entry.name
    if entry.choices:
        choice = str(new_value).lower()
        if choice in entry.choices:
            return entry.name, choice
        expected = " or ".join((", ".join(entry.choices[:-1]), entry.choices[-1]))
        message = f"{entry.name} must be {expected}, not {new_value!r} (5913): nothing was changed."
        return Declined(ErrorCode.OUT_OF_RANGE, message)
    if entry.is_text:
        text = str(new_value)
        if entry.minimum <= len(text) <= entry.maximum and text.isprintable():
            return entry.name, text
        expected = f"{entry.minimum} to {entry.maximum} printable characters"
        message = f"{entry.name} must be {expected} (5913): nothing was changed."
        return Declined(ErrorCode.OUT_OF_RANGE, message)
    parsed = _parse_number(new_value)
    if isinstance(parsed, int) and entry.minimum <= parsed <= entry.maximum:
        return entry.name, parsed
    expected = f"{entry.minimum} to {entry.maximum} {entry.unit}".rstrip()
    message = f"{entry.name} must be {expected}, not {new_value!r} (5913): nothing was changed."
    return Declined(ErrorCode.OUT_OF_RANGE, message)


def _parse_number(new_value: Value) -> Value:
    """Convert a numeric string to an integer. Return any other value unchanged."""
    digits = str(new_value).strip()
    plain = digits.isascii() and digits.removeprefix("-").isdigit() and len(digits) <= 12
    return int(digits) if plain else new_value


def _unknown_property(cache: StoreCache, name: str) -> Declined:
    later = next((entry for entry in _TABLE if entry.name.lower() == name.lower()), None)
    if later is not None:
        return Declined(ErrorCode.UNKNOWN_PROPERTY, f"{later.missing_in(cache.personality)}.")
    known = [entry.name for entry in _TABLE if _is_supported(cache, entry)]
    message = unknown_name_message(
        "cluster property", name, known, "list the properties to see their names"
    )
    return Declined(ErrorCode.UNKNOWN_PROPERTY, message)


def _with_property(cluster: ClusterRow, name: str, new_value: Value) -> ClusterRow:
    """Return `cluster` with one property set. Timing properties are stored in its `timing`."""
    if name == "Name":
        return replace(cluster, name=str(new_value))
    timing = _updated_timing(cluster.timing, name, new_value)
    if timing is not None:
        return replace(cluster, timing=timing)
    merged = dict(cluster.properties) | {name: new_value}
    return replace(cluster, properties=tuple(sorted(merged.items())))


def _updated_timing(timing: Timing, name: str, new_value: Value) -> Timing | None:
    match name, new_value:
        case "SameSubnetDelay", int(delay_ms):
            return replace(timing, delay_s=delay_ms / 1000)
        case "SameSubnetThreshold", int(beats):
            return replace(timing, threshold=beats)
        case "QuorumArbitrationTimeMax", int(seconds):
            return replace(timing, arbitration_max_s=float(seconds))
        case "QuorumGraceTime", int(seconds):
            return replace(timing, grace_s=float(seconds))
        case _:
            return None

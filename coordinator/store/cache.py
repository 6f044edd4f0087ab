"""An in-memory mirror of the store's rows and their revisions, from which plans are prepared."""

from collections.abc import Callable, Mapping
from typing import Any, TypeVar

from coordinator.store.changes import ChangeLog
from coordinator.store.disk_rows import DiskRow, DiskTombstone
from coordinator.store.group_rows import GroupRow, ResourceRow, new_resource
from coordinator.store.import_row import ImportRow
from coordinator.store.indexes import (
    DeletedIndexes,
    DetachedIndexes,
    GroupIndexes,
    OrphanIndexes,
    OwnershipIndex,
    TableIndexes,
    VmIndexes,
)
from coordinator.store.interface import Row
from coordinator.store.move_rows import OrphanedFilesRow
from coordinator.store.network_rows import MIGRATION_NETWORKS, MigrationNetworksRow, NetworkRow
from coordinator.store.queue_rows import QueuedRow
from coordinator.store.recent_attempts import RECENT_MAX, RecentAttempts
from coordinator.store.rows import (
    CLUSTER,
    COUNTER,
    VIEW,
    AttemptRow,
    ClusterRow,
    CounterRow,
    NodeRow,
    ViewRow,
    VmRow,
    attempt_key,
)
from coordinator.store.rule_rows import PLACEMENT, GroupSet, PlacementRules
from coordinator.store.serialization import Data
from coordinator.store.tombstones import ClusterTombstone, DeletedRow, EvictedRow
from coordinator.store.validation_row import VALIDATIONS, ValidationRow
from coordinator.store.vhd_rows import DetachedVhdRow, DiskJobRow
from protocol.disks import DiskId
from protocol.names import AttemptId, ClusterId, NetworkName, NodeName, Timing, VmName
from protocol.naming import name_key
from protocol.windows.personalities import Feature, Personality

K = TypeVar("K")
V = TypeVar("V")

PREFIXES = (
    *(CLUSTER, VIEW, COUNTER, "node/", "vm/", "deleted/", "attempt/"),
    *("evicted/", "gone-cluster/"),
    *("network/", MIGRATION_NETWORKS, "group/", PLACEMENT),
    *("disk/", "gone-disk/", "left/", "vhd/", "job/"),
    "queued/",
    VALIDATIONS,
)
"""Key prefixes that a new leader reads. The event log is append-only and is not cached."""


class StoreCache:
    """The store's content as of the latest result. Modify it only through `apply`."""

    def __init__(self) -> None:
        self.revisions: dict[str, int] = {}
        self.changes: ChangeLog[str] = ChangeLog()
        """The keys of the rows that were written or deleted, except attempts that are not here."""

        self.cluster: ClusterRow | None = None
        self.view: ViewRow | None = None
        self.counter = CounterRow()
        self.nodes: dict[NodeName, NodeRow] = {}
        self.evicted: dict[NodeName, EvictedRow] = {}
        self.gone_clusters: dict[ClusterId, ClusterTombstone] = {}
        self.vms: dict[VmName, VmRow] = {}
        self.groups: dict[VmName, GroupRow] = {}
        self.group_index = GroupIndexes()
        self.rules = PlacementRules()
        self.ownership = OwnershipIndex()
        self.away_from_preferred: set[VmName] = set()
        """The groups that may fail back and are not on their first preferred owner."""

        self.vm_index = VmIndexes()
        self.deleted: dict[VmName, DeletedRow] = {}
        self.deleted_index = DeletedIndexes()
        self.networks: dict[NetworkName, NetworkRow] = {}
        self.migration: MigrationNetworksRow | None = None
        """None if never set, in which case the startup configuration applies."""

        self.disks: dict[DiskId, DiskRow] = {}
        self.gone_disks: dict[DiskId, DiskTombstone] = {}
        self.orphaned_files: dict[str, OrphanedFilesRow] = {}
        self.orphan_index = OrphanIndexes()
        self.detached_vhds: dict[str, DetachedVhdRow] = {}
        self.detached_index = DetachedIndexes()
        self.disk_jobs: dict[int, DiskJobRow] = {}
        self.importing: ImportRow | None = None
        """Set during a database restore, when the rows are a mix of old and restored ones."""

        self.attempts = RecentAttempts()
        self.unclosed: dict[AttemptId, AttemptRow] = {}
        self._records: dict[AttemptId, dict[str, Any]] = {}
        self.queued: dict[AttemptId, QueuedRow] = {}
        self.validations: dict[int, ValidationRow] = {}
        self._default_timing = Timing()

    @property
    def timing(self) -> Timing:
        return self._default_timing if self.cluster is None else self.cluster.timing

    @property
    def personality(self) -> Personality:
        """The cluster's personality. In a cluster of two releases it is that of the older."""
        return Personality.R2008 if self.cluster is None else self.cluster.personality

    @property
    def is_strict(self) -> bool:
        """For look-ups in the table of personalities. To decide anything, ask `supports`."""
        return self.cluster is not None and self.cluster.strict

    def supports(self, feature: Feature) -> bool:
        return self.personality.supports(feature, strict=self.is_strict)

    @property
    def quiet_period_s(self) -> float:
        """Length of the quiet period after a change of votes or timing.

        It outlasts every earlier lease grant, including those of nodes that still use older timing.
        """
        longest_s = 0.0 if self.cluster is None else self.cluster.longest_s
        return max(self.timing.grant_expiry_s, longest_s)

    def group(self, vm: VmName) -> GroupRow:
        """Return the VM's group row, or the defaults if it has never been modified."""
        if (row := self.groups.get(vm)) is not None:
            return row
        resource = self.default_resource
        return GroupRow(vm, configuration=resource, machine=resource)

    @property
    def default_resource(self) -> ResourceRow:
        return new_resource(self.personality, self.is_strict)

    def members(self, rule_key: str) -> list[VmName]:
        """Return the groups of an affinity rule or a group set."""
        return [group.name for group in self.group_index.by_rule[rule_key]]

    def set_of(self, vm: VmName) -> GroupSet | None:
        sets = self.rules.sets
        return next((sets[key] for key in self.group(vm).rules if key in sets), None)

    def spellings_of(self, name: str) -> list[VmName]:
        """Return the VMs that have this name apart from case and Unicode form."""
        return [vm.name for vm in self.vm_index.by_name[name_key(name)]]

    def revision(self, key: str) -> int:
        return self.revisions.get(key, 0)

    @property
    def attempts_floor(self) -> int:
        """Every stored attempt with a higher number is in `attempts`."""
        return max(self.attempts.highest_dropped, self.counter.attempts - RECENT_MAX)

    def record(self, attempt: AttemptId) -> dict[str, Any]:
        """Return a closed attempt as plain data.

        The result is memoized: it never changes, and every database copy includes it.
        """
        if attempt not in self._records:
            self._records[attempt] = self.attempts[attempt].data()
        return self._records[attempt]

    def apply_row(self, row: Row) -> None:
        self.apply(row.key, row.revision, row.value)

    def apply(self, key: str, revision: int, value: Mapping[str, Any] | None) -> None:
        """Record that the store holds `value` under `key`. None means that the row is absent."""
        if value is None:
            self.revisions.pop(key, None)
        else:
            self.revisions[key] = revision
        kind, _, name = key.partition("/")
        match kind:
            case "cluster":
                self.cluster = None if value is None else ClusterRow.read(value)
            case "view":
                self.view = None if value is None else ViewRow.read(value)
            case "counter":
                self.counter = CounterRow() if value is None else CounterRow.read(value)
            case "node":
                _set_row(self.nodes, NodeName(name), value, NodeRow.read)
            case "evicted":
                _set_row(self.evicted, NodeName(name), value, EvictedRow.read)
            case "gone-cluster":
                _set_row(self.gone_clusters, ClusterId(name), value, ClusterTombstone.read)
            case "vm":
                self._apply_vm(VmName(name), value)
            case "group":
                self._apply_group(VmName(name), value)
            case "placement":
                self.rules.apply(key, value)
            case "network":
                _set_row(self.networks, NetworkName(name), value, NetworkRow.read)
            case "disk":
                _set_row(self.disks, DiskId(name), value, DiskRow.read)
            case "gone-disk":
                _set_row(self.gone_disks, DiskId(name), value, DiskTombstone.read)
            case "left":
                _set_row(self.orphaned_files, name, value, OrphanedFilesRow.read, self.orphan_index)
            case "vhd":
                _set_row(self.detached_vhds, name, value, DetachedVhdRow.read, self.detached_index)
            case "job":
                _set_row(self.disk_jobs, int(name), value, DiskJobRow.read)
            case "migration-networks":
                self.migration = None if value is None else MigrationNetworksRow.read(value)
            case "cluster-import":
                self.importing = None if value is None else ImportRow.read(value)
            case "deleted":
                _set_row(self.deleted, VmName(name), value, DeletedRow.read, self.deleted_index)
                self._forget_attempts(self.attempts.drop_old_failure(VmName(name)))
            case "queued":
                _set_row(self.queued, AttemptId(int(name)), value, QueuedRow.read)
            case "validation":
                self._apply_validation(int(name), value)
            case "attempt":
                self.changes.record(key)
                self._apply_attempt(AttemptId(int(name)), value)
                return
            case _:
                self.revisions.pop(key, None)  # plans never read events or the term row
                return
        self.changes.record(key)

    def _apply_validation(self, number: int, value: Mapping[str, Any] | None) -> None:
        self.validations.pop(number, None)
        if value is not None:
            self.validations[number] = ValidationRow.read(value)

    def _apply_vm(self, name: VmName, value: Mapping[str, Any] | None) -> None:
        _set_row(self.vms, name, value, VmRow.read, self.vm_index)
        self._update_ownership(name)

    def _apply_group(self, name: VmName, value: Mapping[str, Any] | None) -> None:
        _set_row(self.groups, name, value, GroupRow.read, self.group_index)
        self._update_ownership(name)

    def _update_ownership(self, name: VmName) -> None:
        vm, group = self.vms.get(name), self.group(name)
        self.away_from_preferred.discard(name)
        if vm is None:
            self.ownership.remove(name)
            return
        self.ownership.update(vm, group.names("AntiAffinityClassNames"))
        if group.preferred and group.preferred[0] != vm.owner and group.number("AutoFailbackType"):
            self.away_from_preferred.add(name)

    def _apply_attempt(self, attempt: AttemptId, value: Mapping[str, Any] | None) -> None:
        self.unclosed.pop(attempt, None)
        self._records.pop(attempt, None)
        if value is None:
            self.attempts.drop(attempt)
            self._forget_attempts([attempt])
            return
        row = AttemptRow.read(value)
        self._forget_attempts(self.attempts.put(row, self.deleted))
        if not row.closed:
            self.unclosed[attempt] = row

    def _forget_attempts(self, numbers: list[AttemptId]) -> None:
        """Forget the rest of what is known of attempts that are now only in the store."""
        for number in numbers:
            self._records.pop(number, None)
            self.revisions.pop(attempt_key(number), None)
            self.changes.discard(attempt_key(number))


def _set_row(
    rows: dict[K, V],
    key: K,
    value: Data | None,
    read: Callable[[Data], V],
    indexes: TableIndexes[V] | None = None,
) -> None:
    """Store the parsed `value` under `key`, or remove the key if `value` is None."""
    new = None if value is None else read(value)
    old = rows.pop(key, None)
    if new is not None:
        rows[key] = new
    if indexes is not None:
        indexes.replace(str(key), old, new)

"""The state of every VM, with sorted indexes, kept up to date from the core's change logs.

A commit does nothing for this table. A reader calls `update`, which re-evaluates only the VMs whose
row, report or owner has changed since the last call.
"""

from bisect import bisect_left, bisect_right, insort
from collections.abc import Callable, Hashable, Iterator, Sequence
from dataclasses import dataclass

from coordinator.connectivity.agents import Agent
from coordinator.status.flags import group_flags
from coordinator.status.vms import vm_activity
from coordinator.storage.disks import queries
from coordinator.storage.vm import requirements
from coordinator.store.changes import ChangeCursor
from coordinator.store.group_rows import GroupRow
from coordinator.store.rows import CLUSTER, VmRow
from coordinator.txn.state import CoreState
from coordinator.vms.groups import group_state, reason, shown_group_state, vm_state
from protocol.api.groups import GroupInStatus
from protocol.api.vms import StoredVm
from protocol.names import GroupState, Incarnation, NodeName, ResourceState, VmName

DEFAULT_GROUP = GroupRow(VmName("any"))

GROUP_STATES = {state: group_state([state]) for state in ResourceState}
"""The state of a group, by the state of its VM."""

Index = Hashable
"""The name of an index: one of the constants below, a `ResourceState`, or `on_node(...)`."""

ALL, CLUSTERED, UNCLUSTERED, SAVED = "all", "clustered", "unclustered", "saved"
WAITING = "waiting"
"""Groups that have not failed, and have a reason not to be running where they are."""

BLOCKED = "blocked"
"""VMs that are offline because they cannot be started."""

LOCAL = "local"
"""Clustered VMs that are not highly available, because their files are on one node."""

MIGRATING = "migrating"
PAUSED, PAUSED_CRITICAL = "paused", "paused critical"
POWERED_OFF = "powered off"


def on_node(node: str, state: ResourceState | None = None) -> Index:
    return node, state


@dataclass(frozen=True, slots=True)
class VmEntry:
    row: VmRow
    state: ResourceState
    reason: str
    summary: GroupInStatus
    """The VM's line in the cluster status. Readers share it and must not modify it."""

    has_fault: bool = False
    is_local: bool = False

    def indexes(self) -> set[Index]:
        row = self.row
        is_waiting = self.reason and GROUP_STATES[self.state] is not GroupState.FAILED
        flags = {
            CLUSTERED: row.clustered,
            UNCLUSTERED: not row.clustered,
            LOCAL: row.clustered and self.is_local,
            SAVED: row.spec.saved is not None,
            WAITING: row.clustered and is_waiting,
            BLOCKED: self.state is ResourceState.OFFLINE and bool(row.waiting),
            MIGRATING: row.attempt is not None,
            POWERED_OFF: row.is_off and row.powered_off_epoch == row.epoch,
            PAUSED: row.paused,
            PAUSED_CRITICAL: self.has_fault,
        }
        always = {ALL, self.state, on_node(row.owner), on_node(row.owner, self.state)}
        return always | {index for index, applies in flags.items() if applies}


Owner = tuple[NodeName, Incarnation]


@dataclass(slots=True)
class _OwnerWatch:
    """The VMs of one incarnation, and what `vm_state` last saw of that incarnation."""

    vms: set[VmName]
    agent: Agent | None
    condition: tuple[bool, bool, bool]


class VmTable:
    """The entries are valid after `update` has returned True, until the core's next event."""

    def __init__(self) -> None:
        self.entries: dict[VmName, VmEntry] = {}
        self._indexes: dict[Index, list[VmName]] = {}
        self._summaries: dict[Index, list[GroupInStatus]] = {}
        self._rendered: dict[VmName, StoredVm] = {}
        self._owners: dict[Owner, _OwnerWatch] = {}
        self._stale: set[VmName] = set()
        self._rows, self._reports = ChangeCursor[str](), ChangeCursor[VmName]()
        self._is_cluster_stopped = False
        self._has_volumes = False

    # ---- Reading

    def names(self, index: Index = ALL) -> Sequence[VmName]:
        """Return the names in an index, sorted. The next `update` modifies the result."""
        return self._indexes.get(index, ())

    def after(self, index: Index, name: str) -> Iterator[VmEntry]:
        """Yield the entries of an index that follow `name`, which need not exist."""
        names = self.names(index)
        for position in range(bisect_right(names, name), len(names)):
            yield self.entries[names[position]]

    def summaries(self, index: Index) -> list[GroupInStatus]:
        """Return the status lines of an index: the same list for as long as none changes."""
        if index not in self._summaries:
            self._summaries[index] = [self.entries[name].summary for name in self.names(index)]
        return self._summaries[index]

    def rendered(self, row: VmRow, render: Callable[[VmRow], StoredVm]) -> StoredVm:
        """Memoize `render(row)`, which may read the rows of the VM, the cluster and the disks."""
        if row.name not in self._rendered:
            self._rendered[row.name] = render(row)
        return self._rendered[row.name]

    # ---- Updating

    def update(self, state: CoreState, limit: int | None = None) -> bool:
        """Re-evaluate at most `limit` changed VMs. Return whether the table is now up to date."""
        self._collect_changes(state)
        count = len(self._stale) if limit is None else min(limit, len(self._stale))
        for _ in range(count):
            self._evaluate(state, self._stale.pop())
        if self._stale:
            return False
        self._stale = set()  # an emptied set keeps its size, which makes `pop` slow
        for name in list(self.names(MIGRATING)):  # their state depends on the attempt's row
            self._evaluate(state, name)
        return True

    def _collect_changes(self, state: CoreState) -> None:
        cache = state.cache
        keys = self._rows.take(cache.changes)
        reported = self._reports.take(state.agents.vm_changes)
        is_stopped = cache.cluster is not None and cache.cluster.stopped
        has_volumes = any(queries.is_csv(row) for row in cache.disks.values())
        concerns_all = is_stopped != self._is_cluster_stopped or has_volumes != self._has_volumes
        if keys is None or reported is None or concerns_all:
            self._stale.update(self.entries, cache.vms)
        self._is_cluster_stopped = is_stopped
        self._has_volumes = has_volumes
        self._stale.update(reported or ())
        if keys is None:
            self._rendered.clear()
        for key in keys or ():
            kind, _, name = key.partition("/")
            if kind in ("vm", "group"):
                self._stale.add(VmName(name))
            elif kind in (CLUSTER, "disk"):
                self._rendered.clear()
        for owner, watch in self._owners.items():
            agent, condition = _observe(state, owner)
            if agent is not watch.agent or condition != watch.condition:
                watch.agent, watch.condition = agent, condition
                self._stale.update(watch.vms)

    def _evaluate(self, state: CoreState, name: VmName) -> None:
        old, row, new = self.entries.get(name), state.cache.vms.get(name), None
        if row is not None:
            group = state.cache.groups.get(name, DEFAULT_GROUP)
            shown, why, flags = vm_state(state, row), reason(row, group), group_flags(row, group)
            has_fault = shown is ResourceState.ONLINE and vm_activity(state, row).is_critical
            is_local = requirements.is_local(state, row.spec)
            if (
                old
                and old.row is row
                and (old.state, old.reason, old.has_fault) == (shown, why, has_fault)
                and old.is_local == is_local
                and old.summary["status_information"] == flags
            ):
                return
            summary: GroupInStatus = {
                "name": name,
                "state": shown_group_state(row, GROUP_STATES[shown]).value,
                "owner": row.owner,
                "epoch": row.epoch,
                "status_information": flags,
            }
            new = self.entries[name] = VmEntry(row, shown, why, summary, has_fault, is_local)
        else:
            self.entries.pop(name, None)
        self._reindex(name, old.indexes() if old else set(), new.indexes() if new else set())
        if old is not None and old.row is not row:
            self._rendered.pop(name, None)
            self._unwatch(old.row)
        if row is not None:
            self._watch(state, row)

    def _reindex(self, name: VmName, old: set[Index], new: set[Index]) -> None:
        for index in old - new:
            names = self._indexes[index]
            del names[bisect_left(names, name)]
            if not names:
                del self._indexes[index]
        for index in new - old:
            insort(self._indexes.setdefault(index, []), name)
        for index in self._summaries.keys() & (old | new):
            del self._summaries[index]

    def _watch(self, state: CoreState, row: VmRow) -> None:
        if row.owner_incarnation is None:
            return
        owner = row.owner, row.owner_incarnation
        if owner not in self._owners:
            self._owners[owner] = _OwnerWatch(set(), *_observe(state, owner))
        self._owners[owner].vms.add(row.name)

    def _unwatch(self, row: VmRow) -> None:
        if row.owner_incarnation is None:
            return
        owner = row.owner, row.owner_incarnation
        self._owners[owner].vms.remove(row.name)
        if not self._owners[owner].vms:
            del self._owners[owner]


def _observe(state: CoreState, owner: Owner) -> tuple[Agent | None, tuple[bool, bool, bool]]:
    """Return all that `vm_state` reads about an owner, apart from its reports on single VMs."""
    agent = state.agents.by_incarnation(*owner)
    is_paused = agent is not None and (state.is_split or state.lacks_lease(agent))
    is_down = state.is_node_lost(owner[0])
    return agent, (state.is_out_of_contact(*owner), is_paused, is_down)

"""Turn the nodes' disk and volume reports into deduplicated event log entries."""

from collections.abc import Iterator
from dataclasses import dataclass, field, replace

from coordinator.connectivity.agents import Agent
from coordinator.eventlog import disk_pauses, entries
from coordinator.eventlog.entries import LogEntry
from coordinator.storage.disks import offline, queries
from coordinator.storage.vm.requirements import USABLE
from coordinator.storage.volumes.settings import volumes_root
from coordinator.store.disk_rows import DiskRow
from coordinator.txn.context import CoreContext, LogEvents
from coordinator.txn.state import CoreState
from protocol.disks import (
    DiskContent,
    DiskId,
    RootFolderProblem,
    VolumeAccess,
    VolumeMode,
    VolumeStatus,
)
from protocol.messages import DiskReport, RequestRefused
from protocol.names import Epoch, Incarnation, VolumeName

ENTRIES_PER_TXN_MAX = 50
MISSING_AFTER_S = 3.0
"""Debounce time before a disk is logged as missing; covers newly added disks and flapping paths."""

PATH_CHANGE_AFTER_S = 2.0
"""Debounce time of a lost or restored path. Paths that fail together are noticed one by one."""

PLANNED_PAUSE_S = 10.0
"""For how long a node may lack a volume after its planned release before that is logged."""


@dataclass(frozen=True, slots=True)
class _Release:
    """A planned release of the disk by its owner of `epoch`, and who has reached the next one."""

    epoch: Epoch
    at: float
    reconnected: set[Incarnation] = field(default_factory=set)


class VolumeEvents:
    """Tracks what was logged for each node and disk.

    The healthy state is assumed at first and is not logged.
    """

    def __init__(self, context: CoreContext) -> None:
        self._context = context
        self.reset()

    def reset(self) -> None:
        self._access: dict[tuple[Incarnation, DiskId], VolumeAccess] = {}
        self._missing: dict[tuple[Incarnation, DiskId], float] = {}
        self._logged: set[tuple[Incarnation, str, str]] = set()
        self._releases: dict[DiskId, _Release] = {}
        self._paths_down: dict[Incarnation, int] = {}
        self._paths_changed_at: dict[Incarnation, float] = {}

    def on_releasing(self, row: DiskRow) -> None:
        """Note that the owner hands the disk over as planned, which interrupts I/O briefly."""
        known = self._releases.get(row.id)
        if known is None or known.epoch != row.epoch:
            self._releases[row.id] = _Release(row.epoch, self._context.state.now)

    def on_reservation_lost(self, row: DiskRow, agent: Agent, generation: int, reason: str) -> None:
        """Log event 1038 (reservation lost) immediately, once per key and disk."""
        if self._is_new(agent.incarnation, f"lost {generation}", row.id):
            log_entry = entries.reservation_lost(row.name, agent.node, reason)
            self._context.writer.put(LogEvents((log_entry,)))

    def on_request_refused(self, agent: Agent, report: RequestRefused) -> None:
        """Log event 9076 (request refused), once per incarnation, VM and epoch."""
        if self._is_new(agent.incarnation, f"refused {report.epoch}", report.vm):
            log_entry = entries.request_refused(
                report.vm, agent.node, report.epoch, report.operation
            )
            self._context.writer.put(LogEvents((log_entry,)))

    def tick(self) -> None:
        state = self._context.state
        log_entries: list[LogEntry] = []
        for agent in queries.members(state):
            log_entries += agent.disk_entries
            agent.disk_entries.clear()
            if agent.storage is None:
                continue
            log_entries += self._root_folder_entries(state, agent)
            log_entries += self._path_entries(agent, agent.storage)
            for row in queries.sorted_disks(state):
                log_entries += self._disk_entries(agent, row)
                if queries.is_csv(row):
                    log_entries += self._volume_entries(state, agent, row)
        for first in range(0, len(log_entries), ENTRIES_PER_TXN_MAX):
            self._context.writer.put(
                LogEvents(tuple(log_entries[first : first + ENTRIES_PER_TXN_MAX]))
            )

    def _is_new(self, incarnation: Incarnation, kind: str, subject: str) -> bool:
        key = (incarnation, kind, subject)
        if key in self._logged:
            return False
        self._logged.add(key)
        return True

    def _root_folder_entries(self, state: CoreState, agent: Agent) -> Iterator[LogEntry]:
        report, root = agent.storage, volumes_root(state.cache.cluster)
        if report is None or report.root_problem is RootFolderProblem.NONE:
            return
        if not self._is_new(agent.incarnation, report.root_problem.name, root):
            return
        failed = report.root_problem is RootFolderProblem.FAILED
        make_entry = entries.root_failed if failed else entries.root_renamed
        yield make_entry(root, agent.node, report.root_problem_text)

    def _path_entries(self, agent: Agent, report: DiskReport) -> Iterator[LogEntry]:
        """Yield one event for all disks when a path is lost or back, because they share the paths.

        The loss of the last path has the events of the volumes.
        """
        reachable = [status for status in report.disks if status.paths_up]
        worst = max(reachable, key=lambda status: status.paths - status.paths_up, default=None)
        logged_down = self._paths_down.get(agent.incarnation, 0)
        if worst is None or worst.paths - worst.paths_up == logged_down:
            self._paths_changed_at.pop(agent.incarnation, None)
            return
        now = self._context.state.now
        changed_at = self._paths_changed_at.setdefault(agent.incarnation, now)
        if now - changed_at < PATH_CHANGE_AFTER_S:
            return
        del self._paths_changed_at[agent.incarnation]
        self._paths_down[agent.incarnation] = worst.paths - worst.paths_up
        is_loss = self._paths_down[agent.incarnation] > logged_down
        make_entry = entries.san_path_lost if is_loss else entries.san_path_restored
        yield make_entry(agent.node, paths_up=worst.paths_up, paths=worst.paths)

    def _disk_entries(self, agent: Agent, row: DiskRow) -> Iterator[LogEntry]:
        """Yield event 1034 for a disk missing for `MISSING_AFTER_S`, or 1035 for damaged
        content.
        """
        key, now = (agent.incarnation, row.id), self._context.state.now
        status = queries.status_of(agent, row.id)
        if status is not None:
            self._missing.pop(key, None)
            self._logged.discard((agent.incarnation, "missing", row.id))
            damaged = status.content is DiskContent.DAMAGED
            if damaged and self._is_new(agent.incarnation, "damaged", row.id):
                yield entries.disk_unreadable(row.name, agent.node, status.reason)
            return
        since = self._missing.setdefault(key, now)
        if now - since >= MISSING_AFTER_S and self._is_new(agent.incarnation, "missing", row.id):
            yield entries.disk_missing(row.name, agent.node)

    def _volume_entries(self, state: CoreState, agent: Agent, row: DiskRow) -> Iterator[LogEntry]:
        """Yield an event when the access mode changes: 5120, 5121, 5142 or direct access restored.

        Nothing is logged while an operator has set redirected access or maintenance mode, or during
        a planned move or start.
        """
        status = queries.volume_status_of(agent, row.id)
        if status is None or self._is_planned(state, agent, row, status):
            return
        key = (agent.incarnation, row.id)
        if key not in self._access and status.access is VolumeAccess.QUEUED and row.epoch <= 1:
            return  # the first owner is still mounting a new volume, so no I/O is interrupted
        if key not in self._access and status.access not in USABLE and _is_starting(state):
            return  # `_is_planned` misses this if another leader stopped the cluster
        before = self._access.get(key, VolumeAccess.DIRECT)
        self._access[key] = status.access
        if status.access is before:
            return
        is_intended = queries.mode_of(state, row) in (VolumeMode.REDIRECTED, VolumeMode.MAINTENANCE)
        log_entry = (
            None
            if is_intended
            else _access_entry(row.volume, agent, status.access, status.reason, before)
        )
        if log_entry is not None:
            yield log_entry

    def _is_planned(
        self, state: CoreState, agent: Agent, row: DiskRow, status: VolumeStatus
    ) -> bool:
        """Return whether the node may lack the volume because it is moving or was taken offline."""
        if offline.must_be_offline(state, row):
            self._releases[row.id] = _Release(row.epoch, state.now)
        release = self._releases.get(row.id)
        if release is None or state.now >= release.at + PLANNED_PAUSE_S:
            return False
        if status.epoch > release.epoch and status.access in USABLE:
            release.reconnected.add(agent.incarnation)
        return agent.incarnation not in release.reconnected


def _is_starting(state: CoreState) -> bool:
    """Return whether an operator has just started the stopped cluster, or all of its nodes."""
    if state.follows_full_stop and state.now < state.leading_since + PLANNED_PAUSE_S:
        return True
    cluster = state.cache.cluster
    if cluster is None or cluster.started_at is None:
        return False
    return state.steady < cluster.started_at + PLANNED_PAUSE_S


def _access_entry(
    volume: VolumeName, agent: Agent, now: VolumeAccess, reason: str, before: VolumeAccess
) -> LogEntry | None:
    match now:
        case VolumeAccess.QUEUED:
            return entries.volume_paused(volume, agent.node, reason)
        case VolumeAccess.REDIRECTED:
            return entries.volume_redirected(volume, agent.node, reason)
        case VolumeAccess.OFFLINE:
            log_entry = entries.volume_unreachable(volume, agent.node, reason)
            return replace(log_entry, related=(disk_pauses.volume_lost(volume, agent.node),))
        case VolumeAccess.DIRECT if before is not VolumeAccess.MAINTENANCE:
            return entries.volume_direct(volume, agent.node)
        case _:
            return None

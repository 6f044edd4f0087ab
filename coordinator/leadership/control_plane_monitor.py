"""Logs the loss and the return of standby coordinators and etcd members."""

from collections.abc import Iterator

from coordinator.eventlog import entries
from coordinator.store.control_plane import ControlPlane, CoordinatorState, EtcdMemberState
from coordinator.txn.component import Component
from coordinator.txn.context import CoreContext, LogEvents

LOG_AFTER_S = 5.0
"""A shorter loss is not logged: a cluster's programs do not start at the same moment."""


class ControlPlaneMonitor(Component):
    def __init__(self, context: CoreContext) -> None:
        self._context = context
        self._failed_at: dict[str, float] = {}
        self._logged: set[str] = set()

    def tick(self) -> None:
        state = self._context.state
        log_entries = []
        for subject, has_failed in _known_parts(state.control_plane):
            if has_failed:
                failed_at = self._failed_at.setdefault(subject, state.now)
                if subject not in self._logged and state.now - failed_at >= LOG_AFTER_S:
                    self._logged.add(subject)
                    log_entries.append(entries.control_plane_part_lost(subject))
                continue
            self._failed_at.pop(subject, None)
            if subject in self._logged:
                self._logged.remove(subject)
                log_entries.append(entries.control_plane_part_returned(subject))
        if log_entries:
            self._context.writer.put(LogEvents(tuple(log_entries)))


def _known_parts(plane: ControlPlane) -> Iterator[tuple[str, bool]]:
    """Yield each part whose state is known, and whether it has failed."""
    for coordinator in plane.coordinators:
        if coordinator.state is not CoordinatorState.UNKNOWN:
            yield f"Coordinator {coordinator.name}", coordinator.state is CoordinatorState.DOWN
    for member in plane.etcd_members:
        if member.state is not EtcdMemberState.UNKNOWN:
            yield f"The etcd member {member.name}", member.has_failed

"""Tells a wait that is part of a normal start or failover from a failure to come online (1205)."""

import enum

from coordinator.eventlog import entries
from coordinator.eventlog.entries import LogEntry
from coordinator.storage.disks import fencing, queries
from coordinator.storage.vm import requirements
from coordinator.store.rows import VmRow
from coordinator.txn.state import CoreState
from protocol.names import NodeState

VOLUME_WAIT_S = 30.0
"""A volume that takes longer to be fenced and to get an owner is no longer failing over."""


class WaitKind(enum.Enum):
    NORMAL = enum.auto()
    """Part of a start or a failover, such as the wait for quorum."""

    VOLUME = enum.auto()
    """A volume is unusable. That is normal only while it fails over."""

    FAILURE = enum.auto()


def are_nodes_joining(state: CoreState) -> bool:
    """Return whether no node is Up, but a member is about to be."""
    states = {state.node_state(node) for node in state.cache.nodes}
    return NodeState.JOINING in states and NodeState.UP not in states


def is_normal(state: CoreState, vm: VmRow, kind: WaitKind) -> bool:
    """Return whether the wait is part of a start or a failover, and so ends by itself."""
    if kind is not WaitKind.VOLUME:
        return kind is WaitKind.NORMAL
    waited_s = _volume_wait_s(state, vm)
    return waited_s is not None and waited_s < VOLUME_WAIT_S


def explain(
    state: CoreState, vm: VmRow, reason: str, kind: WaitKind, *, is_preempted: bool
) -> tuple[str, LogEntry]:
    """Return what to store as the reason why the VM is not placed, and the event for it.

    A volume that is overdue changes the reason, so that 1205 is logged once.
    """
    is_planned = is_preempted or kind is WaitKind.NORMAL
    if kind is WaitKind.VOLUME and (waited_s := _volume_wait_s(state, vm)) is not None:
        is_planned = waited_s < VOLUME_WAIT_S
        reason += "" if is_planned else f" (for more than {VOLUME_WAIT_S:g} s)"
    if is_planned:
        return reason, entries.group_waiting(vm.name, reason)
    return reason, entries.group_not_placed(vm.name, reason)


def _volume_wait_s(state: CoreState, vm: VmRow) -> float | None:
    """Return for how long a volume has awaited a fence or an owner, if that is all it lacks."""
    rows = requirements.rows_for(state, vm.spec)
    if any(row is None or row.offline or row.maintenance for row in rows):
        return None
    since = [
        state.disk_unavailable_since.get(row.id, state.now)
        for row in rows
        if row is not None
        and (fencing.pending_fences(state, row) or (queries.is_csv(row) and not row.is_served))
    ]
    return state.now - min(since) if since else None

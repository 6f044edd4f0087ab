"""What becomes of a node that drops out of the view: isolation and, if it flaps, quarantine.

A quarantined node joins only to hand over the guests that it has kept, or if quorum needs its vote.
"""

import math
from collections.abc import Mapping
from dataclasses import dataclass, replace

from coordinator import properties
from coordinator.eventlog import isolation as log
from coordinator.eventlog.entries import LogEntry
from coordinator.groups import isolation
from coordinator.store.dropped_members import DroppedMember
from coordinator.store.rows import NodeRow, VmPhase, node_key
from coordinator.txn.component import Component
from coordinator.txn.context import CoreContext, LogEvents
from coordinator.txn.state import CoreState
from coordinator.txn.writer import InternalPlan, WriteSet
from protocol.names import Incarnation, NodeName
from protocol.windows.personalities import Feature

QUARANTINE_WINDOW_S = 3600.0
ALWAYS_ISOLATE = 2
"""The other ResiliencyLevel isolates only a node that was still in contact when it was removed."""


def record(state: CoreState, dropouts: Mapping[DroppedMember, bool]) -> WriteSet:
    """Return the writes for members that a view removes unasked, and whether each was alive."""
    nodes, log_entries = dict(state.cache.nodes), list[LogEntry]()
    for out, was_alive in dropouts.items():
        if (row := nodes.get(out.node)) is None:
            continue
        if _is_isolated(state, out, was_alive):
            log_entries += [] if row.isolated else [log.isolated(out.node)]
            row = replace(row, isolated=out.incarnation)
        nodes[out.node], more = _count_dropout(state, row, nodes)
        log_entries += more
    changed = [row for name, row in nodes.items() if row != state.cache.nodes[name]]
    puts = tuple((node_key(row.name), row.data()) for row in changed)
    return WriteSet(puts=puts, log_entries=tuple(log_entries))


def _is_isolated(state: CoreState, out: DroppedMember, was_alive: bool) -> bool:
    cache, agent = state.cache, isolation.successor(state, out.node)
    if not cache.supports(Feature.COMPUTE_RESILIENCY) or (agent is not None and not agent.vms):
        return False
    if not was_alive and properties.number(cache, "ResiliencyLevel") != ALWAYS_ISOLATE:
        return False
    owned = map(cache.vms.__getitem__, cache.ownership.owned_by(out.node).groups)
    return any(vm.phase is VmPhase.ASSIGNED and isolation.period_s(state, vm.name) for vm in owned)


def _count_dropout(
    state: CoreState, row: NodeRow, nodes: Mapping[NodeName, NodeRow]
) -> tuple[NodeRow, list[LogEntry]]:
    """Quarantine the node at its threshold, unless a quarter of the nodes already are."""
    if not state.cache.supports(Feature.QUARANTINE) or row.is_quarantined:
        return row, []
    threshold = properties.number(state.cache, "QuarantineThreshold")
    duration_s = properties.number(state.cache, "QuarantineDuration")
    if not (threshold and duration_s):
        return row, []
    recent = (*recent_dropouts(state, row), state.steady)
    has_room = sum(node.is_quarantined for node in nodes.values()) < max(1, len(nodes) // 4)
    if len(recent) < threshold or not has_room:
        return replace(row, dropouts=recent[-threshold:]), []
    barred = replace(row, dropouts=(), quarantined_until=state.steady + duration_s)
    return barred, [log.quarantined(row.name, len(recent), duration_s)]


def recent_dropouts(state: CoreState, row: NodeRow) -> list[float]:
    """Return the times of the dropouts that still count towards a quarantine."""
    return [at for at in row.dropouts if abs(state.steady - at) < QUARANTINE_WINDOW_S]


def is_barred(state: CoreState, node: NodeName) -> bool:
    """Return whether the node is quarantined and has no kept guests to bring back."""
    row, agent = state.cache.nodes.get(node), isolation.successor(state, node)
    if row is None or not row.is_quarantined:
        return False
    return row.isolated is None or agent is None or not agent.vms


@dataclass(frozen=True, slots=True)
class Release(InternalPlan):
    """End a node's isolation once no VM waits for it, and its quarantine once that has expired."""

    node: NodeName

    def prepare(self, core_state: CoreState) -> WriteSet | None:
        if (row := core_state.cache.nodes.get(self.node)) is None:
            return None
        until, log_entries = row.quarantined_until, []
        latest = core_state.steady + properties.number(core_state.cache, "QuarantineDuration")
        if row.isolated and not isolation.has_waiting_vms(core_state, row.name):
            row, log_entries = replace(row, isolated=None), [log.isolation_ended(row.name)]
        elif until is not None and until <= core_state.steady:
            row = replace(row, quarantined_until=None)
            log_entries = [log.quarantine_ended(row.name, "QuarantineDuration has passed")]
        elif until is not None and until > latest:  # the clock or the property was set back
            row = replace(row, quarantined_until=latest)
        else:
            return None
        return WriteSet(puts=((node_key(row.name), row.data()),), log_entries=tuple(log_entries))


class DropoutMonitor(Component):
    """Releases nodes when that is due, and logs each incarnation that a quarantine keeps out."""

    def __init__(self, context: CoreContext) -> None:
        self._context = context
        self._refused: dict[NodeName, Incarnation] = {}

    def tick(self) -> None:
        state = self._context.state
        for name, row in sorted(state.cache.nodes.items()):
            if row.isolated or row.is_quarantined:
                self._context.writer.put(Release(name))
                self._log_refusal(row)

    def _log_refusal(self, row: NodeRow) -> None:
        state = self._context.state
        agent = isolation.successor(state, row.name)
        if agent is None or row.quarantined_until is None or not is_barred(state, row.name):
            return
        left_s = math.ceil(row.quarantined_until - state.steady)
        known = self._refused.get(row.name), state.committed_incarnation(row.name)
        if left_s > 0 and agent.incarnation not in known:
            self._refused[row.name] = agent.incarnation
            self._context.writer.put(LogEvents(log.join_refused(row.name, left_s)))

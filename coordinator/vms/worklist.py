"""Which VMs the periodic reconciliation must visit.

A VM is *settled* if reconciling it does nothing, however much time passes: it is off, or its idle
guest is online as its row demands. It is left out until something that the reconciler reads for it
changes: its rows, its report, its node or the cluster row.
"""

from coordinator.connectivity.agents import Agent
from coordinator.store.changes import ChangeCursor
from coordinator.txn.state import CoreState
from protocol.names import NodeName, VmName


class Worklist:
    def __init__(self) -> None:
        self._unsettled: set[VmName] = set()
        self._row_changes: ChangeCursor[str] = ChangeCursor()
        self._report_changes: ChangeCursor[VmName] = ChangeCursor()
        self._cluster: object = None
        self._nodes: dict[NodeName, tuple[Agent | None, object]] = {}

    def mark(self, vm: VmName, is_settled: bool) -> None:
        if is_settled:
            self._unsettled.discard(vm)
        else:
            self._unsettled.add(vm)

    def due(self, state: CoreState) -> set[VmName]:
        """Return the VMs that are not settled or have changed, including deleted ones."""
        cache, unsettled = state.cache, self._unsettled
        keys = self._row_changes.take(cache.changes)
        reported = self._report_changes.take(state.agents.vm_changes)
        cluster = cache.cluster and (cache.cluster.stopped, cache.cluster.keeps_offline)
        if keys is None or reported is None or cluster != self._cluster:
            unsettled.update(cache.vms)
        self._cluster = cluster
        unsettled.update(reported or ())
        for key in keys or ():
            kind, _, name = key.partition("/")
            if kind in ("vm", "group"):
                unsettled.add(VmName(name))
        for node in cache.ownership.nodes():
            if self._has_changed(state, node):
                unsettled.update(cache.ownership.owned_by(node).groups)
        return set(unsettled)

    def _has_changed(self, state: CoreState, node: NodeName) -> bool:
        incarnation = state.committed_incarnation(node)
        agent = state.agents.by_incarnation(node, incarnation)
        facts = incarnation, state.stops_its_vms(node)
        last_agent, last_facts = self._nodes.get(node, (None, None))
        self._nodes[node] = agent, facts
        return agent is not last_agent or facts != last_facts

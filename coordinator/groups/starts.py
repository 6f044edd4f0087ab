"""Limits concurrent VM starts to 32 per node. Further starts wait in a FIFO queue."""

from coordinator.connectivity.agents import Agent
from coordinator.store.rows import VmRow
from coordinator.txn.state import CoreState
from protocol.names import Hold, NodeName, VmName

IN_FLIGHT_MAX = 32


def is_starting(agent: Agent, row: VmRow) -> bool:
    """Return whether the VM was told to start or is allocating memory, and is not online yet."""
    if agent.online_at(row.name, row.epoch):
        return False
    report = agent.vms.get(row.name)
    if report is not None and report.epoch == row.epoch:
        return report.holds is Hold.NONE
    asked = agent.asked.get(row.name)
    return asked is not None and asked[0] == row.epoch


class Starts:
    """Tracks starts in flight: recounted on each full reconciliation, updated in between."""

    def __init__(self) -> None:
        self._flying: dict[NodeName, set[VmName]] = {}
        self._queues: dict[NodeName, dict[VmName, None]] = {}

    def recount(self, state: CoreState) -> None:
        """Rebuild the in-flight sets from rows and reports, which corrects any missed update."""
        self._flying.clear()
        for row in state.cache.vms.values():
            if not (row.live and row.on):
                continue
            agent = state.agents.living(row.owner, row.owner_incarnation)
            if agent is not None and is_starting(agent, row):
                self._flying.setdefault(row.owner, set()).add(row.name)

    def may_begin(self, node: NodeName, vm: VmName) -> bool:
        """Take a start slot on `node` and return True, or queue `vm` and return False."""
        flying = self._flying.get(node, set())
        if vm in flying or len(flying) < IN_FLIGHT_MAX:
            self._flying.setdefault(node, set()).add(vm)
            self._queues.get(node, {}).pop(vm, None)
            return True
        self._queues.setdefault(node, {})[vm] = None
        return False

    def is_queued(self, node: NodeName, vm: VmName) -> bool:
        return vm in self._queues.get(node, {})

    def ended(self, node: NodeName, vm: VmName) -> VmName | None:
        """Release the slot of `vm`, and return the next queued VM that may start, if any."""
        flying, queue = self._flying.get(node, set()), self._queues.get(node, {})
        flying.discard(vm)
        queue.pop(vm, None)
        if not queue or len(flying) >= IN_FLIGHT_MAX:
            return None
        after = next(iter(queue))
        del queue[after]
        return after

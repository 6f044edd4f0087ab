"""Limits concurrent VM starts to 32 per node. Further starts wait in a FIFO queue."""

from collections.abc import Iterable

from coordinator.connectivity.agents import Agent
from coordinator.store.rows import VmPhase, VmRow
from coordinator.txn.state import CoreState
from protocol.names import Hold, NodeName, VmName

IN_FLIGHT_MAX = 32


def is_starting(agent: Agent, row: VmRow) -> bool:
    """Return whether the VM was told to start or is allocating memory, and is not online yet."""
    if agent.is_online(row.name, row.epoch):
        return False
    report = agent.vms.get(row.name)
    if report is not None and report.epoch == row.epoch:
        return report.holds is Hold.NONE
    requested = agent.start_requests.get(row.name)
    return requested is not None and requested[0] == row.epoch


def was_starting(state: CoreState, row: VmRow) -> bool:
    """Return whether a live VM was starting when its owner was last heard, connected or not."""
    agent = state.agents.last_known(row.owner, row.owner_incarnation)
    return agent is not None and is_starting(agent, row)


def has_run(state: CoreState, row: VmRow) -> bool:
    """Return whether a live VM has, or had, a guest with memory to lose.

    A guest that got its epoch from a migration, or was kept by an isolated node, only looks as if
    it were starting until its node reports it at that epoch.
    """
    agent = state.agents.last_known(row.owner, row.owner_incarnation)
    if agent is None or row.kept_epoch or not is_starting(agent, row):
        return True
    if row.name not in agent.start_requests:
        return True  # it was started over an earlier link, and a Hello's report may be old
    return any(
        attempt.source_incarnation is not None and attempt.epoch + 1 == row.epoch
        for attempt in state.cache.attempts.of_vm(row.name)
    )


class StartLimiter:
    """Tracks starts in flight: recounted on each full reconciliation, updated in between."""

    def __init__(self) -> None:
        self._in_flight: dict[NodeName, set[VmName]] = {}
        self._queues: dict[NodeName, dict[VmName, None]] = {}

    def recount(self, state: CoreState, vms: Iterable[VmName]) -> None:
        """Rebuild the in-flight sets from rows and reports, which corrects any missed update.

        `vms` must include all VMs that may be starting.
        """
        self._in_flight.clear()
        for row in map(state.cache.vms.get, vms):
            if row is None or row.phase is not VmPhase.ASSIGNED:
                continue
            agent = state.agents.by_incarnation(row.owner, row.owner_incarnation)
            if agent is not None and is_starting(agent, row):
                self._in_flight.setdefault(row.owner, set()).add(row.name)

    def try_acquire(self, node: NodeName, vm: VmName) -> bool:
        """Take a start slot on `node` and return True, or queue `vm` and return False."""
        in_flight = self._in_flight.get(node, set())
        if vm in in_flight or len(in_flight) < IN_FLIGHT_MAX:
            self._in_flight.setdefault(node, set()).add(vm)
            self._queues.get(node, {}).pop(vm, None)
            return True
        self._queues.setdefault(node, {})[vm] = None
        return False

    def is_queued(self, node: NodeName, vm: VmName) -> bool:
        return vm in self._queues.get(node, {})

    def release(self, node: NodeName, vm: VmName) -> VmName | None:
        """Release the slot of `vm`, and return the next queued VM that may start, if any."""
        in_flight, queue = self._in_flight.get(node, set()), self._queues.get(node, {})
        in_flight.discard(vm)
        queue.pop(vm, None)
        if not queue or len(in_flight) >= IN_FLIGHT_MAX:
            return None
        next_vm = next(iter(queue))
        del queue[next_vm]
        return next_vm

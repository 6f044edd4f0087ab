"""Logs debounced events for state changes of networks, interfaces and control links."""

from collections.abc import Iterator, Mapping

from coordinator.eventlog import entries
from coordinator.eventlog.entries import LogEntry
from coordinator.networks.debounce import Change, Debouncer
from coordinator.networks.interfaces import InterfaceState, NetworkHealth, NetworkState
from coordinator.networks.network_plans import Readdress, updated_members
from coordinator.networks.networks import health_by_network
from coordinator.txn.component import Component
from coordinator.txn.context import CoreContext, LogEvents
from coordinator.txn.state import CoreState
from protocol.names import Incarnation, NetworkName, NodeName, Term

ENTRIES_MAX = 50
"""Maximum log entries per transaction, which has a row limit."""

InterfaceKey = tuple[NetworkName, NodeName]
MemberKey = tuple[NodeName, Incarnation]


class NetworkMonitor(Component):
    """Polls network states. The initial state is Up, so a new leader logs all existing faults."""

    def __init__(self, context: CoreContext) -> None:
        self._context = context
        self._term = Term(0)
        self._networks: Debouncer[NetworkName, NetworkState] = Debouncer(NetworkState.UP)
        self._interfaces: Debouncer[InterfaceKey, InterfaceState] = Debouncer(InterfaceState.UP)
        self._links: Debouncer[MemberKey, bool] = Debouncer(True)
        self._lost_at: dict[MemberKey, float] = {}

    def tick(self) -> None:
        """Log changes and update member addresses. Called on each heartbeat while leading."""
        state = self._context.state
        if state.term != self._term:
            self._term = state.term
            for debouncer in (self._networks, self._interfaces, self._links):
                debouncer.restart_timers()
        log_entries = (*self._network_entries(health_by_network(state)), *self._link_entries())
        for first in range(0, len(log_entries), ENTRIES_MAX):
            self._context.writer.put(LogEvents(log_entries[first : first + ENTRIES_MAX]))
        if updated_members(state) is not None:
            self._context.writer.put(Readdress())

    def _network_entries(self, health: Mapping[NetworkName, NetworkHealth]) -> Iterator[LogEntry]:
        """Yield entries for changes that lasted a lease period, the time to detect a failed
        node.
        """
        state = self._context.state
        debounce_s = state.cache.timing.grant_s
        interfaces = {
            (network, node): state
            for network, condition in health.items()
            for node, state in condition.interfaces.items()
        }
        networks = {network: condition.network for network, condition in health.items()}
        for change in self._interfaces.update(interfaces, debounce_s, state.now):
            log_entry = interface_entry(*change.key, change.now)
            has_recovered = (
                change.before is InterfaceState.UNAVAILABLE and change.now is InterfaceState.UP
            )
            if log_entry is not None and not has_recovered:
                yield log_entry
        for net in self._networks.update(networks, debounce_s, state.now):
            log_entry = network_entry(net.key, net.now)
            has_recovered = net.before is NetworkState.UNAVAILABLE and net.now is NetworkState.UP
            if log_entry is not None and not has_recovered:
                yield log_entry

    def _link_entries(self) -> Iterator[LogEntry]:
        state = self._context.state
        for change in self._links.update(
            _link_states(state), state.cache.timing.grant_s, state.now
        ):
            yield from self._entries_for_link(change)

    def _entries_for_link(self, change: Change[MemberKey, bool]) -> Iterator[LogEntry]:
        if not change.now:
            self._lost_at[change.key] = change.since
        elif change.key in self._lost_at:
            node, incarnation = change.key
            seconds = change.since - self._lost_at.pop(change.key)
            yield entries.contact_regained(node, incarnation, seconds)


def _link_states(state: CoreState) -> dict[MemberKey, bool]:
    """Return whether each member's control link is connected."""
    members = () if state.committed_view is None else state.committed_view.members
    return {
        (m.node, m.incarnation): state.agents.by_incarnation(m.node, m.incarnation) is not None
        for m in members
    }


def interface_entry(network: NetworkName, node: NodeName, state: InterfaceState) -> LogEntry | None:
    """Return the entry for a new state. Unavailable has none, as the node's event covers it."""
    match state:
        case InterfaceState.UP:
            return entries.interface_up(network, node)
        case InterfaceState.UNREACHABLE:
            return entries.interface_unreachable(network, node)
        case InterfaceState.FAILED:
            return entries.interface_failed(network, node)
        case InterfaceState.UNAVAILABLE | InterfaceState.UNKNOWN:
            return None


def network_entry(network: NetworkName, state: NetworkState) -> LogEntry | None:
    match state:
        case NetworkState.UP:
            return entries.network_up(network)
        case NetworkState.PARTITIONED:
            return entries.network_partitioned(network)
        case NetworkState.DOWN:
            return entries.network_down(network)
        case NetworkState.UNAVAILABLE | NetworkState.UNKNOWN:
            return None
